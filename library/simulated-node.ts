// A simulated node: the real agent on an in-memory container runtime and disk. Only the computer is simulated.
import { type Agent, type AgentOptions, startAgent } from '../actors/node/agent/agent.ts';
import type { NodeCapacity } from '../actors/node/agent/resources/reservations.ts';
import type { RecordEvent } from '../actors/node/agent/scope.ts';
import type { PodRequest, PodResponse } from '../actors/node/ports/pod-requests.ts';
import type { Prober } from '../actors/node/ports/prober.ts';
import { driversOf, type SimulatedComputer, simulatedComputer } from '../daemon/node/simulated-computer.ts';
import { memoryRequests } from '../drivers/nats-proxy/memory.ts';
import { isHookPod } from '../drivers/simulated/completion.ts';
import type { RuntimeCall, SimulatedFault, SimulatedRuntime } from '../drivers/simulated/runtime.ts';
import type { SimulatedImage } from '../drivers/simulated/runtime-images.ts';
import type { World } from '../messaging/ports.ts';
import type { Taint } from '../schemas/pod/affinity.ts';
import type { NodeGroup } from './node-groups.ts';

/** A mid-sized computer. */
export const SIMULATED_CAPACITY: NodeCapacity = { cpuMillis: 8_000, memoryBytes: 32 * 2 ** 30, pods: 110 };

export interface SimulatedNodeOptions {
  readonly world: World;
  readonly cluster: string;
  readonly node: string;
  readonly shards: number;
  /** The node has this IP address. Default: `127.0.0.1`. */
  readonly address?: string;
  /** The node has these resources. Default: 8 CPUs, 32 GiB of memory and 110 pods. */
  readonly capacity?: NodeCapacity;
  readonly labels?: Readonly<Record<string, string>>;
  /** A new Node is created with these taints. Default: none. */
  readonly taints?: NodeGroup['taints'];
  /**
   * Describes how images behave. By default, a container runs until it is stopped, except in a pod that is a Helm
   * hook.
   */
  readonly images?: Readonly<Record<string, SimulatedImage>>;
  /** Each named call of the container runtime takes this long. Default: 0. */
  readonly latencyMs?: Partial<Record<RuntimeCall, number>>;
  /** Returns a fault to inject into a call of the container runtime. Default: no faults. */
  readonly fault?: (call: RuntimeCall, subject: string) => SimulatedFault | undefined;
  /** Receives the Kubernetes Events about pods. By default, they are dropped. */
  readonly recordEvent?: RecordEvent;
  /**
   * To simulate a restart, pass the computer of the node's previous agent. The new agent adopts its containers.
   * Default: a new computer.
   */
  readonly machine?: SimulatedComputer;
}

export type { SimulatedComputer };

export interface SimulatedNode {
  readonly agent: Agent;
  readonly machine: SimulatedComputer;
}

/** The latest agent of each runtime, which knows the pods of its containers. */
const agents = new WeakMap<SimulatedRuntime, Agent>();

/** Starts a simulated node. It is ready when {@link Agent.ready} resolves. */
export async function startSimulatedNode(options: SimulatedNodeOptions): Promise<SimulatedNode> {
  const { world, cluster, node, shards, recordEvent, labels } = options;
  const taints = options.taints as Taint[] | undefined;
  const machine = options.machine ?? createSimulatedComputer(options);
  const drivers = simulatedDrivers({ ...options, machine });
  const agent = await startAgent({
    ...drivers,
    world,
    cluster,
    node,
    shards,
    recordEvent,
    labels,
    taints,
  });
  agents.set(machine.runtime, agent);
  return { agent, machine };
}

type DriverOptions = Omit<SimulatedNodeOptions, 'cluster' | 'shards' | 'recordEvent' | 'labels' | 'taints'>;

/** The options of {@link startAgent} that describe a computer, all simulated. Replace those that you implement. */
export function simulatedDrivers(
  options: DriverOptions,
): Omit<AgentOptions, 'world' | 'cluster' | 'node' | 'shards'> {
  const { world, node } = options;
  const computer = options.machine ?? createSimulatedComputer(options);
  const { runtime, names } = computer;
  const address = options.address ?? '127.0.0.1';
  return {
    ...driversOf(computer, world.clock),
    names,
    requests: memoryRequests(world.clock, (request) => simulatedResponse(runtime.prober, request)),
    capacity: options.capacity ?? SIMULATED_CAPACITY,
    addresses: [
      { type: 'InternalIP', address },
      { type: 'Hostname', address: node },
    ],
    // Its containers exit with this process, so a restarted node can safely reuse the same computer identity.
    identity: { id: `simulated/${node}` },
  };
}

/** Simulated containers answer requests as they answer probes, whatever the method and the body. */
async function simulatedResponse(prober: Prober, request: PodRequest): Promise<PodResponse | undefined> {
  const headers = Object.entries(request.headers).map(([name, value]) => ({ name, value }));
  const answer = await prober.http({ ...request, scheme: 'HTTP', headers });
  if ('failure' in answer) return undefined;
  return { status: answer.status, headers: {}, body: new TextEncoder().encode(answer.body) };
}

export function createSimulatedComputer(
  options: DriverOptions & Pick<SimulatedComputer, 'recreatesVolumes'>,
): SimulatedComputer {
  const computer: SimulatedComputer = simulatedComputer({
    ...options,
    completingPod(uid) {
      const pod = agents.get(computer.runtime)?.pod(uid);
      return isHookPod(pod) ? pod : undefined;
    },
  });
  return computer;
}
