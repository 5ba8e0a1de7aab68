// Assembles a real node: a private or existing containerd, CNI, masquerading and the agent. A private containerd that
// exits is restarted while its containers keep running. Stopping the node leaves pods running for the next agent to
// adopt, unless `drain` is set. real-removal.ts removes a node from the machine.

import { realpathSync } from 'node:fs';
import { sharedEnding } from '../../../../messaging/ending.ts';
import type { Clock, World } from '../../../../messaging/ports.ts';
import { subjectsOf } from '../../../../messaging/subjects.ts';
import { backOff } from '../../../../schemas/back-off.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { realDisk } from '../../drivers/disk/real.ts';
import { DNS_LIMITS } from '../../drivers/dns/limits.ts';
import { RealNameSockets } from '../../drivers/dns/real-sockets.ts';
import { openFiles } from '../../drivers/files/real.ts';
import { RealFirewall } from '../../drivers/firewall/real.ts';
import { realHealthDoors } from '../../drivers/health/real.ts';
import { realRequests } from '../../drivers/nats-proxy/real.ts';
import { RealApiRelay } from '../../drivers/network/api-relay.ts';
import { cniConfDir } from '../../drivers/network/cni.ts';
import { NOT_REFUSED, refuseWhereLeft } from '../../drivers/network/left-addresses.ts';
import { NodeRules } from '../../drivers/network/node-rules.ts';
import { type ProxyChoice, packetRules } from '../../drivers/network/packet-rules.ts';
import { realArrivals } from '../../drivers/network/real-arrivals.ts';
import { RealHeldAddresses } from '../../drivers/network/real-held-addresses.ts';
import { RealPodNetwork } from '../../drivers/network/real-network.ts';
import { routeMetric } from '../../drivers/network/real-routes.ts';
import { NO_ROUTES } from '../../drivers/network/routes.ts';
import { takeTurn } from '../../drivers/network/turn.ts';
import { vxlanDevice } from '../../drivers/network/vxlan.ts';
import { realLevels } from '../../drivers/pressure/real.ts';
import { realProber } from '../../drivers/probes/real.ts';
import { type Containerd, startContainerd } from '../../drivers/runtime/containerd.ts';
import { cgroupDriverOf, connectCri } from '../../drivers/runtime/cri.ts';
import { endingLostSandboxes } from '../../drivers/runtime/lost-sandboxes.ts';
import { podCgroups } from '../../drivers/runtime/pod-cgroups.ts';
import { endStrayShims } from '../../drivers/runtime/stray-shims.ts';
import { inSlices, systemdCgroups } from '../../drivers/runtime/systemd-cgroups.ts';
import { openStorage } from '../../drivers/storage/real.ts';
import { openVolumes } from '../../drivers/volumes/real.ts';
import { UNMANAGED_FIREWALL } from '../../ports/firewall.ts';
import type { Cgroups, MachineLevels, Signal } from '../../ports/machine.ts';
import type { Runtime } from '../../ports/runtime.ts';
import { type Agent, startAgent } from '../agent.ts';
import type { Threshold } from '../eviction/thresholds.ts';
import type { ImageThresholds } from '../images/thresholds.ts';
import type { AgentLimits } from '../limits.ts';
import type { MachineIdentity } from '../registration/membership.ts';
import type { NodeCapacity } from '../resources/promises.ts';
import { boundPods, type Reserved, reservedProblem } from '../resources/reserved.ts';
import type { Note } from '../scope.ts';
import { ipv4Routes, type MachineFacts, machineFacts, machineUse, routedCidrs } from './real-machine.ts';
import { type RealNodePlace, realNodePaths } from './real-removal.ts';
import { machineDns } from './real-resolver.ts';

const FIRST_RESTART_MS = 100;
const MOST_RESTART_MS = 10_000;
/** A generous timeout: containerd loads a new network configuration within milliseconds. */
const NETWORK_MS = 10_000;
const LOOK_MS = 20;

export interface RealNodeOptions extends RealNodePlace {
  readonly world: World;
  /** The cluster's number of shards. */
  readonly shards: number;
  /** The cluster's pod network. Default: `10.244.0.0/16`. */
  readonly podNetwork?: string;
  /** Reported as the kubelet version. */
  readonly version: string;
  /** The machine's address to use as the InternalIP. Default: the address of the default route. */
  readonly nodeIp?: string;
  /** The capacity to report. Default: the machine's. */
  readonly capacity?: Pick<NodeCapacity, 'cpuMillis' | 'memoryBytes'>;
  readonly registryMirrors?: Readonly<Record<string, string>>;
  /** Disk usage thresholds for image garbage collection. */
  readonly imageThresholds?: ImageThresholds;
  /** Hard eviction thresholds. */
  readonly evictionHard?: readonly Threshold[];
  /** Resources reserved for processes other than pods. */
  readonly reserved?: Reserved;
  /** The Service proxy backend. Default: IPVS if the kernel supports it, otherwise nftables. */
  readonly proxy?: ProxyChoice;
  readonly note?: Note;
  readonly limits?: Partial<AgentLimits>;
}

export interface RealNode {
  readonly agent: Agent;
  /** Without `drain`, containers and containerd keep running. */
  stop(options: { drain: boolean }): Promise<void>;
}

/** Resolves when the runtime is available and the agent has started; see also {@link Agent.ready}. Errors: `SETUP`. */
export async function startRealNode(options: RealNodeOptions): Promise<RealNode> {
  const ending = sharedEnding();
  try {
    return await startUntil(ending, options);
  } catch (error) {
    // Background tasks would keep the failed process alive, so its supervisor would never restart it.
    ending.abort();
    throw error;
  }
}

async function startUntil(ending: AbortController, options: RealNodeOptions): Promise<RealNode> {
  const { world, directory, bridge, cluster, node, shards, note, limits, cgroupRoot, criSocket } = options;
  const { clock } = world;
  const paths = realNodePaths(directory);
  // Must precede containerd, whose mount namespace is copied from the mounts that exist when it starts.
  const disk = await openDisk(options);
  const { signal } = ending;
  signal.addEventListener('abort', () => disk.storage.close());
  const containerd = criSocket === undefined ? await keptContainerd(options, signal) : undefined;
  signal.addEventListener('abort', () => containerd?.release());
  const socket = containerd?.socket ?? criSocket!;
  const { runtime, cgroups } = await openRuntime(socket, options);
  signal.addEventListener('abort', () => runtime.close());
  if (containerd) void endStrayShims({ runtime, socket, clock, signal, log: logOf(world) });
  const facts = await factsOf(options);
  const imagePath = async () => (await runtime.imageFsInfo())[0]?.mountpoint;
  const levels = realLevels({ nodePath: paths.files, imagePath });
  const capacity = await roomOn({ facts, levels, cgroups, cgroupRoot, reserved: options.reserved });
  const network = networkOf(options, facts);
  const led = network && (await leading(network, facts, options, signal));
  // The lock is held until the bridge has its pod CIDR, which other nodes on this machine can then see.
  const turn = network && (await takeTurn({ clock, trace: world.trace }));
  const agent = await startAgent({
    world,
    cluster,
    node,
    runtime,
    ...disk,
    ...askers(clock),
    shards,
    note,
    limits,
    disk: realDisk,
    imageThresholds: options.imageThresholds,
    resolver: { machine: machineDns },
    cgroupRoot,
    cgroups,
    machineUse,
    capacity,
    levels,
    evictionHard: options.evictionHard,
    reserved: options.reserved,
    addresses: [
      { type: 'InternalIP', address: facts.address },
      { type: 'Hostname', address: facts.hostname },
    ],
    info: { ...facts.info, kubeletVersion: options.version, kubeProxyVersion: led?.leader ?? '' },
    identity: identityOf(facts, bridge),
    avoidCidrs: network ? await foreignCidrs(bridge) : [],
    ...(led?.parts ?? { routes: NO_ROUTES, firewall: UNMANAGED_FIREWALL }),
    onPodCIDR: async (podCIDR) => {
      await network?.open(podCIDR);
      turn?.end();
      await networkReady(runtime, clock, signal);
    },
  });
  return {
    agent,
    async stop({ drain }) {
      turn?.end();
      await agent.stop({ leavePods: !drain });
      ending.abort();
    },
  };
}

/** A private containerd always uses the cgroupfs driver. An existing runtime is queried for its driver. */
async function openRuntime(
  socket: string,
  { criSocket, world: { clock } }: RealNodeOptions,
): Promise<{ runtime: Runtime; cgroups: Cgroups }> {
  const isPrivate = criSocket === undefined;
  const driver = isPrivate ? 'cgroupfs' : await cgroupDriverOf({ socket, clock });
  const cri = connectCri({ socket, clock });
  if (driver === 'systemd') return { runtime: inSlices(cri), cgroups: systemdCgroups() };
  return { runtime: isPrivate ? endingLostSandboxes(cri, socket) : cri, cgroups: podCgroups() };
}

/** Opens the agent's files, volumes and persistent storage. */
async function openDisk({ directory, criSocket, world: { clock, trace } }: RealNodeOptions) {
  const paths = realNodePaths(directory);
  const files = await openFiles(paths.files);
  const volumes = await openVolumes(paths.volumes, criSocket);
  const { persistent, registry } = paths;
  const storage = await openStorage({ directory: persistent, registry, volumes, clock, trace });
  const mountsTokens = volumes.isSeen !== false;
  if (!mountsTokens) trace.log('warn', "pods get no API token: the runtime cannot see this node's mounts");
  return { files, volumes, storage, mountsTokens };
}

/** Returns undefined for an existing containerd, which has its own network. */
function networkOf(
  { criSocket, directory, bridge, cluster, podNetwork }: RealNodeOptions,
  { address }: MachineFacts,
): RealPodNetwork | undefined {
  if (criSocket !== undefined) return undefined;
  return new RealPodNetwork({
    directory: realNodePaths(directory).cni,
    bridge,
    cluster,
    address,
    podNetwork,
  });
}

/**
 * The network drivers of a node with a Troupe-managed pod network. With any other network, its provider routes packets.
 */
async function leading(
  network: RealPodNetwork,
  { address }: MachineFacts,
  { world, directory, bridge, cluster, node, proxy, podNetwork }: RealNodeOptions,
  signal: AbortSignal,
) {
  const { rules, leader, isAsAsked } = await packetRules({ bridge, directory, podNetwork, ...proxy });
  const { clock, trace } = world;
  trace.log(isAsAsked ? 'info' : 'warn', `Services are proxied by ${leader}`);
  refuseWhereLeft({ directory: realNodePaths(directory).cni, bridge, clock, trace, signal }).catch((error) =>
    trace.log('warn', NOT_REFUSED, { error: String(error) }),
  );
  const parts = {
    routes: network,
    packets: new NodeRules(rules, network.masquerade),
    firewall: new RealFirewall(bridge),
    arrivals: realArrivals(),
    addressesHeld: new RealHeldAddresses({ bridge, cluster, address }),
    names: new RealNameSockets(clock, DNS_LIMITS),
    apiRelay: new RealApiRelay(world, subjectsOf(cluster).fromNode(node).tunnel),
    health: realHealthDoors,
  };
  return { parts, leader };
}

/** The drivers that send probes and requests to containers. */
function askers(clock: Clock) {
  return { prober: realProber(clock), requests: realRequests(clock) };
}

function logOf({ trace }: World): (line: string) => void {
  return (line) => trace.log('info', line);
}

/** The machine's properties, with the capacity overrides applied. */
async function factsOf({ capacity, nodeIp }: RealNodeOptions): Promise<MachineFacts> {
  const facts = await machineFacts(nodeIp);
  return { ...facts, capacity: { ...facts.capacity, ...capacity } };
}

async function capacityOf(levels: MachineLevels, signal: Signal): Promise<number | undefined> {
  return (await levels.read())[signal]?.capacity;
}

/**
 * Returns the machine's capacity, and limits pods to the unreserved part. Errors: `SETUP` if reservations exceed it.
 */
async function roomOn(options: {
  readonly facts: MachineFacts;
  readonly levels: MachineLevels;
  readonly cgroups: Cgroups;
  readonly cgroupRoot: string;
  readonly reserved?: Reserved;
}): Promise<NodeCapacity> {
  const { facts, levels, cgroups, cgroupRoot, reserved = {} } = options;
  const capacity = { ...facts.capacity, storageBytes: await capacityOf(levels, 'nodefs.available') };
  const all = { ...capacity, processes: await capacityOf(levels, 'pid.available') };
  const problem = reservedProblem(all, reserved);
  if (problem) throw new TroupeError('SETUP', problem);
  await boundPods(cgroups, cgroupRoot, all, reserved);
  return capacity;
}

async function foreignCidrs(bridge: string): Promise<string[]> {
  const own = { links: [bridge, vxlanDevice(bridge)], metric: routeMetric(bridge) };
  return routedCidrs(await ipv4Routes(), own);
}

/**
 * Includes the bridge, since a machine can run several nodes. Without a machine ID, the agent uses one from its files.
 */
function identityOf({ info }: MachineFacts, bridge: string): MachineIdentity {
  const { machineID, bootID } = info;
  return { ...(machineID && { id: `${machineID}/${bridge}` }), boot: bootID };
}

interface Kept {
  readonly socket: string;
  release(): void;
}

/** Starts containerd, and restarts it with back-off whenever it exits before `signal` is aborted. */
async function keptContainerd(options: RealNodeOptions, signal: AbortSignal): Promise<Kept> {
  const { world, directory, registryMirrors } = options;
  const { clock, trace } = world;
  const paths = realNodePaths(directory);
  const log = logOf(world);
  const start = () =>
    startContainerd({
      directory: paths.containerd,
      cniConfDir: cniConfDir(paths.cni),
      volumesDirectory: realpathSync(paths.volumes),
      registryMirrors,
      clock,
      log,
    });
  let current: Containerd = await start();
  const keep = async () => {
    for (let failures = 0; !signal.aborted; failures += 1) {
      const since = clock.monotonic();
      await current.exited;
      if (signal.aborted) return;
      if (clock.monotonic() - since > MOST_RESTART_MS) failures = 0;
      trace.log('error', 'containerd exited unexpectedly', { process: current.pid });
      await clock.sleep(backOff(failures, FIRST_RESTART_MS, MOST_RESTART_MS), signal);
      if (signal.aborted) return;
      const started = await start().catch((error: Error) => {
        trace.log('error', 'containerd cannot be started', { error: error.message });
        return undefined;
      });
      if (started) current = started;
    }
  };
  void keep();
  return { socket: current.socket, release: () => current.release() };
}

async function networkReady(runtime: Runtime, clock: Clock, signal: AbortSignal): Promise<void> {
  const until = clock.monotonic() + NETWORK_MS;
  let message = '';
  while (!signal.aborted && clock.monotonic() < until) {
    const status = await runtime.status().catch((error: Error) => {
      message = error.message;
      return undefined;
    });
    if (status?.networkReady) return;
    message = status?.message ?? message;
    await clock.sleep(LOOK_MS, signal);
  }
  if (!signal.aborted) throw new TroupeError('SETUP', `the pod network is not ready: ${message}`);
}
