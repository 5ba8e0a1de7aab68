// Serves the shards that a host holds, from acquisition to handover. It subscribes to their mailboxes, activates their
// unsettled actors, and drains a shard's work when it is handed over.

import { type ActorId, idOfKey, keyOf, shardOf } from '../../../messaging/identity.ts';
import type { Subscription } from '../../../messaging/ports.ts';
import { backOff } from '../../../schemas/back-off.ts';
import { type ActorMessage, hostMessage, WAKE } from '../message.ts';
import type { ActorRecord } from '../store/record/record.ts';
import type { Deadlines } from '../timers/deadlines.ts';
import { IdleUpgrades, type UpgradeHost } from './idle-upgrades.ts';

export interface ShardOwnershipOptions extends UpgradeHost {
  readonly deadlines: Deadlines;
  readonly listen: (shard: number) => Subscription;
  /** Called for each stored actor of a newly acquired shard. */
  readonly onAcquired: (key: string) => void;
}

/** Unsettled actors of newly acquired shards are activated in batches of this size, with a pause in between. */
const WAKE_BATCH_SIZE = 200;
const WAKE_PAUSE_MS = 20;
/** The back-off for an actor with running work whose record cannot be read. */
const FIRST_RETRY_MS = 500;
const MAX_RETRY_MS = 5_000;

export class ShardOwnership {
  /** Counts the times that another host may have served a shard that this one has now. */
  acquisitions = 0;
  /** @internal */
  readonly idleUpgrades: IdleUpgrades;
  private readonly options: ShardOwnershipOptions;
  private readonly mailboxes = new Map<number, Subscription>();
  /** Newly acquired shards whose actors have not been scanned yet. */
  private readonly acquired = new Set<number>();
  /** Shards that were handed over with no work in flight. */
  private readonly drainedShards = new Set<number>();
  /** For each scan, the actors that it has not woken yet. */
  private readonly waking = new Set<ActorId[]>();
  private isListenerWaking: ((shard: number) => boolean) | undefined;
  /** The actors that are being loaded for their work, each with the last record that was reported. */
  private readonly loading = new Map<string, ActorRecord | undefined>();
  private readonly acquiredRevisions = new Map<number, number>();
  private shardListener: ((shards: ReadonlySet<number>) => void) | undefined;

  constructor(options: ShardOwnershipOptions) {
    this.options = options;
    this.idleUpgrades = new IdleUpgrades(options);
  }

  /** True if the previous owner finished all effects of the shard's actors before the handover. */
  wasDrained(shard: number): boolean {
    return this.drainedShards.has(shard);
  }

  serves(shard: number): boolean {
    return this.mailboxes.has(shard);
  }

  /** The view's revision when this host acquired the actor's shard. */
  acquiredAt(id: ActorId): number {
    return this.acquiredRevisions.get(shardOf(id, this.options.limits.shards)) ?? 0;
  }

  /** @internal True if every effect of the shard's actors has run, also those that an earlier owner has left. */
  isFinished(shard: number): boolean {
    const { catalog } = this.options;
    const isWaking = this.acquired.has(shard) || this.waking.size > 0 || this.isListenerWaking?.(shard);
    if (isWaking && !this.wasDrained(shard)) return false;
    return [...catalog.inShard(shard)].every(({ idle, decider }) => idle && !decider.work?.hasFailedEffect);
  }

  /** @internal Calls `listener` with this host's shards, and then with those whose actors must be found again. */
  onShards(listener: (shards: ReadonlySet<number>) => void, isWaking: (shard: number) => boolean): void {
    this.isListenerWaking = isWaking;
    this.shardListener = listener;
    listener(new Set(this.mailboxes.keys()));
  }

  begin(shard: number, finished: boolean): void {
    if (finished) this.drainedShards.add(shard);
    this.mailboxes.set(shard, this.options.listen(shard));
    this.scheduleScan(shard);
  }

  /** Continues after a pause. The shard's actors are scanned only if another host may have served them meanwhile. */
  resume(shard: number, mayHaveMoved: boolean): void {
    for (const activation of this.options.catalog.inShard(shard)) activation.resume(mayHaveMoved);
    if (!mayHaveMoved) return;
    this.drainedShards.delete(shard);
    this.scheduleScan(shard);
  }

  /** Starts the actors of all shards again from their records, as after a crash. */
  restart(): void {
    this.drainedShards.clear();
    for (const shard of this.mailboxes.keys()) {
      this.options.catalog.dropShard(shard);
      this.scheduleScan(shard);
    }
  }

  private scheduleScan(shard: number): void {
    const { world, view } = this.options;
    // The revision of a selective view can be seconds old, so no request counts as later until it is confirmed.
    this.acquiredRevisions.set(shard, view.isSelective ? Infinity : view.revision);
    if (this.acquired.size === 0) world.clock.after(0, () => this.scanAcquired());
    this.acquired.add(shard);
    this.acquisitions += 1;
  }

  /** Stops receiving messages for the shard, and waits for its work to finish, up to a timeout. */
  async drain(shard: number): Promise<void> {
    const { catalog, limits } = this.options;
    await this.withHandoverTimeout(this.mailboxes.get(shard)?.drain());
    await catalog.untilIdle(shard, limits.releaseMs);
  }

  /** Waits for `work` for at most `releaseMs`, so that it cannot block a shutdown. */
  async withHandoverTimeout(work: Promise<void> | undefined): Promise<void> {
    if (!work) return;
    const { world, limits } = this.options;
    await new Promise<void>((resolve, reject) => {
      const timer = world.clock.after(limits.releaseMs, resolve);
      work.finally(() => timer.cancel()).then(resolve, reject);
    });
  }

  end(shard: number): void {
    this.mailboxes.get(shard)?.unsubscribe();
    this.mailboxes.delete(shard);
    this.drainedShards.delete(shard);
    this.options.catalog.dropShard(shard);
  }

  close(): void {
    for (const subscription of this.mailboxes.values()) subscription.unsubscribe();
    this.mailboxes.clear();
  }

  /**
   * Loads an actor whose running work differs from its stored record. That happens after a takeover, and
   * after a commit whose outcome this host did not learn.
   */
  checkWork(id: ActorId, record: ActorRecord | undefined, failures = 0): void {
    const { world, catalog, signal, hasLease, nextId } = this.options;
    const key = keyOf(id);
    if (this.loading.has(key)) {
      this.loading.set(key, record);
      return;
    }
    const matches =
      catalog.find(key)?.decider.work?.matches(record) ??
      !catalog.behavior(id.plural)?.needsActivation?.(record);
    if (matches || signal.aborted || !hasLease(id)) return;
    this.loading.set(key, record);
    const check = (count: number) => {
      const last = this.loading.get(key);
      this.loading.delete(key);
      this.checkWork(id, last, count);
    };
    const answer: ActorMessage['answer'] = (reply) => {
      if (!reply.ok)
        world.clock.after(backOff(failures, FIRST_RETRY_MS, MAX_RETRY_MS), () => check(failures + 1));
      else if (this.loading.get(key) !== record) check(0);
      else this.loading.delete(key);
    };
    catalog.activate(id).deliver(hostMessage(nextId(), { type: WAKE }, answer));
  }

  /** @internal Sets the deadlines of a record that was just read, and resumes its work. False if that failed. */
  async resumeStored(id: ActorId, record: ActorRecord | undefined, revision: number): Promise<boolean> {
    const { catalog, deadlines, limits, nextId } = this.options;
    const key = keyOf(id);
    const activation = catalog.find(key);
    if (activation?.current && activation.current.revision >= revision) return true;
    if (record && !activation) deadlines.reset(key, record, revision);
    const isUnfinished =
      record &&
      !record.actor.settled &&
      !record.actor.quarantine &&
      !this.wasDrained(shardOf(id, limits.shards));
    if (!activation && !isUnfinished && !catalog.behavior(id.plural)?.needsActivation?.(record)) return true;
    return new Promise((resolve) => {
      const answer: ActorMessage['answer'] = (reply) =>
        resolve(reply.ok ? (catalog.find(key)?.cache.revision ?? 0) >= revision : !reply.error.retry);
      const woken = catalog.activate(id);
      woken.observeRevision(revision);
      woken.deliver(hostMessage(nextId(), { type: WAKE }, answer));
    });
  }

  /** Scans the view once for the actors of newly acquired shards: indexes deadlines and activates unsettled actors. */
  private scanAcquired(): void {
    const { view, catalog, deadlines, limits, signal, hasLease, shardGroup } = this.options;
    const acquired = new Set(this.acquired);
    this.acquired.clear();
    if (signal.aborted) return;
    if (view.isSelective) void this.confirmRevisions(acquired);
    const nowMs = this.options.world.clock.now();
    const unsettled: ActorId[] = [];
    for (const entry of shardGroup ? view.all(shardGroup) : view.everything()) {
      const id = idOfKey(entry.key);
      const shard = shardOf(id, limits.shards);
      const behavior = catalog.behavior(id.plural);
      if (!acquired.has(shard) || !hasLease(id) || !behavior) continue;
      const { actor } = entry.record;
      deadlines.reset(entry.key, entry.record, entry.revision);
      const isUnfinished = !actor.settled && !actor.quarantine && !this.drainedShards.has(shard);
      const isOutdated = behavior.release?.needsUpgradeNow(entry.record, nowMs);
      if (isUnfinished || isOutdated || behavior.needsActivation?.(entry.record)) unsettled.push(id);
      this.options.onAcquired(entry.key);
      entry.compact();
    }
    for (const [key, waiting] of view.idle.waiting) {
      if (shardGroup && !key.startsWith(shardGroup)) continue;
      const id = idOfKey(key);
      if (acquired.has(shardOf(id, limits.shards)) && hasLease(id) && !view.get(key))
        deadlines.setWaiting(key, waiting);
    }
    this.shardListener?.(acquired);
    this.wake(unsettled);
    this.idleUpgrades.add(acquired);
  }

  private async confirmRevisions(shards: ReadonlySet<number>): Promise<void> {
    const { view } = this.options;
    await view.freshness.confirm().catch(() => {});
    for (const shard of shards) this.acquiredRevisions.set(shard, view.revision);
  }

  /** Activates in batches, because each actor is read from the store. */
  private wake(unsettled: ActorId[]): void {
    const { world, catalog, view, signal, hasLease, nextId } = this.options;
    if (signal.aborted) return;
    for (const id of unsettled.splice(0, WAKE_BATCH_SIZE)) {
      if (!hasLease(id)) continue;
      const record = () => view.get(keyOf(id))?.record;
      const behavior = catalog.behavior(id.plural);
      const release = view.get(keyOf(id)) && behavior?.release;
      if (behavior?.needsActivation?.(record())) this.checkWork(id, record());
      else if (release?.isOutdated(record()!)) void this.idleUpgrades.upgradeHeld(id, release);
      else catalog.activate(id).deliver(hostMessage(nextId(), { type: WAKE }));
    }
    this.waking.delete(unsettled);
    if (unsettled.length === 0) return;
    this.waking.add(unsettled);
    world.clock.after(WAKE_PAUSE_MS, () => this.wake(unsettled));
  }
}
