// A simulated node with two pods, which a spec stops or cuts off and starts again.
import { recordInterruption, saveExits } from '../../actors/node/agent/pod/stopped-pods.ts';
import { silentTrace } from '../../messaging/system/trace.ts';
import { KernelWorld, podNamed } from './kernel-world.ts';
import { POD_KINDS } from './kind-sets.ts';
import { AgentMachine } from './machines.ts';

/** Runs the pod `web` with an emptyDir, and the pod `once` that never restarts. */
export async function started() {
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

export const SECOND_BOOT = { identity: { boot: 'second' } };

export const named = (...names: string[]) => names.map((name) => ({ name, image: 'nginx' }));
