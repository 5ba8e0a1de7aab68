// The node agent, Troupe's kubelet: adopts running pods, registers the node, handles pod requests and sends heartbeats.
// Pods keep running while NATS or the runtime is unavailable, and the agent reconnects automatically. It does not
// schedule pods or write to the cluster's store; its durable state is in private files.

import { sharedEnding } from '../../../messaging/ending.ts';
import type { Subscription } from '../../../messaging/ports.ts';
import { backOff } from '../../../schemas/back-off.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import { MemoryCgroups } from '../drivers/runtime/memory-cgroups.ts';
import type { Agent } from './agent-handle.ts';
import { type AgentOptions, type AgentPod, REQUIRED_OPTIONS } from './agent-options.ts';
import { announcer } from './api/announcing.ts';
import { answer, type InboxOptions } from './api/inbox.ts';
import { Wire } from './api/wire.ts';
import { openDuties } from './duties.ts';
import { type Pressure, THRESHOLDS } from './eviction/thresholds.ts';
import { NodeImages } from './images/node-images.ts';
import { AGENT_LIMITS, type AgentLimits } from './limits.ts';
import { FollowedServices } from './network/services/follow.ts';
import { Traffic } from './network/traffic.ts';
import { resolverWith } from './pod/dns.ts';
import type { SandboxFound } from './pod/events.ts';
import { Roster } from './pod/roster.ts';
import { adoptAll, type Remembered, remembered } from './recovery/adoption.ts';
import { Orphans } from './recovery/orphans.ts';
import { Strays } from './recovery/strays.ts';
import { ClusterReferences } from './references/cluster.ts';
import { Heart } from './registration/heart.ts';
import { Membership } from './registration/membership.ts';
import { Registration } from './registration/registration.ts';
import { allocatableOf } from './resources/allocatable.ts';
import { type NodeCapacity, Promises } from './resources/promises.ts';
import { listen } from './runtime/runtime-events.ts';
import { RuntimeLink } from './runtime/runtime-link.ts';
import type { NodeScope } from './scope.ts';
import { Attachments } from './storage/attachments.ts';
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
  const missing = REQUIRED_OPTIONS.filter((name) => options?.[name] === undefined);
  if (missing.length > 0) throw new TypeError(`startAgent: missing options: ${missing.join(', ')}`);
  const agent = new RunningAgent(options);
  agent.start();
  return agent;
}

class RunningAgent implements Agent {
  readonly node: string;
  readonly ready: Promise<void>;
  private readonly options: AgentOptions;
  private readonly limits: AgentLimits;
  private readonly ending = sharedEnding();
  private readonly wire: Wire;
  private readonly references: ClusterReferences;
  private readonly services: FollowedServices;
  private readonly images: NodeImages;
  private readonly scope: NodeScope;
  private readonly roster: Roster;
  private readonly registration: Registration;
  private readonly traffic: Traffic;
  private readonly telemetry: AgentTelemetry;
  private readonly incarnation: string;
  private readonly closers: (() => void)[] = [];
  private readonly membership: Membership;
  private heart: Heart | undefined;
  /** Dependencies of the request handler. Set once existing pods are adopted. */
  private inbox: InboxOptions | undefined;
  private listening: Subscription | undefined;
  private orphans: Orphans | undefined;
  private adopting: Promise<void> = Promise.resolve();
  private isReady!: () => void;
  private isNotReady!: (error: unknown) => void;

  constructor(options: AgentOptions) {
    const { world, cluster, node, runtime, files, prober, capacity, shards, addresses } = options;
    const { clock, trace } = world;
    this.options = options;
    this.node = node;
    this.limits = { ...AGENT_LIMITS, ...options.limits };
    const { limits } = this;
    const { signal } = this.ending;
    this.incarnation = world.random.uuid();
    this.wire = new Wire({ world, cluster, node, shards, limits });
    this.telemetry = new AgentTelemetry(world, node, () => this.roster);
    this.wire.onSend = (event) => this.telemetry.sending(event);
    const { bus, random } = world;
    this.references = new ClusterReferences({ wire: this.wire, bus, clock, random, limits });
    options.storage.readSecretsFrom(this.references);
    const { subjects } = this.wire;
    this.services = new FollowedServices({ world, subjects, node, files, limits, signal });
    const onTrouble = (trouble: string | undefined) =>
      this.registration.trouble(
        'ContainerRuntimeNotReady',
        trouble && `container runtime is down: ${trouble}`,
      );
    const own = { node, clock, files, limits, signal, trace: trace.with({ node }) };
    const scope = {
      ...own,
      cluster,
      hostIP: addresses.find(({ type }) => type === 'InternalIP')?.address ?? '',
      runtime: new RuntimeLink({ runtime: this.telemetry.traced(runtime), clock, limits, signal, onTrouble }),
      volumes: options.volumes,
      storage: new Attachments({ ...own, machine: options.storage, wire: this.wire }),
      references: this.references,
      requestToken: options.mountsTokens ? this.wire.requestToken : undefined,
      services: this.services,
      leaveServices: (pod: Pod, sandbox: SandboxFound | undefined, mostMs: number) =>
        this.traffic.leave(pod, sandbox, mostMs),
      prober,
      note: options.note ?? (() => {}),
      cgroupRoot: options.cgroupRoot ?? '/troupe',
      cgroups: options.cgroups ?? new MemoryCgroups(),
      capacity,
      resolver: resolverWith(options.resolver ?? {}, () => this.traffic.servers),
      announce: announcer({ wire: this.wire, clock, cluster, node, incarnation: this.incarnation }),
    };
    const { levels, evictionHard = THRESHOLDS, reserved } = options;
    const allocatable = allocatableOf(capacity, levels ? evictionHard : [], reserved);
    this.images = new NodeImages(scope, options.disk, options.imageThresholds, (images) =>
      this.registration.images(images),
    );
    this.scope = { ...scope, images: this.images, protect: (worker) => this.traffic.protect(worker) };
    this.roster = new Roster(this.scope, this.wire, new Promises(allocatable, clock));
    this.registration = this.newRegistration(allocatable);
    this.traffic = new Traffic({
      scope: this.scope,
      wire: this.wire,
      given: options,
      roster: this.roster,
      onTrouble: (type, trouble) => this.registration.servicesTrouble(type, trouble),
    });
    this.membership = this.newMembership();
    this.wire.onTaken = () => this.membership.check();
    this.ready = new Promise((resolve, reject) => {
      this.isReady = resolve;
      this.isNotReady = reject;
    });
    // Avoids an unhandled rejection if the caller never awaits `ready`.
    this.ready.catch(() => {});
  }

  private newRegistration(allocatable: NodeCapacity): Registration {
    const { world, node, capacity, addresses, labels = {}, avoidCidrs = [], info = {} } = this.options;
    const { clock, trace } = world;
    return new Registration({
      node,
      labels,
      capacity,
      allocatable,
      addresses,
      avoidCidrs,
      info,
      clock,
      trace,
      limits: this.limits,
      signal: this.ending.signal,
      storage: this.options.storage,
      wire: this.wire,
      onAbsent: () => this.membership.check(),
    });
  }

  private newMembership(): Membership {
    const { scope, wire, registration, roster, options } = this;
    return new Membership({
      scope,
      random: options.world.random,
      wire,
      registration,
      roster,
      identity: options.identity ?? {},
      adopted: () => this.adopting,
      open: (cidr) => this.open(cidr),
      onChange: (isNew) => this.placed(isNew),
    });
  }

  start(): void {
    const { world } = this.options;
    const offStatus = world.bus.onStatus((status) => {
      if (status === 'connected') this.hurry();
    });
    const { wire, node, incarnation, limits, roster } = this;
    const { clock, bus } = world;
    const { membership } = this;
    this.heart = new Heart({
      clock,
      bus,
      wire,
      node,
      incarnation,
      limits,
      pods: () => roster.size,
      isNode: () => membership.isNode,
      onReturn: () => {
        roster.confirm();
        membership.check();
      },
      onDeleted: () => membership.check(),
    });
    this.closers.push(offStatus, () => this.heart?.stop());
    this.services.start();
    this.adopting = this.adopt();
    this.traffic.start(this.adopting);
    void membership.run();
    Promise.all([this.adopting, membership.joined]).then(
      () => this.isReady(),
      (error: unknown) => {
        this.isNotReady(error);
        if (!this.ending.signal.aborted)
          this.scope.trace.log('error', 'failed to start the agent', { error: String(error) });
      },
    );
  }

  /** Adopts existing pods, and only then starts handling requests. */
  private async adopt(): Promise<void> {
    const { world, runtime } = this.options;
    const { scope, roster } = this;
    await adoptAll(scope, roster);
    this.images.start();
    const orphans = new Orphans(scope, this.wire, roster, () => this.membership.isNode);
    this.orphans = orphans;
    const strays = new Strays(scope, roster);
    const onListed = (all: Remembered) => {
      orphans.look(all);
      strays.look(all).catch((error: unknown) => {
        if (!this.ending.signal.aborted)
          scope.trace.log('warn', 'failed to remove an orphaned container', { error: String(error) });
      });
    };
    void listen({ node: scope, runtime, roster, onListed });
    const { machineUse, levels, evictionHard: thresholds = THRESHOLDS } = this.options;
    const pressure = levels && {
      levels,
      thresholds,
      makeRoom: () => this.images.makeRoom(),
      onChange: (pressures: ReadonlySet<Pressure>) => this.registration.pressed(pressures),
    };
    const { bus, random } = world;
    const duties = openDuties({ scope, roster, bus, random, machineUse, pressure });
    this.inbox = {
      node: this.node,
      roster,
      mountsTokens: this.options.mountsTokens,
      isOpen: () => this.membership.isOpen,
      epoch: () => this.wire.epoch,
      onTaken: () => this.membership.check(),
      telemetry: this.telemetry,
      ...duties,
    };
    this.closers.push(() => this.listening?.unsubscribe());
    this.placed(false);
  }

  /**
   * Subscribes to the node's requests while this machine holds the node name, and unsubscribes otherwise. With `isNew`
   * (a new registration), also sends a heartbeat and checks for orphans immediately.
   */
  private placed(isNew: boolean): void {
    const { bus } = this.options.world;
    const { inbox, membership, scope, wire } = this;
    if (this.ending.signal.aborted || !inbox) return;
    if (!membership.isNode) {
      this.listening?.unsubscribe();
      this.listening = undefined;
      return;
    }
    this.listening ??= bus.subscribe(wire.subjects.nodeAll(this.node), (message) => answer(inbox, message));
    if (!isNew) return;
    this.heart?.hurry();
    remembered(scope).then(
      (all) => this.orphans?.lookAnew(all),
      (error: unknown) => scope.trace.log('debug', 'what is here was not listed', { error: String(error) }),
    );
  }

  pods(): AgentPod[] {
    return [...this.roster.workers()].map((worker) => ({
      uid: worker.uid,
      namespace: worker.pod.metadata.namespace ?? 'default',
      name: worker.pod.metadata.name,
      phase: worker.status().phase ?? 'Unknown',
    }));
  }

  pod(uid: string): Pod | undefined {
    return this.roster.worker(uid)?.pod;
  }

  async stop({ leavePods }: { leavePods: boolean }): Promise<void> {
    if (this.ending.signal.aborted) return;
    if (!leavePods) await this.adopting;
    this.traffic.hush();
    for (const close of this.closers) close();
    this.registration.stop();
    if (!leavePods) await this.roster.removeAll();
    this.ending.abort();
    this.membership.stop();
    this.roster.leave();
    this.references.stop();
    await this.traffic.stop();
  }

  private async open(cidr: string): Promise<void> {
    await this.options.onPodCIDR?.(cidr);
    await this.traffic.open(cidr);
    await this.networkReady();
    if (!this.ending.signal.aborted) this.traffic.route(cidr);
  }

  /** Waits until the runtime has loaded the new network configuration, which takes a moment. */
  private async networkReady(): Promise<void> {
    const { clock } = this.options.world;
    const { runtimeFirstMs, runtimeMostMs } = this.limits;
    const { signal } = this.ending;
    for (let attempt = 0; !signal.aborted; attempt += 1) {
      const status = await this.scope.runtime.call((runtime) => runtime.status());
      if (status.ready && status.networkReady) return;
      const why = status.message || 'NetworkReady=false';
      this.registration.trouble('KubeletNotReady', `container runtime network not ready: ${why}`);
      await clock.sleep(backOff(attempt, runtimeFirstMs, runtimeMostMs), signal);
    }
  }

  private hurry(): void {
    this.roster.hurry();
    this.registration.hurry();
    this.references.hurry();
    this.traffic.hurry();
  }
}
