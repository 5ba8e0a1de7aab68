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

import { isConditionTrue } from '../../../schemas/conditions.ts';
import { sameJson } from '../../../schemas/json.ts';
import { countBelow, freeIndexes } from '../../../schemas/workload/index-ranges.ts';
import type { Job } from '../../../schemas/workload/job.ts';
import type { JobSpec } from '../../../schemas/workload/job-spec.ts';
import { POD_REQUEST_LIMITS, remainingCreations } from '../back-off.ts';
import { type Condition, jobConditions, jobOutcomeOf } from './conditions.ts';
import { countFinishedPods, type JobCounts, type JobOutcome, type TrackedPod } from './count.ts';
import type { JobObserved, ObservedJobPod } from './events.ts';
import { failureDelayMs } from './index-retries.ts';
import { jobPodName } from './pod.ts';

export interface JobContext extends JobCounts {
  readonly object: Job;
  /** Number of pod names generated so far. */
  readonly generatedNames: number;
  /** Names of pods that were requested but that the view has not shown yet. */
  readonly podsToCreate: readonly string[];
  /** UIDs, by name, of pods whose deletion was requested but that are not terminating yet. */
  readonly podsToDelete: Readonly<Record<string, string>>;
  /** UIDs, by name, of counted pods that still have the tracking finalizer. */
  readonly podsToRelease: Readonly<Record<string, string>>;
  /** Of the existing pods. */
  readonly podCounts: { readonly active: number; readonly ready: number; readonly terminating: number };
  /** Consecutive refused pod creations. */
  readonly refusals: number;
  /** End of the backoff after failures, in epoch milliseconds. No pod is created before then. */
  readonly backoffUntil?: number;
  readonly startedAt?: number;
  /** The outcome that the Job will have once all of its pods have terminated. */
  readonly outcome?: JobOutcome;
  readonly conditions: readonly Condition[];
  /** View revision and generation at the last reconcile. */
  readonly viewRevision: number;
  readonly generation: number;
}

export function planJob(before: JobContext, observed: JobObserved, at: number): JobContext {
  const { object } = before;
  const spec = object.spec!;
  const { counts, podsToRelease, verdict } = countFinishedPods(
    { ...before, pods: trackedPods(before, observed) },
    observed.pods,
    spec,
    at,
  );
  const isTracked = ({ name }: ObservedJobPod) => Object.hasOwn(counts.pods, name);
  const running = observed.pods.filter(({ state }) => state === 'running');
  const activePods = running.filter((pod) => !pod.isTerminating && isTracked(pod));
  const terminatingPods = running.filter((pod) => pod.isTerminating);
  const shown = new Set(observed.pods.map(({ name }) => name));
  const podsToCreate = Object.keys(counts.pods).filter((name) => !shown.has(name));
  const active = activePods.length + podsToCreate.length;
  const restarts = activePods.reduce((sum, pod) => sum + pod.restarts, 0);
  const outcome = before.outcome ?? verdict ?? jobOutcomeOf(spec, counts, { active, restarts });
  const isFinished = outcome !== undefined && Object.keys(counts.pods).length + terminatingPods.length === 0;
  const wanted = outcome || spec.suspend ? 0 : desiredActivePods(spec, counts, active);
  const deletions = selectPodsToDelete(activePods, counts.pods, active - wanted, spec);
  const backoffUntil = backoffDeadline(before, counts, at);
  // With `podReplacementPolicy: Failed`, a terminating pod is not replaced until it has terminated.
  const occupied = active + terminatingPods.filter(isTracked).length;
  const refusals =
    before.podsToCreate.length > 0 && podsToCreate.length === 0 && backoffUntil === undefined
      ? 0
      : before.refusals;
  const missing =
    backoffUntil !== undefined
      ? 0
      : Math.min(wanted - occupied, remainingCreations(podsToCreate.length, refusals > 0));
  const created = generatePodNames({ ...before, ...counts }, missing, spec);
  const conditions = jobConditions(before.conditions, { outcome, isFinished, suspend: spec.suspend, at });
  const isResumed = isSuspended(before.conditions) && !isSuspended(conditions);
  const startedAt = spec.suspend || (before.startedAt !== undefined && !isResumed) ? before.startedAt : at;
  return {
    object,
    ...counts,
    pods: { ...counts.pods, ...deletions.pods, ...created },
    generatedNames: before.generatedNames + Object.keys(created).length,
    podsToCreate: [...podsToCreate, ...Object.keys(created)],
    podsToDelete: deletions.uids,
    podsToRelease,
    podCounts: {
      active: activePods.length,
      ready: activePods.filter(({ ready }) => ready).length,
      terminating: terminatingPods.length,
    },
    refusals,
    ...(backoffUntil !== undefined && { backoffUntil }),
    ...(startedAt !== undefined && { startedAt }),
    ...(outcome && { outcome }),
    conditions,
    viewRevision: observed.revision,
    generation: observed.generation,
  };
}

/** The tracked pods, with those that the Job has adopted and without those that it no longer controls. */
function trackedPods({ object, pods }: JobContext, observed: JobObserved): JobContext['pods'] {
  const { completionMode, completions } = object.spec!;
  const adopted = observed.pods.filter(
    ({ name, state, isTerminating, hasFinalizer }) =>
      hasFinalizer && state === 'running' && !isTerminating && !Object.hasOwn(pods, name),
  );
  return Object.fromEntries([
    ...Object.entries(pods).filter(([name]) => !observed.released?.includes(name)),
    // A pod without a valid index gets one beyond the last, so it is deleted.
    ...adopted.map(({ name, index = completions }) => [name, completionMode === 'Indexed' ? { index } : {}]),
  ]);
}

function isSuspended(conditions: readonly Condition[]): boolean {
  return isConditionTrue(conditions, 'Suspended');
}

/** A failed pod delays the next creations, unless each index has its own backoff. A successful pod ends the delay. */
function backoffDeadline(
  before: JobContext,
  { succeeded, failed, failures, indexRetries }: JobCounts,
  at: number,
): number | undefined {
  if (failed > before.failed && !indexRetries) return at + failureDelayMs(failures);
  const hasBackoffEnded = succeeded > before.succeeded || (before.backoffUntil ?? 0) <= at;
  return hasBackoffEnded ? undefined : before.backoffUntil;
}

/** Without `completions`, one success is enough: no new pods are created, and the running ones finish. */
function desiredActivePods(
  { completions, parallelism = 1 }: JobSpec,
  { succeeded, indexRetries }: JobCounts,
  active: number,
): number {
  if (completions === undefined) return succeeded > 0 ? active : parallelism;
  const finished = succeeded + countBelow(indexRetries?.failed ?? [], completions);
  return Math.max(0, Math.min(parallelism, completions - finished));
}

/** Selects the pods to delete, in this order: already selected, beyond the last index, unready, newest. */
function selectPodsToDelete(
  activePods: readonly ObservedJobPod[],
  pods: Readonly<Record<string, TrackedPod>>,
  surplus: number,
  { completions }: JobSpec,
): { pods: Record<string, TrackedPod>; uids: Record<string, string> } {
  const rank = ({ name, ready }: ObservedJobPod) => {
    const { isDeletedByJob, index = 0 } = pods[name]!;
    if (isDeletedByJob) return 0;
    return index >= (completions ?? Number.POSITIVE_INFINITY) ? 1 : ready ? 3 : 2;
  };
  const mustDelete = activePods.filter((pod) => rank(pod) < 2).length;
  const sorted = [...activePods].reverse().sort((left, right) => rank(left) - rank(right));
  const deletions = sorted.slice(0, Math.min(Math.max(surplus, mustDelete), POD_REQUEST_LIMITS.outstanding));
  return {
    pods: Object.fromEntries(
      deletions.map(({ name }) => [name, { ...pods[name], isDeletedByJob: true as const }]),
    ),
    uids: Object.fromEntries(deletions.map(({ name, uid }) => [name, uid])),
  };
}

function generatePodNames(
  { object: { metadata }, generatedNames, pods, completed, indexRetries }: JobContext,
  count: number,
  { completionMode, completions = 0 }: JobSpec,
): Record<string, TrackedPod> {
  if (count <= 0) return {};
  if (completionMode !== 'Indexed') {
    const numbers = Array.from({ length: count }, (_, at) => generatedNames + at);
    return Object.fromEntries(numbers.map((number) => [jobPodName(metadata, number), {}]));
  }
  const taken = new Set(Object.values(pods).map(({ index }) => index));
  // An index in backoff keeps its place, so that later indexes do not overtake it.
  const free = freeIndexes([...completed, ...(indexRetries?.failed ?? [])], taken, completions, count).filter(
    (index) => indexRetries?.pending[index]?.retryAt === undefined,
  );
  const track = (index: number): TrackedPod =>
    indexRetries ? { index, indexFailures: indexRetries.pending[index]?.failures ?? 0 } : { index };
  return Object.fromEntries(
    free.map((index, at) => [jobPodName(metadata, generatedNames + at, index), track(index)]),
  );
}

/** True when the observation is current for this Job's UID and generation, and changes its context. */
export function needsJobUpdate(context: JobContext, observed: JobObserved, at: number): boolean {
  const { uid, generation } = context.object.metadata;
  if (observed.uid !== uid || observed.generation !== generation || observed.revision < context.viewRevision)
    return false;
  return !sameJson({ ...planJob(context, observed, at), viewRevision: 0 }, { ...context, viewRevision: 0 });
}
