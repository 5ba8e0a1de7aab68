// Builds a pod's API status from the node's report and the Pod actor's scheduling state. Pure.
import { isTerminalPhase } from '../../schemas/pod/phase.ts';
import { qosClassOf } from '../../schemas/pod/qos.ts';
import { timestamp } from '../../schemas/time.ts';
import type { State } from '../machines/index.ts';
import type { PodContext } from './context.ts';
import { NODE_CONDITIONS } from './readiness-gates.ts';
import type { Condition, ReportedStatus } from './reported-status.ts';
import { GATED_MESSAGE, schedulingHoldReason } from './scheduling-hold.ts';

/** The pod's status as the API shows it. */
export function podStatus(state: State<PodContext>): Record<string, unknown> {
  const context = state.context;
  const reported = context.reported ?? {
    phase: 'Pending',
    qosClass: qosClassOf(context.object.spec!),
  };
  const scheduled = scheduledCondition(context);
  const { ready, clientConditions = [], disruption } = context;
  const others = (reported.conditions ?? [])
    .filter(({ type }) => type !== 'PodScheduled' && type !== disruption?.type)
    .map((condition) => (condition.type === 'Ready' && ready ? ready : condition));
  const own = [scheduled, disruption].filter((condition) => condition !== undefined);
  // A host that does not know one of the node's conditions stores it as a client's, if a client writes it back.
  const external = clientConditions.filter(({ type }) =>
    type === 'PodScheduled' ? !scheduled : !NODE_CONDITIONS.includes(type),
  );
  const conditions = [...others, ...own, ...external];
  const { nominated: nominatedNodeName } = context;
  const status: Record<string, unknown> = Object.assign({}, reported);
  if (nominatedNodeName !== undefined && context.scheduledAt === undefined)
    status.nominatedNodeName = nominatedNodeName;
  status.phase ??= 'Pending';
  if (conditions.length > 0) status.conditions = conditions;
  return status;
}

function scheduledCondition({
  object,
  scheduledAt,
  schedulingFailure,
  schedulingFailedAt,
  reported,
}: PodContext): Condition | undefined {
  if (scheduledAt !== undefined) {
    const observedGeneration = reported?.observedGeneration;
    const lastTransitionTime = timestamp(scheduledAt);
    return {
      type: 'PodScheduled',
      status: 'True',
      lastTransitionTime,
      ...(observedGeneration && { observedGeneration }),
    };
  }
  if (schedulingHoldReason(object) === GATED_MESSAGE) {
    const lastTransitionTime = object.metadata.creationTimestamp;
    return {
      type: 'PodScheduled',
      status: 'False',
      reason: 'SchedulingGated',
      message: GATED_MESSAGE,
      lastTransitionTime,
    };
  }
  if (schedulingFailure === undefined) return undefined;
  return {
    type: 'PodScheduled',
    status: 'False',
    reason: 'Unschedulable',
    message: schedulingFailure,
    lastTransitionTime: timestamp(schedulingFailedAt ?? 0),
  };
}

export function isEnded(status: ReportedStatus): boolean {
  return isTerminalPhase(status.phase);
}
