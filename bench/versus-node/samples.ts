// Turns the samples of two sides into one figure, and says whether their difference is within the noise.
import { type Figure, rounded } from '../figures.ts';

function median(samples: readonly number[]): number {
  const sorted = samples.toSorted((left, right) => left - right);
  const middle = (sorted.length - 1) / 2;
  return (sorted[Math.floor(middle)]! + sorted[Math.ceil(middle)]!) / 2;
}

/** True if the medians differ by no more than two turns of one side do. */
export function isTie(ours: readonly number[], theirs: readonly number[]): boolean {
  const spreads = [ours, theirs].map((side) => Math.max(...side) - Math.min(...side));
  return Math.abs(median(ours) - median(theirs)) <= Math.max(...spreads);
}

/** Prints the samples, unless there is only one turn, whose noise is unknown. */
export function compareTurns({ name, unit }: Figure, ours: number[], theirs: number[]): Figure {
  const turns = [ours, theirs].map((side) => side.map(rounded).join(' ')).join('; ');
  if (ours.length > 1) console.log(`# rounds: ${turns}${isTie(ours, theirs) ? ` (${name} is a tie)` : ''}`);
  return { name, unit, value: median(ours), baseline: median(theirs) };
}
