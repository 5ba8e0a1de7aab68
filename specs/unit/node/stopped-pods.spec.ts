// What a stop of the node does to its pods.
import { readCheckpoints, writeCheckpoint } from '../../../actors/node/agent/pod/checkpoint.ts';
import { logFolderOf } from '../../../actors/node/agent/pod/sandbox.ts';
import { recordInterruption } from '../../../actors/node/agent/pod/stopped-pods.ts';
import { terminateSimulatedPods } from '../../../daemon/node/simulated-computer.ts';
import { MemoryDnsSockets } from '../../../drivers/dns/memory-sockets.ts';
import { silentTrace } from '../../../messaging/system/trace.ts';
import { podNamed } from '../../support/kernel-world.ts';
import { named, SECOND_BOOT, started } from '../../support/restarted-node.ts';

const OF_A_JOB = [{ apiVersion: 'batch/v1', kind: 'Job', name: 'job', uid: 'job', controller: true }];

test.each([500, 25_000])(
  'a stored pod gets cluster DNS if the pod network takes %d ms to open',
  async (ms) => {
    const { clock, machine, stop } = await started();
    await stop();
    const sandboxes = jest.spyOn(machine.runtime, 'runPodSandbox');
    await machine.start('n1', { names: new MemoryDnsSockets(clock), onPodCIDR: () => clock.sleep(ms) });
    await clock.advance(40_000);
    expect(await machine.running()).toEqual(['web']);
    expect(sandboxes.mock.calls.map(([{ dns }]) => dns?.servers)).toEqual([['10.244.0.1']]);
  },
);

test('a pod that never restarts has the exit code of its container after the stop of a simulated node', async () => {
  const { clock, machine, statusOf, summary } = await started();
  const { runtime, files, volumes } = machine;
  await machine.agent!.stop({ leavePods: true });
  await clock.until(terminateSimulatedPods({ runtime, files, volumes, trace: silentTrace }));
  for (const { id } of await runtime.listPodSandbox()) await clock.until(runtime.removePodSandbox(id));
  await machine.start('n1');
  await clock.advance(30_000);
  expect(await statusOf('once')).toMatchObject({
    phase: 'Failed',
    reason: 'Terminated',
    containerStatuses: [{ state: { terminated: { exitCode: 143 } } }],
  });
  expect(await summary('web')).toEqual(['Running', 1]);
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
    const moves = jest.spyOn(machine.files, 'rename');
    await stop();
    await machine.start('n1');
    await clock.advance(30_000);
    expect((await statusOf('once')).containerStatuses).toEqual(before.containerStatuses);
    expect((await statusOf('web')).containerStatuses).toMatchObject([
      { restartCount: 1, lastState: { terminated: { exitCode: 0 } } },
    ]);
    expect(moves).not.toHaveBeenCalledWith(logFolderOf(once), expect.anything());
    await clock.until(client.delete('pods', 'once'));
    await clock.advance(5_000);
    expect(moves).toHaveBeenCalledWith(logFolderOf(once), expect.anything());
    expect(removals).not.toHaveBeenCalledWith(logFolderOf(once));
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

test.each(['stop', 'cutPower'] as const)(
  'the next agent keeps the last state of a container that started again after %s',
  async (how) => {
    const { clock, machine, statusOf, ...ends } = await started();
    await ends[how]();
    await machine.start('n1', SECOND_BOOT);
    await clock.advance(40_000);
    const before = (await statusOf('web')).containerStatuses;
    expect(before).toMatchObject([{ restartCount: 1, lastState: { terminated: {} } }]);
    await machine.agent!.stop({ leavePods: true });
    await machine.start('n1', SECOND_BOOT);
    await clock.advance(40_000);
    expect((await statusOf('web')).containerStatuses).toEqual(before);
  },
);
