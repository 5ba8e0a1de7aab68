// Reclaiming disk space, on the manual clock: free space follows the writable layers that the runtime holds.
import type { Levels } from '../../../../actors/node/ports/machine.ts';
import { aPod, stage } from '../../../support/fake-host.ts';

const MIB = 2 ** 20;
const BIG = 950 * MIB;
const images = {
  nginx: { run: { writableBytes: MIB, log: ['quiet'] } },
  writer: { run: { writableBytes: BIG, ignoresTerm: true } },
  batch: { run: { writableBytes: BIG, exitAfterMs: 1_000, log: ['done'] } },
  short: { run: { exitAfterMs: 1_000, log: ['done'] } },
};

async function scene() {
  const all = stage({ runtime: { images } });
  const { clock, host, runtime } = all;
  /** `deleting`: bytes of removed layers that are still on the disk. */
  const disk = { capacity: 1_000 * MIB, deleting: () => 0 };
  const containers = async () => (await runtime.listContainers()).map(({ name }) => name).sort();
  const levels = {
    async read(): Promise<Levels> {
      const big = (await containers()).filter((name) => name === 'writer' || name === 'batch');
      const available = disk.capacity - big.length * BIG - disk.deleting();
      return { 'nodefs.available': { capacity: disk.capacity, available } };
    },
  };
  const start = async () => {
    const agent = await all.start({ levels });
    await clock.until(agent.ready);
    return agent;
  };
  let agent = await start();
  const run = async (name: string, image = name) => {
    const pod = aPod(name, { name, image }, { restartPolicy: 'Never' });
    await clock.until(host.run(pod));
    return pod;
  };
  await run('quiet', 'nginx');
  return {
    ...all,
    disk,
    run,
    containers: () => clock.until(containers()),
    phases: (...names: string[]) => names.map((name) => host.lastOf(name).status.phase),
    logs: (name: string) =>
      clock.until(host.logs({ namespace: 'default', name, container: name, uid: `uid-${name}` })),
    async restart() {
      await agent.stop({ leavePods: true });
      agent = await start();
      await clock.advance(5_000);
    },
    [Symbol.asyncDispose]: () => agent.stop({ leavePods: true }),
  };
}

test('only the pod that fills the disk is evicted, and DiskPressure ends', async () => {
  await using set = await scene();
  const pressure = () =>
    set.host.descriptions
      .at(-1)
      .status.conditions.find(({ type }: { type: string }) => type === 'DiskPressure');
  await set.run('writer');
  await set.clock.advance(60_000);
  expect(set.phases('quiet', 'writer')).toEqual(['Running', 'Failed']);
  expect(await set.containers()).toEqual(['quiet']);
  expect(pressure().status).toBe('True');
  await set.clock.advance(300_000);
  expect(pressure().status).toBe('False');
});

test('the containers of completed pods are removed before any pod is evicted, and only then', async () => {
  await using set = await scene();
  await set.run('short');
  await set.clock.advance(60_000);
  expect(await set.logs('short')).toBe('done\n');
  await set.run('batch');
  await set.clock.advance(60_000);
  expect(set.phases('quiet', 'short', 'batch')).toEqual(['Running', 'Succeeded', 'Succeeded']);
  expect(await set.containers()).toEqual(['quiet']);
  expect(await set.logs('quiet')).toBe('quiet\n');
  await expect(set.logs('batch')).rejects.toThrow('is terminated, and was removed to free disk space');
});

test.each(['writer', 'batch'])('%s keeps its status across an agent restart', async (name) => {
  await using set = await scene();
  const pod = await set.run(name);
  await set.clock.advance(60_000);
  const { phase, reason, containerStatuses } = set.host.lastOf(name).status;
  const reports = set.host.reportsOf(name).length;
  await set.restart();
  expect(set.host.reportsOf(name).length).toBeGreaterThan(reports);
  const { status } = set.host.lastOf(name);
  expect([status.phase, status.reason, status.containerStatuses]).toEqual([phase, reason, containerStatuses]);
  expect(await set.containers()).toEqual(['quiet']);
  await set.clock.until(set.host.stop(pod));
  await set.clock.advance(5_000);
  expect(await set.clock.until(set.runtime.listPodSandbox())).toHaveLength(1);
});

test('space is freed when the disk is too full to write the pod file', async () => {
  await using set = await scene();
  await set.run('writer');
  const write = set.files.write.bind(set.files);
  set.files.write = async (...file) => {
    if ((await set.runtime.listContainers()).length > 1) throw new Error('ENOSPC');
    return write(...file);
  };
  await set.clock.advance(60_000);
  await set.restart();
  expect(set.phases('quiet', 'writer')).toEqual(['Running', 'Failed']);
  expect(await set.containers()).toEqual(['quiet']);
});

test('no pod is ranked by usage that was measured before the disk filled up', async () => {
  await using set = await scene();
  const measuredAt = set.clock.now() + 19_000;
  const stats = set.runtime.listContainerStats.bind(set.runtime);
  set.runtime.listContainerStats = async (filter) =>
    (await stats(filter)).map((one) =>
      one.name === 'writer' && set.clock.now() < measuredAt
        ? { ...one, writableBytes: 0, writableAt: 0 }
        : one,
    );
  await set.run('writer');
  await set.clock.advance(60_000);
  expect(set.phases('quiet', 'writer')).toEqual(['Running', 'Failed']);
});

test('no other pod is evicted while the runtime is deleting a layer', async () => {
  await using set = await scene();
  await set.run('writer');
  const remove = set.runtime.removeContainer.bind(set.runtime);
  set.runtime.removeContainer = (id) => {
    const since = set.clock.now();
    set.disk.deleting = () => Math.max(0, BIG - ((set.clock.now() - since) / 1_000) * 2 * MIB);
    return remove(id);
  };
  await set.clock.advance(90_000);
  expect(set.phases('quiet', 'writer')).toEqual(['Running', 'Failed']);
});

test('a deleted pod that fills the disk loses its grace period', async () => {
  await using set = await scene();
  const pod = await set.run('writer');
  await set.clock.advance(2_000);
  await set.clock.until(set.host.stop(pod, 3_600));
  await set.clock.advance(60_000);
  expect(await set.containers()).toEqual(['quiet']);
  expect(set.phases('quiet')).toEqual(['Running']);
});
