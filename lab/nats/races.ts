// Finds the writes at which two instances can race. A rival of a write is a later message that uses its key.
import { subjectMatches } from '../../messaging/memory/subject-tree.ts';
import { groupBy } from '../../schemas/group-by.ts';
import type { Point, StepTraits } from './faults.ts';
import { labelOf, type Place } from './places.ts';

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

const isStoredWrite = ({ verb }: Point): boolean => verb === 'put' || verb === 'store';

/** Whether a write has no condition, although its step has read the key before. */
const canLoseUpdate = (write: Point, points: readonly Point[]): boolean =>
  !write.isConditional &&
  points
    .slice(0, points.indexOf(write))
    .some((one) => one.step === write.step && isRead(one) && uses(one, write.place!));

/**
 * Whether a message writes several keys that have rivals, each with a condition, and no write with a rival can lose an
 * update. Each key then has a serial order, but two keys need not have the same one.
 */
export function mayMixOrders(points: readonly Point[], steps: readonly StepTraits[]): boolean {
  const shared = points.filter((one) => isStoredWrite(one) && rivalSteps(one, points, steps).length > 0);
  if (shared.some((one) => canLoseUpdate(one, points))) return false;
  const conditional = shared.filter(({ isConditional }) => isConditional);
  return [...groupBy(conditional, ({ step }) => step).values()].some(
    (writes) => new Set(writes.map(({ place }) => labelOf(place!))).size > 1,
  );
}

/** A write for a driver that can lose an update, and whose key is used again. All its messages are one step. */
export function driverRace(points: readonly Point[], steps: readonly StepTraits[]): Point | undefined {
  const driven = points.filter(({ step }) => steps[step]!.isDriver);
  return driven.find(
    (write, index) =>
      isStoredWrite(write) &&
      canLoseUpdate(write, driven) &&
      driven.slice(index + 1).some((one) => uses(one, write.place!)),
  );
}
