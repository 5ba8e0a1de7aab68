// A machine that loses power and starts again, and what a refusal of its name does to its pods and their files.
import { readCheckpoints } from '../../../actors/node/agent/pod/checkpoint.ts';
import { type KernelWorld, podNamed } from '../../support/kernel-world.ts';
import { AgentMachine } from '../../support/machines.ts';
import { named, SECOND_BOOT, started } from '../../support/restarted-node.ts';

/** Another machine with the same files, and so with the same machine ID. */
async function cloneOf(machine: AgentMachine, world: KernelWorld): Promise<AgentMachine> {
  const clone = new AgentMachine(world, 'bb');
  const pods = (await machine.files.list('pods')).map((name) => `pods/${name}`);
  for (const file of ['node.json', ...pods]) await clone.files.write(file, (await machine.files.read(file))!);
  return clone;
}

test.each(['at once', 'after its pods have started'])(
  'a machine that reaches the hosts %s after a power cut is the same node',
  async (when) => {
    const { clock, machine, starts, removals, spool, cutPower, setConnected, summary, reasons } =
      await started();
    await cutPower();
    setConnected('a-2', when === 'at once');
    await machine.start('n1', SECOND_BOOT);
    await clock.advance(when === 'at once' ? 0 : 12_000);
    expect(await machine.running()).toEqual(when === 'at once' ? [] : ['web']);
    setConnected('a-2', true);
    await clock.until(machine.agent!.ready, 10_000);
    await clock.advance(60_000);
    expect([await summary('web'), await summary('once')]).toEqual([
      ['Running', 1],
      ['Failed', 0],
    ]);
    expect(starts).toHaveBeenCalledTimes(1);
    expect(removals.mock.calls.filter(([path]) => path.startsWith(spool))).toEqual([]);
    expect(await reasons()).toContain('Rebooted');
    expect(await reasons()).not.toContain('NodeNameConflict');
  },
);

test('a clone that is refused stops its containers, and starts none after a reboot without a connection', async () => {
  const { world, clock, machine, setConnected, reasons } = await started();
  const clone = await cloneOf(machine, world);
  await clone.files.write('services.json', (await machine.files.read('services.json'))!);
  setConnected('bb-1', false);
  await clone.start('n1', SECOND_BOOT);
  await clock.advance(12_000);
  expect(await clone.running()).toContain('web');
  setConnected('bb-1', true);
  await clock.advance(60_000);
  expect([await machine.running(), await clone.running()]).toEqual([['once', 'web'], []]);
  expect(await reasons()).toContain('NodeNameConflict');
  await clone.agent!.stop({ leavePods: true });
  setConnected('bb-2', false);
  await clone.start('n1', { identity: { boot: 'third' } });
  await clock.advance(30_000);
  expect(await clone.running()).toEqual([]);
});

test('a replaced machine keeps the files of a pod until the cluster removes it, or runs it elsewhere', async () => {
  const { world, clock, client, machine, removals, spool, setConnected } = await started();
  const other = new AgentMachine(world, 'bb');
  const sandboxes = jest.spyOn(other.runtime, 'runPodSandbox').mockRejectedValue(new Error('no network'));
  setConnected(machine.client, false);
  await other.start('n1');
  await clock.until(other.agent!.ready);
  setConnected(machine.client, true);
  await clock.advance(60_000);
  const names = () => machine.agent!.pods().map(({ name }) => name);
  expect([await machine.running(), names()]).toEqual([[], ['web', 'once']]);
  await clock.until(client.delete('pods', 'once'));
  await clock.advance(30_000);
  expect(names()).toEqual(['web']);
  expect(removals).not.toHaveBeenCalledWith(spool);
  sandboxes.mockRestore();
  await clock.advance(90_000);
  expect([await other.running(), names()]).toEqual([['web'], []]);
  expect(removals).toHaveBeenCalledWith(spool);
});

test('a machine that gets its name back restarts the pods that it has stopped, with their files', async () => {
  const { world, clock, machine, removals, spool, starts, setConnected, summary } = await started();
  const other = new AgentMachine(world, 'bb');
  jest.spyOn(other.runtime, 'runPodSandbox').mockRejectedValue(new Error('no network'));
  setConnected(machine.client, false);
  await other.start('n1');
  await clock.until(other.agent!.ready);
  setConnected(machine.client, true);
  await clock.advance(60_000);
  await other.agent!.stop({ leavePods: true });
  await clock.advance(30_000);
  expect([await summary('web'), await summary('once')]).toEqual([
    ['Running', 1],
    ['Failed', 0],
  ]);
  expect(starts).toHaveBeenCalledTimes(1);
  expect(removals).not.toHaveBeenCalledWith(spool);
});

test('an agent that is refused its name can be stopped with its pods', async () => {
  const { clock, machine, cutPower } = await started();
  await cutPower();
  await machine.start('n1', SECOND_BOOT);
  await clock.advance(1_000);
  await clock.until(machine.agent!.stop({ leavePods: false }), 1_000);
  const kept = (await readCheckpoints(machine.files)).checkpoints.map(({ pod }) => pod.metadata.name);
  expect([await machine.runtime.listPodSandbox(), kept]).toEqual([[], ['once']]);
});

test('a pod that never restarts does not run again after an agent has removed it before reporting its start', async () => {
  const { clock, client, machine, starts, setConnected, summary } = await started();
  const start = machine.runtime.createContainer.bind(machine.runtime);
  jest.spyOn(machine.runtime, 'createContainer').mockImplementationOnce((...args) => {
    setConnected(machine.client, false);
    return start(...args);
  });
  await clock.until(client.create(podNamed('task', { nodeName: 'n1', restartPolicy: 'Never' })));
  await clock.advance(1_000);
  expect(starts).toHaveBeenCalledTimes(1);
  await clock.until(machine.agent!.stop({ leavePods: false }));
  await machine.start('n1');
  await clock.advance(30_000);
  expect([await machine.running(), await summary('task')]).toEqual([['web'], ['Failed', 0]]);
});

/** Removes what the runtime and the log files say about the pods, as a power cut does to unsynced files. */
async function loseRuns(machine: AgentMachine, what: string): Promise<void> {
  const { runtime, files } = machine;
  for (const { id } of await runtime.listContainers()) await runtime.removeContainer(id);
  if (what === 'sandboxes')
    for (const { id } of await runtime.listPodSandbox()) await runtime.removePodSandbox(id);
  await files.remove('logs');
}

test.each(['containers', 'sandboxes'])(
  'a pod that never restarts does not run again after a power cut has lost its %s and logs',
  async (what) => {
    const { clock, client, machine, starts, cutPower, summary } = await started();
    await cutPower();
    await clock.until(loseRuns(machine, what));
    await machine.start('n1', SECOND_BOOT);
    await clock.advance(30_000);
    expect([await summary('web'), await summary('once')]).toEqual([
      ['Running', 1],
      ['Failed', 0],
    ]);
    expect(starts).toHaveBeenCalledTimes(1);
    const { status } = await clock.until(client.pod('once').get());
    expect(status!.containerStatuses![0]!.state).toMatchObject({
      terminated: { reason: 'ContainerStatusUnknown' },
    });
    await clock.until(client.delete('pods', 'once'));
    await clock.advance(5_000);
    expect(machine.agent!.pods().map(({ name }) => name)).toEqual(['web']);
  },
);

test('a start that a power cut has interrupted counts as a run with an unknown outcome', async () => {
  const { clock, client, machine, starts, cutPower, summary } = await started();
  // The runtime records a start only after the command has begun.
  starts.mockImplementation(() => new Promise(() => {}));
  await clock.until(client.create(podNamed('a-job', { nodeName: 'n1', restartPolicy: 'Never' })));
  await clock.until(client.create(podNamed('a-server', { nodeName: 'n1' })));
  await clock.advance(1_000);
  expect(starts).toHaveBeenCalledTimes(2);
  starts.mockRestore();
  const statusOf = async (name: string) =>
    (await clock.until(client.pod(name).get())).status!.containerStatuses![0]!;
  const unknown = { terminated: { reason: 'ContainerStatusUnknown' } };
  await cutPower();
  await machine.start('n1', SECOND_BOOT);
  await clock.advance(30_000);
  expect(await statusOf('a-job')).toMatchObject({ state: unknown });
  expect(await statusOf('a-server')).toMatchObject({ ready: true, restartCount: 1, lastState: unknown });
  await cutPower();
  await machine.start('n1', { identity: { boot: 'third' } });
  await clock.advance(30_000);
  expect(await statusOf('a-job')).toMatchObject({ state: unknown });
  expect(await summary('a-job')).toEqual(['Failed', 0]);
  await clock.until(client.delete('pods', 'a-job'));
  await clock.advance(5_000);
  expect(await machine.runtime.listContainers({ labels: { 'io.kubernetes.pod.name': 'a-job' } })).toEqual([]);
});

test.each([
  ['was running', undefined, 'Failed', 137],
  ['had succeeded', 0, 'Succeeded', 0],
  ['had failed', 3, 'Failed', 3],
])(
  'the end of a pod that %s is reported, although its runtime and two boots have lost it',
  async (_, code, phase, exitCode) => {
    const { clock, machine, starts, cutPower, setConnected, exit, statusOf, summary } = await started();
    setConnected(machine.client, false);
    const { name } = (await statusOf('once')).containerStatuses![0]!;
    if (code !== undefined) await exit('once', name, code);
    await cutPower();
    await clock.until(loseRuns(machine, 'sandboxes'));
    setConnected('a-2', false);
    await machine.start('n1', SECOND_BOOT);
    await clock.advance(12_000);
    await cutPower();
    await machine.start('n1', { identity: { boot: 'third' } });
    await clock.advance(30_000);
    expect(await statusOf('once')).toMatchObject({
      phase,
      containerStatuses: [{ state: { terminated: { exitCode } } }],
    });
    expect(await summary('web')).toEqual(['Running', 2]);
    expect(starts).toHaveBeenCalledTimes(2);
  },
);

test('a pod that never restarts fails if the power is cut between its containers', async () => {
  const { clock, client, machine, cutPower, exit, statusOf } = await started();
  const spec = { nodeName: 'n1', restartPolicy: 'Never', initContainers: named('init') } as const;
  await clock.until(client.create(podNamed('steps', spec)));
  await clock.advance(100);
  const creates = jest.spyOn(machine.runtime, 'createContainer').mockReturnValue(new Promise(() => {}));
  await exit('steps', 'init', 0);
  await cutPower();
  creates.mockRestore();
  await machine.start('n1', SECOND_BOOT);
  await clock.advance(30_000);
  expect(await statusOf('steps')).toMatchObject({ phase: 'Failed' });
});

test('a pod that never restarts fails on a node without files, such as a simulated one', async () => {
  const { world, clock, client, cutPower, statusOf } = await started();
  await cutPower();
  const empty = new AgentMachine(world, 'bb');
  await empty.start('n1');
  await clock.advance(30_000);
  expect(await empty.running()).toEqual(['web']);
  expect(await statusOf('once')).toMatchObject({
    phase: 'Failed',
    containerStatuses: [
      { ready: false, state: { terminated: { exitCode: 137, reason: 'ContainerStatusUnknown' } } },
    ],
  });
  await clock.until(client.delete('pods', 'once'));
  await clock.advance(5_000);
  expect((await clock.until(client.list('pods'))).items).toHaveLength(1);
});

test('a pod that has succeeded keeps its phase when a power cut loses its exit code', async () => {
  const { clock, machine, cutPower, summary } = await started();
  const [once] = await machine.runtime.listContainers({ labels: { 'io.kubernetes.pod.name': 'once' } });
  machine.runtime.exitContainer(once!.id, 0);
  await clock.advance(3_000);
  await cutPower();
  const inspect = machine.runtime.containerStatus.bind(machine.runtime);
  jest
    .spyOn(machine.runtime, 'containerStatus')
    .mockImplementation(async (id) => ({ ...(await inspect(id)), exitCode: 255 }));
  await machine.start('n1', SECOND_BOOT);
  await clock.advance(30_000);
  expect(await summary('once')).toEqual(['Succeeded', 0]);
});

test('while a start cannot be stored, only the containers that may run again are started', async () => {
  const { clock, client, machine } = await started();
  const write = machine.files.write.bind(machine.files);
  const full = jest
    .spyOn(machine.files, 'write')
    .mockImplementation((path, content) =>
      new TextDecoder().decode(content).includes('"started":{')
        ? Promise.reject(new Error('no space left on device'))
        : write(path, content),
    );
  await clock.until(client.create(podNamed('a-job', { nodeName: 'n1', restartPolicy: 'Never' })));
  await clock.until(client.create(podNamed('a-server', { nodeName: 'n1' })));
  await clock.advance(15_000);
  expect(await machine.running()).toEqual(['a-server', 'once', 'web']);
  const { status } = await clock.until(client.pod('a-job').get());
  expect(status!.containerStatuses![0]!.state!.waiting!.message).toContain('no space left on device');
  full.mockRestore();
  await clock.advance(15_000);
  expect(await machine.running()).toEqual(['a-job', 'a-server', 'once', 'web']);
});

test('the leftovers of a pod that cannot be removed do not keep missing pods from starting', async () => {
  const { world, clock, cutPower } = await started();
  await cutPower();
  const restored = new AgentMachine(world, 'bb');
  await restored.volumes.makeDirectory('pods/gone', { mode: 0o700 });
  jest.spyOn(restored.volumes, 'remove').mockRejectedValue(new Error('directory not empty'));
  await restored.start('n1');
  await clock.advance(30_000);
  expect(await restored.running()).toEqual(['web']);
});

test('a pod that cannot be removed does not keep a deleted Node from registering again', async () => {
  const { clock, client, removals } = await started();
  removals.mockRejectedValue(new Error('directory not empty'));
  await clock.until(client.delete('nodes', 'n1'));
  await clock.advance(90_000);
  expect(await clock.until(client.get('nodes', 'n1'))).toMatchObject({ metadata: { name: 'n1' } });
});

test('a dead sandbox that cannot be inspected is replaced', async () => {
  const { clock, machine, cutPower } = await started();
  await cutPower();
  const dead = new Set((await machine.runtime.listPodSandbox()).map(({ id }) => id));
  const inspect = machine.runtime.podSandboxStatus.bind(machine.runtime);
  jest
    .spyOn(machine.runtime, 'podSandboxStatus')
    .mockImplementation((id) =>
      dead.has(id) ? Promise.reject(new Error('no such container')) : inspect(id),
    );
  await machine.start('n1', SECOND_BOOT);
  await clock.advance(30_000);
  expect(await machine.running()).toEqual(['web']);
});
