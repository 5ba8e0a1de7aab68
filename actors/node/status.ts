// Computes a Node's status from the agent's report and the state of its heartbeat. Pure.
//
// The Node actor is `silent` after its heartbeats have stopped, and `undescribed` before the agent has reported the
// node's status.
import { findCondition } from '../../schemas/conditions.ts';
import { HEARTBEAT_LATE } from '../../schemas/node.ts';
import { timestamp } from '../../schemas/time.ts';
import type { State } from '../machines/index.ts';
import { mergedNodeStatus } from './client-status.ts';
import type { NodeContext } from './context.ts';

export interface Condition {
  readonly type: string;
  readonly status: string;
  readonly [more: string]: unknown;
}

/** The conditions that an agent reports. They become Unknown when its heartbeats stop. */
const REPORTED = ['MemoryPressure', 'DiskPressure', 'PIDPressure', 'Ready'];

/** The reason and message of a late node's condition and Event. */
export const LATE = {
  reason: 'NodeLate',
  message: 'The heartbeats of the node are late, so its traffic moves to other nodes where possible.',
};

export function nodeStatus(state: State<NodeContext>): Record<string, unknown> {
  const context = state.context;
  return { ...mergedNodeStatus(context), conditions: conditionsIn(context, String(state.value)) };
}

/** The node's conditions while its actor is in the state `value`. */
export function conditionsIn(context: NodeContext, value: string): Condition[] {
  // A client that writes the status sends this condition back with its own.
  const conditions = (mergedNodeStatus(context).conditions ?? []).filter(
    ({ type }) => type !== HEARTBEAT_LATE,
  );
  if (value === 'ready') return [...lateConditions(context), ...conditions];
  const lastTransitionTime = timestamp(context.changedAt);
  if (value === 'silent') {
    const unknown = {
      status: 'Unknown',
      reason: 'NodeStatusUnknown',
      message: 'Kubelet stopped posting node status.',
      lastTransitionTime,
    };
    const others = conditions.filter(({ type }) => !REPORTED.includes(type));
    const known = REPORTED.map((type) => findCondition(conditions, type) ?? { type });
    return [...others, ...known.map((condition) => ({ ...condition, ...unknown }))];
  }
  if (value === 'undescribed' && findCondition(conditions, 'Ready')) return conditions;
  const message = 'the node has no pod CIDR yet';
  const ready = { type: 'Ready', status: 'False', reason: 'NodeNotReady', message, lastTransitionTime };
  return [...conditions.filter(({ type }) => type !== 'Ready'), ready];
}

function lateConditions({ lateSince }: NodeContext): Condition[] {
  if (lateSince === undefined) return [];
  return [{ type: HEARTBEAT_LATE, status: 'True', ...LATE, lastTransitionTime: timestamp(lateSince) }];
}
