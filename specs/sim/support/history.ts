// Keeps the last lines of a simulation's log, to diagnose a failure.
import type { Timeline } from '../../../lab/sim/timeline.ts';

const KEPT_LINES = Number(process.env.LINES ?? 400);

export class History {
  private readonly timeline: Timeline;
  private readonly lines: { atMs: number; text: string }[] = [];

  constructor(timeline: Timeline) {
    this.timeline = timeline;
  }

  log(text: string): void {
    this.lines.push({ atMs: this.timeline.elapsedMs, text });
    if (this.lines.length > 2 * KEPT_LINES) this.lines.splice(0, KEPT_LINES);
  }

  last(): string[] {
    return this.lines
      .slice(-KEPT_LINES)
      .map(({ atMs, text }) => `${(atMs / 1_000).toFixed(4).padStart(10)} s  ${text}`);
  }
}
