// Serves the shards that a host holds, from acquisition to release. It subscribes to their mailboxes, activates their
// unsettled actors, and drains a shard's work when it is handed over.
import { type ActorId, idOfKey, keyOf, shardOf } from '../../../messaging/identity.ts';
import type { Subscription } from '../../../messaging/ports.ts';
import { backOff } from '../../../schemas/back-off.ts';
import { WAKE } from '../../machines/decisions/decide.ts';
import { wantedInvocations } from '../../machines/invocations/invocations.ts';
import { needsUpgradeNow } from '../../machines/lifecycle/release.ts';
import type { ActorMessage } from '../activation/mailbox.ts';
import type { ActorRecord } from '../store/record.ts';
import type { Deadlines } from '../timers/deadlines.ts';
import { IdleUpgrades, type UpgradeHost } from './idle-upgrades.ts';

export interface ShardOwnershipOptions extends UpgradeHost {
  readonly deadlines: Deadlines;
  readonly listen: (shard: number) => Subscription;
  /** Queues a reconcile, because the shard's previous owner may have had changes queued for the actor. */
  readonly reconcile: (key: string) => void;
}

/** Unsettled actors of newly acquired shards are activated in batches of this size, with a pause in between. */
const WAKE_BATCH_SIZE = 200;
const WAKE_PAUSE_MS = 20;
/** The back-off for an actor with invocations whose record cannot be read. */
const FIRST_RETRY_MS = 500;
const MAX_RETRY_MS = 30_000;

export class ShardOwnership {
  private readonly options: ShardOwnershipOptions;
  private readonly mailboxes = new Map<number, Subscription>();
  /** Newly acquired shards whose actors have not been scanned yet. */
  private readonly acquired = new Set<number>();
  /** Shards that were handed over with no work in flight. */
  private readonly drainedShards = new Set<number>();
  /** The keys of actors that are being loaded for their invocations. */
  private readonly loading = new Set<string>();
  private readonly acquiredRevisions = new Map<number, number>();
  private readonly idleUpgrades: IdleUpgrades;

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

  begin(shard: number, finished: boolean): void {
    const { world, listen, view } = this.options;
    this.acquiredRevisions.set(shard, view.revision);
    if (finished) this.drainedShards.add(shard);
    this.mailboxes.set(shard, listen(shard));
    if (this.acquired.size === 0) world.clock.after(0, () => this.scanAcquired());
    this.acquired.add(shard);
  }

  /** Stops receiving messages for the shard, and waits for its work to finish, up to a timeout. */
  async drain(shard: number): Promise<void> {
    const { catalog, limits } = this.options;
    await this.withReleaseTimeout(this.mailboxes.get(shard)?.drain());
    await catalog.untilIdle(shard, limits.releaseMs);
  }

  /** Waits for `work` for at most `releaseMs`, so that it cannot block a shutdown. */
  async withReleaseTimeout(work: Promise<void> | undefined): Promise<void> {
    if (!work) return;
    const timeout = new AbortController();
    const done = work.finally(() => timeout.abort());
    await Promise.race([done, this.options.world.clock.sleep(this.options.limits.releaseMs, timeout.signal)]);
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
   * Loads an actor whose running invocations differ from its record in the view. That happens after a takeover, and
   * after a commit whose outcome this host did not learn.
   */
  checkInvocations(id: ActorId, record: ActorRecord | undefined, failures = 0): void {
    const { world, catalog, view, signal, hasLease, nextId } = this.options;
    const key = keyOf(id);
    const matches = catalog.find(key)?.work?.matches(record) ?? wantedInvocations(record).length === 0;
    if (matches || signal.aborted || !hasLease(id) || this.loading.has(key)) return;
    this.loading.add(key);
    const revision = view.get(key)?.revision;
    const check = (count: number) => {
      this.loading.delete(key);
      this.checkInvocations(id, view.get(key)?.record, count);
    };
    const answer: ActorMessage['answer'] = (reply) => {
      if (!reply.ok)
        world.clock.after(backOff(failures, FIRST_RETRY_MS, MAX_RETRY_MS), () => check(failures + 1));
      else if (view.get(key)?.revision !== revision) check(0);
      else this.loading.delete(key);
    };
    catalog.activate(id).deliver({ ...wakeMessage(nextId()), answer });
  }

  /** Scans the view once for the actors of newly acquired shards: indexes deadlines and activates unsettled actors. */
  private scanAcquired(): void {
    const { view, catalog, deadlines, limits, signal, hasLease } = this.options;
    const acquired = new Set(this.acquired);
    this.acquired.clear();
    if (signal.aborted) return;
    const nowMs = this.options.world.clock.now();
    const unsettled: ActorId[] = [];
    for (const entry of view.everything()) {
      const id = idOfKey(entry.key);
      const shard = shardOf(id, limits.shards);
      if (!acquired.has(shard) || !hasLease(id) || !catalog.definition(id.plural)) continue;
      const { actor } = entry.record;
      deadlines.reset(entry.key, entry.record, entry.revision);
      const isUnfinished = !actor.settled && !actor.quarantine && !this.drainedShards.has(shard);
      const isOutdated = needsUpgradeNow(entry.record, catalog.definition(id.plural)!, nowMs);
      if (isUnfinished || isOutdated || wantedInvocations(entry.record).length > 0) unsettled.push(id);
      this.options.reconcile(entry.key);
      entry.compact();
    }
    this.wake(unsettled);
    this.idleUpgrades.add(acquired);
  }

  /** Activates in batches, because each actor is read from the store. */
  private wake(unsettled: ActorId[]): void {
    const { world, catalog, view, signal, hasLease, nextId } = this.options;
    if (signal.aborted) return;
    for (const id of unsettled.splice(0, WAKE_BATCH_SIZE)) {
      if (!hasLease(id)) continue;
      const entry = catalog.definition(id.plural)?.isHosted ? view.get(keyOf(id)) : undefined;
      if (wantedInvocations(entry?.record).length > 0) this.checkInvocations(id, entry!.record);
      else catalog.activate(id).deliver(wakeMessage(nextId()));
    }
    if (unsettled.length > 0) world.clock.after(WAKE_PAUSE_MS, () => this.wake(unsettled));
  }
}

/** The no-op message that loads an inactive actor, so that it resumes its effects. */
function wakeMessage(id: string): ActorMessage {
  return { event: { type: WAKE }, id, answer: () => {} };
}
