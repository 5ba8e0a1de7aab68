// A host runs actors. It leases shards, subscribes to their mailboxes, keeps the activations, fires deadlines, performs
// effects and serves the NATS API. It starts and stops in stages. A crash in any stage is safe, because all durable
// state is in the records.

import type { AnyEventObject } from 'xstate';
import { sharedEnding } from '../../messaging/ending.ts';
import { type ActorId, idOfKey, shardOf } from '../../messaging/identity.ts';
import type { World } from '../../messaging/ports.ts';
import type { Subjects } from '../../messaging/subjects.ts';
import { isCustomPlural } from '../../schemas/custom/custom-kind.ts';
import type { TroupeError } from '../../schemas/errors.ts';
import type { ActivationHost, ActiveActor } from './activation/activation-host.ts';
import { Catalog } from './activation/catalog.ts';
import type { Answer, Mail } from './activation/mailbox.ts';
import { Performer } from './activation/performer.ts';
import type { Effect } from './activation/step.ts';
import { Door } from './api/door.ts';
import { NodeDesk } from './api/node-desk.ts';
import { Dispatcher } from './dispatch/dispatcher.ts';
import type { SharedRule } from './dispatch/observation.ts';
import { Notes } from './events/notes.ts';
import type { HostOptions } from './host-options.ts';
import { Inspector } from './inspect/inspector.ts';
import { KERNEL_LIMITS, type KernelLimits } from './limits.ts';
import { answerPings, subjectsFor } from './registry/hosted.ts';
import { Registry } from './registry/registry.ts';
import { readableBy, StoredVersions } from './registry/versions.ts';
import { Asking, type Done } from './sharding/asking.ts';
import { Hosts } from './sharding/hosts.ts';
import { Leases } from './sharding/leases.ts';
import { Mailroom } from './sharding/mailroom.ts';
import { nameTaken, untilNameIsFree } from './sharding/namesake.ts';
import { Router, type Sender } from './sharding/router.ts';
import { Shards } from './sharding/shards.ts';
import { Tenure } from './sharding/tenure.ts';
import { backlogLimits } from './store/backlog.ts';
import { CompactedLog } from './store/compacted-log.ts';
import { type HostBuckets, type OpenBuckets, openBuckets } from './store/host-buckets.ts';
import type { ActorRecord } from './store/record.ts';
import { type ManagedBucket, manageSpace } from './store/store-space.ts';
import { View } from './store/view.ts';
import type { Change } from './store/view-entry.ts';
import { Deadlines, type DeadlinesHost } from './timers/deadlines.ts';

export class Host implements ActivationHost, DeadlinesHost {
  readonly world: World;
  readonly cluster: string;
  readonly name: string;
  readonly limits: KernelLimits;
  readonly subjects: Subjects;
  readonly view: View;
  readonly bucket: ManagedBucket;
  readonly notes: Notes;
  readonly router: Router;
  readonly sharedRule: SharedRule | undefined;
  readonly hostedKind?: string;
  readonly registry: Registry;
  readonly inspector: Inspector;
  private readonly dispatcher: Dispatcher;
  private readonly incarnation: string;
  readonly catalog: Catalog;
  readonly deadlines: Deadlines;
  private readonly asking: Asking;
  private readonly performer: Performer;
  private readonly hosts: Hosts;
  private readonly leases: Leases;
  private readonly shards: Shards;
  private readonly tenure: Tenure;
  private readonly versions = new StoredVersions();
  private readonly mailroom: Mailroom;
  private readonly nodeDesk: NodeDesk | undefined;
  private readonly stopping = sharedEnding();
  readonly stopped: AbortSignal = this.stopping.signal;
  readonly door: Door | undefined;
  private readonly replacing = new AbortController();
  private messages = 0;

  /** Resolves when the host holds its shards and serves. Pass `opened` if the caller has already opened the buckets. */
  static async start(options: HostOptions, opened?: OpenBuckets): Promise<Host> {
    const { buckets, settled } = opened ?? (await openBuckets(options));
    const limits = { ...KERNEL_LIMITS, ...options.limits, shards: settled.shards };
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
    const log = new CompactedLog(buckets.objects);
    this.view = options.view ?? new View({ bucket: log, clock, trace, ...backlogLimits(limits) });
    this.bucket = manageSpace(buckets.objects, { ...options, view: this.view, stopped: this.stopped });
    this.router = new Router({ ...world, subjects: this.subjects, limits, newId, isHosted, view: this.view });
    const source = { component: 'troupe-host', instance: name, inFlight: limits.notesInFlight };
    this.notes = new Notes({ ...source, bucket: buckets.events, clock, trace });
    this.sharedRule = options.sharedRule;
    this.registry = new Registry(options.definitions);
    this.catalog = new Catalog(this, clock, this.registry);
    this.inspector = new Inspector(this, this.catalog, options);
    this.dispatcher = new Dispatcher(this);
    this.deadlines = new Deadlines(clock, this);
    const onChange = () => this.shards?.consider();
    const shared = { clock, trace, host: name, incarnation: this.incarnation, limits, onChange };
    const { subjects, view, router, notes } = this;
    const reads = readableBy(options.definitions);
    const told = { reads, holds: () => this.shards.all, since: () => this.leases.since };
    const onLapsed = () => this.shards?.letGo();
    this.hosts = new Hosts({ ...shared, ...told, bus, subjects, onLapsed, onReplaced: () => this.giveWay() });
    const { hosts, hostedKind } = this;
    this.leases = new Leases({ ...shared, bucket: buckets.leases, hosts, hostedKind });
    this.shards = new Shards({
      ...shared,
      hosts: this.hosts,
      leases: this.leases,
      able: (serving) => this.versions.able(serving, (host) => this.hosts.readsOf(host)),
      onTake: (shard, finished) => this.tenure.begin(shard, finished),
      onRelease: (shard) => this.tenure.finish(shard),
      isIdle: (shard) => this.catalog.isIdle(shard),
      onDrop: (shard) => this.tenure.end(shard),
    });
    this.tenure = this.newTenure();
    this.asking = new Asking(this, this.catalog);
    const means = { world, cluster, name, subjects, view, router, asking: this.asking, notes };
    this.performer = new Performer({
      ...means,
      signal: this.stopping.signal,
      deliver: (id, event, uid, traceparent) => this.deliverResult(id, event, uid, traceparent),
      owns: (id) => this.owns(id),
      registry: this.registry,
      inspector: this.inspector,
    });
    const rules = options.nodeRules?.({ view, bucket: this.bucket });
    const deliver = (id: ActorId, mail: Mail) => this.catalog.activate(id).deliver(mail);
    this.mailroom = new Mailroom({ bus, clock, trace, subjects, rules, newId, deliver });
    const shape = { cluster, shards: limits.shards, networks: options.networks };
    this.nodeDesk = rules && new NodeDesk({ bus, trace, subjects, rules, shape });
    const door = { host: this, events: buckets.events, nodeRules: rules, inspector: this.inspector };
    this.door = options.door === false ? undefined : new Door(door);
  }

  private newTenure(): Tenure {
    const { world, limits, view, catalog, deadlines } = this;
    return new Tenure({
      world,
      limits,
      view,
      catalog,
      deadlines,
      signal: this.stopping.signal,
      keeps: (id) => this.keeps(id),
      listen: (shard) => this.mailroom.listen(shard),
      reconcile: (key) => this.dispatcher.enqueue(key),
      nextId: () => this.nextId(),
    });
  }

  private runs({ plural }: ActorId): boolean {
    return this.hostedKind ? plural === this.hostedKind : !this.registry.get(plural)?.isHosted;
  }

  owns(id: ActorId): boolean {
    return this.runs(id) && this.shards.holds(shardOf(id, this.limits.shards));
  }

  /** True if new work may start for the actor on this host. False during a handover of its shard. */
  accepts(id: ActorId): boolean {
    return this.runs(id) && this.shards.accepts(shardOf(id, this.limits.shards));
  }

  asksAgain(id: ActorId): boolean {
    return !this.tenure.isFinished(shardOf(id, this.limits.shards));
  }

  rested(activation: ActiveActor): void {
    this.catalog.rested(activation);
  }

  readableByAll(plural: string): number {
    return this.hosts.readableByAll(plural);
  }

  hasSeen(key: string): boolean {
    return this.view.get(key) !== undefined;
  }

  /** True while this host has the lease of the actor's shard, even if it could not renew it and may not act for now. */
  keeps(id: ActorId): boolean {
    return this.runs(id) && this.shards.has(shardOf(id, this.limits.shards));
  }

  /** False if the host has missed its own heartbeats: it was paused or disconnected, and its state may be stale. */
  get isHeard(): boolean {
    return this.hosts.fresh;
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
    else for (const { record } of view.all(this.hostedKind!)) this.versions.note(this.hostedKind!, record);
    this.view.onChange((change) => this.noticed(change));
    const { limits, subjects, name: host } = this;
    await Promise.all([
      view ?? this.view.start(),
      untilNameIsFree({ ...this.world, subjects, host, limits }),
    ]);
    prepare?.(this);
    if (this.hostedKind) answerPings(this.world.bus, subjects, this.hostedKind, signal);
    this.dispatcher.start();
    this.inspector.start();
    this.hosts.start();
    await this.leases.start();
    await this.shards.balance();
    this.replaced.throwIfAborted();
    await this.door?.open();
    this.nodeDesk?.start();
    await this.world.bus.flush();
  }

  /**
   * Stops gracefully. The host accepts no new work, drains its mailboxes and effects, and then releases each shard, so
   * that the next owner continues where this one stopped.
   */
  async stop(): Promise<void> {
    if (this.replaced.aborted) return;
    this.hosts.leave();
    await this.tenure.inTime(this.door?.drain());
    this.door?.close();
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
    this.door?.close();
    this.stopping.abort();
    this.leases.stop();
    this.hosts.abandon();
    this.shards.abandon();
    this.close();
  }

  /** Stops without announcing it, because any message under this name would be attributed to the newer process. */
  private giveWay(): void {
    const taken = nameTaken(this.name);
    this.world.trace.log('error', taken.message, { host: this.name });
    this.crash();
    this.replacing.abort(taken);
  }

  private close(): void {
    this.dispatcher.stop();
    this.tenure.close();
    this.nodeDesk?.stop();
    this.deadlines.stop();
    this.catalog.stop();
  }

  /** See {@link Asking.ask}. */
  ask(id: ActorId, event: AnyEventObject, sender: Sender, onDone: (done: Done) => void): Promise<void> {
    return this.asking.ask(id, event, sender, onDone);
  }

  /** Delivers a message to an actor of this host directly, without the bus. */
  deliver(
    id: ActorId,
    event: AnyEventObject,
    answer: (answer: Answer) => void = () => {},
    options?: Mail['options'],
  ): void {
    this.catalog.activate(id).deliver({ event, options, id: this.nextId(), answer });
  }

  /** Delivers the result of an effect, unless this host no longer owns the actor. */
  private deliverResult(id: ActorId, event: AnyEventObject, uid?: string, traceparent?: string): void {
    if (!this.owns(id)) return;
    this.catalog.activate(id).deliver({ event, uid, traceparent, id: this.nextId(), answer: () => {} });
  }

  /**
   * Passes a change in the view on to the activation and the deadline index, since another host may have written it.
   */
  private noticed({ key, revision, now }: Change): void {
    const id = idOfKey(key);
    const isOurs = this.hostedKind ? this.runs(id) : !isCustomPlural(id.plural);
    if (now && isOurs && this.versions.note(id.plural, now.record)) this.shards.consider();
    if (!this.keeps(id)) return;
    this.catalog.find(key)?.noticed(revision);
    if (!now || this.catalog.definition(id.plural)) this.deadlines.set(key, now?.record, revision);
  }

  committed(activation: ActiveActor, record: ActorRecord | undefined, revision: number): void {
    this.deadlines.set(activation.key, record, revision);
  }

  perform(
    activation: ActiveActor,
    effect: Effect,
    record: ActorRecord,
    revision: number,
  ): Promise<void> | undefined {
    return this.performer.perform(activation, effect, record, revision);
  }

  dead(id: ActorId, mail: Mail, error: TroupeError): void {
    this.performer.dead(id, mail, error, this.catalog.definition(id.plural)?.kind);
  }

  quarantined(activation: ActiveActor, record: ActorRecord, mail: Mail, error: Error): void {
    this.performer.quarantined(activation, record, mail, error);
  }

  nextId(): string {
    this.messages += 1;
    return `${this.incarnation}-${this.messages}`;
  }
}
