// What a host does for the shards it holds, from the moment it takes one until it lets go of it: listens to their
// mailboxes, wakes the actors that want something, and, when a shard is handed over, brings to an end what was begun.
import { type ActorId, idOfKey, shardOf } from '../../../messaging/identity.ts';
import type { Subscription, World } from '../../../messaging/ports.ts';
import type { Catalog } from '../activation/catalog.ts';
import { WAKE } from '../activation/decide.ts';
import type { Mail } from '../activation/mailbox.ts';
import type { KernelLimits } from '../limits.ts';
import type { View } from '../store/view.ts';
import type { Deadlines } from '../timers/deadlines.ts';

export interface TenureOptions {
  readonly world: World;
  readonly limits: KernelLimits;
  readonly view: View;
  readonly catalog: Catalog;
  readonly deadlines: Deadlines;
  readonly signal: AbortSignal;
  /** True while the actor belongs to this host. */
  readonly keeps: (id: ActorId) => boolean;
  readonly listen: (shard: number) => Subscription;
  /** Has an actor reconcile: the last owner of its shard may have had changes queued for it. */
  readonly reconcile: (key: string) => void;
  readonly nextId: () => string;
}

/** Unsettled actors of newly taken shards, woken in one go and then after a pause. */
const WOKEN_AT_ONCE = 200;
const WAKE_PAUSE_MS = 20;

export class Tenure {
  private readonly options: TenureOptions;
  private readonly mailboxes = new Map<number, Subscription>();
  /** Shards whose actors have not been looked at since they were taken. */
  private readonly taken = new Set<number>();
  /** Shards that were handed over with nothing under way. */
  private readonly finished = new Set<number>();

  constructor(options: TenureOptions) {
    this.options = options;
  }

  /** True when what the shard's actors want was asked for by its last holder, and answered or given up. */
  isFinished(shard: number): boolean {
    return this.finished.has(shard);
  }

  begin(shard: number, finished: boolean): void {
    const { world, listen } = this.options;
    if (finished) this.finished.add(shard);
    this.mailboxes.set(shard, listen(shard));
    if (this.taken.size === 0) world.clock.after(0, () => this.wakeTaken());
    this.taken.add(shard);
  }

  /** Nothing new comes in, and what there is comes to its end, if it does in time. */
  async finish(shard: number): Promise<void> {
    const { catalog, limits } = this.options;
    await this.inTime(this.mailboxes.get(shard)?.drain());
    await catalog.untilIdle(shard, limits.releaseMs);
  }

  /** Waits for something that must not hold up the end. */
  async inTime(work: Promise<void> | undefined): Promise<void> {
    if (!work) return;
    const over = new AbortController();
    const done = work.finally(() => over.abort());
    await Promise.race([done, this.options.world.clock.sleep(this.options.limits.releaseMs, over.signal)]);
  }

  end(shard: number): void {
    this.mailboxes.get(shard)?.unsubscribe();
    this.mailboxes.delete(shard);
    this.finished.delete(shard);
    this.options.catalog.dropShard(shard);
  }

  close(): void {
    for (const subscription of this.mailboxes.values()) subscription.unsubscribe();
    this.mailboxes.clear();
  }

  /** Finds, in one pass, what the actors of newly taken shards have to do: deadlines, and wants not yet met. */
  private wakeTaken(): void {
    const { view, catalog, deadlines, limits, signal, keeps } = this.options;
    const taken = new Set(this.taken);
    this.taken.clear();
    if (signal.aborted) return;
    const wanting: ActorId[] = [];
    for (const seen of view.everything()) {
      const id = idOfKey(seen.key);
      const shard = shardOf(id, limits.shards);
      if (!taken.has(shard) || !keeps(id) || !catalog.definition(id.plural)) continue;
      const { actor } = seen.record;
      deadlines.set(seen.key, seen.record, seen.revision);
      if (!actor.settled && !actor.quarantine && !this.finished.has(shard)) wanting.push(id);
      this.options.reconcile(seen.key);
      seen.compact();
    }
    this.wake(wanting);
  }

  /** A few at a time: each is read from the store. */
  private wake(wanting: ActorId[]): void {
    const { world, catalog, signal, keeps, nextId } = this.options;
    if (signal.aborted) return;
    for (const id of wanting.splice(0, WOKEN_AT_ONCE)) {
      if (keeps(id)) catalog.activate(id).deliver(wakeMail(nextId()));
    }
    if (wanting.length > 0) world.clock.after(WAKE_PAUSE_MS, () => this.wake(wanting));
  }
}

/** The no-op that makes a sleeping actor load and ask for what it wants. */
function wakeMail(id: string): Mail {
  return { event: { type: WAKE }, id, answer: () => {} };
}
