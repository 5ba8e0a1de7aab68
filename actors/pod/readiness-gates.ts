// Readiness gates, and the pod conditions that external clients set. The node reports whether the containers are ready;
// the pod's readiness also depends on its gates. Pure.

import { findCondition } from '../../schemas/conditions.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { RESIZE_IN_PROGRESS, RESIZE_PENDING } from '../../schemas/pod/resize.ts';
import { SUBSCRIBED } from '../../schemas/pod/subscribed-gate.ts';
import { THROTTLED } from '../../schemas/pod/throttled.ts';
import { timestamp } from '../../schemas/time.ts';
import type { Condition, ReportedStatus } from './reported-status.ts';
import { awaitsOtherScheduler } from './scheduling-hold.ts';

/** Condition types that the node and the Pod actor own. */
export const NODE_CONDITIONS: readonly string[] = [
  'PodScheduled',
  'PodReadyToStartContainers',
  'Initialized',
  'ContainersReady',
  'Ready',
  RESIZE_PENDING,
  RESIZE_IN_PROGRESS,
  SUBSCRIBED,
  THROTTLED,
];

const SYSTEM_CONDITIONS: ReadonlySet<string> = new Set([
  ...NODE_CONDITIONS,
  'DisruptionTarget',
  'Quarantined',
]);

const isExternal = ({ type }: Condition, pod: Pod) =>
  !SYSTEM_CONDITIONS.has(type) || (type === 'PodScheduled' && awaitsOtherScheduler(pod));

const conditionsIn = ({ status }: Pod): readonly Condition[] => status?.conditions ?? [];

/** Rejects a status that has two conditions of one type. */
export function checkPodConditions(pod: Pod): void {
  const types = new Set<string>();
  for (const [index, { type }] of conditionsIn(pod).entries()) {
    if (types.has(type))
      throw new TroupeError(
        'INVALID',
        `status.conditions[${index}].type: Duplicate value: ${JSON.stringify(type)}`,
      );
    types.add(type);
  }
}

/** Returns the external conditions in a status that a user wrote, and fills in a missing `lastTransitionTime`. */
export function externalConditions(object: Pod, previous: readonly Condition[], at: number): Condition[] {
  return conditionsIn(object)
    .filter((condition) => isExternal(condition, object))
    .map((condition) => {
      if (condition.lastTransitionTime) return condition;
      const before = previous.find(({ type }) => type === condition.type);
      const since = before?.status === condition.status ? before.lastTransitionTime : undefined;
      return { ...condition, lastTransitionTime: since ?? timestamp(at) };
    });
}

/**
 * Returns the pod's Ready condition: the containers' readiness, unless a gate is not True. Undefined before the first
 * report.
 */
export function podReadyCondition(
  object: Pod,
  reported: ReportedStatus | undefined,
  external: readonly Condition[],
): Condition | undefined {
  const ready = findCondition(reported?.conditions, 'Ready');
  const { readinessGates = [] } = object.spec ?? {};
  if (ready?.status !== 'True' || readinessGates.length === 0) return ready;
  const sentences = readinessGates.flatMap(({ conditionType }) => {
    const gate = findCondition(conditionType === SUBSCRIBED ? reported?.conditions : external, conditionType);
    const name = `pod readiness gate "${conditionType}"`;
    if (!gate) return [`corresponding condition of ${name} does not exist.`];
    return gate.status === 'True' ? [] : [`the status of ${name} is not "True", but ${gate.status}`];
  });
  if (sentences.length === 0) return ready;
  const message = sentences.join(', ');
  const { observedGeneration } = ready;
  return {
    type: 'Ready',
    status: 'False',
    reason: 'ReadinessGatesNotReady',
    message,
    ...(observedGeneration && { observedGeneration }),
  };
}

/** Keeps the `lastTransitionTime` of unchanged conditions, since a restarted agent reports them with new times. */
export function keepTransitionTimes(status: ReportedStatus, previous: readonly Condition[]): ReportedStatus {
  if (!status.conditions) return status;
  const conditions = status.conditions.map((condition) => {
    const before = previous.find(({ type }) => type === condition.type);
    const isSame = before?.status === condition.status && before.lastTransitionTime !== undefined;
    return isSame ? { ...condition, lastTransitionTime: before.lastTransitionTime } : condition;
  });
  return { ...status, conditions };
}
