// Persistent volumes of pods on a node, on the manual clock: from a bound claim to data that the next pod reads,
// including agent crashes in between.

import type { NodeVolume, Storage } from '../../../../actors/node/ports/storage.ts';
import { MemoryStorage } from '../../../../drivers/storage/memory.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { aPod } from '../../../support/fake-host.ts';
import { mounted, volumeFixture } from '../../../support/volume-fixture.ts';

type Fixture = Awaited<ReturnType<typeof volumeFixture>>;

const provisionRequest = (more: object = {}) => ({
  name: 'pvc-1',
  provisioner: 'troupe.dev/loop',
  parameters: {},
  sizeBytes: 1_000,
  accessModes: ['ReadWriteOnce'],
  volumeMode: 'Filesystem',
  ...more,
});

/** Provisions a volume on the node, and creates its PersistentVolume and a bound claim. */
async function provisionAndBind({ clock, host }: Fixture, more: object = {}) {
  const answer = await clock.until(host.request('provision', provisionRequest(more)));
  expect(answer.done).toBe(true);
  const spec = { ...answer.source, volumeMode: (more as any).volumeMode, accessModes: ['ReadWriteOnce'] };
  host.put('persistentvolumes', 'pvc-1', { spec });
  host.put('persistentvolumeclaims', 'data', { spec: { volumeName: 'pvc-1' }, status: { phase: 'Bound' } });
  return answer.source;
}

const claimVolume = (claim: object = {}) => ({
  volumes: [{ name: 'd', persistentVolumeClaim: { claimName: 'data', ...claim } }],
});
const podWithClaim = (name: string, mount: object = {}, claim: object = {}, spec: object = {}) =>
  aPod(name, mounted('d', '/data', mount), { ...claimVolume(claim), ...spec });

const stateOf = ({ stateOf: containerState }: Fixture, name: string) =>
  Object.keys(containerState(name) ?? {})[0];
const volumeMessages = ({ host }: Fixture) =>
  host.volumes.map(({ type, pod, uid }) => `${type} ${pod?.uid ?? uid}`);

test('a pod waits for its claim to be bound, and a later pod reads the data that it wrote', async () => {
  const fixture = await volumeFixture();
  const { run, host, clock, volumes, noted, write, read, agent } = fixture;
  const first = podWithClaim('first');
  await run(first);
  expect(stateOf(fixture, 'first')).toBe('waiting');
  expect(noted('FailedMount')[0]).toBe(
    'MountVolume.SetUp failed for volume "d" : persistentvolumeclaim "data" not found',
  );
  host.put('persistentvolumeclaims', 'data', { spec: {}, status: { phase: 'Pending' } });
  await clock.advance(100);
  expect(noted('FailedMount').at(-1)).toMatch(/: PVC default\/data is not bound$/);
  await provisionAndBind(fixture);
  await clock.advance(1_000);
  expect(stateOf(fixture, 'first')).toBe('running');
  write('main', '/data/file', 'kept');
  await clock.until(host.stop(first));
  await clock.advance(5_000);
  expect(volumeMessages(fixture)).toEqual(['volume.attach uid-first', 'volume.detach uid-first']);
  expect(volumes.tree.mountPoints()).toEqual([]);
  await run(podWithClaim('second', { subPath: 'sub' }, { readOnly: true }));
  expect(read('main', '/data/file')).toBeUndefined();
  expect(fixture.mount('main', '/data')?.readonly).toBe(true);
  await run(podWithClaim('third'));
  expect(read('main', '/data/file')).toBe('kept');
  await agent.stop({ leavePods: true });
});

test('detaches a volume that a pod mounts twice only once, after both mounts are removed', async () => {
  const fixture = await volumeFixture();
  const { run, host, clock, volumes, read, write } = fixture;
  await provisionAndBind(fixture);
  const mounts = ['/one', '/two'].map((mountPath) => ({ name: mountPath.slice(1), mountPath }));
  const claims = mounts.map(({ name }) => ({ name, persistentVolumeClaim: { claimName: 'data' } }));
  const pod = aPod('web', { volumeMounts: mounts }, { volumes: claims });
  await run(pod);
  write('main', '/one/file', 'kept');
  expect(read('main', '/two/file')).toBe('kept');
  await clock.until(host.stop(pod, 0));
  await clock.advance(5_000);
  expect(volumeMessages(fixture)).toEqual([
    'volume.attach uid-web',
    'volume.attach uid-web',
    'volume.detach uid-web',
  ]);
  expect([volumes.tree.mountPoints(), await fixture.files.list('storage')]).toEqual([[], []]);
  await fixture.agent.stop({ leavePods: true });
});

test('a volume that was unmounted is mounted again before a container restarts', async () => {
  const fixture = await volumeFixture();
  fixture.runs.main = { exitAfterMs: 30_000 };
  const { run, clock, volumes, read, write } = fixture;
  await provisionAndBind(fixture);
  await run(podWithClaim('web'));
  write('main', '/data/file', 'kept');
  volumes.tree.unmount(volumes.absolute('claims/uid-web/d'));
  expect(read('main', '/data/file')).toBeUndefined();
  await clock.advance(35_000);
  expect(read('main', '/data/file')).toBe('kept');
  await fixture.agent.stop({ leavePods: true });
});

test('a pod waits with a FailedAttachVolume Event while the attachment is refused', async () => {
  const fixture = await volumeFixture();
  const { run, host, clock, noted, volumes } = fixture;
  await provisionAndBind(fixture);
  host.attachReply = ({ type }) =>
    type === 'volume.attach' ? { granted: false, reason: 'Multi-Attach error: volume is in use' } : {};
  await run(podWithClaim('web'));
  expect(stateOf(fixture, 'web')).toBe('waiting');
  expect(noted('FailedAttachVolume')[0]).toBe(
    'AttachVolume.Attach failed for volume "d" : Multi-Attach error: volume is in use',
  );
  expect(volumes.tree.mountPoints()).toEqual([]);
  host.attachReply = () => ({ granted: true });
  await clock.advance(10_000);
  expect(stateOf(fixture, 'web')).toBe('running');
  await fixture.agent.stop({ leavePods: true });
});

test('a pod waits and retries when the attach request is forbidden', async () => {
  const fixture = await volumeFixture();
  const { run, host, clock } = fixture;
  await provisionAndBind(fixture);
  host.attachReply = () => {
    throw new TroupeError('FORBIDDEN', "no relationship found between node 'n1' and this object");
  };
  await run(podWithClaim('web'));
  expect(stateOf(fixture, 'web')).toBe('waiting');
  host.attachReply = () => ({ granted: true });
  await clock.advance(10_000);
  expect(stateOf(fixture, 'web')).toBe('running');
  await fixture.agent.stop({ leavePods: true });
});

test('a Block volume works in volumeDevices and is rejected in volumeMounts', async () => {
  const fixture = await volumeFixture();
  const { run, noted } = fixture;
  await provisionAndBind(fixture, { volumeMode: 'Block' });
  await run(aPod('raw', { volumeDevices: [{ name: 'd', devicePath: '/dev/disk' }] }, claimVolume()));
  expect(stateOf(fixture, 'raw')).toBe('running');
  await run(podWithClaim('files'));
  expect(noted('FailedMount').at(-1)).toMatch(
    /: volume d has volumeMode Block, but is specified in volumeMounts$/,
  );
  await fixture.agent.stop({ leavePods: true });
});

test('mounts an inline NFS volume without contacting a PersistentVolume', async () => {
  const fixture = await volumeFixture();
  const { run, host, clock, agent, start, volumes } = fixture;
  await agent.stop({ leavePods: true });
  const storage = new MemoryStorage(volumes);
  const done: string[] = [];
  for (const step of ['stage', 'publish', 'unpublish', 'unstage'] as const) {
    storage[step] = async ({ name, source }: NodeVolume) =>
      void done.push(`${step} ${name} ${source.nfs?.server}`);
  }
  storage.isPublished = async () => done.length === 2;
  const second = await start({ storage });
  await clock.until(second.ready);
  const pod = aPod('web', mounted('d', '/data'), {
    volumes: [{ name: 'd', nfs: { server: 's', path: '/p', readOnly: true } }],
  });
  await run(pod);
  expect(fixture.mount('main', '/data')?.readonly).toBe(true);
  await clock.until(host.stop(pod, 0));
  await clock.advance(5_000);
  expect(host.lastReportOf('web').gone).toBe(true);
  expect(done.map((line) => line.split(' ')[0])).toEqual(['stage', 'publish', 'unpublish', 'unstage']);
  expect(new Set(done.map((line) => line.split(' ').slice(1).join()))).toEqual(new Set(['uid-web-d,s']));
  expect([host.volumes, await fixture.files.list('storage')]).toEqual([[], []]);
  await second.stop({ leavePods: true });
});

/** Wraps a storage so that it hangs at the given call, before or after executing it, to simulate an agent crash. */
function crashingStorage(
  storage: Storage,
  at: number,
  isDone: boolean,
): { storage: Storage; crashed: Promise<void> } {
  let calls = 0;
  let crash: () => void;
  const crashed = new Promise<void>((resolve) => {
    crash = resolve;
  });
  const wrapped = new Proxy(storage, {
    get(target, name) {
      const member = Reflect.get(target, name, target);
      if (!['stage', 'publish', 'unpublish', 'unstage'].includes(String(name))) return member;
      return async (...args: unknown[]) => {
        calls += 1;
        if (calls > at) return new Promise(() => {});
        if (calls < at || isDone) await (member as (...all: unknown[]) => Promise<void>).apply(target, args);
        if (calls < at) return undefined;
        crash();
        return new Promise(() => {});
      };
    },
  });
  return { storage: wrapped, crashed };
}

describe.each([
  [1, 'staged'],
  [2, 'published'],
  [3, 'unpublished'],
  [4, 'unstaged'],
])('an agent crash at volume step %i', (step, what) => {
  test.each([
    ['before', false],
    ['after', true],
  ])(`%s the volume is ${what}: the next agent completes the operation`, async (_when, isDone) => {
    const fixture = await volumeFixture();
    const { host, clock, volumes, start, agent, run } = fixture;
    await provisionAndBind(fixture);
    await agent.stop({ leavePods: true });
    const { storage, crashed } = crashingStorage(new MemoryStorage(volumes), step, isDone);
    const second = await start({ storage });
    await clock.until(second.ready);
    const pod = podWithClaim('web');
    const isTeardown = step > 2;
    if (isTeardown) {
      await run(pod);
      fixture.write('main', '/data/file', 'kept');
      void host.stop(pod, 0).catch(() => {});
    } else void host.run(pod).catch(() => {});
    await clock.until(crashed);
    await second.stop({ leavePods: true });
    const third = await start();
    await clock.until(third.ready);
    await clock.advance(5_000);
    if (!isTeardown) {
      expect(stateOf(fixture, 'web')).toBe('running');
      fixture.write('main', '/data/file', 'kept');
      await clock.until(host.stop(pod, 0));
      await clock.advance(5_000);
    }
    expect(host.lastReportOf('web').gone).toBe(true);
    expect(volumes.tree.mountPoints()).toEqual([]);
    expect(await fixture.files.list('storage')).toEqual([]);
    expect(volumeMessages(fixture).at(-1)).toBe('volume.detach uid-web');
    await run(podWithClaim('next'));
    expect(fixture.read('main', '/data/file')).toBe('kept');
    await third.stop({ leavePods: true });
  });
});

test('a restarted agent keeps a volume mounted while the hosts are unreachable', async () => {
  const fixture = await volumeFixture();
  const { host, clock, start, agent, run, write, read } = fixture;
  await provisionAndBind(fixture);
  const pod = podWithClaim('web');
  await run(pod);
  write('main', '/data/file', 'kept');
  await agent.stop({ leavePods: true });
  fixture.disconnect('host');
  const second = await start();
  await clock.advance(60_000);
  expect(read('main', '/data/file')).toBe('kept');
  expect(fixture.noted('FailedMount')).toEqual([]);
  fixture.reconnect('host');
  await clock.until(second.ready);
  await clock.until(host.stop(pod, 0));
  await clock.advance(20_000);
  expect(host.lastReportOf('web').gone).toBe(true);
  expect(await fixture.files.list('storage')).toEqual([]);
  await second.stop({ leavePods: true });
});

test('reports a hanging unmount, and removes the pod after it completes', async () => {
  const fixture = await volumeFixture();
  const { host, clock, start, agent, run, volumes, noted } = fixture;
  await provisionAndBind(fixture);
  await agent.stop({ leavePods: true });
  const storage = new MemoryStorage(volumes);
  let answer = () => {};
  const hung = new Promise<void>((resolve) => {
    answer = resolve;
  });
  const unpublish = storage.unpublish.bind(storage);
  storage.unpublish = (...args) => hung.then(() => unpublish(...args));
  const second = await start({ storage });
  await clock.until(second.ready);
  const pod = podWithClaim('web');
  await run(pod);
  await clock.until(host.stop(pod, 0));
  await clock.advance(40_000);
  expect(noted('FailedUnmount')[0]).toBe(
    'UnmountVolume.TearDown failed: unpublishing volume "pvc-1" timed out after 30s',
  );
  expect(host.lastReportOf('web').gone).toBe(false);
  answer();
  await clock.advance(40_000);
  expect(host.lastReportOf('web').gone).toBe(true);
  expect(volumes.tree.mountPoints()).toEqual([]);
  await second.stop({ leavePods: true });
});

test('expands a volume that is in use, and refuses to delete it', async () => {
  const fixture = await volumeFixture();
  const { host, clock, run, write, agent } = fixture;
  const source = await provisionAndBind(fixture);
  const pod = podWithClaim('web');
  await run(pod);
  write('main', '/data/small', 'four');
  expect(await clock.until(host.request('measure', { name: 'pvc-1' }))).toEqual({ usedBytes: 4 });
  const large = 'x'.repeat(1_500);
  expect(() => write('main', '/data/file', large)).toThrow(/space/);
  const named = { name: 'pvc-1', provisioner: 'troupe.dev/loop', source };
  const grown = await clock.until(host.request('expand', { ...named, sizeBytes: 2_000 }));
  expect(grown).toEqual({ done: true, capacityBytes: 2_000 });
  write('main', '/data/file', large);
  expect(await clock.until(host.request('measure', { name: 'pvc-2' }))).toEqual({});
  const refused = host.request('unprovision', named);
  await expect(clock.until(refused)).rejects.toThrow('volume is still in use by pod default/web');
  await clock.until(host.stop(pod, 0));
  await clock.advance(5_000);
  expect(await clock.until(host.request('unprovision', named))).toEqual({ done: true });
  expect(host.nodeReports.at(-1).provisioners).toEqual(['troupe.dev/local-path', 'troupe.dev/loop']);
  await agent.stop({ leavePods: true });
});

test('replies to a slow provisioning request as in progress, and returns the result on a retry', async () => {
  const fixture = await volumeFixture();
  const { host, clock, start, agent, volumes } = fixture;
  await agent.stop({ leavePods: true });
  const storage = new MemoryStorage(volumes);
  const provision = storage.provision.bind(storage);
  let provisionCalls = 0;
  storage.provision = async (...args) => {
    provisionCalls += 1;
    await clock.sleep(5_000);
    return provision(...args);
  };
  const second = await start({ storage });
  await clock.until(second.ready);
  expect(await clock.until(host.request('provision', provisionRequest()))).toEqual({ done: false });
  expect(await clock.until(host.request('provision', provisionRequest()))).toEqual({ done: false });
  expect(await clock.until(host.request('provision', provisionRequest()))).toMatchObject({
    done: true,
    isOnNode: true,
  });
  expect(provisionCalls).toBe(1);
  const wrong = host.request('provision', provisionRequest({ parameters: { colour: 'red' } }));
  await clock.advance(6_000);
  await expect(wrong).resolves.toEqual({ done: false });
  await expect(clock.until(host.request('provision', provisionRequest()))).rejects.toThrow(
    /no such parameter/,
  );
  await second.stop({ leavePods: true });
});
