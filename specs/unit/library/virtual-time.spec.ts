// Virtual time through the public exports.
import { setTimeout as realDelay } from 'node:timers/promises';
import { Order } from '../../../examples/kinds/order.ts';
import { ManualClock, type Pod, startCluster } from '../../../index.ts';

const images = {
  slow: { run: { exitAfterMs: 300_000, log: ['working'], exec: () => ({ exitCode: 0 }) } },
  crash: { run: { exitAfterMs: 100, exitCode: 1 } },
};
const SLOW = `
apiVersion: v1
kind: Pod
metadata: { name: slow }
spec: { restartPolicy: Never, containers: [{ name: main, image: slow }] }`;
const CRASHING = `
apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  replicas: 4
  selector: { matchLabels: { app: web } }
  template: { metadata: { labels: { app: web } }, spec: { containers: [{ name: main, image: crash }] } }`;
const hasSucceeded = (pod: Pod): boolean => pod.status?.phase === 'Succeeded';

test('advance moves the clock exactly and runs the timers that are due', async () => {
  await using cluster = await startCluster({ time: 'virtual', images });
  await cluster.apply(SLOW);
  const start = cluster.clock.now();
  await cluster.advance('4m59s');
  expect((await cluster.pod('slow').get()).status?.phase).toBe('Running');
  await cluster.advance(5_000);
  expect((await cluster.pod('slow').get()).status?.phase).toBe('Succeeded');
  expect(cluster.clock.now() - start).toBe(304_000);
  for (const bad of ['soon', -1, Number.NaN])
    await expect(cluster.advance(bad)).rejects.toThrow('invalid duration');
});

test('a wait moves the clock until it times out or its condition holds', async () => {
  await using cluster = await startCluster({ time: 'virtual', images });
  await cluster.apply(SLOW);
  const start = cluster.clock.now();
  await expect(cluster.pod('slow').until(hasSucceeded, { withinMs: 90_000 })).rejects.toMatchObject({
    code: 'TIMEOUT',
  });
  expect(cluster.clock.now() - start).toBe(90_000);
  await cluster.pod('slow').until(hasSucceeded, { withinMs: 3_600_000 });
  expect((cluster.clock.now() - start) / 1_000).toBeCloseTo(300, -1);
});

test('streams work in virtual time, and an open stream does not move the clock', async () => {
  await using cluster = await startCluster({ time: 'virtual', images });
  const phases = new Set<unknown>();
  const watching = (async () => {
    for await (const { object } of cluster.watch('pods')) phases.add(object.status?.phase);
  })();
  await cluster.apply(SLOW);
  await cluster.advance('5s');
  let log = '';
  for await (const bytes of cluster.logs('slow')) log += Buffer.from(bytes);
  expect(log).toBe('working\n');
  expect(await (await cluster.exec('slow', ['true'])).exit).toBe(0);
  await cluster.attach('slow');
  const start = cluster.clock.now();
  await realDelay(30);
  expect(cluster.clock.now()).toBe(start);
  expect(phases).toContain('Running');
  await cluster.close();
  await watching;
});

test('the same seed reproduces a run with a host crash, regardless of real delays between steps [long]', async () => {
  const run = async (seed: number, pauseMs: number) => {
    await using cluster = await startCluster({ time: 'virtual', seed, images, nodes: 3, hosts: 2 });
    await cluster.apply(CRASHING);
    await realDelay(pauseMs);
    await cluster.advance('10s');
    cluster.hosts[1]!.crash();
    await realDelay(pauseMs);
    await cluster.scale('deployment', 'web', 6);
    await cluster.advance('1m');
    return { pods: (await cluster.list('pods')).items, events: (await cluster.list('events')).items };
  };
  const first = await run(7, 0);
  expect(first.pods).toHaveLength(6);
  expect(await run(7, 40)).toEqual(first);
  expect((await run(8, 0)).pods[0]!.metadata.uid).not.toBe(first.pods[0]!.metadata.uid);
});

test('clusters start on a shared ManualClock, which the test can also move', async () => {
  const clock = new ManualClock(Date.parse('2030-06-01T00:00:00Z'));
  await using one = await startCluster({ clock, images });
  await using two = await startCluster({ clock, images });
  await Promise.all([one.apply(SLOW), two.apply(SLOW)]);
  await clock.advance(310_000);
  expect((await two.pod('slow').get()).status).toMatchObject({
    phase: 'Succeeded',
    startTime: expect.stringMatching(/^2030-06-01T00:00/),
  });
});

test('close leaves no timer of a container or a pull that would keep the process alive', async () => {
  const clock = new ManualClock();
  const cluster = await startCluster({ clock, images: { ...images, crash: { pullMs: 600_000 } } });
  await cluster.apply(`${SLOW}\n---${CRASHING}`);
  await cluster.advance('5s');
  await cluster.close();
  await clock.advance(0);
  expect(clock.armed).toBe(0);
});

test('an HTTPS client gets real time to act, and advance still skips ahead', async () => {
  await using cluster = await startCluster({ time: 'virtual', api: true, images });
  const created = cluster.pod('slow').until(() => true, { withinMs: 5_000 });
  await realDelay(100);
  await cluster.apply(SLOW);
  await created;
  await cluster.advance('6m');
  expect(hasSucceeded(await cluster.pod('slow').get())).toBe(true);
});

test("the timers of CronJobs and of users' kinds follow the clock", async () => {
  await using cluster = await startCluster({ time: 'virtual', images, definitions: [Order] });
  await cluster.apply(`
    apiVersion: batch/v1
    kind: CronJob
    metadata: { name: report }
    spec:
      schedule: "*/2 * * * *"
      jobTemplate: { spec: { template: { spec: { restartPolicy: Never, containers: [{ name: main, image: slow }] } } } }`);
  const order = cluster.actor(Order, 'first');
  await order.apply({ cents: 100, payWithinSeconds: 300 });
  await order.until(({ status }) => status?.phase === 'expired', { withinMs: 600_000 });
  const created = (await cluster.list('jobs')).items.map(({ metadata }) => metadata.creationTimestamp);
  expect(created).toEqual(['2026-01-01T00:02:00Z', '2026-01-01T00:04:00Z']);
});
