// Counts each finished pod of a Job exactly once. Pure.
import type { JobSpec } from '../../../schemas/workload/job-spec.ts';
import type { Target } from './conditions.ts';
import type { PodSeen } from './events.ts';
import { countBelow, type Ranges, withIndex } from './indexes.ts';

/** A pod that was requested and has not been counted yet. */
export interface Drawn {
  /** The completion index, in an Indexed Job. */
  readonly index?: number;
  /** True when the Job itself deleted the pod. */
  readonly isTold?: true;
}

export interface Counts {
  /** By name, in the order in which they were requested. */
  readonly pods: Readonly<Record<string, Drawn>>;
  readonly succeeded: number;
  readonly failed: number;
  /** The completed indexes of an Indexed Job. */
  readonly completed: Ranges;
  /** Failures since the last success. */
  readonly failures: number;
}

interface Counted {
  readonly counts: Counts;
  /** UIDs, by name, of the pods whose tracking finalizer must be removed. */
  readonly releasing: Readonly<Record<string, string>>;
  /** Set when a failure matches a FailJob rule of the podFailurePolicy. */
  readonly verdict?: Target;
}

/** If several pods finished since the last count, the successful ones are treated as having finished first. */
export function countsAfter(
  before: Counts & { readonly target?: Target },
  seen: readonly PodSeen[],
  { completionMode, completions = 0, podReplacementPolicy }: JobSpec,
): Counted {
  const isEnded = ({ state, leaving }: PodSeen) =>
    state !== 'running' || (leaving && podReplacementPolicy !== 'Failed');
  const ended = seen.filter((pod) => Object.hasOwn(before.pods, pod.name) && isEnded(pod));
  const gone = new Set(ended.map(({ name }) => name));
  const pods = Object.fromEntries(Object.entries(before.pods).filter(([name]) => !gone.has(name)));
  const isTold = ({ name }: PodSeen) => before.pods[name]!.isTold === true;
  const well = ended.filter((pod) => pod.state === 'succeeded' && !(isTold(pod) && pod.leaving));
  // A pod that the Job deleted counts as failed only if the Job is already finishing.
  const failed = ended.filter(
    (pod) => !well.includes(pod) && pod.action !== 'Ignore' && (!isTold(pod) || before.target !== undefined),
  );
  const isIndexed = completionMode === 'Indexed';
  const completed = isIndexed
    ? well.reduce((ranges, { name }) => withIndex(ranges, before.pods[name]!.index!), before.completed)
    : before.completed;
  const fatal = failed.find(({ action }) => action === 'FailJob');
  const held = seen.filter(({ name, held }) => held && !Object.hasOwn(pods, name));
  return {
    counts: {
      pods,
      succeeded: isIndexed ? countBelow(completed, completions) : before.succeeded + well.length,
      failed: before.failed + failed.length,
      completed,
      failures: (well.length > 0 ? 0 : before.failures) + failed.length,
    },
    releasing: Object.fromEntries(held.map(({ name, uid }) => [name, uid])),
    ...(fatal && {
      verdict: { type: 'FailureTarget', reason: 'PodFailurePolicy', message: fatal.why ?? '' },
    }),
  };
}
