// The seats of the priority levels in one gateway or host. Each request brings its level's current limits, so nothing
// here follows the PriorityLevelConfigurations. A level borrows the lendable seats that the others do not use.

import type { Clock } from '../../messaging/ports.ts';
import type { LevelLimits } from '../../schemas/flow-control/classifier.ts';
import { FairQueue } from './fair-queue.ts';

interface Level {
  limits: LevelLimits;
  readonly queue: FairQueue;
}

export class PriorityLevels {
  /** Only the levels that have requests. */
  readonly active = new Map<string, Level>();
  private readonly clock: Clock;
  private readonly onReject: (level: string) => void;

  constructor(clock: Clock, onReject: (level: string) => void) {
    this.clock = clock;
    this.onReject = onReject;
  }

  queueOf(limits: LevelLimits): FairQueue {
    const { name } = limits;
    const known = this.active.get(name);
    if (known) {
      known.limits = limits;
      known.queue.dispatch();
      return known.queue;
    }
    const queue = new FairQueue({
      clock: this.clock,
      subject: `requests in priority level "${name}"`,
      capacity: () => this.capacityOf(level),
      lengths: () => level.limits,
      onRelease: () => this.dispatch(),
      onReject: () => this.onReject(name),
    });
    const level: Level = { limits, queue };
    this.active.set(name, level);
    return queue;
  }

  /** A level always has its own seats, so the total can be exceeded until the borrowers' requests end. */
  private capacityOf(level: Level): number {
    const { seats, lendable, borrowable, pool } = level.limits;
    let unused = pool - lendable;
    for (const other of this.active.values()) {
      if (other !== level)
        unused -= Math.max(0, other.queue.used - (other.limits.seats - other.limits.lendable));
    }
    return seats + Math.max(0, Math.min(borrowable, unused));
  }

  private dispatch(): void {
    for (const [name, { queue }] of this.active) {
      queue.dispatch();
      if (queue.used + queue.waiting === 0) this.active.delete(name);
    }
  }
}
