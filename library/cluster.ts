// A complete cluster in one process: hosts, nodes and a client, on an in-memory bus or on NATS. It is for tests and for
// programs that embed Troupe. Each host and node has its own connection, so that nothing works only locally.

import type { AuditLog } from '../actors/access/audit/log.ts';
import { checkSameStore } from '../actors/cluster/same-store.ts';
import { type RunningHost, startHost } from '../actors/host.ts';
import type { Agent } from '../actors/node/agent/agent.ts';
import type { View } from '../actors/runtime/index.ts';
import { type Client, type ClientOptions, clientOf } from '../client/index.ts';
import { openAuditLog } from '../daemon/audit/open.ts';
import type { ComputerOptions, EmbeddedComputer } from '../daemon/node/embedded-computer.ts';
import { shareRepositories } from '../drivers/storage/memory-snapshots.ts';
import { withinAccount } from '../messaging/account-needs.ts';
import { keyOf } from '../messaging/identity.ts';
import type { JetStream } from '../messaging/jetstream.ts';
import { jetStreamOf } from '../messaging/jetstream.ts';
import { ManualClock, seededRandom } from '../messaging/memory/index.ts';
import { diskGauge } from '../messaging/nats-server/disk-space.ts';
import type { Clock, World } from '../messaging/ports.ts';
import { systemClock, systemRandom } from '../messaging/system/index.ts';
import { scrape } from '../messaging/telemetry/scrape.ts';
import { isConditionTrue } from '../schemas/conditions.ts';
import { hasCode, TroupeError } from '../schemas/errors.ts';
import { Findings } from '../schemas/findings.ts';
import { checkArgument, fields, isOptions, ofType } from '../schemas/options.ts';
import { FALLBACK_CLASS } from '../schemas/volume/default-class.ts';
import { ClusterFaults } from './cluster-faults.ts';
import { type ClusterOptions, checkedClusterOptions, nodeConfigOf } from './cluster-options.ts';
import { ClusterStreams, createStreams } from './cluster-streams.ts';
import { DashboardClient } from './dashboard-client.ts';
import { EmbeddedMember } from './embedded-member.ts';
import { freeName } from './host-name.ts';
import { traceOf, warningHandler } from './logger.ts';
import { capacityOf, numberedNodes, readNodeGroups } from './node-groups.ts';
import { scopedClock } from './scoped-clock.ts';
import {
  createSimulatedComputer,
  type SimulatedNode,
  type SimulatedNodeOptions,
  startSimulatedNode,
} from './simulated-node.ts';
import { applicationTracing } from './tracing.ts';
import { openTransport } from './transport.ts';
import { VirtualTime } from './virtual-time.ts';

export type { NodeSettings } from '../daemon/node/settings/node-settings.ts';
export type { ClusterOptions } from './cluster-options.ts';
export type { NatsTarget } from './nats-target.ts';

type Closer = () => Promise<void>;

export interface CloseOptions {
  /**
   * If true, real containers keep running with their network, DNS and logs, and the next start on the directory adopts
   * them. It needs a durable store. Simulated containers always end with their cluster. Default: false.
   */
  readonly keepContainers?: boolean;
}

interface Parts {
  readonly keepContainers?: () => void;
  readonly hosts: readonly RunningHost[];
  readonly nodes: readonly SimulatedNode[];
  readonly closers: Closer[];
  readonly faults?: ClusterFaults;
  readonly time?: VirtualTime;
  readonly streams?: { readonly jetStream: JetStream } & Pick<ClusterOptions, 'definitions'>;
  readonly kubeconfigPath?: string;
  /** Opens another connection, which closes with the cluster. */
  readonly worldOf?: (name: string) => Promise<World>;
}

/** A running cluster. It is also a {@link Client} of that cluster. */
export class Cluster extends DashboardClient {
  readonly hosts: readonly RunningHost[];
  /** The simulated nodes. Empty with `runtime: 'containerd'`. */
  readonly nodes: readonly SimulatedNode[];
  override readonly clock: Clock;
  readonly #parts: Parts;
  #isClosing = false;
  #closed: Promise<void> | undefined;
  #reader: Promise<Client> | undefined;

  constructor(client: ClientOptions, parts: Parts) {
    super({ ...client, ...parts.time?.clientPorts(client.bus) });
    // A wait that skipped ahead would time out before an HTTPS client had a chance to act.
    this.clock = parts.time && !parts.kubeconfigPath ? parts.time.waitClock : client.clock;
    this.hosts = parts.hosts;
    this.nodes = parts.nodes;
    this.#parts = parts;
  }

  /**
   * The path of an administrator's kubeconfig, which `close` deletes. Errors: `BAD_REQUEST` without `api: true`,
   * because a tool that is given no path would use the developer's own cluster.
   */
  get kubeconfigPath(): string {
    if (this.#parts.kubeconfigPath) return this.#parts.kubeconfigPath;
    throw new TroupeError('BAD_REQUEST', 'kubeconfigPath requires startCluster({ api: true })');
  }

  /** Partitions, crashes and message faults, each of which lasts until it is healed. */
  get faults(): ClusterFaults {
    if (this.#parts.faults) return this.#parts.faults;
    throw new TroupeError('BAD_REQUEST', 'faults requires a cluster from startCluster');
  }

  /** Creates and feeds JetStream streams, in memory too. */
  get streams(): ClusterStreams {
    const { streams } = this.#parts;
    if (!streams) throw new TroupeError('BAD_REQUEST', 'streams requires a cluster from startCluster');
    return new ClusterStreams({
      ...streams,
      cluster: this.cluster,
      bus: this.raw.requester.bus,
      clock: this.clock,
    });
  }

  /**
   * Moves virtual time forward by milliseconds or by a duration such as `1h30m`, and runs everything that falls due.
   * Errors: `BAD_REQUEST` for an invalid duration, and in real time.
   */
  async advance(duration: number | string): Promise<void> {
    if (this.#parts.time) return this.#parts.time.advance(duration);
    throw new TroupeError('BAD_REQUEST', 'advance requires startCluster({ time: "virtual" })');
  }

  /** The Prometheus metrics of a host or node, such as `h1` or `n1`. Errors: `UNAVAILABLE` if it is not running. */
  metrics(name: string): Promise<string> {
    const isHost = this.hosts.some(({ kernel }) => kernel.name === name);
    return scrape(this.raw.requester, isHost ? 'host' : 'node', name);
  }

  /** The dashboard's client has its own connection, because this client's requests would move virtual time. */
  protected override async dashboardReader(): Promise<Client> {
    this.#reader ??= this.#parts.worldOf?.('dashboard').then((world) => {
      const reader = clientOf({ ...world, cluster: this.cluster });
      this.#parts.closers.push(() => reader.close());
      return reader;
    });
    return this.#reader ?? this;
  }

  /**
   * Stops nodes, hosts and connections in reverse start order. Only the first call's options apply.
   * Errors: `BAD_REQUEST` for an invalid or unknown option, which leaves the cluster running.
   */
  override close(options: CloseOptions | undefined): Promise<void>;
  override close(): Promise<void>;
  override async close(options?: CloseOptions): Promise<void> {
    if (keepsContainers(options) && !this.#isClosing) this.#parts.keepContainers?.();
    this.#isClosing = true;
    this.#parts.faults?.close();
    await super.close();
    this.#closed ??= closeAll(this.#parts);
    await this.#closed;
  }
}

const CLOSE_OPTIONS = fields<CloseOptions>({ keepContainers: ofType('boolean') });

function keepsContainers(options: CloseOptions | undefined): boolean {
  if (isOptions(options)) checkArgument(CLOSE_OPTIONS, options, 'close: options');
  return options?.keepContainers === true;
}

/** Runs every closer, even after one has failed, and throws the first error. */
async function closeAll({ closers, time }: Pick<Parts, 'closers' | 'time'>): Promise<void> {
  const errors: unknown[] = [];
  for (let closer = closers.pop(); closer; closer = closers.pop()) {
    await (time ? time.advanceUntil(closer()) : closer()).catch((error: unknown) => errors.push(error));
  }
  if (errors.length > 0) throw errors[0];
}

/**
 * Starts a cluster in this process and resolves when it accepts pods. Errors: `BAD_REQUEST` for an invalid or
 * unknown option; `SETUP` if nats-server or containerd cannot be started, or `directory` is in use;
 * `UNAVAILABLE` if NATS does not respond.
 *
 * @example
 * ```ts
 * await using cluster = await startCluster({ nodes: 3 });
 * await cluster.apply(await readFile('web.yaml', 'utf8'));
 * await cluster.pod('default/web').until((pod) => pod.status?.phase === 'Running', { withinMs: 30_000 });
 * ```
 */
export async function startCluster(options: ClusterOptions = {}): Promise<Cluster> {
  return openCluster(checkedClusterOptions(options));
}

async function openCluster(options: ClusterOptions): Promise<Cluster> {
  // The kubeconfig is written last, when the host may have adopted the store of serve().
  if (options.api) await (await import('../daemon/gateway/loopback.ts')).checkKubeconfigDirectory();
  const { cluster = 'dev', seed } = options;
  const trace = traceOf(options);
  const source = options.clock ?? (options.time === 'virtual' ? new ManualClock() : systemClock());
  const time = source instanceof ManualClock ? VirtualTime.of(source) : undefined;
  const clock = time?.clock ?? source;
  const random = options.random ?? (seed === undefined ? systemRandom() : seededRandom(seed));
  const closers: Closer[] = [];
  try {
    const computer =
      options.runtime === 'containerd'
        ? await openRealComputer(options, { cluster, clock, trace })
        : undefined;
    if (computer) closers.push(computer.close);
    const directory = computer?.natsDirectory ?? options.directory;
    const transport = await openTransport({ ...options, directory }, { clock, random, trace });
    closers.push(() => transport.close());
    const tracing = await applicationTracing(cluster, trace);
    let audit: AuditLog | undefined;
    const worldOf = async (name: string): Promise<World> => {
      const { bus, store, close } = await transport.connect(name);
      closers.push(close);
      const tracer = tracing?.tracerOf(name);
      const isSimulated = time && !options.api;
      return { clock, random: random.fork(name), bus, store, trace, tracer, audit, isSimulated };
    };
    if (options.audit) {
      audit = openAuditLog(options.audit, cluster, await worldOf('audit'));
      closers.push(() => audit!.close());
    }
    if (options.streams) await createGivenStreams(await worldOf('streams'), { ...options, cluster });
    const targets = new Map<string, EmbeddedMember>();
    const faults = new ClusterFaults({ cluster, network: transport.network, members: targets, time });
    const starting = startMembers(options, { cluster, targets, worldOf, closers, computer });
    const members = await (time?.advanceUntil(starting) ?? starting);
    let kubeconfigPath: string | undefined;
    if (options.api || options.apiOnly) {
      const { serveOnLoopback } = await import('../daemon/gateway/loopback.ts');
      if (time) closers.push(time.followRealTime());
      const api = await serveOnLoopback(cluster, await worldOf('gateway'), {
        apiOnly: options.apiOnly,
        secret: computer?.apiSecret(),
        view: members.hosts[0]!.kernel.view,
        servesPods: computer !== undefined,
      });
      closers.push(api.close);
      kubeconfigPath = api.kubeconfigPath;
    }
    const onWarning = warningHandler(trace, options.onWarning);
    const client = await worldOf('client');
    const streams = { jetStream: jetStreamOf(client.store), definitions: options.definitions };
    if (options.defaultStorageClass && isDurable(options)) await ensureBuiltInClass(client, cluster);
    transport.takeOver?.();
    computer?.takeOver();
    const keepContainers = computer?.keepContainers;
    return new Cluster(
      { ...client, cluster, onWarning, traceparent: tracing?.traceparent },
      { ...members, faults, closers, time, kubeconfigPath, worldOf, streams, keepContainers },
    );
  } catch (error) {
    await closeAll({ closers, time }).catch(() => {});
    throw error;
  }
}

async function openRealComputer(
  options: ClusterOptions,
  resolved: Pick<ComputerOptions, 'cluster' | 'clock' | 'trace'>,
): Promise<EmbeddedComputer> {
  const config = nodeConfigOf(options);
  const { openComputer } = await import('../daemon/node/embedded-computer.ts');
  return openComputer({
    ...options,
    ...resolved,
    config,
    directory: options.directory!,
    isEphemeral: !isDurable(options),
  });
}

function isDurable({ nats = 'memory' }: ClusterOptions): boolean {
  return nats !== 'memory';
}

/** A host gives the class only to a new cluster, and a program may add the option later. */
async function ensureBuiltInClass(world: World, cluster: string): Promise<void> {
  await using client = clientOf({ ...world, cluster });
  await client.create(FALLBACK_CLASS).catch((error: unknown) => {
    if (!hasCode(error, 'ALREADY_EXISTS')) throw error;
  });
}

function createGivenStreams(world: World, options: ClusterOptions & { cluster: string }): Promise<void> {
  const create = () => createStreams(jetStreamOf(world.store), options.streams ?? {});
  return typeof options.nats === 'object' ? withinAccount(world, options, create) : create();
}

interface Startup {
  readonly cluster: string;
  /** Receives each member that faults can target. */
  readonly targets: Map<string, EmbeddedMember>;
  readonly worldOf: (name: string) => Promise<World>;
  readonly closers: Closer[];
  readonly computer: EmbeddedComputer | undefined;
}

/**
 * Starts the hosts, then the nodes, and waits until the nodes are Ready. The nodes record Events through the first host
 * that is still running.
 */
async function startMembers(
  options: ClusterOptions,
  { cluster, targets, worldOf, closers, computer }: Startup,
): Promise<Pick<Parts, 'hosts' | 'nodes'>> {
  const { definitions, limits, historyRetention, factRetention, services, loadBalancerPool } = options;
  const settings = {
    cluster,
    definitions,
    disabledControllers: options.disabledControllers,
    apiOnly: options.apiOnly,
    defaultStorageClass: options.defaultStorageClass,
    hasDnsService: computer !== undefined,
    limits,
    historyRetention,
    factRetention,
    services,
    loadBalancerPool,
  };
  const hosts: RunningHost[] = [];
  for (let index = 1; index <= (options.hosts ?? 1); index += 1) {
    const world = await worldOf(`h${index}`);
    const isStoreExternal = typeof options.nats === 'object';
    const name = isStoreExternal && options.nodes === 0 ? await freeName(world, cluster, index) : `h${index}`;
    if (index === 1 && isStoreExternal) await checkSameStore(world, cluster);
    const freeDiskBytes =
      options.nats === 'embedded' ? diskGauge(options.directory!, world.clock) : undefined;
    const start = async (): Promise<void> => {
      hosts[index - 1] = await startHost({ ...settings, name, world, freeDiskBytes, isStoreExternal });
    };
    await start();
    closers.push(() => hosts[index - 1]!.stop());
    targets.set(
      name,
      new EmbeddedMember(name, 'host', { start, stop: async () => hosts[index - 1]!.crash() }),
    );
  }
  const { kernel, ranges } = hosts[0]!;
  const recordEvent: typeof kernel.recorder.record = (...args) =>
    hosts.find((host) => !host.kernel.stopped.aborted)?.kernel.recorder.record(...args);
  const shared = { cluster, shards: kernel.limits.shards, recordEvent };
  const untilReady = async (started: readonly { agent: Agent }[]): Promise<void> => {
    await Promise.all(started.map(({ agent }) => agent.ready));
    await Promise.all(hosts.map((host) => untilNodesReady(host.kernel.view, started)));
  };
  if (computer) {
    const real = await computer.startNode({
      ...shared,
      podNetwork: ranges.podNetwork,
      world: await worldOf('n1'),
    });
    closers.push(() => real.stop());
    await computer.withReadyTimeout(untilReady([real]), real);
    return { hosts, nodes: [] };
  }
  const nodes = await startSimulatedNodes(options, { targets, worldOf, closers }, shared);
  await untilReady(nodes);
  return { hosts, nodes };
}

async function startSimulatedNodes(
  options: ClusterOptions,
  { targets, worldOf, closers }: Pick<Startup, 'targets' | 'worldOf' | 'closers'>,
  shared: Pick<SimulatedNodeOptions, 'cluster' | 'shards' | 'recordEvent'>,
): Promise<SimulatedNode[]> {
  const { images } = options;
  const nodes: SimulatedNode[] = [];
  const given = options.nodes ?? (options.apiOnly ? 0 : 1);
  const layouts =
    typeof given === 'number' ? numberedNodes(given) : readNodeGroups(given, '', new Findings());
  for (const [index, layout] of layouts.entries()) {
    const { name: node, labels, taints } = layout;
    const world = await worldOf(node);
    const clock = scopedClock(world.clock);
    const nodeOptions = { world: { ...world, clock }, node, images };
    const machine = createSimulatedComputer({ ...nodeOptions, recreatesVolumes: isDurable(options) });
    const start = async (): Promise<void> => {
      nodes[index] = await startSimulatedNode({
        ...shared,
        ...nodeOptions,
        machine,
        labels,
        taints,
        capacity: capacityOf(layout),
      });
      shareRepositories(nodes[index].machine.volumes.tree, nodes);
    };
    const stop = (): Promise<void> => nodes[index]!.agent.stop({ leavePods: true });
    const killContainers = (): void => nodes[index]!.machine.runtime.losePower();
    await start();
    closers.push(() => stop().finally(clock.cancelAll));
    targets.set(node, new EmbeddedMember(node, 'node', { start, stop, killContainers }));
  }
  return nodes;
}

/** Resolves when a host's view shows every node Ready, so that the first pod can be scheduled. */
async function untilNodesReady(view: View, nodes: readonly { agent: Agent }[]): Promise<void> {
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
  return isConditionTrue(seen?.record.object.status?.conditions, 'Ready');
}
