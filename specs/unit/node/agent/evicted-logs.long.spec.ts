// The logs of a pod that its node evicts, or whose containers it removes to free the disk.
import { logCluster, podOf } from '../../../support/log-cluster.ts';

/** A node with the pod `web`, and a resource that is short for as long as that pod runs. */
async function evicted(signal = 'memory.available') {
  const short = { signal: '' };
  const level = (name: string) => ({ capacity: 2 ** 33, available: short.signal === name ? 1 : 2 ** 32 });
  const read = async () => ({
    'memory.available': level('memory.available'),
    'nodefs.available': level('nodefs.available'),
  });
  const cluster = await logCluster({ agent: { levels: { read }, limits: { keptLogMs: 400_000 } } });
  await cluster.apply(podOf('web'));
  await cluster.print(() => ['allocating']);
  short.signal = signal;
  while ((await cluster.pods())[0]!.status?.phase !== 'Failed') await cluster.clock.advance(500);
  short.signal = '';
  await cluster.clock.advance(2_000);
  return Object.assign(cluster, { short });
}

const LOG = 'v1 started\nallocating\n';
const REMOVED = { code: 1, out: '', err: expect.stringContaining('was removed to free disk space') };

test('an evicted pod is read as it is, and as a deleted pod for a day after its deletion', async () => {
  await using cluster = await evicted();
  const { troupe, clock } = cluster;
  expect(await troupe('logs web')).toEqual({ code: 0, out: LOG, err: '' });
  expect((await troupe('why pod/web')).out).toContain('| allocating');
  await cluster.stopNode();
  await cluster.startNode();
  await clock.advance(300_000);
  expect((await troupe('logs web')).out).toBe(LOG);
  expect((await troupe('logs web --deleted')).err).toContain('found no log of a deleted pod');
  await cluster.remove('pods', 'web');
  await cluster.stopNode();
  await cluster.startNode();
  await clock.advance(300_000);
  expect(await troupe('logs web')).toEqual({
    code: 0,
    out: LOG,
    err: expect.stringContaining('was deleted'),
  });
});

test('its log expires while the pod exists', async () => {
  await using cluster = await evicted();
  await cluster.clock.advance(400_000);
  expect(await cluster.troupe('logs web')).toEqual(REMOVED);
});

test('its log goes when the disk is short, and no empty one takes its place', async () => {
  await using cluster = await evicted();
  expect(await cluster.keptCount()).toBe(1);
  cluster.short.signal = 'nodefs.available';
  await cluster.clock.advance(15_000);
  cluster.short.signal = '';
  await cluster.stopNode();
  await cluster.startNode();
  await cluster.clock.advance(5_000);
  expect(await cluster.troupe('logs web')).toEqual(REMOVED);
  await cluster.remove('pods', 'web');
  expect([(await cluster.troupe('logs web')).code, await cluster.keptCount()]).toEqual([1, 0]);
});

test('a pod that is evicted for the disk loses its log at once', async () => {
  await using cluster = await evicted('nodefs.available');
  expect([await cluster.troupe('logs web'), await cluster.keptCount()]).toEqual([REMOVED, 0]);
});

test.each([
  ['write', 'kept-logs/'],
  ['rename', 'logs/'],
  ['write', 'pods/'],
] as const)('a deletion during the eviction keeps the log, with a slow %s of %s', async (method, prefix) => {
  let isShort = false;
  const read = async () => ({ 'memory.available': { capacity: 2 ** 33, available: isShort ? 1 : 2 ** 32 } });
  await using cluster = await logCluster({ agent: { levels: { read } } });
  const { clock } = cluster;
  await cluster.apply(podOf('web'));
  const files = cluster.files();
  const real = files[method].bind(files) as (...args: unknown[]) => Promise<void>;
  jest.spyOn(files, method).mockImplementation(async (path: string, ...rest: unknown[]) => {
    if (path.startsWith(prefix)) await clock.sleep(3_000);
    return real(path, ...rest);
  });
  isShort = true;
  while ((await cluster.pods())[0]!.status?.phase !== 'Failed') await clock.advance(500);
  await cluster.remove('pods', 'web', {}, 30_000);
  expect([await cluster.pods(), (await cluster.troupe('logs web')).out]).toEqual([[], 'v1 started\n']);
});
