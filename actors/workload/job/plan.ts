// Plans a Job from its pods: how many succeeded and failed, which pods to create or delete, and the Job's outcome.
// Pure.
//
// Each pod is counted exactly once, despite lost or duplicated messages and host crashes. Its name is generated and
// committed here before the pod is requested, and is removed by the same commit that counts it. Names are never reused,
// so a stale view cannot cause a second count. The tracking finalizer keeps the pod until it is counted, so no pod is
// deleted before its outcome is recorded. This list of names makes Kubernetes' `uncountedTerminatedPods` unnecessary.
//
// A pod that the view does not show is requested again. The Pod actor detects duplicate requests, so the pod is created
// only once and is not recreated after its deletion.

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
  /** Number of pod names generated so far. */
  readonly drawn: number;
  /** Names of pods that were requested but that the view has not shown yet. */
  readonly making: readonly string[];
  /** UIDs, by name, of pods whose deletion was requested but that are not terminating yet. */
  readonly ending: Readonly<Record<string, string>>;
  /** UIDs, by name, of counted pods that still have the tracking finalizer. */
  readonly releasing: Readonly<Record<string, string>>;
  /** Counts of the existing pods. */
  readonly tally: { readonly active: number; readonly ready: number; readonly terminating: number };
  /** Consecutive refused pod creations. */
  readonly refusals: number;
  /** End of the backoff after failures, in epoch milliseconds. No pod is created before then. */
  readonly heldUntil?: number;
  readonly startedAt?: number;
  /** The outcome that the Job will have once all of its pods have terminated. */
  readonly target?: Target;
  readonly conditions: readonly Condition[];
  /** View revision and generation at the last reconcile. */
  readonly seenAt: number;
  readonly generation: number;
}

/** Kubernetes' backoff after a pod failure. It doubles with each consecutive failure, up to the maximum. */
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
  // With `podReplacementPolicy: Failed`, a terminating pod is not replaced until it has terminated.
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

/** A failed pod delays the next creations, and a successful pod ends the delay. */
function heldAfter(
  before: JobContext,
  { succeeded, failed, failures }: Counts,
  at: number,
): number | undefined {
  if (failed > before.failed) return at + backOff(failures - 1, FIRST_DELAY_MS, MOST_DELAY_MS);
  const isOver = succeeded > before.succeeded || (before.heldUntil ?? 0) <= at;
  return isOver ? undefined : before.heldUntil;
}

/** Without `completions`, one success is enough: no new pods are created, and the running ones finish. */
function wantedBy({ completions, parallelism = 1 }: JobSpec, succeeded: number, active: number): number {
  if (completions === undefined) return succeeded > 0 ? active : parallelism;
  return Math.max(0, Math.min(parallelism, completions - succeeded));
}

/** Selects the pods to delete, in this order: already selected, beyond the last index, unready, newest. */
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

/** True when the observation is current for this Job's UID and generation, and changes its context. */
export function isNews(context: JobContext, seen: JobSeen, at: number): boolean {
  const { uid, generation } = context.object.metadata;
  if (seen.uid !== uid || seen.generation !== generation || seen.revision < context.seenAt) return false;
  return !sameJson({ ...planOf(context, seen, at), seenAt: 0 }, { ...context, seenAt: 0 });
}
