// Imitates a suspend of the computer.
import type { Clock } from '../../messaging/ports.ts';

/** Moves the wall clock. The monotonic clock and its timers stand still. */
export function suspend(clock: Clock, ms: number): void {
  const now = clock.now.bind(clock);
  clock.now = () => now() + ms;
}
