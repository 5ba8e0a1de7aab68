// How an agent applies a CSIDriver's settings, waits for an external attacher and maintains its CSINode.
import { setTimeout as sleep } from 'node:timers/promises';
import { reconcileCsiNode } from '../../../../actors/node/agent/registration/csi-node.ts';
import type { NodeVolume, Storage, VolumeUse } from '../../../../actors/node/ports/storage.ts';
import { MemoryStorage } from '../../../../drivers/storage/memory.ts';
import { supportsFsGroup } from '../../../../drivers/storage/real-group.ts';
import { decodeReply, encode } from '../../../../messaging/envelope.ts';
import type { ActorId } from '../../../../messaging/identity.ts';
import { subjectsOf } from '../../../../messaging/subjects.ts';
import { aPod } from '../../../support/fake-host.ts';
import { podNamed } from '../../../support/kernel-world.ts';
import { StorageWorld } from '../../../support/storage-world.ts';
import { suspend } from '../../../support/suspend.ts';
import { mounted, volumeFixture } from '../../../support/volume-fixture.ts';

const podWith = (source: object) =>
  aPod('web', mounted('d', '/data'), { volumes: [{ name: 'd', ...source }] });
const INLINE = { csi: { driver: 'd' } };
const CLAIM = { persistentVolumeClaim: { claimName: 'data' } };

/** Starts a node whose storage records what it publishes, with a bound claim `data` of the driver `d`. */
async function nodeWith(settings: object | undefined, needsAttacher = false) {
  const fixture = await volumeFixture();
  const { host, clock, agent, start, volumes } = fixture;
  await agent.stop({ leavePods: true });
  const published: { volume: NodeVolume; use: VolumeUse }[] = [];
  const overrides: Partial<Storage> = {
    stage: async () => {},
    publish: async (volume, _path, use) => void published.push({ volume, use }),
    isPublished: async () => published.length > 0,
    needsAttacher: () => needsAttacher,
  };
  await clock.until(
    (await start({ storage: Object.assign(new MemoryStorage(volumes), overrides), mountsTokens: true }))
      .ready,
  );
  host.put('persistentvolumes', 'pv', { spec: { csi: { driver: 'd', volumeHandle: 'v' } } });
  host.put('persistentvolumeclaims', 'data', { spec: { volumeName: 'pv' }, status: { phase: 'Bound' } });
  if (settings) host.put('csidrivers', 'd', { spec: { volumeLifecycleModes: ['Persistent'], ...settings } });
  return { ...fixture, published };
}

const podInfo = (isInline: boolean) => ({
  'csi.storage.k8s.io/ephemeral': String(isInline),
  'csi.storage.k8s.io/pod.name': 'web',
  'csi.storage.k8s.io/pod.namespace': 'default',
  'csi.storage.k8s.io/pod.uid': 'uid-web',
  'csi.storage.k8s.io/serviceAccount.name': 'default',
});

test.each([
  [{ podInfoOnMount: true }, CLAIM, podInfo(false)],
  [{ podInfoOnMount: false, volumeLifecycleModes: ['Ephemeral'] }, INLINE, undefined],
  [undefined, CLAIM, undefined],
  [undefined, INLINE, podInfo(true)],
])('the settings %j decide whether %j gets pod information', async (settings, source, attributes) => {
  const { run, published } = await nodeWith(settings);
  await run(podWith(source));
  expect(published.map(({ use }) => use.attributes)).toEqual([attributes]);
});

test('a volume in a mode that the driver does not support is not mounted', async () => {
  const { run, noted, published } = await nodeWith({});
  await run(podWith(INLINE));
  expect(noted('FailedMount')[0]).toContain(
    'volume mode "Ephemeral" not supported by driver d (only supports ["Persistent"])',
  );
  expect(published).toEqual([]);
});

test('requiresRepublish publishes every minute with current tokens, which are not stored', async () => {
  const tokenRequests = [{ audience: 'vault', expirationSeconds: 600 }];
  const { run, clock, host, files, published } = await nodeWith({ requiresRepublish: true, tokenRequests });
  const pod = podWith(CLAIM);
  await run(pod, 9.5 * 60_000);
  const tokens = published.map(
    ({ use }) => JSON.parse(use.attributes!['csi.storage.k8s.io/serviceAccount.tokens']!).vault.token,
  );
  expect(tokens).toEqual([...Array(8).fill('token-1'), 'token-2', 'token-2']);
  expect(published.every(({ use }) => use.isRepublished)).toBe(true);
  expect(new TextDecoder().decode(await files.read('storage/pv'))).not.toContain('token-');
  await clock.until(host.stop(pod, 0));
  await clock.advance(120_000);
  expect(published).toHaveLength(10);
});

test('a driver gets a new token soon after a suspend', async () => {
  const tokenRequests = [{ audience: 'vault', expirationSeconds: 600 }];
  const { run, clock, published } = await nodeWith({ requiresRepublish: true, tokenRequests });
  await run(podWith(CLAIM), 5_000);
  suspend(clock, 3_600_000);
  await clock.advance(20_000);
  expect(published.at(-1)!.use.attributes!['csi.storage.k8s.io/serviceAccount.tokens']).toContain('token-2');
});

test("a pod waits for the external attacher, and the driver gets the attacher's result", async () => {
  const { run, clock, host, noted, published } = await nodeWith({}, true);
  host.attachReply = () => ({ granted: true, pending: 'waiting for the attacher' });
  await run(podWith(CLAIM), 15_000);
  expect(host.volumes[0]).toMatchObject({ type: 'volume.attach', needsAttacher: true });
  expect([noted('FailedAttachVolume')[0], published]).toEqual([
    expect.stringMatching(/waiting for the attacher$/),
    [],
  ]);
  host.attachReply = () => ({ granted: true, publishContext: { device: '/dev/b' } });
  await clock.advance(30_000);
  expect(published.map(({ volume }) => volume.publishContext)).toEqual([{ device: '/dev/b' }]);
});

test.each([INLINE, { nfs: { server: 's', path: '/' } }])(
  'a pod whose volume %j was never mounted can be deleted',
  async (source) => {
    const { run, clock, host, noted, files } = await volumeFixture();
    const pod = podWith(source);
    await run(pod);
    expect(noted('FailedMount')).not.toEqual([]);
    await clock.until(host.stop(pod, 0));
    await clock.advance(5_000);
    expect([host.lastReportOf('web').gone, await files.list('storage')]).toEqual([true, []]);
  },
);

test.each([
  ['File', ['ReadWriteMany'], true],
  ['None', ['ReadWriteOnce'], false],
  ['ReadWriteOnceWithFSType', ['ReadWriteOnce'], true],
  ['ReadWriteOnceWithFSType', ['ReadWriteMany'], false],
] as const)('fsGroupPolicy %s with %j: %s', (fsGroupPolicy, accessModes, isApplied) => {
  const volume = { name: 'pv', source: { csi: { fsType: 'ext4' } }, isBlock: false, mountOptions: [] };
  expect(supportsFsGroup({ ...volume, accessModes, driverSettings: { fsGroupPolicy } })).toBe(isApplied);
});

describe('with a host', () => {
  let world: StorageWorld;
  const callApi = async (verb: string, id: ActorId, body?: object) => {
    const subject = subjectsOf(world.cluster).fromNode('n1').api(verb, id);
    const data = body ? encode(body) : new Uint8Array(0);
    return decodeReply(await world.network.bus('n1').request(subject, data, { timeoutMs: 600_000 }));
  };
  beforeAll(async () => {
    world = new StorageWorld();
    await world.host('h1');
    for (const name of ['n1', 'n2']) await world.storageNode(name);
  });

  test('a node maintains only its own CSINode, which the Node owns', async () => {
    const reconcile = (node: string, nodeID: string) =>
      world.clock.until(reconcileCsiNode({ callApi }, node, [{ name: 'd', nodeID }]));
    for (const nodeID of ['first', 'second']) {
      await reconcile('n1', nodeID);
      expect((await world.read('csinodes', 'n1')).spec.drivers).toEqual([{ name: 'd', nodeID }]);
    }
    const { uid } = (await world.read('nodes', 'n1')).metadata;
    expect((await world.read('csinodes', 'n1')).metadata.ownerReferences).toMatchObject([
      { kind: 'Node', uid },
    ]);
    await expect(reconcile('n2', 'other')).rejects.toMatchObject({ code: 'FORBIDDEN' });
  });

  test("a node gets tokens only for the audiences of its pod's drivers", async () => {
    const spec = { tokenRequests: [{ audience: 'vault' }] };
    await world.create({ apiVersion: 'storage.k8s.io/v1', kind: 'CSIDriver', metadata: { name: 'd' }, spec });
    const { metadata } = await world.create(
      podNamed('web', { nodeName: 'n1', volumes: [{ name: 'd', ...INLINE }] }),
    );
    const boundObjectRef = { apiVersion: 'v1', kind: 'Pod', name: 'web', uid: metadata.uid };
    const account = { plural: 'serviceaccounts', namespace: 'default', name: 'default' };
    // A token is signed on another thread, so virtual time must not run ahead of real time.
    const request = async (audience: string) => {
      const reply = callApi('token', account, { spec: { audiences: [audience], boundObjectRef } });
      const settled = Promise.allSettled([reply]);
      while (!(await Promise.race([settled, sleep(1)]))) await world.clock.advance(1);
      return reply;
    };
    expect(await request('vault')).toMatchObject({ status: { token: expect.any(String) } });
    await expect(request('other')).rejects.toThrow('does not mount a token for this audience');
  });
});
