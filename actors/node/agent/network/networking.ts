// Assembles a node's networking: routes to other nodes' pods, the Service proxy, NetworkPolicies, load balancer IPs,
// cluster DNS and Services as NATS subjects. Each component only runs if the computer has a driver for it. Driver
// names: `names` provides the DNS sockets, and `requests` forwards NATS requests to pods. `acceptTimeoutMs` limits the
// wait for a pod to accept its pending connections.

import { poll } from '../../../../messaging/retry.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import {
  DNS_UNAVAILABLE,
  LOAD_BALANCERS_UNAVAILABLE,
  POD_NETWORK_UNAVAILABLE,
} from '../../../../schemas/node.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import { gatewayAddress } from '../../../../schemas/pod-gateway.ts';
import type { PodDrain } from '../../../../schemas/protocols/nats-traffic.ts';
import type { PendingConnections } from '../../ports/pending-connections.ts';
import type { PodRoutes } from '../../ports/routes.ts';
import type { AgentOptions } from '../agent-options.ts';
import type { AgentClient } from '../api/agent-client.ts';
import type { SandboxInfo } from '../pod/events.ts';
import type { PodWorkers } from '../pod/pod-workers.ts';
import type { NetworkConditionType } from '../registration/registration.ts';
import type { NodeScope, PodToIsolate } from '../scope.ts';
import type { ClusterDns } from './dns/cluster-dns.ts';
import { NameServer } from './dns/name-server.ts';
import { type ConnectDns, SupervisedNameServer } from './dns/supervised-server.ts';
import { HealthChecks } from './health/checks.ts';
import { ServiceSubjects } from './nats-proxy/subjects.ts';
import { Peers } from './peers.ts';
import { PolicyEnforcer } from './policy/enforcer.ts';
import { type AddressClaims, LoadBalancerAnnouncer } from './proxy/announcer.ts';
import { ApiConnections } from './proxy/api-connections.ts';
import { ServiceDrainer } from './proxy/drain.ts';
import { NodeZone } from './proxy/node-zone.ts';
import { waitUntilAccepted } from './proxy/pending-connections.ts';
import { type PortConflicts, ServiceProxy } from './proxy/proxy.ts';
import { RouteMonitor } from './route-monitor.ts';
import { SavedRoutes } from './saved-routes.ts';

const DNS_WAIT = { delayMs: 20, withinMs: 10_000 };

/** The drivers that only a real node has. */
export interface RealNetworkDrivers {
  /** Serves DNS from a process of its own, instead of through `names`. */
  readonly connectDns?: ConnectDns;
  /** Each write of `packetRules` starts a program. */
  readonly hasCostlyRules?: boolean;
  readonly portConflicts?: PortConflicts;
}

export interface NodeNetworkingOptions {
  readonly scope: NodeScope;
  readonly client: AgentClient;
  readonly drivers: RealNetworkDrivers &
    Pick<
      AgentOptions,
      | 'world'
      | 'podRoutes'
      | 'packetRules'
      | 'firewall'
      | 'pendingConnections'
      | 'announcedAddresses'
      | 'names'
      | 'requests'
      | 'health'
      | 'apiRelay'
    >;
  readonly podWorkers: PodWorkers;
  /** Called with the reason why a networking component fails, or with undefined when it recovers. */
  readonly onFailure: (type: NetworkConditionType, failure: string | undefined) => void;
  readonly sendHeartbeat: () => void;
}

export class NodeNetworking {
  private readonly scope: NodeScope;
  private readonly pendingConnections: PendingConnections | undefined;
  private readonly apiRelay: AgentOptions['apiRelay'];
  private readonly peers: Peers | undefined;
  private readonly routeMonitor: RouteMonitor | undefined;
  private readonly proxy: ServiceProxy | undefined;
  private readonly policies: PolicyEnforcer | undefined;
  private readonly zone: NodeZone;
  private readonly drainer: ServiceDrainer | undefined;
  private readonly announcer: LoadBalancerAnnouncer | undefined;
  private readonly nameServer: ClusterDns | undefined;
  private readonly subjects: ServiceSubjects | undefined;
  private readonly health: HealthChecks | undefined;
  private isOpen = false;

  constructor({ scope, client, drivers, podWorkers, onFailure, sendHeartbeat }: NodeNetworkingOptions) {
    const { world, podRoutes: routes, packetRules, announcedAddresses, names, requests, health } = drivers;
    this.scope = scope;
    this.pendingConnections = drivers.pendingConnections;
    this.apiRelay = drivers.apiRelay;
    const { node, hostIP: address, services, files, limits, trace, recordEvent } = scope;
    const { bus, clock, random } = world;
    const shared = { node, address, client, bus, clock, random, trace, recordEvent, limits };
    this.zone = new NodeZone({ files, trace, onChange: (zone) => this.proxy?.setZone(zone) });
    const saved = new SavedRoutes(files, trace);
    const onRefreshed = (zone: string | undefined, isOnlyNode: boolean) => {
      this.zone.update(zone);
      this.announcer?.setOnlyNode(isOnlyNode);
    };
    this.peers = routes && new Peers({ ...shared, routes, saved, onRefreshed });
    const apiConnections = new ApiConnections(drivers.apiRelay, podWorkers, trace);
    this.proxy =
      packetRules &&
      new ServiceProxy({
        scope,
        rules: packetRules,
        batchesGrowth: drivers.hasCostlyRules,
        conflictsOf: drivers.portConflicts,
        onApplied: (applied) => apiConnections.onRoutes(applied),
        onFailure: (failure) => onFailure('ServicesUnavailable', failure),
      });
    const { peers, proxy } = this;
    this.routeMonitor = peers && routes && routeMonitorOf(scope, peers, routes, onFailure);
    this.drainer =
      peers &&
      new ServiceDrainer({
        ...shared,
        subjects: client.subjects,
        services,
        otherNodes: () => peers.reachableNodes(),
        // A node without a Service proxy has no rules to wait for.
        settled: async () => proxy?.settled(),
      });
    this.announcer =
      announcedAddresses &&
      new LoadBalancerAnnouncer({
        scope,
        bus,
        client,
        sendHeartbeat,
        addresses: announcedAddresses,
        onFailure: (failure) => onFailure(LOAD_BALANCERS_UNAVAILABLE, failure),
      });
    const { connectDns, firewall } = drivers;
    const dns = { ...scope, onFailure: (failure?: string) => onFailure(DNS_UNAVAILABLE, failure) };
    this.nameServer = connectDns
      ? new SupervisedNameServer(dns, connectDns)
      : names && new NameServer(dns, random, names);
    this.policies =
      firewall &&
      new PolicyEnforcer({
        scope,
        client,
        bus,
        podWorkers,
        firewall,
        onFailure: (failure) => onFailure('NetworkPolicyUnavailable', failure),
      });
    const addressOf = (uid: string) => podWorkers.worker(uid)?.status().podIP;
    const serving = { world, subjects: client.subjects, node, services, addressOf, limits };
    this.subjects = requests && new ServiceSubjects({ ...serving, requests });
    this.health = health && new HealthChecks(scope, health);
  }

  /** The DNS servers to configure in pods. */
  get servers(): readonly string[] {
    return this.nameServer?.servers ?? [];
  }

  /** Undefined if there is nothing to wait for. Errors: `UNAVAILABLE` if the pod network does not open in time. */
  awaitClusterDns(): Promise<void> | undefined {
    if (!this.nameServer || this.isOpen) return undefined;
    const { clock, signal } = this.scope;
    return poll({ clock, ...DNS_WAIT }, signal, () => this.isOpen).then((isOpen) => {
      if (!isOpen) throw new TroupeError('UNAVAILABLE', 'the pod network is not ready');
    });
  }

  /** The rate of requests that this node has received on the subject of a Service. */
  requestsPerSecond(service: string): number {
    return this.subjects?.requestsPerSecond(service) ?? 0;
  }

  /** What the heartbeat says about load balancer IPs. */
  claims(): AddressClaims | undefined {
    return this.announcer?.claims();
  }

  enforcePolicies(worker: PodToIsolate): Promise<void> | undefined {
    return this.policies?.enforceFor(worker);
  }

  start(adopted: Promise<void>): void {
    this.policies?.start(adopted);
    this.subjects?.start();
    this.health?.start();
    this.drainer?.start();
    void this.routeMonitor?.run();
    void this.announcer?.start();
  }

  /** Called when the pod network for this CIDR exists, before any pod is accepted. */
  async open(podCIDR: string): Promise<void> {
    await this.zone.load();
    const relay = await this.apiRelay?.open(podCIDR).catch((error: unknown) => {
      this.scope.trace.log('warn', 'cannot relay the Kubernetes API to pods', { error: String(error) });
      return undefined;
    });
    if (this.scope.signal.aborted) this.apiRelay?.close();
    const address = gatewayAddress(podCIDR);
    this.proxy?.open(podCIDR, relay, this.nameServer && address);
    await this.nameServer?.open(address);
    this.isOpen = true;
  }

  /** Starts routing to other nodes' pods, once local pods can get addresses. */
  startRouting(podCIDR: string): void {
    this.peers?.start(podCIDR);
  }

  retryNow(): void {
    this.peers?.onReconnect();
  }

  /** Resolves when the pod has no pending connection of a Service and owes no reply over NATS, or after `withinMs`. */
  async drainPod(pod: Pod, sandbox: SandboxInfo | undefined, drain: PodDrain): Promise<void> {
    await Promise.all([this.drainServices(pod, sandbox, drain.withinMs), this.drainNats(pod, drain)]);
  }

  private async drainNats({ metadata }: Pod, drain: PodDrain): Promise<void> {
    const { clock, limits, natsIdentities, recordEvent } = this.scope;
    if (limits.drainMs === 0) return;
    const { namespace = 'default', name, uid = '' } = metadata;
    const endsMs = clock.monotonic() + drain.withinMs;
    await natsIdentities?.relay.drain?.(uid, drain);
    if (drain.withinMs <= 0 || clock.monotonic() < endsMs) return;
    const seconds = Math.round(drain.withinMs / 1_000);
    const message = `Stopping the pod, which has not replied to all NATS requests within ${seconds} s`;
    recordEvent(
      { apiVersion: 'v1', kind: 'Pod', namespace, name, uid },
      { type: 'Warning', reason: 'NatsDrainTimedOut', message },
    );
  }

  private async drainServices(
    { metadata, spec }: Pod,
    sandbox: SandboxInfo | undefined,
    maxMs: number,
  ): Promise<void> {
    const { clock, limits, signal } = this.scope;
    const until = clock.monotonic() + maxMs;
    const isServing = await this.drainer?.drainPod(metadata.namespace ?? 'default', metadata.uid!, maxMs);
    const { ips: [ip] = [], pid } = sandbox ?? {};
    // On the host network, pending connections may belong to other processes.
    if (!isServing || !this.pendingConnections || !ip || !pid || spec?.hostNetwork) return;
    const remainingMs = Math.min(until - clock.monotonic(), limits.acceptTimeoutMs);
    await waitUntilAccepted(this.pendingConnections, { ip, pid }, { clock, maxMs: remainingMs, signal });
  }

  /** Disables the drain handshake, because the cluster is not notified of pods that terminate during shutdown. */
  disableDrain(): void {
    this.drainer?.stop();
  }

  /** The kernel's routes and rules stay in place. With `keepsServing`, its addresses last for the next agent. */
  async stop(keepsServing: boolean): Promise<void> {
    this.subjects?.stop();
    this.peers?.stop();
    this.proxy?.stop();
    this.apiRelay?.close();
    await Promise.all([this.announcer?.stop(keepsServing), this.nameServer?.stop(), this.health?.stop()]);
  }
}

function routeMonitorOf(
  scope: NodeScope,
  peers: Peers,
  routes: PodRoutes,
  onFailure: NodeNetworkingOptions['onFailure'],
): RouteMonitor | undefined {
  if (!routes.probe) return undefined;
  return new RouteMonitor({
    ...scope,
    routes: () => peers.routesToProbe(),
    isLost: (name) => peers.isLost(name),
    probe: routes.probe.bind(routes),
    onFailure: (failure) => onFailure(POD_NETWORK_UNAVAILABLE, failure),
  });
}
