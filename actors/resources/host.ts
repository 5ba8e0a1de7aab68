// A host runs actors. It leases shards, subscribes to their mailboxes, keeps the activations, fires deadlines, performs
// effects and serves the NATS API. It starts and stops in stages. A crash in any stage is safe, because all durable
// state is in the records.

import type { AnyEventObject } from 'xstate';
import { type ActorId, idOfKey, keyOf, shardOf } from '../../messaging/identity.ts';
import type { World } from '../../messaging/ports.ts';
import { sharedAbortController } from '../../messaging/shared-abort.ts';
import type { Subjects } from '../../messaging/subjects.ts';
import { isCustomPlural } from '../../schemas/custom/custom-kind.ts';
import { EffectRunner } from '../machines/effects/effect-runner.ts';
import type { ActivationHost, ActiveActor } from '../runtime/activation/activation-host.ts';
import { Catalog } from '../runtime/activation/catalog.ts';
import type { ActorMessage, ActorReply } from '../runtime/activation/mailbox.ts';
import { type KernelLimits, resolveLimits } from '../runtime/limits.ts';
import { actorMovedError } from '../runtime/messages/retry-errors.ts';
import { ActorRequester, type ActorResponse } from '../runtime/sharding/actor-requester.ts';
import { HostMembership } from '../runtime/sharding/host-membership.ts';
import { Leases } from '../runtime/sharding/leases.ts';
import { MailboxListener } from '../runtime/sharding/mailbox-listener.ts';
import { Router, type Sender } from '../runtime/sharding/router.ts';
import { answerPings, subjectsFor } from '../runtime/sharding/shard-groups.ts';
import { ShardOwnership } from '../runtime/sharding/shard-ownership.ts';
import { Shards } from '../runtime/sharding/shards.ts';
import { hostNameTakenError, untilNameIsFree } from '../runtime/sharding/unique-name.ts';
import { type HostBuckets, type OpenBuckets, openBuckets } from '../runtime/store/host-buckets.ts';
import { hostView } from '../runtime/store/host-view.ts';
import type { ActorRecord } from '../runtime/store/record.ts';
import { type ManagedBucket, manageSpace } from '../runtime/store/store-space.ts';
import { readableVersions, StoredVersions } from '../runtime/store/versions.ts';
import type { View } from '../runtime/store/view.ts';
import type { Change } from '../runtime/store/view-entry.ts';
import { Deadlines, type DeadlinesHost } from '../runtime/timers/deadlines.ts';
import { ApiService } from './api/api-service.ts';
import { NodeRequestHandler } from './api/node-request-handler.ts';
import type { SharedRule } from './definition/observation.ts';
import { bucketEventSink, EventRecorder } from './events/event-recorder.ts';
import type { HostOptions } from './host-options.ts';
import { Inspector } from './inspect/inspector.ts';
import { Dispatcher } from './reconcile/dispatcher.ts';
import { Registry } from './registry/registry.ts';

export class Host implements ActivationHost, DeadlinesHost {
  readonly world: World;
  readonly cluster: string;
  readonly name: string;
  readonly limits: KernelLimits;
  readonly subjects: Subjects;
  readonly view: View;
  readonly bucket: ManagedBucket;
  readonly recorder: EventRecorder;
  readonly router: Router;
  readonly sharedRule: SharedRule | undefined;
  readonly hostedKind?: string;
  readonly registry: Registry;
  readonly inspector: Inspector;
  private readonly dispatcher: Dispatcher;
  private readonly incarnation: string;
  readonly catalog: Catalog;
  readonly deadlines: Deadlines;
  private readonly requester: ActorRequester;
  readonly effectRunner: EffectRunner;
  private readonly hosts: HostMembership;
  private readonly leases: Leases;
  private readonly shards: Shards;
  readonly ownership: ShardOwnership;
  private readonly versions = new StoredVersions();
  private readonly mailboxListener: MailboxListener;
  private readonly nodeRequests: NodeRequestHandler | undefined;
  private readonly stopping = sharedAbortController();
  readonly stopped: AbortSignal = this.stopping.signal;
  readonly api: ApiService | undefined;
  private readonly replacing = new AbortController();
  private messages = 0;

  /** Resolves when the host holds its shards and serves. Pass `opened` if the caller has already opened the buckets. */
  static async start(options: HostOptions, opened?: OpenBuckets): Promise<Host> {
    const { buckets, settings } = opened ?? (await openBuckets(options));
    const limits = { ...resolveLimits(options.limits), shards: settings.shards };
    const host = new Host({ ...options, limits }, buckets);
    try {
      await host.open(options);
    } catch (error) {
      host.crash();
      throw error;
    }
    return host;
  }

  private constructor(options: HostOptions & { limits: KernelLimits }, buckets: HostBuckets) {
    const { world, cluster, name, limits } = options;
    const { clock, bus, random, trace } = world;
    this.world = world;
    this.cluster = cluster;
    this.name = name;
    this.limits = limits;
    this.subjects = subjectsFor(cluster, options.hostedKind);
    this.hostedKind = options.hostedKind;
    this.incarnation = random.uuid();
    const newId = () => this.nextId();
    const isHosted = (plural: string) => this.registry.get(plural)?.isHosted === true;
    this.view = options.view ?? hostView(buckets.objects, options);
    this.bucket = manageSpace(buckets.objects, { ...options, view: this.view, stopped: this.stopped });
    this.router = new Router({ ...world, subjects: this.subjects, limits, newId, isHosted, view: this.view });
    const source = { component: 'troupe-host', instance: name, inFlight: limits.maxEventWrites };
    this.recorder = new EventRecorder({ ...source, sink: bucketEventSink(buckets.events), clock, trace });
    this.sharedRule = options.sharedRule;
    this.registry = new Registry(options.definitions);
    this.catalog = new Catalog(this, clock, this.registry);
    this.inspector = new Inspector(this, this.catalog, options);
    this.dispatcher = new Dispatcher(this);
    this.deadlines = new Deadlines(clock, this);
    const onChange = () => this.shards?.scheduleBalance();
    const shared = { clock, trace, host: name, incarnation: this.incarnation, limits, onChange };
    const { subjects, view, router, recorder } = this;
    const reads = readableVersions(options.definitions);
    const heartbeatFields = { reads, holds: () => this.shards.all, since: () => this.leases.since };
    this.hosts = new HostMembership({
      ...shared,
      ...heartbeatFields,
      bus,
      subjects,
      onLeasesLapsed: () => this.shards?.dropAll(),
      onReplaced: () => this.stopAsReplaced(),
    });
    const { hosts, hostedKind } = this;
    this.leases = new Leases({ ...shared, bucket: buckets.leases, hosts, hostedKind });
    this.shards = new Shards({
      ...shared,
      hosts: this.hosts,
      leases: this.leases,
      capableHosts: (serving) => this.versions.capableHosts(serving, (one) => hosts.readableVersionsOf(one)),
      onAcquire: (shard, finished) => this.ownership.begin(shard, finished),
      onRelease: (shard) => this.ownership.drain(shard),
      isIdle: (shard) => this.catalog.isIdle(shard),
      onDrop: (shard) => this.ownership.end(shard),
    });
    this.ownership = this.createOwnership();
    this.requester = new ActorRequester(this, this.catalog);
    const dependencies = { world, cluster, name, subjects, view, router, recorder };
    this.effectRunner = new EffectRunner({
      ...dependencies,
      requester: this.requester,
      signal: this.stopping.signal,
      deliver: (id, event, fields) => this.deliverResult(id, event, fields),
      owns: (id) => this.owns(id),
      registry: this.registry,
      nodeEpoch: options.nodeEpoch,
      inspector: this.inspector,
    });
    const rules = options.nodeRules?.({ view, bucket: this.bucket });
    const deliver = (id: ActorId, message: ActorMessage) => this.catalog.activate(id).deliver(message);
    this.mailboxListener = new MailboxListener({ bus, clock, trace, subjects, rules, newId, deliver });
    const shape = { cluster, shards: limits.shards, networks: options.networks };
    this.nodeRequests = rules && new NodeRequestHandler({ bus, trace, subjects, rules, shape });
    const parts = { host: this, hosts, events: buckets.events, inspector: this.inspector };
    const apiOptions = { ...parts, nodeRules: rules, observe: options.observeRequest };
    this.api = (options.serveApi ?? options.door) === false ? undefined : new ApiService(apiOptions);
  }

  private createOwnership(): ShardOwnership {
    const { world, limits, view, catalog, deadlines, stopped: signal } = this;
    return new ShardOwnership({
      ...{ world, limits, view, catalog, deadlines, signal },
      hasLease: (id) => this.hasLease(id),
      listen: (shard) => this.mailboxListener.listen(shard),
      reconcile: (key) => this.dispatcher.enqueue(key),
      nextId: () => this.nextId(),
    });
  }

  private runsKind({ plural }: ActorId): boolean {
    return this.hostedKind ? plural === this.hostedKind : !this.registry.get(plural)?.isHosted;
  }

  owns(id: ActorId): boolean {
    return this.runsKind(id) && this.shards.holds(shardOf(id, this.limits.shards));
  }

  /** True if new work may start for the actor on this host. False during a handover of its shard. */
  accepts(id: ActorId): boolean {
    return this.runsKind(id) && this.shards.accepts(shardOf(id, this.limits.shards));
  }

  mustResumeEffects(id: ActorId): boolean {
    return !this.ownership.wasDrained(shardOf(id, this.limits.shards));
  }

  onIdle(activation: ActiveActor): void {
    this.catalog.onIdle(activation);
  }

  newestCommonVersion(plural: string): number {
    return this.hosts.newestCommonVersion(plural);
  }

  get hasPeers(): boolean {
    return this.hosts.hasPeers;
  }

  hasSeen(key: string): boolean {
    return this.view.get(key) !== undefined || !this.view.idle.isWhole(idOfKey(key).plural);
  }

  /** True while this host has the lease of the actor's shard, even if it could not renew it and may not act for now. */
  hasLease(id: ActorId): boolean {
    return this.runsKind(id) && this.shards.has(shardOf(id, this.limits.shards));
  }

  /** False if the host has missed its own heartbeats: it was paused or disconnected, and its state may be stale. */
  get hasRecentHeartbeat(): boolean {
    return this.hosts.hasRecentHeartbeat;
  }

  get mayLoseSessions(): boolean {
    return this.hosts.mayLoseSessions;
  }

  /** Aborted with a `SETUP` error when a newer process with the same name is running. This host has then stopped. */
  get replaced(): AbortSignal {
    return this.replacing.signal;
  }

  /** The number of shards that this host holds. */
  get shardCount(): number {
    return this.shards.count;
  }

  /** The number of actors in memory. */
  get activationCount(): number {
    return this.catalog.size;
  }

  private async open({ view, prepare }: HostOptions): Promise<void> {
    const { signal } = this.stopping;
    if (!view) signal.addEventListener('abort', () => this.view.stop());
    else this.versions.observeKind(view, this.hostedKind!);
    this.view.onChange((change) => this.onViewChange(change));
    const { limits, subjects, name: host } = this;
    const loaded = view ?? this.view.start();
    await Promise.all([loaded, untilNameIsFree({ ...this.world, subjects, host, limits })]);
    prepare?.(this);
    if (this.hostedKind) answerPings(this.world.bus, subjects, this.hostedKind, signal);
    this.dispatcher.start();
    this.inspector.start();
    this.hosts.start();
    await this.leases.start();
    await this.shards.balance();
    this.replaced.throwIfAborted();
    await this.api?.open();
    this.nodeRequests?.start();
    await this.world.bus.flush();
  }

  /**
   * Stops gracefully. The host accepts no new work, drains its mailboxes and effects, and then releases each shard, so
   * that the next owner continues where this one stopped.
   */
  async stop(): Promise<void> {
    if (this.replaced.aborted) return;
    this.hosts.leave();
    await this.ownership.withReleaseTimeout(this.api?.drain());
    this.api?.close();
    try {
      await this.shards.stop();
    } finally {
      this.stopping.abort();
      this.leases.stop();
      this.hosts.stop();
      this.close();
    }
  }

  /** Stops immediately without a handover, like a crash. For the simulation and tests. */
  crash(): void {
    this.api?.close();
    this.stopping.abort();
    this.leases.stop();
    this.hosts.abandon();
    this.shards.abandon();
    this.close();
  }

  /** Stops without announcing it, because any message under this name would be attributed to the newer process. */
  private stopAsReplaced(): void {
    const taken = hostNameTakenError(this.name);
    this.world.trace.log('error', taken.message, { host: this.name });
    this.crash();
    this.replacing.abort(taken);
  }

  private close(): void {
    this.dispatcher.stop();
    this.ownership.close();
    this.nodeRequests?.stop();
    this.deadlines.stop();
    this.catalog.stop();
  }

  /** See {@link ActorRequester.ask}. */
  ask(
    id: ActorId,
    event: AnyEventObject,
    sender: Sender,
    onDone: (done: ActorResponse) => void,
  ): Promise<void> {
    return this.requester.ask(id, event, sender, onDone);
  }

  /** Delivers a message to an actor of this host directly, without the bus. */
  deliver(
    id: ActorId,
    event: AnyEventObject,
    answer: (answer: ActorReply) => void = () => {},
    options?: ActorMessage['options'],
  ): void {
    this.catalog.activate(id).deliver({ event, options, id: this.nextId(), answer });
  }

  deliverResult(id: ActorId, event: AnyEventObject, fields: Partial<ActorMessage>): void {
    const message = { event, id: this.nextId(), answer: () => {}, ...fields };
    if (this.owns(id)) this.catalog.activate(id).deliver(message);
    else message.answer({ ok: false, error: actorMovedError(keyOf(id)) });
  }

  /** Passes a change on to the activation and the deadline index, since another host may have written it. */
  private onViewChange({ key, revision, now }: Change): void {
    const id = idOfKey(key);
    const isOurs = this.hostedKind ? this.runsKind(id) : !isCustomPlural(id.plural);
    if (now && isOurs && this.versions.observe(id.plural, now.outline)) this.shards.scheduleBalance();
    if (!this.hasLease(id)) return;
    this.catalog.find(key)?.observeRevision(revision);
    if (this.hostedKind) this.ownership.checkInvocations(id, now?.record);
    if (!now || this.catalog.definition(id.plural)) this.deadlines.set(key, now?.record, revision);
  }

  committed(activation: ActiveActor, record: ActorRecord | undefined, revision: number): void {
    this.deadlines.set(activation.key, record, revision);
    activation.outbox?.observe(record, revision);
  }

  get failures(): ActivationHost['failures'] {
    return this.effectRunner;
  }

  nextId(): string {
    this.messages += 1;
    return `${this.incarnation}-${this.messages}`;
  }
}
