// How long ago the store had reached a revision, by this host's monotonic clock. An age is a lower bound, since the
// host learns of a revision after its commit.

import type { Clock } from '../../../../messaging/ports.ts';

/** With a sample for each heartbeat, they span more than the time in which a client may renew a stamp. */
const MAX_SAMPLES = 128;

export class RevisionAges {
  private readonly clock: Clock;
  /** In ascending order of both fields. */
  private readonly samples: { readonly revision: number; readonly at: number }[] = [];

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Records that the store has reached this revision. */
  observe(revision: number): void {
    const { samples, clock } = this;
    if (revision <= (samples.at(-1)?.revision ?? 0)) return;
    if (samples.push({ revision, at: clock.monotonic() }) > MAX_SAMPLES) samples.shift();
  }

  /** The newest revision that has at least this age, or 0. */
  olderThan(ageMs: number): number {
    return this.samples.findLast(({ at }) => this.clock.monotonic() - at >= ageMs)?.revision ?? 0;
  }

  /** 0 for a revision that has not been observed. */
  ageMs(revision: number): number {
    const first = this.samples.find((sample) => sample.revision >= revision);
    return first ? Math.floor(this.clock.monotonic() - first.at) : 0;
  }
}
