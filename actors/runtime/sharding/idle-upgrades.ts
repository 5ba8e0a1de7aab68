// Finds the idle actors whose upgrade cannot wait for their next message, if the view omits them. It reads the kind
// from the store in the background, after a host has acquired shards, and only if another release has stored records.
import { type ActorId, idOfKey, shardOf } from '../../../messaging/identity.ts';
import type { World } from '../../../messaging/ports.ts';
import { backOff } from '../../../schemas/back-off.ts';
import type { Catalog } from '../activation/catalog.ts';
import type { RuntimeLimits } from '../limits.ts';
import { type ActorReply, hostMessage, WAKE } from '../message.ts';
import type { View } from '../store/view.ts';

/** The number of actors that are upgraded concurrently. */
const BATCH = 64;
const FIRST_RETRY_MS = 500;
const MAX_RETRY_MS = 30_000;

export interface UpgradeHost {
  readonly world: World;
  readonly limits: RuntimeLimits;
  readonly view: View;
  readonly catalog: Catalog;
  readonly signal: AbortSignal;
  /** True while the actor belongs to this host. */
  readonly hasLease: (id: ActorId) => boolean;
  readonly nextId: () => string;
}

export class IdleUpgrades {
  private readonly host: UpgradeHost;
  private readonly pending = new Set<number>();
  private isRunning = false;

  constructor(host: UpgradeHost) {
    this.host = host;
  }

  /** Shards that are added during a pass share the next one. */
  add(shards: Iterable<number>): void {
    if (this.outdatedKinds.length === 0) return;
    for (const shard of shards) this.pending.add(shard);
    if (!this.isRunning) void this.run();
  }

  private get outdatedKinds(): string[] {
    const { view, catalog } = this.host;
    return view.idle.largeKinds.filter((plural) => {
      const own = catalog.behavior(plural)?.release?.digest();
      const { digests } = view.idle.summaryIfLarge(plural)!;
      return own !== undefined && !view.idle.isWhole(plural) && [...digests].some((digest) => digest !== own);
    });
  }

  private async run(): Promise<void> {
    const { world, signal } = this.host;
    const plurals = this.outdatedKinds;
    this.isRunning = true;
    // Not retry(): one back-off spans all shards, including those that arrive meanwhile.
    for (let failures = 0; this.pending.size > 0 && !signal.aborted; ) {
      const shards = new Set(this.pending);
      this.pending.clear();
      try {
        for (const plural of plurals) await this.upgrade(plural, shards);
      } catch (error) {
        if (signal.aborted) break;
        world.trace.log('warn', 'failed to upgrade idle actors', { message: String(error) });
        for (const shard of shards) this.pending.add(shard);
        await world.clock.sleep(backOff(failures++, FIRST_RETRY_MS, MAX_RETRY_MS), signal);
      }
    }
    this.isRunning = false;
  }

  private async upgrade(plural: string, shards: ReadonlySet<number>): Promise<void> {
    const { world, view, catalog, limits, signal, hasLease } = this.host;
    const batch: Promise<unknown>[] = [];
    for await (const entry of view.idle.records(plural, signal)) {
      signal.throwIfAborted();
      const id = idOfKey(entry.key);
      const isOurs = shards.has(shardOf(id, limits.shards)) && hasLease(id);
      if (isOurs && catalog.behavior(plural)!.release!.needsUpgradeNow(entry.record, world.clock.now()))
        batch.push(this.wake(id));
      entry.compact();
      if (batch.length >= BATCH) await Promise.all(batch.splice(0));
    }
  }

  private wake(id: ActorId): Promise<ActorReply> {
    const { catalog, nextId } = this.host;
    return new Promise((answer) =>
      catalog.activate(id).deliver(hostMessage(nextId(), { type: WAKE }, answer)),
    );
  }
}
