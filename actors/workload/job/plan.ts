// What a Job makes of its pods as they are: how many have succeeded and failed, who is to be made, who is to end, and
// what the Job comes to. Pure.
//
// Each pod is counted once, whatever is lost, comes twice or dies on the way. Its name is drawn and stored here before
// it is asked for, and struck out by the very commit that counts it. No name is drawn twice, so an old view cannot have
// it counted again. Kubernetes' finalizer keeps the pod until then, so that none is deleted with its outcome untold;
// then it goes. Kubernetes has no such list: it notes down the uids of pods whose finalizer is about to go
// (`uncountedTerminatedPods`), which is not needed here.
//
// A name that the view does not show is asked for again. The pod's own actor knows what has become of it: it is made
// once, and one that is gone is not made anew.

import { backOff } from '../../../schemas/back-off.ts';
import { isConditionTrue } from '../../../schemas/conditions.ts';
import { sameJson } from '../../../schemas/same-json.ts';
import type { Job } from '../../../schemas/workload/job.ts';
import type { JobSpec } from '../../../schemas/workload/job-spec.ts';
import { AT_ONCE, creatable } from '../back-off.ts';
import { type Condition, conditionsAfter, type Target, targetOf } from './conditions.ts';
import { type Counts, countsAfter, type Drawn } from './count.ts';
import type { JobSeen, PodSeen } from './events.ts';
import { freeIndexes } from './indexes.ts';
import { podNameOf } from './pod.ts';

export interface JobContext extends Counts {
  readonly object: Job;
  /** How many names were drawn so far. */
  readonly drawn: number;
  /** Names of pods that were asked for and that no view has shown yet. */
  readonly making: readonly string[];
  /** Uids, by name, of pods that were told to end and are not on their way out yet. */
  readonly ending: Readonly<Record<string, string>>;
  /** Uids, by name, of pods that are counted and still held by their finalizer. */
  readonly releasing: Readonly<Record<string, string>>;
  /** Pods that are there. */
  readonly tally: { readonly active: number; readonly ready: number; readonly terminating: number };
  /** Pods that could not be made, in a row. */
  readonly refusals: number;
  /** Epoch milliseconds until which no pod is made, after failures. */
  readonly heldUntil?: number;
  readonly startedAt?: number;
  /** What it comes to, as soon as all its pods have ended. */
  readonly target?: Target;
  readonly conditions: readonly Condition[];
  /** Of the view, and of this object, when the pods were last seen. */
  readonly seenAt: number;
  readonly generation: number;
}

/** After a pod has failed; doubled with each further one in a row, never over the second: Kubernetes' numbers. */
const FIRST_DELAY_MS = 10_000;
const MOST_DELAY_MS = 360_000;

export function planOf(before: JobContext, seen: JobSeen, at: number): JobContext {
  const { object } = before;
  const spec = object.spec!;
  const { counts, releasing, verdict } = countsAfter(before, seen.pods, spec);
  const isOpen = ({ name }: PodSeen) => Object.hasOwn(counts.pods, name);
  const running = seen.pods.filter(({ state }) => state === 'running');
  const staying = running.filter((pod) => !pod.leaving && isOpen(pod));
  const leaving = running.filter((pod) => pod.leaving);
  const shown = new Set(seen.pods.map(({ name }) => name));
  const making = Object.keys(counts.pods).filter((name) => !shown.has(name));
  const active = staying.length + making.length;
  const restarts = staying.reduce((sum, pod) => sum + pod.restarts, 0);
  const target = before.target ?? verdict ?? targetOf(spec, counts, { active, restarts });
  const isFinished = target !== undefined && Object.keys(counts.pods).length + leaving.length === 0;
  const wanted = target || spec.suspend ? 0 : wantedBy(spec, counts.succeeded, active);
  const told = toldToEnd(staying, counts.pods, active - wanted, spec);
  const heldUntil = heldAfter(before, counts, at);
  // Where a pod is made up for only when it has ended, one on its way out still has its place.
  const placed = active + leaving.filter(isOpen).length;
  const refusals =
    before.making.length > 0 && making.length === 0 && heldUntil === undefined ? 0 : before.refusals;
  const missing =
    heldUntil !== undefined ? 0 : Math.min(wanted - placed, creatable(making.length, refusals > 0));
  const fresh = draw({ ...before, ...counts }, missing, spec);
  const conditions = conditionsAfter(before.conditions, { target, isFinished, suspend: spec.suspend, at });
  const isResumed = isSuspended(before.conditions) && !isSuspended(conditions);
  const startedAt = spec.suspend || (before.startedAt !== undefined && !isResumed) ? before.startedAt : at;
  return {
    object,
    ...counts,
    pods: { ...counts.pods, ...told.pods, ...fresh },
    drawn: before.drawn + Object.keys(fresh).length,
    making: [...making, ...Object.keys(fresh)],
    ending: told.uids,
    releasing,
    tally: {
      active: staying.length,
      ready: staying.filter(({ ready }) => ready).length,
      terminating: leaving.length,
    },
    refusals,
    ...(heldUntil !== undefined && { heldUntil }),
    ...(startedAt !== undefined && { startedAt }),
    ...(target && { target }),
    conditions,
    seenAt: seen.revision,
    generation: seen.generation,
  };
}

function isSuspended(conditions: readonly Condition[]): boolean {
  return isConditionTrue(conditions, 'Suspended');
}

/** A pod that fails holds up the next ones, and one that succeeds lets them go on. */
function heldAfter(
  before: JobContext,
  { succeeded, failed, failures }: Counts,
  at: number,
): number | undefined {
  if (failed > before.failed) return at + backOff(failures - 1, FIRST_DELAY_MS, MOST_DELAY_MS);
  const isOver = succeeded > before.succeeded || (before.heldUntil ?? 0) <= at;
  return isOver ? undefined : before.heldUntil;
}

/** Without a number of completions the first success speaks for all: who runs then is waited for. */
function wantedBy({ completions, parallelism = 1 }: JobSpec, succeeded: number, active: number): number {
  if (completions === undefined) return succeeded > 0 ? active : parallelism;
  return Math.max(0, Math.min(parallelism, completions - succeeded));
}

/** Who is missed least goes first: beyond the last index, not ready, made last. One that was told is not told anew. */
function toldToEnd(
  staying: readonly PodSeen[],
  pods: Readonly<Record<string, Drawn>>,
  surplus: number,
  { completions }: JobSpec,
): { pods: Record<string, Drawn>; uids: Record<string, string> } {
  const rank = ({ name, ready }: PodSeen) => {
    const { isTold, index = 0 } = pods[name]!;
    if (isTold) return 0;
    return index >= (completions ?? Number.POSITIVE_INFINITY) ? 1 : ready ? 3 : 2;
  };
  const least = staying.filter((pod) => rank(pod) < 2).length;
  const first = [...staying].reverse().sort((left, right) => rank(left) - rank(right));
  const told = first.slice(0, Math.min(Math.max(surplus, least), AT_ONCE));
  return {
    pods: Object.fromEntries(told.map(({ name }) => [name, { ...pods[name], isTold: true as const }])),
    uids: Object.fromEntries(told.map(({ name, uid }) => [name, uid])),
  };
}

function draw(
  { object: { metadata }, drawn, pods, completed }: JobContext,
  count: number,
  { completionMode, completions = 0 }: JobSpec,
): Record<string, Drawn> {
  if (count <= 0) return {};
  if (completionMode !== 'Indexed') {
    const numbers = Array.from({ length: count }, (_, at) => drawn + at);
    return Object.fromEntries(numbers.map((number) => [podNameOf(metadata, number), {}]));
  }
  const taken = new Set(Object.values(pods).map(({ index }) => index));
  const free = freeIndexes(completed, taken, completions, count);
  return Object.fromEntries(free.map((index, at) => [podNameOf(metadata, drawn + at, index), { index }]));
}

/** True when this is about the very Job as it is now, and something follows from it. */
export function isNews(context: JobContext, seen: JobSeen, at: number): boolean {
  const { uid, generation } = context.object.metadata;
  if (seen.uid !== uid || seen.generation !== generation || seen.revision < context.seenAt) return false;
  return !sameJson({ ...planOf(context, seen, at), seenAt: 0 }, { ...context, seenAt: 0 });
}
