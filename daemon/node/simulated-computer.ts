// The containers and disk of a simulated node, and the agent's drivers for them, for `troupe up` and for the library.
import type { AgentOptions } from '../../actors/node/agent/agent.ts';
import { MIN_GRACE_SECONDS } from '../../actors/node/agent/container/run.ts';
import { type StoppedNode, saveExits } from '../../actors/node/agent/pod/stopped-pods.ts';
import { LABEL } from '../../actors/node/agent/scope.ts';
import type { ContainerConfig } from '../../actors/node/ports/runtime.ts';
import { MemoryDnsSockets } from '../../drivers/dns/memory-sockets.ts';
import { MemoryFiles } from '../../drivers/files/memory.ts';
import { completionMs } from '../../drivers/simulated/completion.ts';
import { SimulatedRuntime } from '../../drivers/simulated/runtime.ts';
import { defaultImage, type SimulatedRun } from '../../drivers/simulated/runtime-images.ts';
import { MemoryStorage } from '../../drivers/storage/memory.ts';
import { MemoryVolumes } from '../../drivers/volumes/memory.ts';
import type { Clock, World } from '../../messaging/ports.ts';
import type { Pod } from '../../schemas/pod/kind.ts';

/** The state that survives an agent restart: containers and disk. */
export interface SimulatedComputer {
  readonly runtime: SimulatedRuntime;
  readonly files: MemoryFiles;
  readonly volumes: MemoryVolumes;
  /** The simulated network on which the node's DNS server listens. */
  readonly names: MemoryDnsSockets;
  /** @internal True if the store outlives this disk. A volume of an earlier process is then created again, empty. */
  readonly recreatesVolumes?: boolean;
}

type RuntimeOptions = ConstructorParameters<typeof SimulatedRuntime>[0];

interface ComputerOptions
  extends Pick<RuntimeOptions, 'images' | 'latencyMs' | 'fault'>,
    Pick<SimulatedComputer, 'recreatesVolumes'> {
  readonly world: World;
  /** Returns the pod if its containers get default run times. Those of other pods run until they are stopped. */
  readonly completingPod: (uid: string) => Pod | undefined;
}

export function simulatedComputer(options: ComputerOptions): SimulatedComputer {
  const { world, images, latencyMs, fault, completingPod, recreatesVolumes } = options;
  const { clock, random } = world;
  const files = new MemoryFiles();
  const volumes = new MemoryVolumes();
  const run = ({ name, labels = {} }: ContainerConfig): SimulatedRun => ({
    exitAfterMs: completionMs(completingPod(labels[LABEL.podUid]!), name),
  });
  const runtime = new SimulatedRuntime({
    describeImage: (reference) => ({ ...defaultImage(reference), run }),
    clock,
    random,
    podCIDR: '10.244.0.0/24',
    images,
    latencyMs,
    fault,
    writeLog: (path, line) => files.append(path, line),
    writeFile: (...file: Parameters<MemoryVolumes['write']>) => volumes.write(...file),
  });
  return { runtime, files, volumes, names: new MemoryDnsSockets(clock), recreatesVolumes };
}

export function driversOf(
  { runtime, files, volumes, recreatesVolumes }: SimulatedComputer,
  clock: Clock,
): Pick<
  AgentOptions,
  'runtime' | 'files' | 'volumes' | 'storage' | 'prober' | 'onPodCIDR' | 'scriptedTraffic'
> {
  return {
    runtime,
    files,
    volumes,
    storage: new MemoryStorage(volumes, { recreatesVolumes, now: () => clock.now() }),
    prober: runtime.prober,
    scriptedTraffic: () => runtime.trafficBy(LABEL.podUid),
    onPodCIDR: (cidr) => runtime.usePodCIDR(cidr),
  };
}

/** Call when the agent has stopped. The next one then reports what it would after the stop of a real node. */
export async function terminateSimulatedPods(node: Omit<StoppedNode, 'interrupted'>): Promise<void> {
  const { runtime, trace } = node;
  const interrupted = await runtime.listContainers({ state: 'running' });
  await Promise.all(interrupted.map(({ id }) => runtime.stopContainer(id, MIN_GRACE_SECONDS)));
  await saveExits({ ...node, interrupted }).catch((error: unknown) =>
    trace.log('warn', 'cannot save the exits of the containers', { error: String(error) }),
  );
}
