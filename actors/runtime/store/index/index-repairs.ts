// Counts the index entries that audits have had repaired, and logs their sum once a minute instead of a line for each.
import type { World } from '../../../../messaging/ports.ts';
import type { EntryFault } from './index-entries.ts';

const LOG_MS = 60_000;

/** Of one process, for its metrics. */
export class AuditCounts {
  audits = 0;
  readonly repairs: Record<EntryFault, number> = { missing: 0, stale: 0, damaged: 0, orphaned: 0 };
}

export class RepairLog {
  private readonly world: Pick<World, 'clock' | 'trace'>;
  private readonly counts: AuditCounts;
  private unlogged: Partial<Record<EntryFault, number>> = {};
  /** Undefined if every repair has been logged. */
  private lastKey: string | undefined;
  private nextLogMs = 0;

  constructor(world: Pick<World, 'clock' | 'trace'>, counts: AuditCounts) {
    this.world = world;
    this.counts = counts;
  }

  add(key: string, fault: EntryFault): void {
    this.counts.repairs[fault] += 1;
    this.unlogged[fault] = (this.unlogged[fault] ?? 0) + 1;
    this.lastKey = key;
    this.flushIfDue();
  }

  flushIfDue(): void {
    if (this.world.clock.monotonic() >= this.nextLogMs) this.flush();
  }

  flush(): void {
    const { unlogged, lastKey, world } = this;
    if (lastKey === undefined) return;
    // An orphaned entry costs only a read, and a rebuild can leave one.
    const level = Object.keys(unlogged).every((fault) => fault === 'orphaned') ? 'info' : 'warn';
    world.trace.log(level, 'the audit repaired entries of the index', { ...unlogged, lastKey });
    this.unlogged = {};
    this.lastKey = undefined;
    this.nextLogMs = world.clock.monotonic() + LOG_MS;
  }
}
