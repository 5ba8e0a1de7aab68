// `troupe node`: runs the node agent in the foreground until it is signalled to stop. It reads the runtime settings
// from the plan that `up` wrote, and logs to standard error.

import { startAgent } from '../../actors/node/agent/agent.ts';
import { AgentClient } from '../../actors/node/agent/api/agent-client.ts';
import { batchedEventSink } from '../../actors/node/agent/api/event-batches.ts';
import { AGENT_LIMITS } from '../../actors/node/agent/limits.ts';
import type { ShutdownGroup } from '../../actors/node/agent/pod/node-shutdown.ts';
import { joinWorld } from '../../actors/node/agent/registration/joined-world.ts';
import type { RecordEvent } from '../../actors/node/agent/scope.ts';
import { EventRecorder, KERNEL_LIMITS } from '../../actors/resources/index.ts';
import { watchAddress } from '../../drivers/computer/address-watch.ts';
import { type NodeConfig, overrideConfig } from '../../drivers/computer/node-config.ts';
import { type RealNode, startRealNode } from '../../drivers/computer/real.ts';
import { readComputerInfo } from '../../drivers/computer/real-computer.ts';
import { realNodePaths } from '../../drivers/computer/real-paths.ts';
import {
  type RemovalOptions,
  removeRealNode,
  terminateRealPods,
} from '../../drivers/computer/real-removal.ts';
import { openFiles } from '../../drivers/files/real.ts';
import { loadCriProtocol } from '../../drivers/runtime/cri/cri.ts';
import { protectFromOomKiller } from '../../drivers/runtime/oom-score.ts';
import type { NatsWorld } from '../../messaging/nats/index.ts';
import { parseServerUrl } from '../../messaging/nats/settings.ts';
import type { Clock, Trace, World } from '../../messaging/ports.ts';
import { sharedAbortController } from '../../messaging/shared-abort.ts';
import { systemRandom } from '../../messaging/system/index.ts';
import { migrateStateDirectory } from '../../migrations/state-directory/index.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { chooseSnapshotter } from '../checks/disk-checks.ts';
import { logProblems } from '../checks/preflight.ts';
import { realProbe } from '../checks/probe.ts';
import { connectWithContext } from '../connect.ts';
import { type Context, loadContext } from '../context.ts';
import { keepCredentialRenewed } from '../join/renewal.ts';
import { storeDirectoryId } from '../state/directory-id.ts';
import { lockDirectory } from '../state/directory-lock.ts';
import { committedPlan } from '../state/plan-trial.ts';
import { clearReadyMarker, writeReadyMarker } from '../state/ready-marker.ts';
import { checkLocation } from '../state/relocation.ts';
import {
  type ClusterPlan,
  createStateDirectory,
  nodeResourceNames,
  readPlan,
  type StateDirectory,
} from '../state/state-directory.ts';
import { startTracing } from '../tracing/start.ts';
import { untilAborted, waitAtMost } from '../waits.ts';
import { serveSuspension } from './agent-suspension.ts';
import { type NodeConnection, nodeConnection } from './node-connection.ts';
import {
  driversOf,
  type SimulatedComputer,
  simulatedComputer,
  terminateSimulatedPods,
} from './simulated-computer.ts';

const STOP_MS = 5_000;

export interface NodeProcessOptions {
  readonly name: string;
  readonly contextFile: string;
  /** The connection options, which take precedence over the context file. */
  readonly given?: Context;
  readonly directory: string;
  readonly version: string;
  readonly drain?: boolean;
  /** This option and the next override the plan. */
  readonly runtime?: ClusterPlan['runtime'];
  readonly config: NodeConfig;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly signal: AbortSignal;
}

interface RunningAgent {
  readonly ready: Promise<void>;
  /** Leaves the containers running. */
  stop(): Promise<void>;
  /** Terminates the pods as `troupe stop` does, and stops the agent. */
  drain(): Promise<void>;
}

interface AgentRunOptions extends NodeProcessOptions {
  readonly paths: StateDirectory;
  readonly tracer: World['tracer'];
  /** The address of a restarted agent. */
  readonly newAddress?: string;
  /** Replaces the agent with one at this address. */
  readonly restart: (address: string) => void;
  readonly shouldDrain: () => boolean;
}

/**
 * Runs pods until `signal` is aborted. Routes, rules and connections all depend on the node's address, so a new address
 * gets a new agent, which adopts the containers. Errors: those of connecting and starting.
 */
export async function runNode(options: NodeProcessOptions): Promise<void> {
  const { name, clock, trace } = options;
  const paths = createStateDirectory(options.directory);
  using _lock = await lockDirectory(paths.directory);
  checkLocation(paths, readPlan(paths));
  migrateStateDirectory(paths.directory);
  storeDirectoryId(paths.directory);
  clearReadyMarker(paths);
  const { cluster } = await nodeConnection({ ...options, paths });
  const tracing = await startTracing({ role: 'node', name, cluster, clock, trace });
  // A host that started together with this process is not ready yet.
  if ((options.runtime ?? readPlan(paths)?.runtime) !== 'simulated') loadCriProtocol();
  const shouldDrain = () => options.drain === true && options.signal.aborted;
  let newAddress: string | undefined;
  try {
    for (;;) {
      const run = sharedAbortController();
      const restart = (address: string) => {
        newAddress = address;
        run.abort();
      };
      const signal = AbortSignal.any([options.signal, run.signal]);
      await runAgent({
        ...options,
        paths,
        tracer: tracing?.tracer,
        signal,
        newAddress,
        restart,
        shouldDrain,
      });
      if (options.signal.aborted || !run.signal.aborted) return;
    }
  } finally {
    await tracing?.stop();
  }
}

async function runAgent(options: AgentRunOptions): Promise<void> {
  const { name, contextFile, paths, clock, trace, signal } = options;
  const connection = await nodeConnection(options);
  const { cluster, saved } = connection;
  const stopping = sharedAbortController();
  // Long waits must be aborted if the agent fails to start. They would keep the process alive and prevent its restart.
  const lifetime = AbortSignal.any([signal, stopping.signal]);
  const connecting = connectWithContext({
    ...options,
    ...connection,
    name: `node ${name}`,
    prefersLocalServer: true,
    signal: lifetime,
  });
  // The code that awaits the connection reports the error.
  let nats: NatsWorld | undefined;
  connecting.then((one) => (nats = one.nats)).catch(() => {});
  try {
    const files = await openFiles(realNodePaths(paths.node).files);
    const ports = { clock, random: systemRandom(), trace, signal, files };
    const joined = await joinWorld({
      ...ports,
      connecting: connecting.then((one) => one.world),
      cluster,
      node: name,
    });
    if (!joined) return;
    const { shards, podNetwork, refused } = joined;
    const world = { ...joined.world, tracer: options.tracer };
    const member = { role: 'node', name } as const;
    // The servers that a leaf node advertises are not those of the cluster.
    const advertised = connection.chosen ? undefined : () => nats?.advertised() ?? [];
    const renewal = { contextFile, member, advertised, bus: world.bus, clock, trace, signal: lifetime };
    if (saved) void keepCredentialRenewed({ ...renewal, context: saved });
    const recordEvent = createEventRecorder(world, cluster, name);
    const started = { ...options, world, cluster, shards, podNetwork, recordEvent, signal: lifetime };
    const node = await startNodeAgent(started, connection);
    // If the agent fails to start or its connection fails permanently (`refused`), the process exits and the supervisor
    // restarts it.
    const failed = Promise.race([node.ready.then(() => untilAborted(signal)), refused]).catch(
      async (error: unknown) => {
        await node.stop();
        if (!signal.aborted) throw error;
      },
    );
    const markReady = () => {
      writeReadyMarker(paths);
      trace.log('info', 'node is ready', { name, cluster });
    };
    node.ready
      .then(markReady, () => {})
      .catch((error: unknown) =>
        trace.log('error', 'cannot record that the node is ready', { error: String(error) }),
      );
    await Promise.race([failed, untilAborted(signal)]);
    const drain = options.shouldDrain();
    trace.log('info', drain ? 'node drains' : 'the agent is exiting; its containers keep running');
    await (drain ? node.drain() : waitAtMost(clock, STOP_MS, node.stop()));
  } finally {
    stopping.abort();
    await waitAtMost(
      clock,
      STOP_MS,
      connecting.then(({ nats }) => nats.close()),
    );
  }
}

interface AgentStartOptions extends AgentRunOptions {
  readonly world: World;
  readonly cluster: string;
  readonly shards: number;
  readonly podNetwork: string;
  readonly recordEvent: RecordEvent;
}

/** The file changes when members join or leave. */
async function savedServers(contextFile: string): Promise<string[]> {
  const urls = (await loadContext(contextFile))?.server.split(',') ?? [];
  return urls.map((url) => parseServerUrl(url).address);
}

async function startNodeAgent(options: AgentStartOptions, connection: NodeConnection): Promise<RunningAgent> {
  const { paths, name, world } = options;
  const plan: Partial<ClusterPlan> = readPlan(paths) ?? {};
  const config = overrideConfig(plan, options.config);
  if ((options.runtime ?? plan.runtime) === 'simulated')
    return startSimulatedAgent({ ...options, config }, paths.node);
  if (!(await protectFromOomKiller()))
    world.trace.log('info', 'the node is not protected from the OOM killer: CAP_SYS_RESOURCE is missing');
  if (plan.runtime === undefined) await logProblems(paths.directory, config, world);
  const location = {
    ...config,
    ...options,
    ...nodeResourceNames(paths.directory),
    directory: paths.node,
    node: name,
  };
  const node = await startRealNode({
    ...location,
    chooseSnapshotter: () => chooseSnapshotter(realProbe(), paths.directory),
    // Servers that the user chose may be a leaf node, which says nothing about reaching the cluster.
    natsServers: connection.chosen ? undefined : () => savedServers(options.contextFile),
  });
  const isAlone = plan.privateServer === true && !plan.listen;
  superviseAgent(node, options, { isFixed: config.nodeIp !== undefined, isAlone });
  return {
    ready: node.agent.ready.then(() => checkNewPauseImage(node, paths, plan.sandboxImage)),
    stop: () => node.stop(),
    drain: () => drainNode(node, { ...location, log: (line) => world.trace.log('warn', line) }),
  };
}

/** Only the next pod would need it, when the change of flags can no longer be undone. Errors: `SETUP`. */
async function checkNewPauseImage(
  node: RealNode,
  paths: StateDirectory,
  image: string | undefined,
): Promise<void> {
  if (image === undefined || image === committedPlan(paths)?.sandboxImage) return;
  await node.ensureImage(image).catch((cause: Error) => {
    throw new TroupeError('SETUP', `--pause-image: cannot pull "${image}": ${cause.message}`, { cause });
  });
}

/** An agent that has not adopted its pods may be waiting for the runtime, so they terminate after it has stopped. */
async function drainNode(node: RealNode, given: RemovalOptions): Promise<void> {
  const { agent } = node;
  const options = { ...given, keepImages: true, keepPods: true };
  const terminate = async () => {
    await agent.suspend('regular');
    return terminateRealPods({ ...options, beforeCritical: () => agent.suspend('critical') });
  };
  const interrupted = agent.hasAdopted ? await terminate() : [];
  await waitAtMost(options.clock, STOP_MS, node.stop());
  await removeRealNode({ ...options, interrupted });
}

/** Restarts the agent when the computer's address changes, or when a command that suspended it is killed. */
function superviseAgent(
  { agent, address }: RealNode,
  { paths, clock, trace, signal, restart }: AgentStartOptions,
  policy: { readonly isFixed: boolean; readonly isAlone: boolean },
): void {
  let isSuspended = false;
  const suspend = (group: ShutdownGroup) => {
    isSuspended = true;
    trace.log('info', 'the node is shutting down', { pods: group });
    return agent.suspend(group);
  };
  const onAbandoned = () => {
    trace.log('warn', 'the shutdown was abandoned: restarting the agent');
    restart(address);
  };
  serveSuspension(paths, { suspend, onAbandoned, signal }).catch((error: unknown) =>
    trace.log('warn', 'at a stop, pods will terminate without DNS and NATS', { error: String(error) }),
  );
  const onFailure = (failure: string | undefined) => {
    trace.log(failure ? 'error' : 'info', failure ?? 'the node has its address again');
    agent.setAddressFailure(failure);
  };
  void watchAddress({ ...policy, address, onFailure, clock, signal }).then((next) => {
    if (next === undefined || isSuspended) return;
    trace.log('warn', "the node's address has changed: restarting the agent", { from: address, to: next });
    restart(next);
  });
}

/**
 * Simulated containers stop with this process. Init containers and Jobs complete, so that charts with hooks install.
 */
async function startSimulatedAgent(options: AgentStartOptions, directory: string): Promise<RunningAgent> {
  const { cluster, name, world, shards, recordEvent, version, config } = options;
  const computer = await readComputerInfo(config.nodeIp);
  const simulated: SimulatedComputer = simulatedComputer({
    world,
    recreatesVolumes: true,
    completingPod: (uid) => agent.pod(uid),
  });
  const files = await openFiles(realNodePaths(directory).files);
  const agent = await startAgent({
    ...driversOf(simulated, world.clock),
    world,
    cluster,
    node: name,
    files,
    shards,
    recordEvent,
    limits: config.limits,
    labels: config.nodeLabels,
    taints: config.nodeTaints,
    secretsOnDisk: config.secretsOnDisk,
    // Simulated pods consume no resources, so the node advertises a large capacity.
    capacity: { ...computer.capacity, cpuMillis: 1_000_000, pods: config.maxPods ?? 10_000 },
    addresses: [{ type: 'InternalIP', address: computer.address }],
    info: { ...computer.info, kubeletVersion: version },
    identity: { boot: computer.info.bootID },
  });
  const stop = async () => {
    await agent.stop({ leavePods: true });
    await terminateSimulatedPods({ ...simulated, files, trace: world.trace });
    simulated.runtime.close();
  };
  return { ready: agent.ready, stop, drain: () => waitAtMost(world.clock, STOP_MS, stop()) };
}

/**
 * Records Events through the NATS API, like every other write from a node.
 */
function createEventRecorder(world: World, cluster: string, node: string): RecordEvent {
  const { clock, trace } = world;
  const client = new AgentClient({ world, cluster, node, shards: 1, limits: AGENT_LIMITS });
  const { maxEventWrites: inFlight } = KERNEL_LIMITS;
  const recorder = new EventRecorder({
    sink: batchedEventSink(client, clock),
    clock,
    trace,
    component: 'kubelet',
    instance: node,
    inFlight,
  });
  return (involved, occurrence) => recorder.record(involved, occurrence);
}
