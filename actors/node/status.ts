// Computes a Node's status from the agent's report and the state of its heartbeat. Pure.
//
// The Node actor is `silent` after its heartbeats have stopped, and `undescribed` before the agent has reported the
// node's status.
import { findCondition } from '../../schemas/conditions.ts';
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

export function nodeStatus(state: State<NodeContext>): Record<string, unknown> {
  const context = state.context;
  return { ...mergedNodeStatus(context), conditions: conditionsIn(context, String(state.value)) };
}

/** The node's conditions while its actor is in the state `value`. */
export function conditionsIn(context: NodeContext, value: string): Condition[] {
  const conditions = mergedNodeStatus(context).conditions ?? [];
  if (value === 'ready') return conditions;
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
