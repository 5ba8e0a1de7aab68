// Tracks when a view was last confirmed to have every write that a quorum has stored. It checks on demand only.
import type { Clock } from '../../../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../../../schemas/errors.ts';

/** The maximum age of a view that authorizes a request, keeps a watch open, or answers `resourceVersion=0`. */
export const RECENT_MS = 5_000;

interface Source {
  readonly clock: Clock;
  lastRevision(): Promise<number>;
  reach(revision: number): Promise<void>;
}

export class Freshness {
  private readonly source: Source;
  /** Monotonic time at which the last successful confirmation started. */
  private confirmedAt = Number.NEGATIVE_INFINITY;
  private refreshing: Promise<void> | undefined;

  constructor(source: Source) {
    this.source = source;
  }

  get isRecent(): boolean {
    return this.ageMs <= RECENT_MS;
  }

  /** Waits until the view has every write acknowledged before this call. Errors: `UNAVAILABLE`, `TIMEOUT`. */
  async confirm(): Promise<void> {
    const startedAt = this.source.clock.monotonic();
    await this.source.reach(await this.source.lastRevision().catch(throwNoLeader));
    this.confirmedAt = Math.max(this.confirmedAt, startedAt);
  }

  /** Confirms unless that was done recently. Steady callers never wait, because it refreshes early. */
  async ensureRecent(): Promise<void> {
    if (this.ageMs <= RECENT_MS / 2) return;
    const calledAt = this.source.clock.monotonic();
    const refreshed = this.refresh();
    if (this.isRecent) return void refreshed.catch(() => {});
    await refreshed;
    // The shared refresh may have started before the process was paused.
    if (calledAt - this.confirmedAt > RECENT_MS) await this.refresh();
  }

  private get ageMs(): number {
    return this.source.clock.monotonic() - this.confirmedAt;
  }

  private refresh(): Promise<void> {
    this.refreshing ??= this.confirm().finally(() => {
      this.refreshing = undefined;
    });
    return this.refreshing;
  }
}

/** Rethrows the error of a read. A timeout becomes UNAVAILABLE, since a read cannot have an unknown outcome. */
export function throwNoLeader(cause: unknown): never {
  if (!hasCode(cause, 'UNAVAILABLE', 'TIMEOUT')) throw cause;
  throw new TroupeError('UNAVAILABLE', `the store has no confirmed leader: ${cause.message}`, { cause });
}

/** False if `work` fails or takes longer than `ms`. The work is not cancelled. */
export function succeedsWithin(clock: Clock, ms: number, work: Promise<unknown>): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = clock.after(ms, () => resolve(false));
    const settle = (isDone: boolean) => () => {
      timer.cancel();
      resolve(isDone);
    };
    work.then(settle(true), settle(false));
  });
}
