// A whole cluster inside one process: hosts, nodes and a client, on a bus in memory or on NATS. For programs that embed
// Troupe and for tests; each host and node has a connection of its own, so that nothing works only locally.
import { type RunningHost, startHost } from '../actors/host.ts';
import { KERNEL_LIMITS, type KernelLimits } from '../actors/kernel/limits.ts';
import type { ActorDefinition } from '../actors/kernel/registry/definition.ts';
import type { Retention } from '../actors/kernel/store/retention.ts';
import type { View } from '../actors/kernel/store/view.ts';
import type { SimulatedImage } from '../actors/node/drivers/simulated/runtime-images.ts';
import type { ServiceRanges } from '../actors/service/settled.ts';
import { startNatsServer } from '../daemon/nats-server/index.ts';
import { Client } from '../messaging/client/index.ts';
import { keyOf } from '../messaging/identity.ts';
import { memoryNetwork } from '../messaging/memory/index.ts';
import { connectNats } from '../messaging/nats/index.ts';
import type { Bus, Clock, Random, Store, Trace, World } from '../messaging/ports.ts';
import { silentTrace, systemClock, systemRandom } from '../messaging/system/index.ts';
import { type SimulatedNode, startSimulatedNode } from './simulated-node.ts';

/** How to reach a NATS server. */
export interface NatsTarget {
  readonly servers: string | readonly string[];
  readonly user?: string;
  readonly pass?: string;
}

export interface ClusterOptions {
  /** Name of the cluster. Default `dev`. */
  readonly cluster?: string;
  /** Simulated nodes, named `n1`, `n2`, … Default 1. */
  readonly nodes?: number;
  /** Number of in-process hosts that share the actors. Default 1. */
  readonly hosts?: number;
  /** Containers are simulated; for real ones run `troupe up` and {@link connect}. */
  readonly runtime?: 'simulated';
  /**
   * The message bus and store: `memory` (default; needs no server and persists nothing), `embedded` (a private
   * nats-server in `directory`), or your own server.
   */
  readonly nats?: 'memory' | 'embedded' | NatsTarget;
  /** Private directory of the embedded server. */
  readonly directory?: string;
  /** Behaviour of images on the simulated nodes. Containers of unlisted images run until stopped. */
  readonly images?: Readonly<Record<string, SimulatedImage>>;
  /** Custom kinds to serve in addition to the built-in ones. */
  readonly definitions?: readonly ActorDefinition[];
  /** IP and port ranges to allocate from; fixed when the cluster is created. */
  readonly services?: Partial<ServiceRanges>;
  /** Load balancer IPs, as comma-separated CIDRs or ranges. */
  readonly loadBalancerPool?: string;
  /** How much history the store keeps. Default for a new cluster: one hour and 256 MiB. */
  readonly historyRetention?: Retention;
  /** Limits of the hosts, such as `maxReplicas` and `maxPods`. */
  readonly limits?: Partial<KernelLimits>;
  readonly clock?: Clock;
  readonly random?: Random;
  readonly trace?: Trace;
}

/** Gives each part of the cluster a connection of its own. */
interface Wiring {
  connect(name: string): Promise<{ bus: Bus; store: Store; close(): Promise<void> }>;
  close(): Promise<void>;
}

type Closer = () => Promise<void>;

/** A running cluster. It is also a {@link Client} of that cluster. */
export class Cluster extends Client {
  readonly hosts: readonly RunningHost[];
  readonly nodes: readonly SimulatedNode[];
  readonly #closers: Closer[];

  constructor(
    client: { bus: Bus; clock: Clock; random: Random; cluster: string },
    parts: { hosts: readonly RunningHost[]; nodes: readonly SimulatedNode[]; closers: Closer[] },
  ) {
    super(client);
    this.hosts = parts.hosts;
    this.nodes = parts.nodes;
    this.#closers = parts.closers;
  }

  /** Stops nodes, hosts and connections in reverse start order. */
  override async close(): Promise<void> {
    await super.close();
    for (let closer = this.#closers.pop(); closer; closer = this.#closers.pop()) await closer();
  }
}

/**
 * Starts a cluster in this process and resolves when it accepts pods. Errors: `SETUP` if `nats` is `embedded`
 * and nats-server is not installed; `UNAVAILABLE` if the server does not respond.
 *
 * @example
 * ```ts
 * await using cluster = await startCluster({ nodes: 3 });
 * await cluster.apply(await readFile('web.yaml', 'utf8'));
 * await cluster.pod('default/web').until((pod) => pod.status?.phase === 'Running', { withinMs: 30_000 });
 * ```
 */
export async function startCluster(options: ClusterOptions = {}): Promise<Cluster> {
  const { cluster = 'dev', trace = silentTrace, clock = systemClock(), random = systemRandom() } = options;
  const wiring = await wire(options, { clock, random, trace });
  const closers: Closer[] = [() => wiring.close()];
  const worldOf = async (name: string): Promise<World> => {
    const { bus, store, close } = await wiring.connect(name);
    closers.push(close);
    return { clock, random: random.fork(name), bus, store, trace };
  };
  try {
    const hosts: RunningHost[] = [];
    for (let index = 1; index <= (options.hosts ?? 1); index += 1) {
      const world = await worldOf(`h${index}`);
      const { definitions, services, loadBalancerPool } = options;
      const host = await startHost({
        world,
        cluster,
        name: `h${index}`,
        definitions,
        limits: options.limits,
        historyRetention: options.historyRetention,
        services,
        loadBalancerPool,
      });
      closers.push(() => host.stop());
      hosts.push(host);
    }
    const nodes = await startNodes(
      options.nodes ?? 1,
      { cluster, images: options.images },
      worldOf,
      closers,
      hosts,
    );
    const { bus } = await worldOf('client');
    return new Cluster({ bus, clock, random: random.fork('client'), cluster }, { hosts, nodes, closers });
  } catch (error) {
    for (let closer = closers.pop(); closer; closer = closers.pop()) await closer().catch(() => {});
    throw error;
  }
}

async function startNodes(
  count: number,
  options: { cluster: string; images: ClusterOptions['images'] },
  worldOf: (name: string) => Promise<World>,
  closers: Closer[],
  hosts: readonly RunningHost[],
): Promise<SimulatedNode[]> {
  const shards = hosts[0]?.kernel.limits.shards ?? KERNEL_LIMITS.shards;
  const notes = hosts[0]?.kernel.notes;
  const nodes: SimulatedNode[] = [];
  for (let index = 1; index <= count; index += 1) {
    const node = `n${index}`;
    const world = await worldOf(node);
    const note = notes && ((...args: Parameters<typeof notes.note>) => notes.note(...args));
    const started = await startSimulatedNode({ world, node, shards, note, ...options });
    closers.push(() => started.agent.stop({ leavePods: true }));
    nodes.push(started);
  }
  await Promise.all(nodes.map(({ agent }) => agent.ready));
  await Promise.all(hosts.map(({ kernel }) => seenReady(kernel.view, nodes)));
  return nodes;
}

/** Resolves when a host's view shows every node Ready, so that the first pod finds them. */
async function seenReady(view: View, nodes: readonly SimulatedNode[]): Promise<void> {
  const missing = () => nodes.filter(({ agent }) => !isReady(view, agent.node));
  if (missing().length === 0) return;
  await new Promise<void>((resolve) => {
    const stop = view.onChange(() => {
      if (missing().length > 0) return;
      stop();
      resolve();
    });
  });
}

function isReady(view: View, node: string): boolean {
  const seen = view.get(keyOf({ plural: 'nodes', namespace: '', name: node }));
  const status = seen?.record.object.status as
    | { conditions?: { type: string; status: string }[] }
    | undefined;
  return status?.conditions?.some(({ type, status: value }) => type === 'Ready' && value === 'True') ?? false;
}

async function wire(
  options: ClusterOptions,
  ports: { clock: Clock; random: Random; trace: Trace },
): Promise<Wiring> {
  const { nats = 'memory' } = options;
  if (nats === 'memory') {
    const network = memoryNetwork({ ...ports, deliveriesPerTurn: 1_000 });
    const connect = async (name: string) => {
      const bus = network.bus(name);
      return { bus, store: network.store(name), close: () => bus.close() };
    };
    return { connect, close: async () => {} };
  }
  if (nats !== 'embedded') {
    return { connect: (name) => connectNats({ ...nats, ...ports, name }), close: async () => {} };
  }
  if (options.directory === undefined) throw new TypeError('nats: "embedded" needs a directory');
  const { directory, cluster = 'dev' } = options;
  const server = await startNatsServer({ directory, name: `troupe-${cluster}`, ...ports });
  const target = { servers: server.url, ...server.credentials };
  return { connect: (name) => connectNats({ ...target, ...ports, name }), close: () => server.stop() };
}
