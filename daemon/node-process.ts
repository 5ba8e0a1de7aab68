// `troupe node`: runs the node agent in the foreground until it is signalled to stop. It reads the runtime settings
// from the plan that `up` wrote, and logs to standard error.

import { Notes } from '../actors/kernel/events/notes.ts';
import { KERNEL_LIMITS } from '../actors/kernel/limits.ts';
import { startAgent } from '../actors/node/agent/agent.ts';
import { eventsAtDoor } from '../actors/node/agent/api/events-at-door.ts';
import { Wire } from '../actors/node/agent/api/wire.ts';
import type { Threshold } from '../actors/node/agent/eviction/thresholds.ts';
import type { ImageThresholds } from '../actors/node/agent/images/thresholds.ts';
import { AGENT_LIMITS } from '../actors/node/agent/limits.ts';
import { startRealNode } from '../actors/node/agent/real/real.ts';
import { machineFacts } from '../actors/node/agent/real/real-machine.ts';
import { realNodePaths } from '../actors/node/agent/real/real-removal.ts';
import { joinedWorld } from '../actors/node/agent/registration/joined-world.ts';
import type { Reserved } from '../actors/node/agent/resources/reserved.ts';
import type { Note } from '../actors/node/agent/scope.ts';
import { LABEL } from '../actors/node/agent/scope.ts';
import { openFiles } from '../actors/node/drivers/files/real.ts';
import type { ProxyChoice } from '../actors/node/drivers/network/packet-rules.ts';
import { completionMs } from '../actors/node/drivers/simulated/completion.ts';
import { SimulatedRuntime } from '../actors/node/drivers/simulated/runtime.ts';
import { defaultImage, type SimulatedRun } from '../actors/node/drivers/simulated/runtime-images.ts';
import { MemoryStorage } from '../actors/node/drivers/storage/memory.ts';
import { MemoryVolumes } from '../actors/node/drivers/volumes/memory.ts';
import type { ContainerConfig } from '../actors/node/ports/runtime.ts';
import { sharedEnding } from '../messaging/ending.ts';
import type { Clock, Trace, World } from '../messaging/ports.ts';
import { systemRandom } from '../messaging/system/index.ts';
import { TroupeError } from '../schemas/errors.ts';
import { connectFrom } from './connect.ts';
import { loadContext } from './context.ts';
import { nothingSaid, sayReady } from './here.ts';
import { untilAborted, within } from './host-process.ts';
import { keepCredential } from './join/renewal.ts';
import type { NodeLimits } from './place.ts';
import { makePlace, namesOf, type Place, type Plan, readPlan } from './place.ts';
import { startTracing } from './tracing/start.ts';

const STOP_MS = 5_000;
/** Long enough for each container's grace period. */
const DRAIN_MS = 120_000;

export interface NodeProcessOptions {
  readonly name: string;
  readonly contextFile: string;
  readonly directory: string;
  readonly version: string;
  readonly criSocket?: string;
  readonly drain?: boolean;
  /** This option and the following ones override the plan. */
  readonly nodeIp?: string;
  readonly limits?: NodeLimits;
  readonly imageThresholds?: ImageThresholds;
  readonly evictionHard?: readonly Threshold[];
  readonly reserved?: Reserved;
  readonly proxy?: ProxyChoice;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly signal: AbortSignal;
}

interface Part {
  readonly ready: Promise<void>;
  stop(drain: boolean): Promise<void>;
}

/** Runs pods until `signal` is aborted. Errors: those of connecting and starting. */
export async function runNode(options: NodeProcessOptions): Promise<void> {
  const { name, contextFile, clock, trace, signal, drain = false } = options;
  const place = makePlace(options.directory);
  nothingSaid(place);
  const context = await loadContext(contextFile);
  if (!context) throw new TroupeError('SETUP', `there is no context file ${contextFile}`);
  const { cluster } = context;
  const tracing = await startTracing({ role: 'node', name, cluster, clock, trace });
  const ending = sharedEnding();
  // Long waits must be aborted if the agent fails to start. They would keep the process alive and prevent its restart.
  const whileOn = AbortSignal.any([signal, ending.signal]);
  const connecting = connectFrom({ ...options, name: `node ${name}`, signal: whileOn });
  // The code that awaits the connection reports the error.
  connecting.catch(() => {});
  try {
    const files = await openFiles(realNodePaths(place.node).files);
    const ways = { clock, random: systemRandom(), trace, signal, files };
    const joined = await joinedWorld({
      ...ways,
      connecting: connecting.then((one) => one.world),
      cluster,
      node: name,
    });
    if (!joined) return;
    const { shards, podNetwork, refused } = joined;
    const world = { ...joined.world, tracer: tracing?.tracer };
    const member = { role: 'node', name } as const;
    void keepCredential({ context, contextFile, member, bus: world.bus, clock, trace, signal: whileOn });
    const note = notesOf(world, cluster, name);
    const node = await startPart({ ...options, place, world, cluster, shards, podNetwork, note });
    // If the agent fails to start, the process exits and the supervisor restarts it.
    const failed = Promise.race([node.ready.then(() => untilAborted(signal)), refused]).catch(
      async (error: unknown) => {
        await node.stop(false);
        if (!signal.aborted) throw error;
      },
    );
    void node.ready.then(
      () => {
        sayReady(place);
        trace.log('info', 'node is ready', { name, cluster });
      },
      () => {},
    );
    await Promise.race([failed, untilAborted(signal)]);
    trace.log('info', drain ? 'node drains' : 'the agent is exiting; its containers keep running');
    await within(clock, drain ? DRAIN_MS : STOP_MS, node.stop(drain));
  } finally {
    ending.abort();
    await within(
      clock,
      STOP_MS,
      connecting.then(({ nats }) => nats.close()),
    );
    await tracing?.stop();
  }
}

interface PartOptions extends NodeProcessOptions {
  readonly place: Place;
  readonly world: World;
  readonly cluster: string;
  readonly shards: number;
  readonly podNetwork: string;
  readonly note: Note;
}

async function startPart(options: PartOptions): Promise<Part> {
  const { place, cluster, name, world, shards, note, version } = options;
  const plan: Partial<Plan> = readPlan(place) ?? {};
  const limits = { ...plan.limits, ...options.limits };
  const nodeIp = options.nodeIp ?? plan.nodeIp;
  if (plan.runtime === 'simulated') return simulatedPart({ ...options, limits, nodeIp }, place.node);
  const node = await startRealNode({
    ...namesOf(place.directory),
    directory: place.node,
    criSocket: options.criSocket ?? plan.criSocket,
    nodeIp,
    podNetwork: options.podNetwork,
    capacity: plan.capacity,
    registryMirrors: plan.registryMirrors,
    cluster,
    node: name,
    world,
    shards,
    note,
    version,
    limits,
    imageThresholds: options.imageThresholds ?? plan.imageThresholds,
    evictionHard: options.evictionHard ?? plan.evictionHard,
    reserved: options.reserved ?? plan.reserved,
    proxy: options.proxy ?? plan.proxy,
  });
  return { ready: node.agent.ready, stop: (drain) => node.stop({ drain }) };
}

/**
 * Simulated containers stop with this process. Init containers and Jobs complete, so that charts with hooks install.
 */
async function simulatedPart(options: PartOptions, directory: string): Promise<Part> {
  const { cluster, name, world, shards, note, version, limits, nodeIp } = options;
  const { clock, random } = world;
  const facts = await machineFacts(nodeIp);
  const run = ({ name, labels = {} }: ContainerConfig): SimulatedRun => ({
    exitAfterMs: completionMs(agent.pod(labels[LABEL.podUid]!), name),
  });
  const describeImage = (reference: string) => ({ ...defaultImage(reference), run });
  const runtime = new SimulatedRuntime({ clock, random, podCIDR: '10.244.0.0/24', describeImage });
  const volumes = new MemoryVolumes();
  const agent = await startAgent({
    world,
    cluster,
    node: name,
    runtime,
    prober: runtime.prober,
    files: await openFiles(realNodePaths(directory).files),
    volumes,
    storage: new MemoryStorage(volumes),
    shards,
    note,
    limits,
    // Simulated pods consume no resources, so the node advertises a large capacity.
    capacity: { ...facts.capacity, cpuMillis: 1_000_000, pods: 10_000 },
    addresses: [{ type: 'InternalIP', address: facts.address }],
    info: { ...facts.info, kubeletVersion: version },
    identity: { boot: facts.info.bootID },
    onPodCIDR: (cidr) => runtime.usePodCIDR(cidr),
  });
  return {
    ready: agent.ready,
    async stop(drain) {
      await agent.stop({ leavePods: !drain });
      runtime.close();
    },
  };
}

/** Records Events through the NATS API, like every other write from a node. */
function notesOf(world: World, cluster: string, node: string): Note {
  const { clock, trace } = world;
  const wire = new Wire({ world, cluster, node, shards: 1, limits: AGENT_LIMITS });
  const { notesInFlight: inFlight } = KERNEL_LIMITS;
  const bucket = eventsAtDoor(wire);
  const notes = new Notes({ bucket, clock, trace, component: 'kubelet', instance: node, inFlight });
  return (involved, occurrence) => notes.note(involved, occurrence);
}
