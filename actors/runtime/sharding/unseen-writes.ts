// Finds the writes to this host's actors that their activations do not know of, for the kinds that the view does not
// follow: those of an operator, and commits whose outcome was unknown. It reads the record again at a sign of
// one. The compare-and-set protects the record meanwhile, but timers and invocations would not follow it.
import { backgroundOf } from '../../../messaging/background-clock.ts';
import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import { inParallel } from '../../../messaging/parallel.ts';
import type { Bucket, World } from '../../../messaging/ports.ts';
import { backOff } from '../../../schemas/back-off.ts';
import type { Catalog } from '../activation/catalog.ts';
import type { View } from '../store/view/view.ts';
import { type Change, readEntry } from '../store/view/view-entry.ts';

/** Tells an owner that another host has written the record. An owner that follows the kind reconciles. */
export const OUTSIDE_WRITE = { type: 'actor.reconcile', cause: 'outside-write' } as const;

/** An unacknowledged write can be stored late, so the record is read this many times. */
const UNSURE_READS = 4;
const FIRST_PAUSE_MS = 500;
const MAX_PAUSE_MS = 5_000;
const PAUSED_CHECK_MS = 10_000;
const PARALLEL_READS = 16;

interface Host {
  readonly world: World;
  readonly view: View;
  readonly bucket: Bucket;
  readonly catalog: Catalog;
  readonly stopped: AbortSignal;
  hasLease(id: ActorId): boolean;
  observeChange(change: Change): void;
}

export class UnseenWrites {
  private readonly host: Host;
  /** By key, the reads that are still due. */
  private readonly unsure = new Map<string, number>();

  constructor(host: Host) {
    this.host = host;
  }

  /** Resolves when the host knows the record, or has failed to read it and keeps trying. */
  async check(id: ActorId): Promise<void> {
    if (!(await this.read(id))) void this.expect(id);
  }

  /** For a write that may have been stored, or may be stored soon. */
  async expect(id: ActorId): Promise<void> {
    const { world, view, stopped } = this.host;
    if (view.follows(id.plural)) return;
    const key = keyOf(id);
    const isRunning = this.unsure.has(key);
    this.unsure.set(key, UNSURE_READS);
    if (isRunning) return;
    // Not retry(): it also repeats after a success.
    for (let round = 0; this.unsure.get(key)! > 0 && this.host.hasLease(id) && !stopped.aborted; round += 1) {
      if (await this.read(id)) this.unsure.set(key, this.unsure.get(key)! - 1);
      await world.clock.sleep(backOff(round, FIRST_PAUSE_MS, MAX_PAUSE_MS), stopped);
    }
    this.unsure.delete(key);
  }

  /** A paused actor commits nothing, so it would stay paused if the notice of its resume were lost. */
  async keepCheckingPaused(): Promise<void> {
    const { world, catalog, stopped } = this.host;
    while (!stopped.aborted) {
      const paused = [...catalog.all].filter(({ current }) => current?.record.actor.isPaused);
      await inParallel(paused, PARALLEL_READS, ({ id }) => this.read(id));
      await backgroundOf(world.clock).sleep(PAUSED_CHECK_MS, stopped);
    }
  }

  private async read(id: ActorId): Promise<boolean> {
    const { bucket, catalog, world, stopped } = this.host;
    const key = keyOf(id);
    try {
      const entry = await bucket.get(key, { confirmed: true });
      const known = catalog.find(key)?.current?.revision ?? 0;
      if (!entry || entry.revision <= known || stopped.aborted) return true;
      const now = entry.operation === 'put' ? readEntry(entry) : undefined;
      this.host.observeChange({ key, revision: entry.revision, now, before: undefined });
      return true;
    } catch (error) {
      world.trace.log('debug', 'failed to read a record again', { key, message: String(error) });
      return false;
    }
  }
}
