// The node agent, Troupe's kubelet: adopts running pods, registers the node, handles pod requests and sends heartbeats.
// Pods keep running while NATS or the runtime is unavailable, and the agent reconnects automatically. It does not
// schedule pods or write to the cluster's store; its durable state is in private files.

import type { Subscription } from '../../../messaging/ports.ts';
import { exponential, poll, retryUntilAborted } from '../../../messaging/retry.ts';
import { sharedAbortController } from '../../../messaging/shared-abort.ts';
import { SHARES_UNAVAILABLE } from '../../../schemas/node.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import type { PodDrain } from '../../../schemas/protocols/nats-traffic.ts';
import { MemoryCgroups } from '../ports/memory-cgroups.ts';
import type { MetricsServer, PodMeter } from '../ports/metrics.ts';
import type { Agent, ManagedAgent } from './agent-handle.ts';
import type { AgentOptions, AgentPod } from './agent-options.ts';
import { AgentClient } from './api/agent-client.ts';
import { createFactPublisher } from './api/fact-publisher.ts';
import { handleAgentRequest, type InboxOptions } from './api/inbox.ts';
import type { PressureOptions } from './eviction/eviction-manager.ts';
import { DEFAULT_EVICTION_HARD, type Pressure } from './eviction/thresholds.ts';
import { NodeImages } from './images/node-images.ts';
import { AGENT_LIMITS, type AgentLimits } from './limits.ts';
import { KeptLogs } from './logs/kept-logs.ts';
import { serveScrapes } from './metrics/scrapes.ts';
import { NodeNetworking, type RealNetworkDrivers } from './network/networking.ts';
import { ServiceInformer } from './network/services/informer.ts';
import { LocalEndpoints } from './network/services/local-endpoints.ts';
import { resolverWith } from './pod/dns.ts';
import type { SandboxInfo } from './pod/events.ts';
import { type ShutdownGroup, shutdownGroupOf } from './pod/node-shutdown.ts';
import { PodWorkers } from './pod/pod-workers.ts';
import {
  adoptPods,
  adoptStoredPods,
  listRuntimeInventory,
  type RuntimeInventory,
} from './recovery/adoption.ts';
import { OrphanCollector, tryListBoundPods } from './recovery/orphans.ts';
import { StrayContainerCollector } from './recovery/strays.ts';
import { ClusterReferences } from './references/cluster.ts';
import { Heartbeat } from './registration/heartbeat.ts';
import { Membership } from './registration/membership.ts';
import { Registration } from './registration/registration.ts';
import { allocatableOf } from './resources/allocatable.ts';
import { type NodeCapacity, Reservations } from './resources/reservations.ts';
import { retryTimeouts } from './runtime/retry-timeouts.ts';
import { watchRuntimeEvents } from './runtime/runtime-events.ts';
import { RuntimeLink } from './runtime/runtime-link.ts';
import { type NodeScope, nodeReference } from './scope.ts';
import { Attachments } from './storage/attachments.ts';
import { type FindHungShares, monitorShares } from './storage/share-monitor.ts';
import { type AgentSubsystems, startSubsystems } from './subsystems.ts';
import { AgentTelemetry } from './telemetry.ts';

export type { Agent } from './agent-handle.ts';
export type { AgentOptions, AgentPod } from './agent-options.ts';

/**
 * Starts the agent of one node. It adopts running containers and registers the node in the background, retrying
 * while NATS or the runtime is unavailable. Await {@link Agent.ready} before using the node.
 *
 * @example
 * ```ts
 * const drivers = simulatedDrivers({ world, node: 'n1' });
 * const agent = await startAgent({ ...drivers, world, cluster: 'dev', node: 'n1', shards: 64 });
 * await agent.ready;
 * ```
 */
export async function startAgent(options: AgentOptions): Promise<Agent> {
  return startManagedAgent(options);
}

interface ManagedAgentOptions extends AgentOptions, RealNetworkDrivers {
  /** True if the node restarts its runtime when it exits. */
  readonly isRuntimeSupervised?: boolean;
  readonly deletedFileBytes?: PressureOptions['deletedFileBytes'];
  readonly findHungShares?: FindHungShares;
  readonly meter?: PodMeter;
  /** Absent if the node has no metrics port. */
  readonly metricsServer?: MetricsServer;
}

export function startManagedAgent(options: ManagedAgentOptions): ManagedAgent {
  const agent = new RunningAgent(options);
  agent.start();
  return agent;
}

class RunningAgent implements ManagedAgent {
  readonly node: string;
  readonly ready: Promise<void>;
  private readonly options: ManagedAgentOptions;
  private readonly limits: AgentLimits;
  private readonly shutdown = sharedAbortController();
  private readonly client: AgentClient;
  private readonly references: ClusterReferences;
  private readonly services: ServiceInformer;
  private readonly images: NodeImages;
  private readonly scope: NodeScope;
  private readonly podWorkers: PodWorkers;
  private readonly registration: Registration;
  private readonly networking: NodeNetworking;
  private readonly telemetry: AgentTelemetry;
  private readonly incarnation: string;
  private readonly closers: (() => void)[] = [];
  private readonly membership: Membership;
  private heartbeat: Heartbeat | undefined;
  /** Dependencies of the request handler. Set once existing pods are adopted. */
  private inbox: InboxOptions | undefined;
  private subscription: Subscription | undefined;
  private orphans: OrphanCollector | undefined;
  private adopting: Promise<void> = Promise.resolve();
  private resolveReady!: () => void;
  private rejectReady!: (error: unknown) => void;

  constructor(options: ManagedAgentOptions) {
    const { world, cluster, node, files, prober, capacity, shards, addresses } = options;
    const { bus, clock, random, trace } = world;
    this.options = options;
    this.node = node;
    const limits: AgentLimits = { ...AGENT_LIMITS, ...options.limits };
    this.limits = limits;
    const { signal } = this.shutdown;
    this.incarnation = world.random.uuid();
    const client = new AgentClient({ world, cluster, node, shards, limits });
    this.client = client;
    this.telemetry = new AgentTelemetry(world, node, () => this.podWorkers);
    client.onSend = (event) => this.telemetry.sending(event);
    this.references = new ClusterReferences({ client, bus, clock, random, limits });
    options.storage.readSecretsFrom(this.references);
    this.services = new ServiceInformer({ world, subjects: client.subjects, node, files, limits, signal });
    const services = new LocalEndpoints(this.services, () => this.podWorkers.isSuspended);
    const own = { node, clock, files, limits, signal, trace: trace.with({ node }) };
    const { levels, evictionHard = DEFAULT_EVICTION_HARD, reserved } = options;
    const allocatable = allocatableOf(capacity, levels ? evictionHard : [], reserved);
    const scope = {
      ...own,
      cluster,
      hostIP: addresses.find(({ type }) => type === 'InternalIP')?.address ?? '',
      runtime: this.newRuntimeLink(options),
      volumes: options.volumes,
      storage: new Attachments({ ...own, driver: options.storage, client }),
      references: this.references,
      requestToken: options.mountsTokens ? client.requestToken : undefined,
      natsIdentities: options.natsRelay && { client, bus, relay: options.natsRelay },
      secretsOnDisk: options.secretsOnDisk,
      services,
      drainEndpoints: (pod: Pod, sandbox: SandboxInfo | undefined, drain: PodDrain) =>
        this.networking.drainPod(pod, sandbox, drain),
      prober,
      keptLogs: new KeptLogs({ ...own, deletedAmong: client.deletedNamespaces }),
      recordEvent: this.recordEvent,
      cgroupRoot: options.cgroupRoot ?? '/troupe',
      cgroups: options.cgroups ?? new MemoryCgroups(),
      capacity,
      allocatable,
      resolver: resolverWith(options.resolver ?? {}, () => this.networking.servers),
      awaitClusterDns: () => this.networking.awaitClusterDns(),
      announce: createFactPublisher({ client, clock, cluster, node, incarnation: this.incarnation }),
    };
    this.images = new NodeImages(scope, options.disk, options.imageThresholds, (images) =>
      this.registration.setImages(images),
    );
    const enforcePolicies: NodeScope['enforcePolicies'] = (worker) => this.networking.enforcePolicies(worker);
    this.scope = { ...scope, images: this.images, enforcePolicies, podTokens: new Set() };
    this.podWorkers = new PodWorkers(this.scope, client, new Reservations(allocatable, clock));
    this.podWorkers.onChange = (worker) => services.update(worker);
    this.registration = this.newRegistration(allocatable);
    this.networking = new NodeNetworking({
      scope: this.scope,
      client,
      drivers: options,
      podWorkers: this.podWorkers,
      onFailure: (type, failure) => this.registration.setNetworkCondition(type, failure),
      sendHeartbeat: () => this.heartbeat?.sendNow(),
    });
    this.membership = this.newMembership();
    client.onNodeNameTaken = () => this.membership.check();
    this.ready = new Promise((resolve, reject) => {
      this.resolveReady = resolve;
      this.rejectReady = reject;
    });
    // Avoids an unhandled rejection if the caller never awaits `ready`.
    this.ready.catch(() => {});
  }

  private newRuntimeLink({ world, runtime, isRuntimeSupervised }: ManagedAgentOptions): RuntimeLink {
    return new RuntimeLink({
      runtime: this.telemetry.traced(runtime),
      clock: world.clock,
      limits: this.limits,
      signal: this.shutdown.signal,
      isSupervised: isRuntimeSupervised,
      onFailure: (failure) => this.registration.setRuntimeFailure(failure),
    });
  }

  private newRegistration(allocatable: NodeCapacity): Registration {
    const { world, node, capacity, addresses, labels = {}, avoidCidrs = [], info = {} } = this.options;
    const { clock, trace } = world;
    return new Registration({
      node,
      labels,
      taints: this.options.taints ?? [],
      capacity,
      allocatable,
      addresses,
      avoidCidrs,
      info,
      clock,
      trace,
      limits: this.limits,
      signal: this.shutdown.signal,
      storage: this.options.storage,
      client: this.client,
      onNodeDeleted: () => this.membership.check(),
    });
  }

  private newMembership(): Membership {
    const { scope, client, registration, podWorkers, options } = this;
    return new Membership({
      scope,
      random: options.world.random,
      client,
      registration,
      podWorkers,
      identity: options.identity ?? {},
      adopted: () => this.adopting,
      open: (cidr) => this.open(cidr),
      onChange: (isNew) => this.onMembershipChange(isNew),
    });
  }

  start(): void {
    const { world } = this.options;
    const offStatus = world.bus.onStatus((status) => {
      if (status === 'connected') this.retryNow();
    });
    const { client, node, incarnation, limits, podWorkers } = this;
    const { clock, bus } = world;
    const { membership } = this;
    this.heartbeat = new Heartbeat({
      clock,
      bus,
      client,
      node,
      incarnation,
      limits,
      counts: () => ({ pods: podWorkers.size, active: podWorkers.activeCount }),
      claims: () => this.networking.claims(),
      isNode: () => membership.isNode,
      onReconnected: () => {
        podWorkers.confirm();
        membership.check();
        void this.scope.keptLogs.checkNamespaces();
      },
      onDeleted: () => membership.check(),
    });
    this.closers.push(offStatus, () => this.heartbeat?.stop());
    void this.scope.runtime.watch();
    void this.scope.keptLogs.run();
    this.watchShares();
    this.services.start();
    const loading = membership.load();
    this.adopting = loading.then(() => this.adopt());
    this.networking.start(this.adopting);
    void membership.run(loading);
    membership.joined.then(
      () => this.scope.keptLogs.checkNamespaces(),
      () => {},
    );
    Promise.all([this.adopting, membership.joined])
      .then(() => this.adopting)
      .then(
        () => this.resolveReady(),
        (error: unknown) => {
          this.rejectReady(error);
          if (!this.shutdown.signal.aborted)
            this.scope.trace.log('error', 'failed to start the agent', { error: String(error) });
        },
      );
  }

  private watchShares(): void {
    const { findHungShares } = this.options;
    if (!findHungShares) return;
    void monitorShares(this.scope, this.podWorkers, findHungShares, (failure) =>
      this.registration.setNetworkCondition(SHARES_UNAVAILABLE, failure),
    );
  }

  /** Adopts existing pods, and only then starts handling requests. */
  private async adopt(): Promise<void> {
    const { world, runtime } = this.options;
    const { scope, podWorkers } = this;
    await adoptStoredPods(scope, podWorkers, () => tryListBoundPods(this.client, scope));
    this.images.start();
    const orphans = new OrphanCollector(scope, this.client, podWorkers, () => this.membership.isNode);
    this.orphans = orphans;
    const strays = new StrayContainerCollector(scope, podWorkers);
    const onListed = (all: RuntimeInventory) => {
      orphans.reconcile(all);
      strays.collect(all).catch((error: unknown) => {
        if (!this.shutdown.signal.aborted)
          scope.trace.log('warn', 'failed to remove an orphaned container', { error: String(error) });
      });
    };
    void watchRuntimeEvents({ node: scope, runtime, podWorkers, onListed });
    const { machineUse, meter, levels, evictionHard: thresholds = DEFAULT_EVICTION_HARD } = this.options;
    const pressure = levels && {
      levels,
      thresholds,
      deletedFileBytes: this.options.deletedFileBytes,
      reclaimImageSpace: () => this.images.reclaimSpace(),
      onChange: (pressures: ReadonlySet<Pressure>) => this.registration.setPressures(pressures),
    };
    const { bus, random } = world;
    const { telemetry } = this;
    const subsystems = startSubsystems({
      scope,
      podWorkers,
      bus,
      random,
      machineUse,
      meter,
      traffic: async () => this.options.natsRelay?.traffic?.() ?? this.options.scriptedTraffic?.(),
      telemetry,
      pressure,
    });
    void this.openMetricsPort(subsystems);
    this.inbox = {
      node: this.node,
      podWorkers,
      mountsTokens: this.options.mountsTokens,
      podTokens: this.scope.podTokens,
      keptLogs: scope.keptLogs,
      isOpen: () => this.membership.isOpen && !podWorkers.isSuspended,
      epoch: () => this.client.epoch,
      onNodeNameTaken: () => this.membership.check(),
      telemetry,
      networking: this.networking,
      ...subsystems,
    };
    this.closers.push(() => this.subscription?.unsubscribe());
    this.onMembershipChange(false);
  }

  /** Adds the Node's UID once the agent has registered, since `kubectl describe` selects Events by it. */
  private readonly recordEvent: NodeScope['recordEvent'] = (about, details) => {
    const uid = about.kind === 'Node' ? this.registration?.described().metadata.uid : undefined;
    this.options.recordEvent?.(uid ? { ...about, uid } : about, details);
  };

  private async openMetricsPort({ agentFamilies, counters }: AgentSubsystems): Promise<void> {
    const { scope, client, registration, options } = this;
    if (!options.metricsServer) return;
    const port = await serveScrapes(options.metricsServer, {
      ...scope,
      checkAccess: (access) => client.checkAccess(access),
      node: () => registration.described(),
      // The port opens before the node has registered, and so before its UID is known.
      recordWarning: (reason, message) =>
        void this.membership.joined.then(
          () => scope.recordEvent(nodeReference(scope.node), { type: 'Warning', reason, message }),
          () => {},
        ),
      agentFamilies,
      counters,
    });
    if (port !== undefined && !scope.signal.aborted) registration.setMetricsPort(port);
  }

  /**
   * Subscribes to the node's requests while this computer holds the node name, and unsubscribes otherwise. With `isNew`
   * (a new registration), also reports the pods, sends a heartbeat and checks for orphans immediately.
   */
  private onMembershipChange(isNew: boolean): void {
    const { bus } = this.options.world;
    const { inbox, membership, scope, client } = this;
    if (this.shutdown.signal.aborted || !inbox) return;
    if (!membership.isNode) {
      this.subscription?.unsubscribe();
      this.subscription = undefined;
      return;
    }
    this.podWorkers.resume();
    if (this.podWorkers.paused.length > 0) {
      if (!this.podWorkers.isSuspended) this.adopting = this.adopting.then(() => this.adoptPausedPods());
      return;
    }
    this.subscription ??= bus.subscribe(client.subjects.nodeAll(this.node), (message) =>
      handleAgentRequest(inbox, message),
    );
    if (!isNew) return;
    this.podWorkers.reportAll();
    this.heartbeat?.sendNow();
    listRuntimeInventory(scope).then(
      (all) => this.orphans?.reconcileAfterJoin(all),
      (error: unknown) =>
        scope.trace.log('debug', 'failed to list the pods on this node', { error: String(error) }),
    );
  }

  /** Adopts the pods that were paused while the name was refused, and only then handles requests again. */
  private async adoptPausedPods(): Promise<void> {
    const { scope, podWorkers, limits } = this;
    const { clock, signal, trace } = scope;
    const delayMs = exponential(limits.retryInitialMs, limits.retryMaxMs);
    const onRetry = (error: unknown) =>
      trace.log('warn', 'failed to resume the pods', { error: String(error) });
    await retryUntilAborted({ clock, delayMs, onRetry }, signal, () =>
      adoptPods(scope, podWorkers, podWorkers.paused, () => tryListBoundPods(this.client, scope)),
    );
    this.onMembershipChange(true);
  }

  pods(): AgentPod[] {
    return [...this.podWorkers.workers()].map((worker) => ({
      uid: worker.uid,
      namespace: worker.pod.metadata.namespace ?? 'default',
      name: worker.pod.metadata.name,
      phase: worker.status().phase ?? 'Unknown',
    }));
  }

  get hasAdopted(): boolean {
    return this.inbox !== undefined;
  }

  pod(uid: string): Pod | undefined {
    return this.podWorkers.worker(uid)?.pod;
  }

  async suspend(group: ShutdownGroup): Promise<void> {
    await this.adopting;
    this.podWorkers.suspend(group);
    const leaving = [...this.podWorkers.workers()].filter(({ pod }) => shutdownGroupOf(pod) === group);
    await Promise.all(
      leaving.map(({ pod, state }) =>
        this.networking.drainPod(pod, state.context.sandbox, { withinMs: this.limits.drainMs }),
      ),
    );
  }

  setAddressFailure(failure: string | undefined): void {
    this.registration.setNotReady('NodeAddressLost', failure);
  }

  async stop({ leavePods }: { leavePods: boolean }): Promise<void> {
    if (this.shutdown.signal.aborted) return;
    if (!leavePods) await this.adopting;
    this.networking.disableDrain();
    const keepsServing = leavePods && !this.podWorkers.isSuspended;
    if (keepsServing) this.heartbeat?.sendLast();
    for (const close of this.closers) close();
    this.registration.stop();
    if (!leavePods && !this.podWorkers.isSuspended) await this.podWorkers.removeAll();
    this.shutdown.abort();
    this.membership.stop();
    this.podWorkers.detach();
    this.references.stop();
    await this.networking.stop(keepsServing);
  }

  private async open(cidr: string): Promise<void> {
    await this.options.onPodCIDR?.(cidr);
    await this.networking.open(cidr);
    await this.waitForNetwork();
    if (!this.shutdown.signal.aborted) this.networking.startRouting(cidr);
  }

  /** Polls with a back-off until the runtime has loaded the new network configuration. */
  private async waitForNetwork(): Promise<void> {
    const { clock } = this.options.world;
    const delayMs = exponential(this.limits.runtimeRetryInitialMs, this.limits.runtimeRetryMaxMs);
    await poll({ clock, delayMs }, this.shutdown.signal, async () => {
      const status = await retryTimeouts(this.scope, "read the runtime's status", () =>
        this.scope.runtime.call((runtime) => runtime.status()),
      );
      if (status.ready && status.networkReady) return true;
      const reason = status.message || 'NetworkReady=false';
      this.registration.setNotReady('KubeletNotReady', `container runtime network not ready: ${reason}`);
      return false;
    });
  }

  private retryNow(): void {
    this.podWorkers.retryNow();
    this.registration.retryNow();
    this.references.refreshAll();
    this.networking.retryNow();
    void this.scope.keptLogs.checkNamespaces();
  }
}
