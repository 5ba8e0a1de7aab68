// Disk space reclamation, on the manual clock. Simulated free space depends on the writable layers that the runtime
// holds.
import type { Levels } from '../../../../actors/node/ports/computer.ts';
import { agentFixture, aPod } from '../../../support/fake-host.ts';

const MIB = 2 ** 20;
const BIG = 950 * MIB;
const images = {
  nginx: { run: { writableBytes: MIB, log: ['quiet'] } },
  writer: { run: { writableBytes: BIG, ignoresTerm: true } },
  batch: { run: { writableBytes: BIG, exitAfterMs: 1_000, log: ['done'] } },
  short: { run: { exitAfterMs: 1_000, log: ['done'] } },
};

async function setup() {
  const base = agentFixture({ runtime: { images } });
  const { clock, host, runtime } = base;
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
    const agent = await base.start({ levels });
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
    ...base,
    disk,
    run,
    containers: () => clock.until(containers()),
    phases: (...names: string[]) => names.map((name) => host.lastReportOf(name).status.phase),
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
  await using fixture = await setup();
  const pressure = () =>
    fixture.host.nodeReports
      .at(-1)
      .status.conditions.find(({ type }: { type: string }) => type === 'DiskPressure');
  await fixture.run('writer');
  await fixture.clock.advance(60_000);
  expect(fixture.phases('quiet', 'writer')).toEqual(['Running', 'Failed']);
  expect(await fixture.containers()).toEqual(['quiet']);
  expect(pressure().status).toBe('True');
  await fixture.clock.advance(300_000);
  expect(pressure().status).toBe('False');
});

test('the containers of completed pods are removed before any pod is evicted, and only then', async () => {
  await using fixture = await setup();
  await fixture.run('short');
  await fixture.clock.advance(60_000);
  expect(await fixture.logs('short')).toBe('done\n');
  await fixture.run('batch');
  await fixture.clock.advance(60_000);
  expect(fixture.phases('quiet', 'short', 'batch')).toEqual(['Running', 'Succeeded', 'Succeeded']);
  expect(await fixture.containers()).toEqual(['quiet']);
  expect(await fixture.logs('quiet')).toBe('quiet\n');
  await expect(fixture.logs('batch')).rejects.toThrow('is terminated, and was removed to free disk space');
});

test.each(['writer', 'batch'])('%s keeps its status across an agent restart', async (name) => {
  await using fixture = await setup();
  const pod = await fixture.run(name);
  await fixture.clock.advance(60_000);
  const { phase, reason, containerStatuses } = fixture.host.lastReportOf(name).status;
  const reports = fixture.host.reportsOf(name).length;
  await fixture.restart();
  expect(fixture.host.reportsOf(name).length).toBeGreaterThan(reports);
  const { status } = fixture.host.lastReportOf(name);
  expect([status.phase, status.reason, status.containerStatuses]).toEqual([phase, reason, containerStatuses]);
  expect(await fixture.containers()).toEqual(['quiet']);
  await fixture.clock.until(fixture.host.stop(pod));
  await fixture.clock.advance(5_000);
  expect(await fixture.clock.until(fixture.runtime.listPodSandbox())).toHaveLength(1);
});

test("frees space even when the disk is too full to write the pod's checkpoint", async () => {
  await using fixture = await setup();
  await fixture.run('writer');
  const write = fixture.files.write.bind(fixture.files);
  fixture.files.write = async (...file) => {
    if ((await fixture.runtime.listContainers()).length > 1) throw new Error('ENOSPC');
    return write(...file);
  };
  await fixture.clock.advance(60_000);
  await fixture.restart();
  expect(fixture.phases('quiet', 'writer')).toEqual(['Running', 'Failed']);
  expect(await fixture.containers()).toEqual(['quiet']);
});

test('no pod is ranked by usage that was measured before the disk filled up', async () => {
  await using fixture = await setup();
  const measuredAt = fixture.clock.now() + 19_000;
  const stats = fixture.runtime.listContainerStats.bind(fixture.runtime);
  fixture.runtime.listContainerStats = async (filter) =>
    (await stats(filter)).map((one) =>
      one.name === 'writer' && fixture.clock.now() < measuredAt
        ? { ...one, writableBytes: 0, writableAt: 0 }
        : one,
    );
  await fixture.run('writer');
  await fixture.clock.advance(60_000);
  expect(fixture.phases('quiet', 'writer')).toEqual(['Running', 'Failed']);
});

test('no other pod is evicted while the runtime is deleting a layer', async () => {
  await using fixture = await setup();
  await fixture.run('writer');
  const remove = fixture.runtime.removeContainer.bind(fixture.runtime);
  fixture.runtime.removeContainer = (id) => {
    const since = fixture.clock.now();
    fixture.disk.deleting = () => Math.max(0, BIG - ((fixture.clock.now() - since) / 1_000) * 2 * MIB);
    return remove(id);
  };
  await fixture.clock.advance(90_000);
  expect(fixture.phases('quiet', 'writer')).toEqual(['Running', 'Failed']);
});

test('a deleted pod that fills the disk loses its grace period', async () => {
  await using fixture = await setup();
  const pod = await fixture.run('writer');
  await fixture.clock.advance(2_000);
  await fixture.clock.until(fixture.host.stop(pod, 3_600));
  await fixture.clock.advance(60_000);
  expect(await fixture.containers()).toEqual(['quiet']);
  expect(fixture.phases('quiet')).toEqual(['Running']);
});

test('no pod is evicted if the space is freed while the pods are measured', async () => {
  await using fixture = await setup();
  const stats = fixture.runtime.listContainerStats.bind(fixture.runtime);
  let calls = 0;
  fixture.runtime.listContainerStats = (filter) => {
    calls += 1;
    return stats(filter);
  };
  // The first call waits for fresh usage, and the second ranks the pods.
  fixture.disk.deleting = () => (calls < 2 ? BIG : 0);
  await fixture.clock.advance(60_000);
  expect(calls).toBe(2);
  expect(fixture.phases('quiet')).toEqual(['Running']);
});
