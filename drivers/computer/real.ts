// Assembles a real node: a private or existing containerd, CNI, masquerading and the agent. A private containerd that
// exits is restarted while its containers keep running. Stopping the node leaves pods running for the next agent to
// adopt. real-removal.ts removes a node from the computer.

import { startManagedAgent } from '../../actors/node/agent/agent.ts';
import type { ManagedAgent } from '../../actors/node/agent/agent-handle.ts';
import { diskEvictionBytes, type Threshold } from '../../actors/node/agent/eviction/thresholds.ts';
import type { DnsTarget } from '../../actors/node/agent/network/dns/supervised-server.ts';
import type { ComputerIdentity } from '../../actors/node/agent/registration/membership.ts';
import type { NodeCapacity } from '../../actors/node/agent/resources/reservations.ts';
import {
  limitPodsCgroup,
  type ReservedResources,
  reservedProblem,
} from '../../actors/node/agent/resources/reserved.ts';
import type { RecordEvent } from '../../actors/node/agent/scope.ts';
import type { Cgroups, ComputerLevels, Signal } from '../../actors/node/ports/computer.ts';
import { UNMANAGED_FIREWALL } from '../../actors/node/ports/firewall.ts';
import type { PodMeter } from '../../actors/node/ports/metrics.ts';
import type { PortRoutes } from '../../actors/node/ports/proxy.ts';
import { NO_ROUTES } from '../../actors/node/ports/routes.ts';
import type { Runtime } from '../../actors/node/ports/runtime.ts';
import { diskSpace } from '../../messaging/nats-server/disk-space.ts';
import type { Clock, World } from '../../messaging/ports.ts';
import { poll } from '../../messaging/retry.ts';
import { sharedAbortController } from '../../messaging/shared-abort.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { realDisk } from '../disk/real.ts';
import { openFiles } from '../files/real.ts';
import { findHungShares } from '../files/real-shares.ts';
import { RealFirewall } from '../firewall/real.ts';
import { realHealthServers } from '../health/real.ts';
import { realMeter } from '../metrics/real-meter.ts';
import { realMetricsServer } from '../metrics/real-server.ts';
import { realRequests } from '../nats-proxy/real.ts';
import { RealApiRelay } from '../network/api-relay.ts';
import { ForwardChain } from '../network/forward-chain.ts';
import { inDocker } from '../network/in-docker.ts';
import { RealNatsRelay } from '../network/nats-relay.ts';
import { NodeRules } from '../network/node-rules.ts';
import { selectPacketRules } from '../network/packet-rules.ts';
import { acquirePodCidrLock } from '../network/pod-cidr-lock.ts';
import { publishedPortConflicts, withPublishedPorts } from '../network/published-ports.ts';
import { RealAnnouncedAddresses } from '../network/real-announced-addresses.ts';
import { RealPodNetwork } from '../network/real-network.ts';
import { realPendingConnections } from '../network/real-pending-connections.ts';
import { routeMetric } from '../network/real-routes.ts';
import { REJECT_RULES_FAILED, rejectReleasedAddresses } from '../network/released-addresses.ts';
import { vxlanDevice } from '../network/vxlan.ts';
import { realLevels } from '../pressure/real.ts';
import { deletedFileBytes } from '../pressure/real-deleted-files.ts';
import { realProber } from '../probes/real.ts';
import { cgroupPids } from '../runtime/cgroups/cgroups.ts';
import { podCgroups } from '../runtime/cgroups/pod-cgroups.ts';
import { inSlices, scopePath, slicePath, systemdCgroups } from '../runtime/cgroups/systemd-cgroups.ts';
import { containerdPaths } from '../runtime/containerd/containerd-config.ts';
import { withLostSandboxRecovery } from '../runtime/containerd/lost-sandboxes.ts';
import { watchMissedExits } from '../runtime/containerd/missed-exits.ts';
import { withPauseImage } from '../runtime/containerd/pause-image.ts';
import { reapStrayShims } from '../runtime/containerd/stray-shims.ts';
import { withSyncedLayers } from '../runtime/containerd/synced-layers.ts';
import { cgroupDriverOf, connectCri } from '../runtime/cri/cri.ts';
import { withInjectedKills } from '../runtime/injected-kills.ts';
import { withLogLinks } from '../runtime/log-links.ts';
import { withReadOnlySources } from '../runtime/read-only-sources.ts';
import { openStorage } from '../storage/real.ts';
import { dataFolder } from '../storage/real-locations.ts';
import { openVolumes } from '../volumes/real.ts';
import { connectDnsProcess } from './dns-process.ts';
import { NatsProxyProcess } from './nats-proxy-process.ts';
import type { NodeConfig } from './node-config.ts';
import {
  addsForwardChain,
  evictionThresholdsOf,
  metricsPortOf,
  type NodeDefaults,
  proxyOf,
  settleNodeDefaults,
} from './node-defaults.ts';
import { type ComputerInfo, ipv4Routes, machineUse, readComputerInfo, routedCidrs } from './real-computer.ts';
import { realNodePaths } from './real-paths.ts';
import { type RealNodeLocation, resumePausedPods } from './real-removal.ts';
import { computerDns } from './real-resolver.ts';
import { superviseContainerd } from './supervised-containerd.ts';

/** A generous timeout: containerd loads a new network configuration within milliseconds. */
const NETWORK_TIMEOUT_MS = 10_000;
const POLL_MS = 20;

export interface RealNodeOptions extends RealNodeLocation, NodeConfig {
  readonly world: World;
  /** The cluster's number of shards. */
  readonly shards: number;
  /** The cluster's pod network. Default: `10.244.0.0/16`. */
  readonly podNetwork?: string;
  /** Reported as the kubelet version. */
  readonly version: string;
  /** Replaces the default of `nodeIp`, after the computer's address has changed. */
  readonly newAddress?: string;
  /** Tries which snapshotter works in `directory`. Default: overlayfs. */
  readonly chooseSnapshotter?: () => Promise<NodeDefaults['snapshotter']>;
  /** Returns the URLs of all NATS servers of the cluster. Without it, load balancer IPs are held without a lease. */
  readonly natsServers?: () => Promise<readonly string[]>;
  readonly recordEvent?: RecordEvent;
}

/** The options with the node's defaults applied. */
interface SettledOptions extends RealNodeOptions {
  readonly defaults: NodeDefaults;
  readonly evictionHard: readonly Threshold[];
}

export interface RealNode {
  readonly agent: ManagedAgent;
  /** The InternalIP. */
  readonly address: string;
  /** Pulls the image unless the node has it. Errors: those of the runtime. */
  ensureImage(image: string): Promise<void>;
  /** Containers and containerd keep running. */
  stop(): Promise<void>;
}

/** Resolves when the runtime is available and the agent has started; see also `agent.ready`. Errors: `SETUP`. */
export async function startRealNode(options: RealNodeOptions): Promise<RealNode> {
  const defaults = await settleNodeDefaults(options.directory, options.chooseSnapshotter);
  const evictionHard = evictionThresholdsOf(options, defaults, diskSpace(options.directory).totalBytes);
  const proxy = proxyOf(options, defaults);
  const shutdown = sharedAbortController();
  try {
    return await startComponents(shutdown, { ...options, defaults, evictionHard, proxy });
  } catch (error) {
    // Background tasks would keep the failed process alive, so its supervisor would never restart it.
    shutdown.abort();
    throw error;
  }
}

async function startComponents(shutdown: AbortController, options: SettledOptions): Promise<RealNode> {
  const { world, directory, bridge, cluster, node, shards, recordEvent, limits, cgroupRoot, criSocket } =
    options;
  const { clock } = world;
  const paths = realNodePaths(directory);
  await resumePausedPods(cgroupRoot);
  // Must precede containerd, whose mount namespace is copied from the mounts that exist when it starts.
  const disk = await openDisk(options);
  const { signal } = shutdown;
  signal.addEventListener('abort', () => disk.storage.close());
  const containerd = criSocket === undefined ? await superviseContainerd(options, signal) : undefined;
  signal.addEventListener('abort', () => containerd?.release());
  const socket = containerd?.socket ?? criSocket!;
  const { runtime, cgroups, pidsOf, meter } = await openRuntime(socket, options);
  signal.addEventListener('abort', () => runtime.close());
  watchContainerd({ runtime, socket, signal, isPrivate: containerd !== undefined }, world);
  const computerInfo = await computerInfoFor(options);
  const imagePath = async () => (await runtime.imageFsInfo())[0]?.mountpoint;
  const { containerLimits } = options.defaults;
  const levels = realLevels({ nodePath: paths.volumes, imagePath, containerLimits });
  const capacity = await applyCapacity({ ...options, computerInfo, levels, cgroups });
  const network = networkOf(options, computerInfo, signal);
  const networking = network && (await openNetworkDrivers(network, computerInfo, options, signal));
  // The lock is held until the bridge has its pod CIDR, which other nodes on this computer can then see.
  const lock = network && (await acquirePodCidrLock({ clock, trace: world.trace }));
  const natsRelay = natsRelayOf(options, pidsOf, signal);
  const agent = startManagedAgent({
    natsRelay,
    world,
    cluster,
    node,
    runtime,
    isRuntimeSupervised: containerd !== undefined,
    ...disk,
    ...containerClients(clock),
    ...metricsDrivers(options, computerInfo, meter),
    shards,
    recordEvent,
    limits,
    disk: realDisk,
    imageThresholds: options.imageThresholds,
    resolver: { machine: computerDns },
    cgroupRoot,
    cgroups,
    capacity,
    levels,
    deletedFileBytes: deletedFileMeter(pidsOf, [paths.files, paths.volumes], imagePath),
    findHungShares: (hostPaths) => findHungShares(directory, hostPaths),
    evictionHard: options.evictionHard,
    reserved: options.reserved,
    ...describeComputer(computerInfo, options, networking?.proxyName),
    avoidCidrs: network ? await foreignCidrs(bridge) : [],
    ...(networking?.parts ?? unmanagedNetworkDrivers(options)),
    onPodCIDR: async (podCIDR) => {
      await network?.open(podCIDR);
      natsRelay.setPodCidr(podCIDR);
      lock?.release();
      await waitForNetwork(runtime, clock, signal);
    },
  });
  const stop = async () => {
    lock?.release();
    await agent.stop({ leavePods: true });
    shutdown.abort();
  };
  const ensureImage = async (image: string) => {
    if (!(await runtime.imageStatus(image))) await runtime.pullImage(image);
  };
  return { agent, address: computerInfo.address, ensureImage, stop };
}

function natsRelayOf(
  { criSocket, bridge, directory, world: { clock } }: RealNodeOptions,
  pidsOf: typeof cgroupPids,
  signal: AbortSignal,
): RealNatsRelay {
  return new RealNatsRelay({
    hasBridge: criSocket === undefined,
    proxyFor: (target) => new NatsProxyProcess({ ...target, bridge, directory, clock, signal }),
    pidsOf,
    signal,
  });
}

/** The agent's options that describe the computer. */
function describeComputer(
  computerInfo: ComputerInfo,
  { version, bridge, nodeLabels: labels, nodeTaints: taints, secretsOnDisk }: RealNodeOptions,
  proxyName = '',
) {
  return {
    labels,
    taints,
    secretsOnDisk,
    addresses: [
      { type: 'InternalIP', address: computerInfo.address },
      { type: 'Hostname', address: computerInfo.hostname },
    ] as const,
    info: { ...computerInfo.info, kubeletVersion: version, kubeProxyVersion: proxyName },
    identity: identityOf(computerInfo, bridge),
  };
}

/** A private containerd always uses the cgroupfs driver. An existing runtime is queried for its driver. */
async function openRuntime(
  socket: string,
  { criSocket, directory, world: { clock, trace } }: RealNodeOptions,
): Promise<{ runtime: Runtime; cgroups: Cgroups; pidsOf: typeof cgroupPids; meter: PodMeter }> {
  const isPrivate = criSocket === undefined;
  const driver = isPrivate ? 'cgroupfs' : await cgroupDriverOf({ socket, clock });
  const cri = withLogLinks(connectCri({ socket, clock }), realNodePaths(directory).kubelet, trace);
  if (driver === 'systemd')
    return {
      runtime: inSlices(cri),
      cgroups: systemdCgroups(),
      pidsOf: (group) => cgroupPids(slicePath(group)),
      meter: realMeter({ cgroupOf: scopePath }),
    };
  const direct = { cgroups: podCgroups(), pidsOf: cgroupPids, meter: realMeter() };
  if (!isPrivate) return { ...direct, runtime: cri };
  const paths = containerdPaths(realNodePaths(directory).containerd);
  const recovering = withLostSandboxRecovery(withInjectedKills(cri), socket, clock);
  const withPause = await withPauseImage(recovering, paths, clock);
  const runtime = await withSyncedLayers(withPause, { paths, clock, trace });
  return { ...direct, runtime: inDocker() ? withReadOnlySources(runtime) : runtime };
}

function deletedFileMeter(
  pidsOf: typeof cgroupPids,
  nodePaths: readonly string[],
  imagePath: () => Promise<string | undefined>,
) {
  let images: string | undefined;
  return async (group: string, signal: AbortSignal): Promise<number> => {
    images ??= await imagePath().catch(() => undefined);
    return deletedFileBytes(await pidsOf(group), nodePaths.concat(images ?? []), signal);
  };
}

/**
 * Opens the agent's files, volumes and persistent storage. `isSeen` is false if the runtime cannot see this node's
 * mounts.
 */
async function openDisk(options: SettledOptions) {
  const { directory, criSocket, volumeDirectory } = options;
  const { clock, trace } = options.world;
  const paths = realNodePaths(directory);
  const files = await openFiles(paths.files);
  const volumes = await openVolumes(paths.volumes, criSocket, paths.kubelet);
  const { persistent, registry } = paths;
  const folder = volumeDirectory && dataFolder(volumeDirectory, options);
  const evictionBytes = (diskBytes: number) => diskEvictionBytes(diskBytes, options.evictionHard);
  const storage = await openStorage({
    directory: persistent,
    folder,
    evictionBytes,
    registry,
    volumes,
    clock,
    trace,
  });
  const mountsTokens = volumes.isSeen !== false;
  if (!mountsTokens) trace.log('warn', "pods get no API token: the runtime cannot see this node's mounts");
  return { files, volumes, storage, mountsTokens };
}

/** Returns undefined for an existing containerd, which has its own network. */
function networkOf(
  options: SettledOptions,
  { address }: ComputerInfo,
  signal: AbortSignal,
): RealPodNetwork | undefined {
  const { criSocket, directory, bridge, cluster, podNetwork, world, defaults } = options;
  if (criSocket !== undefined) return undefined;
  const { clock, trace } = world;
  return new RealPodNetwork({
    directory: realNodePaths(directory).cni,
    bridge,
    cluster,
    address,
    podNetwork,
    forwardChain: addsForwardChain(options, defaults)
      ? new ForwardChain({ bridge, podNetwork, clock, trace, signal })
      : undefined,
  });
}

/**
 * The network drivers of a node with a Troupe-managed pod network. With any other network, its provider routes packets.
 */
async function openNetworkDrivers(
  network: RealPodNetwork,
  { address }: ComputerInfo,
  { world, directory, bridge, cluster, node, proxy, podNetwork, natsServers }: RealNodeOptions,
  signal: AbortSignal,
) {
  const {
    rules,
    description: proxyName,
    isAsRequested,
  } = await selectPacketRules({ bridge, directory, podNetwork, ...proxy });
  const { clock, trace } = world;
  trace.log(isAsRequested ? 'info' : 'warn', `Services are proxied by ${proxyName}`);
  rejectReleasedAddresses({ directory: realNodePaths(directory).cni, bridge, clock, trace, signal }).catch(
    (error) => trace.log('warn', REJECT_RULES_FAILED, { error: String(error) }),
  );
  const published = inDocker()?.balancedPorts;
  const parts = {
    podRoutes: network,
    packetRules: new NodeRules(withPublishedPorts(rules, published), network.masquerade),
    portConflicts: published && ((routes: PortRoutes) => publishedPortConflicts(routes, published)),
    hasCostlyRules: true,
    firewall: new RealFirewall(bridge),
    pendingConnections: realPendingConnections(),
    announcedAddresses: new RealAnnouncedAddresses({ bridge, cluster, address, natsServers }),
    connectDns: (target: DnsTarget) => connectDnsProcess({ bridge, directory, clock }, target),
    apiRelay: new RealApiRelay(world, subjectsOf(cluster).fromNode(node).tunnel, natsServers),
    health: realHealthServers,
  };
  return { parts, proxyName };
}

function unmanagedNetworkDrivers({ disableNetworkPolicy }: NodeConfig) {
  return { podRoutes: NO_ROUTES, firewall: disableNetworkPolicy ? undefined : UNMANAGED_FIREWALL };
}

/** The drivers that send probes and requests to containers. */
function containerClients(clock: Clock) {
  return { prober: realProber(clock), requests: realRequests(clock) };
}

/** The drivers that measure the pods and the computer, and that serve the results. */
function metricsDrivers(options: SettledOptions, { address }: ComputerInfo, meter: PodMeter) {
  const { defaults, bridge } = options;
  const port = metricsPortOf(options, defaults);
  return {
    meter,
    machineUse: () => machineUse(defaults.containerLimits),
    metricsServer: port === 0 ? undefined : realMetricsServer({ address, port, identity: bridge }),
  };
}

function logOf({ trace }: World): (line: string) => void {
  return (line) => trace.log('info', line);
}

/** The computer's properties, with the capacity overrides applied. */
async function computerInfoFor({
  capacity,
  maxPods,
  nodeIp,
  newAddress,
  defaults,
}: SettledOptions): Promise<ComputerInfo> {
  const computerInfo = await readComputerInfo(nodeIp, defaults.containerLimits);
  return {
    ...computerInfo,
    address: newAddress ?? computerInfo.address,
    capacity: { ...computerInfo.capacity, ...capacity, pods: maxPods ?? computerInfo.capacity.pods },
  };
}

async function capacityOf(levels: ComputerLevels, signal: Signal): Promise<number | undefined> {
  return (await levels.read())[signal]?.capacity;
}

/**
 * Returns the computer's capacity, and limits pods to the unreserved part. Errors: `SETUP` if reservations exceed it.
 */
async function applyCapacity(options: {
  readonly computerInfo: ComputerInfo;
  readonly levels: ComputerLevels;
  readonly cgroups: Cgroups;
  readonly cgroupRoot: string;
  readonly reserved?: ReservedResources;
  readonly world: World;
}): Promise<NodeCapacity> {
  const { computerInfo, levels, cgroups, cgroupRoot, reserved = {}, world } = options;
  const capacity = { ...computerInfo.capacity, storageBytes: await capacityOf(levels, 'nodefs.available') };
  const all = { ...capacity, processes: await capacityOf(levels, 'pid.available') };
  const problem = reservedProblem(all, reserved);
  if (problem) throw new TroupeError('SETUP', problem);
  await limitPodsCgroup(cgroups, cgroupRoot, all, reserved).catch((error: Error) => {
    if (reserved.cpuMillis || reserved.memoryBytes || reserved.processes) throw error;
    world.trace.log('warn', 'the CPU weight of the pods cannot be set', { error: error.message });
  });
  return capacity;
}

async function foreignCidrs(bridge: string): Promise<string[]> {
  const own = { links: [bridge, vxlanDevice(bridge)], metric: routeMetric(bridge) };
  return routedCidrs(await ipv4Routes(), own);
}

/**
 * Includes the bridge, since a computer can run several nodes. Without a machine ID, the agent uses one from its files.
 */
function identityOf({ info }: ComputerInfo, bridge: string): ComputerIdentity {
  const { machineID, bootID } = info;
  return { ...(machineID && { id: `${machineID}/${bridge}` }), boot: bootID };
}

async function waitForNetwork(runtime: Runtime, clock: Clock, signal: AbortSignal): Promise<void> {
  let message = '';
  const isReady = await poll({ clock, delayMs: POLL_MS, withinMs: NETWORK_TIMEOUT_MS }, signal, async () => {
    const status = await runtime.status().catch((error: Error) => {
      message = error.message;
      return undefined;
    });
    message = status?.message ?? message;
    return status?.networkReady;
  });
  if (!isReady && !signal.aborted) throw new TroupeError('SETUP', `the pod network is not ready: ${message}`);
}

/** The supervisor of a private containerd checks for missed exits itself, because it can restart containerd. */
function watchContainerd(
  { isPrivate, ...options }: { runtime: Runtime; socket: string; signal: AbortSignal; isPrivate: boolean },
  world: World,
): void {
  const { clock, trace } = world;
  const onMissed = (problem: string) =>
    trace.log('error', `containerd at ${options.socket} ${problem}: restart containerd`);
  if (isPrivate) void reapStrayShims({ ...options, clock, log: logOf(world) });
  else void watchMissedExits({ ...options, clock }, onMissed);
}
