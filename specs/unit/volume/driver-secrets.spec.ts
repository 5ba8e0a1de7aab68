// The Secrets that a StorageClass names for its CSI driver. They are referenced by name, passed to driver calls, and
// stored nowhere else.
import { bucketsOf } from '../../../messaging/subjects.ts';
import type { FakeAgent } from '../../support/fake-agent.ts';
import { claim, StorageWorld, storageClass } from '../../support/storage-world.ts';

const DRIVER = 'csi.example.com';
const WORD = 'correct-horse';
/** Builds a template placeholder such as `pvc.name` in the CSI syntax. */
const part = (name: string) => `$\{${name}}`;
const KEY = part("pvc.annotations['key']");

let world: StorageWorld;
let agent: FakeAgent;
beforeEach(async () => {
  world = new StorageWorld();
  await world.host('h1');
  agent = await world.storageNode('n1', DRIVER);
  agent.storage.driver = DRIVER;
});

function classWith(parameters: Record<string, string>) {
  const prefixed = Object.entries(parameters).map(([key, value]) => [`csi.storage.k8s.io/${key}`, value]);
  const more = { provisioner: DRIVER, allowVolumeExpansion: true, parameters: Object.fromEntries(prefixed) };
  return storageClass('fast', more);
}

const secret = (name: string) => ({
  apiVersion: 'v1',
  kind: 'Secret',
  metadata: { name },
  stringData: { password: WORD },
});
const web = (annotations: Record<string, string> = {}) => {
  const made = claim('web', '1Gi', { storageClassName: 'fast' });
  return { ...made, metadata: { ...made.metadata, annotations } };
};

test("passes Secrets to provision, expand and delete calls, and stores only references in the volume", async () => {
  await world.make(secret('maker'));
  await world.make(secret('of-web'));
  await world.make(
    classWith({
      'provisioner-secret-name': 'maker',
      'provisioner-secret-namespace': 'default',
      'controller-expand-secret-name': `of-${part('pvc.name')}`,
      'controller-expand-secret-namespace': part('pvc.namespace'),
      'node-stage-secret-name': `${KEY}-${part('pv.name')}`,
      'node-stage-secret-namespace': part('pvc.namespace'),
    }),
  );
  await world.make(web({ key: 'mine' }));
  const { volumeName = '' } = (await world.claim('web')).spec!;
  const { metadata, spec } = await world.volume(volumeName);
  expect(spec?.csi).toEqual({
    driver: DRIVER,
    volumeHandle: volumeName,
    controllerExpandSecretRef: { name: 'of-web', namespace: 'default' },
    nodeStageSecretRef: { name: `mine-${volumeName}`, namespace: 'default' },
  });
  expect(metadata.annotations).toMatchObject({
    'volume.kubernetes.io/provisioner-deletion-secret-name': 'maker',
    'volume.kubernetes.io/provisioner-deletion-secret-namespace': 'default',
  });
  await world.change('persistentvolumeclaims', 'web', {
    spec: { resources: { requests: { storage: '2Gi' } } },
  });
  await world.remove('persistentvolumeclaims', 'web');
  expect(await world.volume(volumeName)).toBeUndefined();
  const password = { password: WORD };
  expect(agent.storage.secrets).toEqual({ provision: password, expand: password, unprovision: password });
  const bucket = await world.network.store('reader').bucket(bucketsOf(world.cluster).objects);
  for (const key of [`persistentvolumes._.${volumeName}`, 'persistentvolumeclaims.default.web']) {
    const stored = (await bucket.history(key)).map(({ value }) => new TextDecoder().decode(value)).join();
    expect(stored).toContain(volumeName);
    expect(stored).not.toMatch(new RegExp(`${WORD}|${Buffer.from(WORD).toString('base64')}`));
  }
});

test.each([
  [
    { 'node-stage-secret-name': 's' },
    'node-stage-secret-namespace]: Required value: a Secret reference needs both a name and a namespace',
  ],
  [
    { 'node-publish-secret-name': 's', 'node-publish-secret-namespace': KEY },
    `node-publish-secret-namespace]: Invalid value: "${KEY}": there is no ${KEY}`,
  ],
])("a class with an invalid Secret reference provisions nothing and records an Event: %j", async (parameters, why) => {
  await world.make(classWith(parameters));
  await world.make(web({ key: 'kube-system' }));
  expect((await world.eventsOf('web')).filter((event) => !event.startsWith('Provisioning:')).join('\n')).toBe(
    `ProvisioningFailed: failed to provision volume with StorageClass "fast": parameters[csi.storage.k8s.io/${why}`,
  );
  expect(agent.storage.asked).toEqual([]);
});

test("provisioning waits for a missing Secret", async () => {
  await world.make(classWith({ 'provisioner-secret-name': 's', 'provisioner-secret-namespace': 'default' }));
  await world.make(web());
  expect((await world.eventsOf('web')).at(-1)).toMatch(/: secret "default\/s" not found$/);
  await world.make(secret('s'));
  await world.pass(5);
  expect(await world.stateOf('web')).toMatch(/^Bound /);
});
