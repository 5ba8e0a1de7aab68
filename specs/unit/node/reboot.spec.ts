// A machine that stops or loses power and starts again, and what a refusal of its name does to its pods and their files.
import { readCheckpoints, writeCheckpoint } from '../../../actors/node/agent/pod/checkpoint.ts';
import { logFolderOf } from '../../../actors/node/agent/pod/sandbox.ts';
import { recordInterruption, saveExits } from '../../../actors/node/agent/pod/stopped-pods.ts';
import { silentTrace } from '../../../messaging/system/trace.ts';
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';
import { POD_KINDS } from '../../support/kind-sets.ts';
import { AgentMachine } from '../../support/machines.ts';

/** Runs the pod `web` with an emptyDir, and the pod `once` that never restarts. */
async function started() {
  const world = new KernelWorld().withKinds(POD_KINDS);
  await world.host('h1');
  const client = world.client();
  const { clock } = world;
  const machine = new AgentMachine(world, 'a');
  await machine.start('n1');
  await clock.until(machine.agent!.ready);
  const containers = [
    { name: 'main', image: 'nginx', volumeMounts: [{ name: 'spool', mountPath: '/spool' }] },
  ];
  const web = podNamed('web', { nodeName: 'n1', containers, volumes: [{ name: 'spool', emptyDir: {} }] });
  await clock.until(client.create(web));
  await clock.until(client.create(podNamed('once', { nodeName: 'n1', restartPolicy: 'Never' })));
  await clock.advance(3_000);
  expect(await machine.running()).toEqual(['once', 'web']);
  const disconnected = new Set<string>();
  world.network.faults = { connected: (name) => !disconnected.has(name) };
  return {
    world,
    clock,
    client,
    machine,
    starts: jest.spyOn(machine.runtime, 'startContainer'),
    removals: jest.spyOn(machine.volumes, 'remove'),
    spool: `pods/${(await clock.until(client.get('pods', 'web'))).metadata.uid}`,
    setConnected(name: string, isConnected: boolean) {
      if (isConnected) disconnected.delete(name);
      else disconnected.add(name);
      world.network.refresh();
    },
    async cutPower() {
      await machine.agent!.stop({ leavePods: true });
      machine.runtime.losePower();
    },
    /** As `troupe stop`. Each running container exits with 0 on its signal. */
    async stop() {
      const { runtime, files, volumes } = machine;
      await machine.agent!.stop({ leavePods: true });
      const interrupted = await runtime.listContainers({ state: 'running' });
      await clock.until(recordInterruption(files, interrupted));
      for (const { id } of interrupted) runtime.exitContainer(id, 0);
      await clock.until(saveExits({ runtime, files, volumes, interrupted, trace: silentTrace }));
      for (const { id } of await runtime.listPodSandbox()) await clock.until(runtime.removePodSandbox(id));
    },
    async exit(pod: string, container: string, code: number) {
      const labels = { 'io.kubernetes.pod.name': pod };
      const running = await machine.runtime.listContainers({ labels, state: 'running' });
      machine.runtime.exitContainer(running.find(({ name }) => name === container)!.id, code);
      await clock.advance(1_000);
    },
    async statusOf(name: string) {
      return (await clock.until(client.pod(name).get())).status!;
    },
    async summary(name: string) {
      const { status } = await clock.until(client.pod(name).get());
      return [status!.phase, status!.containerStatuses![0]!.restartCount];
    },
    async reasons() {
      const { items } = await clock.until(
        client.list('events', { fieldSelector: 'involvedObject.kind=Node' }),
      );
      return items.map(({ reason }) => reason);
    },
  };
}

const SECOND_BOOT = { identity: { boot: 'second' } };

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

const named = (...names: string[]) => names.map((name) => ({ name, image: 'nginx' }));
const OF_A_JOB = [{ apiVersion: 'batch/v1', kind: 'Job', name: 'job', uid: 'job', controller: true }];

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

describe('after a stop', () => {
  test.each([
    ['Never', 'a Job', OF_A_JOB],
    ['OnFailure', 'a Job', OF_A_JOB],
    ['Never', 'no owner', undefined],
  ] as const)(
    'an interrupted pod with %s and %s fails as disrupted',
    async (restartPolicy, _, ownerReferences) => {
      const { clock, client, machine, stop, statusOf } = await started();
      const pod = podNamed('work', { nodeName: 'n1', restartPolicy });
      await clock.until(client.create({ ...pod, metadata: { ...pod.metadata, ownerReferences } }));
      await clock.advance(3_000);
      await stop();
      await machine.start('n1');
      await clock.advance(30_000);
      expect(await statusOf('work')).toMatchObject({
        phase: 'Failed',
        reason: 'Terminated',
        conditions: expect.arrayContaining([expect.objectContaining({ type: 'DisruptionTarget' })]),
        containerStatuses: [{ restartCount: 0, state: { terminated: { exitCode: 0 } } }],
      });
      expect(await machine.running()).toEqual(['web']);
    },
  );

  test('a pod that never restarts fails if it was between its containers', async () => {
    const { clock, client, machine, stop, exit, statusOf } = await started();
    const spec = { nodeName: 'n1', restartPolicy: 'Never', initContainers: named('init') } as const;
    await clock.until(client.create(podNamed('steps', spec)));
    await clock.advance(100);
    const creates = jest.spyOn(machine.runtime, 'createContainer').mockReturnValue(new Promise(() => {}));
    await exit('steps', 'init', 0);
    await stop();
    creates.mockRestore();
    await machine.start('n1');
    await clock.advance(30_000);
    expect(await statusOf('steps')).toMatchObject({ phase: 'Failed', reason: 'Terminated' });
    expect(await machine.running()).toEqual(['web']);
  });

  test.each(['exits with 0', 'is still running'])(
    'that was killed, a pod that never restarts fails if its container %s',
    async (what) => {
      const { clock, machine, statusOf } = await started();
      const { runtime, files } = machine;
      await machine.agent!.stop({ leavePods: true });
      const running = await runtime.listContainers({ state: 'running' });
      await clock.until(recordInterruption(files, running));
      if (what === 'exits with 0') for (const { id } of running) runtime.exitContainer(id, 0);
      await machine.start('n1');
      await clock.advance(60_000);
      expect(await statusOf('once')).toMatchObject({
        phase: 'Failed',
        containerStatuses: [{ restartCount: 0, state: { terminated: {} } }],
      });
      expect(await machine.running()).toEqual(['web']);
    },
  );

  test('that was killed, a container with OnFailure that exits with 0 on its signal runs again', async () => {
    const { clock, client, machine, summary } = await started();
    const { runtime, files } = machine;
    await clock.until(client.create(podNamed('work', { nodeName: 'n1', restartPolicy: 'OnFailure' })));
    await clock.advance(3_000);
    await machine.agent!.stop({ leavePods: true });
    const running = await runtime.listContainers({ state: 'running' });
    await clock.until(recordInterruption(files, running));
    for (const { id } of running) runtime.exitContainer(id, 0);
    for (const _restart of [1, 2]) {
      await machine.start('n1');
      await clock.advance(30_000);
      expect(await summary('work')).toEqual(['Running', 1]);
      await machine.agent!.stop({ leavePods: true });
    }
  });

  test('a pod with OnFailure starts only its interrupted containers, and ends with them', async () => {
    const restartPolicy = 'OnFailure';
    const { clock, client, machine, stop, exit, statusOf } = await started();
    const containers = named('done', 'keeper');
    await clock.until(client.create(podNamed('report', { nodeName: 'n1', restartPolicy, containers })));
    await clock.advance(3_000);
    await exit('report', 'done', 0);
    const done = { restartCount: 0, state: { terminated: { reason: 'Completed' } } };
    for (const restartCount of [1, 2]) {
      await stop();
      await machine.start('n1');
      await clock.advance(10_000);
      await machine.agent!.stop({ leavePods: true });
      await machine.start('n1');
      await clock.advance(10_000);
      expect((await statusOf('report')).containerStatuses).toMatchObject([
        done,
        { restartCount, ready: true },
      ]);
    }
    await exit('report', 'keeper', 0);
    await stop();
    await machine.start('n1');
    await clock.advance(30_000);
    expect(await statusOf('report')).toMatchObject({ phase: 'Succeeded', containerStatuses: [done, {}] });
    expect(await machine.running()).toEqual(['web']);
  });

  test('a pod with OnFailure runs its init containers again before an interrupted container, but not after its end', async () => {
    const { clock, client, machine, stop, exit, statusOf } = await started();
    const spec = {
      nodeName: 'n1',
      restartPolicy: 'OnFailure' as const,
      initContainers: named('init'),
      containers: named('main'),
    };
    await clock.until(client.create(podNamed('steps', spec)));
    await clock.advance(3_000);
    await exit('steps', 'init', 0);
    await clock.advance(3_000);
    await stop();
    await machine.start('n1');
    await clock.advance(10_000);
    const labels = { 'io.kubernetes.pod.name': 'steps' };
    expect(await machine.runtime.listContainers({ labels })).toMatchObject([
      { name: 'init', state: 'running' },
    ]);
    await exit('steps', 'init', 0);
    await clock.advance(3_000);
    await exit('steps', 'main', 0);
    await stop();
    await machine.start('n1');
    await clock.advance(30_000);
    const twice = [{ restartCount: 1, state: { terminated: { exitCode: 0 } } }];
    expect(await statusOf('steps')).toMatchObject({
      phase: 'Succeeded',
      initContainerStatuses: twice,
      containerStatuses: twice,
    });
  });

  test('pods keep their last runs, and one that has ended keeps its logs until it is deleted', async () => {
    const { clock, client, machine, stop, exit, statusOf } = await started();
    const once = await clock.until(client.pod('once').get());
    await exit('once', once.spec!.containers[0]!.name, 3);
    const before = await statusOf('once');
    const removals = jest.spyOn(machine.files, 'remove');
    await stop();
    await machine.start('n1');
    await clock.advance(30_000);
    expect((await statusOf('once')).containerStatuses).toEqual(before.containerStatuses);
    expect((await statusOf('web')).containerStatuses).toMatchObject([
      { restartCount: 1, lastState: { terminated: { exitCode: 0 } } },
    ]);
    expect(removals).not.toHaveBeenCalledWith(logFolderOf(once));
    await clock.until(client.delete('pods', 'once'));
    await clock.advance(5_000);
    expect(removals).toHaveBeenCalledWith(logFolderOf(once));
  });

  test('a pod that a power cut had interrupted does not run again', async () => {
    const { clock, machine, cutPower, stop, summary } = await started();
    await cutPower();
    await stop();
    await machine.start('n1', SECOND_BOOT);
    await clock.advance(30_000);
    expect([await machine.running(), await summary('once')]).toEqual([['web'], ['Failed', 0]]);
  });

  test('by 0.10, which forgets the starts, a pod that never restarts starts again', async () => {
    const { clock, machine, summary } = await started();
    const { runtime, files } = machine;
    await machine.agent!.stop({ leavePods: true });
    for (const { id } of await runtime.listPodSandbox()) await clock.until(runtime.removePodSandbox(id));
    for (const checkpoint of (await readCheckpoints(files)).checkpoints) {
      const { pod } = checkpoint;
      await files.write(`${logFolderOf(pod)}/${pod.spec!.containers[0]!.name}/0.log`, new Uint8Array());
      await writeCheckpoint(files, { ...checkpoint, started: undefined });
    }
    await machine.start('n1');
    await clock.advance(30_000);
    expect([await machine.running(), await summary('once')]).toEqual([
      ['once', 'web'],
      ['Running', 1],
    ]);
  });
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
