// Counts each finished pod of a Job exactly once. Pure.

import { countBelow, type IndexRanges, withIndex } from '../../../schemas/workload/index-ranges.ts';
import type { JobSpec } from '../../../schemas/workload/job-spec.ts';
import type { ObservedJobPod } from './events.ts';
import { type IndexRetries, updateIndexRetries } from './index-retries.ts';

export interface JobOutcome {
  readonly type: 'SuccessCriteriaMet' | 'FailureTarget';
  readonly reason: string;
  readonly message: string;
}

/** A pod that was requested and has not been counted yet. */
export interface TrackedPod {
  /** The completion index, in an Indexed Job. */
  readonly index?: number;
  /** Earlier failures of that index, in a Job with `backoffLimitPerIndex`. */
  readonly indexFailures?: number;
  /** True when the Job itself deleted the pod. */
  readonly isDeletedByJob?: true;
}

export interface JobCounts {
  /** By name, in the order in which they were requested. */
  readonly pods: Readonly<Record<string, TrackedPod>>;
  readonly succeeded: number;
  readonly failed: number;
  /** The completed indexes of an Indexed Job. */
  readonly completed: IndexRanges;
  /** Failures since the last success. */
  readonly failures: number;
  /** Only in a Job with `backoffLimitPerIndex`. */
  readonly indexRetries?: IndexRetries;
}

interface CountResult {
  readonly counts: JobCounts;
  /** UIDs, by name, of the pods whose tracking finalizer must be removed. */
  readonly podsToRelease: Readonly<Record<string, string>>;
  /** Set when a failure matches a FailJob rule of the podFailurePolicy. */
  readonly verdict?: JobOutcome;
}

/** If several pods finished since the last count, the successful ones are treated as having finished first. */
export function countFinishedPods(
  before: JobCounts & { readonly outcome?: JobOutcome },
  observed: readonly ObservedJobPod[],
  { completionMode, completions = 0, podReplacementPolicy, backoffLimitPerIndex: limit }: JobSpec,
  at: number,
): CountResult {
  const isFinished = ({ state, isTerminating }: ObservedJobPod) =>
    state !== 'running' || (isTerminating && podReplacementPolicy !== 'Failed');
  const finished = observed.filter((pod) => Object.hasOwn(before.pods, pod.name) && isFinished(pod));
  const finishedNames = new Set(finished.map(({ name }) => name));
  const pods = Object.fromEntries(Object.entries(before.pods).filter(([name]) => !finishedNames.has(name)));
  const wasDeletedByJob = ({ name }: ObservedJobPod) => before.pods[name]!.isDeletedByJob === true;
  const successful = finished.filter(
    (pod) => pod.state === 'succeeded' && !(wasDeletedByJob(pod) && pod.isTerminating),
  );
  // A pod that the Job deleted counts as failed only if the Job is already finishing.
  const failed = finished.filter(
    (pod) =>
      !successful.includes(pod) &&
      pod.action !== 'Ignore' &&
      (!wasDeletedByJob(pod) || before.outcome !== undefined),
  );
  const isIndexed = completionMode === 'Indexed';
  const completed = isIndexed
    ? successful.reduce((ranges, { name }) => withIndex(ranges, before.pods[name]!.index!), before.completed)
    : before.completed;
  const fatal = failed.find(({ action }) => action === 'FailJob');
  // The pods that a finishing Job deletes do not fail their indexes.
  const indexFailures = (before.outcome ? [] : failed).map(({ name, action }) => ({
    index: before.pods[name]!.index!,
    isFatal: action === 'FailIndex',
  }));
  const hasFinalizer = observed.filter(
    ({ name, hasFinalizer }) => hasFinalizer && !Object.hasOwn(pods, name),
  );
  return {
    counts: {
      pods,
      succeeded: isIndexed ? countBelow(completed, completions) : before.succeeded + successful.length,
      failed: before.failed + failed.length,
      completed,
      failures: (successful.length > 0 ? 0 : before.failures) + failed.length,
      ...(limit !== undefined && {
        indexRetries: updateIndexRetries(before.indexRetries, indexFailures, { limit, completed, at }),
      }),
    },
    podsToRelease: Object.fromEntries(hasFinalizer.map(({ name, uid }) => [name, uid])),
    ...(fatal && {
      verdict: { type: 'FailureTarget', reason: 'PodFailurePolicy', message: fatal.why ?? '' },
    }),
  };
}
