// The runtime of one host. It leases shards, subscribes to their mailboxes, keeps the activations and fires deadlines.
// It starts and stops in stages, to which a subclass adds its own. A crash in any stage is safe, because all durable
// state is in the records.

import { type ActorId, idOfKey, isCustomPlural, keyOf, shardOf } from '../../messaging/identity.ts';
import type { Bucket, World } from '../../messaging/ports.ts';
import { sharedAbortController } from '../../messaging/shared-abort.ts';
import type { Subjects } from '../../messaging/subjects.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { ActivationHost } from './activation/activation-host.ts';
import { Catalog } from './activation/catalog.ts';
import type { Behavior } from './behavior.ts';
import { FactPublisher } from './facts/facts.ts';
import type { RuntimeLimits } from './limits.ts';
import { type ActorEvent, type ActorMessage, actorMovedError, hostMessage } from './message.ts';
import { AckQueue } from './sharding/ack-queue.ts';
import { ActorRequester } from './sharding/actor-requester.ts';
import { Departures } from './sharding/departures.ts';
import { HostMembership } from './sharding/host-membership.ts';
import { Leases } from './sharding/leases.ts';
import { MailboxListener, type NodeAuthorizer } from './sharding/mailbox-listener.ts';
import { MixedReleases } from './sharding/mixed-releases.ts';
import { NewerRecords } from './sharding/newer-records.ts';
import { PeerReleases } from './sharding/peer-releases.ts';
import type { ReplicaMail } from './sharding/replica-mail.ts';
import { type ActorResponse, type LocalState, Router, type Sender } from './sharding/router.ts';
import { answerPings, subjectsFor } from './sharding/shard-groups.ts';
import { ShardOwnership } from './sharding/shard-ownership.ts';
import { Shards } from './sharding/shards.ts';
import { hostNameTakenError, untilNameIsFree } from './sharding/unique-name.ts';
import { OUTSIDE_WRITE, UnseenWrites } from './sharding/unseen-writes.ts';
import { Losses } from './store/compaction/losses.ts';
import type { ManagedBucket } from './store/compaction/reserve.ts';
import { clusterId } from './store/compaction/retention.ts';
import { RevisionAges } from './store/compaction/revision-ages.ts';
import { manageSpace, type StoreSpaceOptions } from './store/compaction/store-space.ts';
import { IndexReader } from './store/index/index-reader.ts';
import { AuditCounts } from './store/index/index-repairs.ts';
import { type IndexRules, WAKE_RULES } from './store/index/index-terms.ts';
import { ObjectBucket } from './store/object-bucket.ts';
import type { ActorRecord } from './store/record/record.ts';
import { type ReadableVersions, StoredVersions } from './store/record/versions.ts';
import { type HostViewOptions, hostView, observeStoredVersions } from './store/view/host-view.ts';
import type { View } from './store/view/view.ts';
import type { Change } from './store/view/view-entry.ts';
import type { MessageLog } from './telemetry/message-log.ts';
import { Deadlines, type DeadlinesHost } from './timers/deadlines.ts';

export interface RuntimeOptions extends HostViewOptions, Omit<StoreSpaceOptions, 'view' | 'stopped'> {
  /** Unique among running hosts. A restarted host keeps its name and immediately reacquires its shards. */
  readonly name: string;
  readonly objects: Bucket;
  readonly leases: Bucket;
  /** Runs only the kind of this shard group. Default: all kinds that have none. */
  readonly shardGroup?: string;
  /** A running view in the same process, to share instead of starting another. */
  readonly view?: View;
  /** @internal Shared by the hosts of a replica without a cluster. */
  readonly mail?: ReplicaMail;
  /** @internal */
  readonly indexRules?: (view: View) => IndexRules;
}

export class Runtime implements ActivationHost, DeadlinesHost {
  readonly world: World;
  readonly cluster: string;
  readonly name: string;
  readonly limits: RuntimeLimits;
  readonly shardGroup: string | undefined;
  readonly secretPlural: string;
  readonly subjects: Subjects;
  readonly view: View;
  readonly bucket: ManagedBucket;
  /** Undefined if another host reads and writes the store for this one. */
  readonly objects: ObjectBucket | undefined;
  /** @internal */
  readonly index: IndexReader;
  /** @internal */
  readonly leaseBucket: Bucket;
  /** @internal */
  readonly auditCounts = new AuditCounts();
  /** @internal */
  readonly losses: Losses = new Losses(this);
  /** @internal */
  readonly mail: ReplicaMail | undefined;
  readonly router: Router;
  readonly requester: ActorRequester;
  readonly acks: AckQueue;
  readonly catalog: Catalog;
  readonly deadlines: Deadlines;
  readonly facts: FactPublisher;
  readonly ownership: ShardOwnership;
  /** @internal */
  readonly departures: Departures;
  readonly releases: MixedReleases;
  /** @internal */
  readonly peers: PeerReleases;
  /** @internal */
  readonly unseenWrites = new UnseenWrites(this);
  /** @internal Each gets the records of this host's actors that the view does not show, possibly out of order. */
  readonly storedListeners = new Set<ActivationHost['observeStored']>();
  /** @internal A record version that all hosts of the shard group read, also those that this one has not heard yet. */
  agreedVersion = 1;
  /** @internal */
  readonly revisionAges: RevisionAges;
  messageLog: MessageLog | undefined;
  protected readonly hosts: HostMembership;
  /** Without it, messages from nodes are not served. */
  protected nodeAuthorizer: NodeAuthorizer | undefined;
  /** The service that {@link openRequests} starts. It ends before the shards are handed over. */
  protected api: { drain(): Promise<void>; close(): void } | undefined;
  private readonly ownsView: boolean;
  private readonly incarnation: string;
  private readonly leases: Leases;
  private readonly shards: Shards;
  private readonly newerRecords: NewerRecords;
  private readonly versions = new StoredVersions();
  private readonly stopping = sharedAbortController();
  /** Aborted when the host stops. */
  readonly stopped: AbortSignal = this.stopping.signal;
  private readonly replacing = new AbortController();
  private reads: ReadableVersions = {};
  private messages = 0;

  constructor(options: RuntimeOptions) {
    const { world, cluster, name, limits, shardGroup, mail } = options;
    const { clock, bus, random, trace } = world;
    this.world = world;
    this.cluster = cluster;
    this.name = name;
    this.limits = limits;
    this.shardGroup = shardGroup;
    this.mail = mail;
    this.secretPlural = options.secretPlural;
    this.subjects = subjectsFor(cluster, shardGroup);
    this.incarnation = random.uuid();
    this.ownsView = !options.view;
    this.view = options.view ?? hostView(options.objects, options);
    const { subjects, view, stopped } = this;
    this.bucket = manageSpace(options.objects, { ...options, view, stopped });
    this.objects = options.objects instanceof ObjectBucket ? options.objects : undefined;
    this.index = new IndexReader(this.bucket, options.indexRules?.(view) ?? WAKE_RULES, clock, view);
    this.leaseBucket = options.leases;
    const listener = this.createListener();
    this.router = this.createRouter(listener);
    this.acks = new AckQueue({ clock, router: this.router, limits, view });
    this.catalog = new Catalog(this);
    this.requester = new ActorRequester(this);
    this.deadlines = new Deadlines(clock, this);
    this.facts = new FactPublisher(world, subjects, `troupe/${cluster}/${name}`);
    const onChange = () => this.shards?.scheduleBalance();
    const shared = { clock, trace, host: name, incarnation: this.incarnation, limits, onChange };
    this.revisionAges = new RevisionAges(clock);
    const hosts = new HostMembership({
      ...shared,
      bus,
      subjects,
      address: mail?.address,
      runsUsersCode: shardGroup !== undefined,
      reads: () => this.reads,
      ...(view.isSelective && {
        stored: () => this.versions.all,
        onPeerStored: this.onPeerStored.bind(this),
      }),
      admits: (beat) => this.peers.admits(beat, subjects),
      holds: () => this.shards.all,
      release: () => this.releases.announcement,
      since: () => this.leases.since,
      onLeasesLapsed: () => this.shards?.pause(),
      onBeat: () => this.onBeat(),
      onPeerLate: () => this.catalog.doubtRecords(),
      onReplaced: () => this.stopAsReplaced(),
    });
    this.hosts = hosts;
    if (mail && !shardGroup) mail.hosts = hosts;
    this.releases = new MixedReleases(hosts, name, clock);
    const objects = view.isSelective ? this.objects : undefined;
    const routing = { address: mail?.address, directory: shardGroup ? undefined : mail?.directory };
    this.leases = new Leases({
      ...shared,
      ...routing,
      bucket: options.leases,
      hosts,
      view,
      objects,
      shardGroup,
    });
    const { leases } = this;
    this.peers = new PeerReleases({ world, cluster, host: name, shardGroup, limits, hosts, leases });
    this.newerRecords = new NewerRecords({ ...shared, hosts, versions: this.versions, shardGroup });
    this.departures = new Departures(shared);
    this.shards = this.createShards();
    this.ownership = this.createOwnership(listener);
  }

  private createRouter(listener: MailboxListener): Router {
    const { world, subjects, limits, view, mail, stopped } = this;
    const newId = () => this.nextId();
    const hasShardGroup = (plural: string) => this.hasShardGroup(plural);
    const local: LocalState = {
      // A subscription sends as `stream.KEY`, which is no actor.
      untilResumed: (key) => (key.startsWith('stream.') ? undefined : this.untilResumed(idOfKey(key))),
      hasQueued: (id) => listener.hasQueued(id),
      roundTripMs: () => this.hosts.roundTripMs,
      leaseChanges: () => this.leases.changes,
    };
    return new Router({ ...world, subjects, limits, newId, hasShardGroup, view, local, mail, stopped });
  }

  private createShards(): Shards {
    const { world, name: host, limits, hosts, departures } = this;
    const isCapable = () =>
      this.newerRecords.capableHosts([...new Set([host, ...hosts.serving()])]).includes(host);
    const indexerShard = shardOf(clusterId(this.cluster), limits.shards);
    return new Shards({
      clock: world.clock,
      trace: world.trace,
      host,
      limits,
      hosts,
      departures,
      isUrgent: (shard) => this.releases.needsOther(shard) || !isCapable(),
      leases: this.leases,
      capableHosts: (serving) => this.newerRecords.capableHosts(serving),
      hasEvenShares: () => this.shardGroup !== undefined,
      // Only hosts with a selective view announce `stored`.
      indexerShard: () =>
        this.view.isSelective && hosts.servingPeers().every(({ stored }) => stored)
          ? indexerShard
          : undefined,
      movedOwners: (capable) => this.releases.owners(capable),
      onAcquire: (shard, finished) => this.ownership.begin(shard, finished),
      onHandover: (shard) => this.ownership.drain(shard),
      isIdle: (shard) => this.ownership.isFinished(shard),
      onResume: (shard, wasMissing) => this.ownership.resume(shard, wasMissing),
      onDrop: (shard) => this.ownership.end(shard),
    });
  }

  private createListener(): MailboxListener {
    return new MailboxListener({
      ...this.world,
      subjects: this.subjects,
      mail: this.mail,
      shardGroup: this.shardGroup,
      newId: () => this.nextId(),
      rules: () => this.nodeAuthorizer,
      deliver: (id, message) => {
        const { type, cause } = message.event;
        if (cause === OUTSIDE_WRITE.cause && type === OUTSIDE_WRITE.type && !this.view.follows(id.plural))
          void this.unseenWrites.check(id).then(() => message.answer({ ok: true, value: {} }));
        else this.catalog.activate(id).deliver(message);
      },
    });
  }

  private createOwnership(listener: MailboxListener): ShardOwnership {
    return new ShardOwnership({
      world: this.world,
      limits: this.limits,
      view: this.view,
      bucket: this.bucket,
      index: this.index,
      catalog: this.catalog,
      deadlines: this.deadlines,
      signal: this.stopped,
      shardGroup: this.shardGroup,
      hasLease: (id) => this.hasLease(id),
      listen: (shard) => listener.listen(shard),
      onAcquired: (key) => this.onAcquired(key),
      nextId: () => this.nextId(),
    });
  }

  /** Adds, replaces or removes a kind. One with record versions must be added before {@link open}. */
  register(plural: string, behavior: Behavior | undefined): void {
    this.catalog.register(plural, behavior);
  }

  /** Resolves when the host holds its shards and serves. After a failure, call {@link crash}. */
  async open(): Promise<void> {
    const { world, limits, subjects, view, shardGroup, stopped, name: host } = this;
    this.reads = this.catalog.readableVersions;
    this.releases.own = shardGroup && this.catalog.behavior(shardGroup)?.release?.id?.();
    if (this.ownsView) stopped.addEventListener('abort', () => view.stop());
    else observeStoredVersions(view, shardGroup!, this.versions);
    view.onChange((change) => this.onViewChange(change), shardGroup ? [shardGroup] : undefined);
    stopped.addEventListener(
      'abort',
      view.onEpoch(() => this.onEpoch()),
    );
    const loaded = this.ownsView ? view.start() : undefined;
    await Promise.all([loaded, untilNameIsFree({ ...world, subjects, host, limits })]);
    this.onViewLoaded();
    if (shardGroup) answerPings(world.bus, subjects, shardGroup, stopped);
    if (shardGroup && !view.follows(shardGroup)) void this.unseenWrites.keepCheckingPaused();
    this.hosts.start();
    await (this.newerRecords.check()?.then(() => this.leases.start()) ?? this.leases.start());
    this.hosts.pingHolders(this.leases.byShard.values());
    const checked = this.peers.checkHolders();
    if (checked) await checked;
    if (!shardGroup && this.leases.highestSeen > view.revision) await this.checkLeasedRevision();
    await this.shards.balance();
    this.replaced.throwIfAborted();
    await this.openRequests();
    await world.bus.flush();
  }

  /** @internal Precedes {@link stop}. If there are other hosts, each shard moves as soon as its work has ended. */
  startDrain(withinMs: number): void {
    this.departures.startDrain(withinMs);
    if (this.stopped.aborted || this.hosts.servingPeers().length === 0) return;
    this.hosts.leave();
    this.shards.scheduleBalance();
  }

  /**
   * Stops gracefully. The host accepts no new work, drains its mailboxes and effects, and then hands over each shard,
   * so that the next owner continues where this one stopped.
   */
  async stop(): Promise<void> {
    if (this.replaced.aborted) return;
    // Their receivers can be on this host, so the acks precede the handover.
    const acked = this.acks.drain();
    this.hosts.leave();
    await this.ownership.withHandoverTimeout(
      acked ? Promise.all([acked, this.api?.drain()]).then(() => {}) : this.api?.drain(),
    );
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

  /** Stops immediately without a handover, like a crash. */
  crash(): void {
    this.api?.close();
    this.stopping.abort();
    this.leases.stop();
    this.hosts.abandon();
    this.shards.abandon();
    this.close();
  }

  /** The other hosts of its shard group. Undefined while the holder of a lease has not been heard. */
  protected heardPeers(): readonly { readonly host: string; readonly release?: string }[] | undefined {
    return this.hosts.hasHeard(this.leases.byShard.values()) ? this.hosts.runningPeers() : undefined;
  }

  /** A subclass can know kinds that it has not registered. */
  protected hasShardGroup(plural: string): boolean {
    return this.catalog.behavior(plural)?.shardGroup !== undefined;
  }

  /** Called before the host acquires shards. */
  protected onViewLoaded(): void {}

  /** Called for each stored actor of a newly acquired shard. */
  protected onAcquired(_key: string): void {}

  /** Starts the requests that a subclass serves besides the mailboxes. */
  protected openRequests(): Promise<void> | undefined {
    return undefined;
  }

  protected close(): void {
    this.acks.close();
    this.ownership.close();
    if (!this.shardGroup) this.mail?.directory.close();
    this.deadlines.stop();
    this.catalog.stop();
  }

  /** Stops without announcing it, because any message under this name would be attributed to the newer process. */
  private stopAsReplaced(): void {
    const taken = hostNameTakenError(this.name);
    this.world.trace.log('error', taken.message, { host: this.name });
    this.crash();
    this.replacing.abort(taken);
  }

  /** The leases outlive a restore of the object bucket alone, so they show one that no process has seen. */
  private async checkLeasedRevision(): Promise<void> {
    await this.objects?.expect({ revision: this.leases.highestSeen }, 'the leases');
    await this.view.untilLoaded(this.objects?.epoch.revision ?? 0);
  }

  private onEpoch(): void {
    this.objects?.doubt();
    this.ownership.restart();
  }

  checkEpoch(epoch = this.view.epoch): void {
    if (epoch >= (this.objects?.epoch.revision ?? 0)) return;
    throw new TroupeError('UNAVAILABLE', 'the store went back, and is being read again');
  }

  private runsKind({ plural }: ActorId): boolean {
    return this.catalog.behavior(plural)?.shardGroup === this.shardGroup;
  }

  /** True while this host may act for the actor. False while its shard is paused. */
  owns(id: ActorId): boolean {
    return this.runsKind(id) && this.shards.holds(shardOf(id, this.limits.shards));
  }

  /** True if this host takes new work for the actor, also while it is paused. False during a handover. */
  accepts(id: ActorId): boolean {
    return this.runsKind(id) && this.shards.accepts(shardOf(id, this.limits.shards));
  }

  /** True while this host has the lease of the actor's shard, even if the shard is paused. */
  hasLease(id: ActorId): boolean {
    return this.runsKind(id) && this.shards.has(shardOf(id, this.limits.shards));
  }

  /** @internal It changes whenever the actor's shard moves, or resumes after a pause. */
  leaseRevision(id: ActorId): number | undefined {
    return this.leases.byShard.get(shardOf(id, this.limits.shards))?.revision;
  }

  /** @internal */
  hasShard(shardGroup: string | undefined, shard: number): boolean {
    return shardGroup === this.shardGroup && this.shards.has(shard);
  }

  /** Returns a promise only if the actor's shard is paused. It resolves when the shard resumes or is lost. */
  untilResumed(id: ActorId): Promise<void> | undefined {
    if (!this.shards.hasPaused || !this.runsKind(id)) return undefined;
    return this.shards.untilResumed(shardOf(id, this.limits.shards));
  }

  mustResumeEffects(id: ActorId): boolean {
    return !this.ownership.wasDrained(shardOf(id, this.limits.shards));
  }

  onIdle(activation: { readonly id: ActorId }): void {
    this.catalog.onIdle(activation);
  }

  newestCommonVersion(plural: string): number {
    const { hosts, agreedVersion } = this;
    return agreedVersion > 1 && !hosts.hasHeardAll ? agreedVersion : hosts.newestCommonVersion(plural);
  }

  hasSeen(key: string): boolean {
    return this.view.get(key) !== undefined || !this.view.idle.isWhole(idOfKey(key).plural);
  }

  /** False if the host has missed its own heartbeats: it was paused or disconnected, and its state may be stale. */
  get hasRecentHeartbeat(): boolean {
    return this.hosts.hasRecentHeartbeat;
  }

  /** @internal The monotonic time since which the host was neither stalled nor cut off. Undefined while it is. */
  get listeningSince(): number | undefined {
    return this.hasRecentHeartbeat ? this.hosts.listeningSince : undefined;
  }

  get readsAllKinds(): boolean {
    return this.objects !== undefined;
  }

  /** Aborted with a `SETUP` error when a newer process with the same name is running. This host has then stopped. */
  get replaced(): AbortSignal {
    return this.replacing.signal;
  }

  /** The number of shards that this host holds. */
  get shardCount(): number {
    return this.shards.count;
  }

  get shardEvents(): Readonly<Shards['counts']> {
    return this.shards.counts;
  }

  /** The number of actors in memory. */
  get activationCount(): number {
    return this.catalog.size;
  }

  /** See {@link ActorRequester.ask}. */
  ask(id: ActorId, event: ActorEvent, sender: Sender, onDone: (done: ActorResponse) => void): Promise<void> {
    return this.requester.ask(id, event, sender, onDone);
  }

  /** Delivers a message to an actor of this host directly, without the bus. */
  deliver(
    id: ActorId,
    event: ActorEvent,
    answer?: ActorMessage['answer'],
    options?: ActorMessage['options'],
  ): void {
    const message = hostMessage(this.nextId(), event, answer);
    this.catalog.activate(id).deliver(options ? { ...message, options } : message);
  }

  /** Delivers a result or a report. It fails with `UNAVAILABLE` if this host no longer owns the actor. */
  deliverResult(
    id: ActorId,
    event: ActorEvent,
    fields: Pick<ActorMessage, 'origin'> & Partial<ActorMessage>,
  ): void {
    const message = { event, id: this.nextId(), answer: () => {}, ...fields };
    if (this.hasLease(id)) this.catalog.activate(id).deliver(message);
    else message.answer({ ok: false, error: actorMovedError(keyOf(id)) });
  }

  /** All hosts must know the same stored versions, or they would not agree on who can own a shard. */
  private onPeerStored(stored: ReadableVersions | undefined): void {
    const { shardGroup } = this;
    if (stored && shardGroup && this.versions.raise(shardGroup, Number(stored[shardGroup]) || 1))
      this.shards.scheduleBalance();
  }

  /** @internal */
  observeStored(key: string, record: ActorRecord | undefined, revision: number): void {
    const { shardGroup } = this;
    if (record && shardGroup && this.versions.observe(shardGroup, record)) this.shards.scheduleBalance();
    for (const listener of this.storedListeners) listener(key, record, revision);
  }

  private onBeat(): void {
    this.deadlines.clockSteps.check();
    this.revisionAges.observe(this.view.revision);
  }

  /** @internal For a change that the view does not show. */
  observeChange(change: Change): void {
    this.observeStored(change.key, change.now?.record, change.revision);
    this.onViewChange(change);
  }

  /** Passes a change on to the activation and the deadline index, since another host may have written it. */
  private onViewChange({ key, revision, now, isQuiet }: Change): void {
    const activation = this.catalog.find(key);
    if (isQuiet) return void activation?.observeRevision(revision);
    const id = idOfKey(key);
    const isOurs = this.shardGroup ? id.plural === this.shardGroup : !isCustomPlural(id.plural);
    if (now && isOurs && this.versions.observe(id.plural, now.record)) this.shards.scheduleBalance();
    if (!this.hasLease(id)) return;
    const behavior = this.catalog.behavior(id.plural);
    activation?.observeRevision(revision);
    if (behavior?.needsActivation) this.ownership.checkWork(id, now?.record);
    if (!now || behavior) this.deadlines.set(key, now?.record, revision);
  }

  nextId(): string {
    this.messages += 1;
    return `${this.incarnation}-${this.messages}`;
  }
}
