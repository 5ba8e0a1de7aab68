// Finds the writes at which two instances can race. A rival of a write is a later message that uses its key.
import { subjectMatches } from '../../messaging/memory/subject-tree.ts';
import type { Point, StepTraits } from './faults.ts';
import type { Place } from './places.ts';

/** The next message that uses a key may only read it, so more than one is tried. */
const MAX_RIVALS = 3;

const isRead = ({ verb }: Point): boolean => verb === 'get' || verb === 'list';
const streamOf = ({ sort, group }: Place): string => (sort === 'bucket' ? `KV_${group}` : group);

function uses(point: Point, key: Place): boolean {
  const { verb, place } = point;
  if (!place || !(isRead(point) || verb === 'put') || streamOf(place) !== streamOf(key)) return false;
  // A listing, or a read by sequence, names only its stream.
  return place.name === streamOf(key) || subjectMatches(place.name, key.name);
}

/** The steps of the first rivals of a write. There are none unless its message has read something before. */
export function rivalSteps(write: Point, points: readonly Point[], steps: readonly StepTraits[]): number[] {
  const { place, step, hasStream } = write;
  if (!place || !hasStream) return [];
  if (!points.slice(0, points.indexOf(write)).some((one) => one.step === step && isRead(one))) return [];
  // Requests at the end show the state after the fault.
  const last = steps[step]!.isRequest ? steps.length - 1 : steps.findLastIndex((one) => !one.isRequest);
  const rivals = points.filter(
    (one) => one.step > step && one.step <= last && !steps[one.step]!.isDriver && uses(one, place),
  );
  return [...new Set(rivals.map((one) => one.step))].slice(0, MAX_RIVALS);
}
