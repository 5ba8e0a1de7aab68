// The part of a Node's status that clients write: extended resources, their own conditions, and any other field that
// the node's agent does not report. For a Node without an agent, that is the whole status.

import type { NodeStatus } from '../../schemas/node.ts';
import type { NodeContext } from './context.ts';

const RESOURCES = ['capacity', 'allocatable'] as const;

/** The status without the fields that the agent reports. */
export function clientStatusOf({ object, reportedStatus }: NodeContext): NodeStatus | undefined {
  const status = object.status;
  if (!status || !reportedStatus) return status;
  const reported: NodeStatus = reportedStatus;
  const conditions = status.conditions?.filter(
    ({ type }) => !reported.conditions?.some((one) => one.type === type),
  );
  return { ...omit(status, reported), capacity: omit(status.capacity, reported.capacity), conditions };
}

/**
 * Merges the clients' status with the agent's report, which takes precedence. As with kubelet, an extended resource is
 * fully allocatable.
 */
export function mergedNodeStatus({ reportedStatus, clientStatus }: NodeContext): NodeStatus {
  const reported: NodeStatus = reportedStatus ?? {};
  if (!clientStatus) return reported;
  if (!reportedStatus) return { allocatable: clientStatus.capacity, ...clientStatus };
  const { conditions = [] } = reported;
  const added = clientStatus.conditions?.filter(({ type }) => !conditions.some((one) => one.type === type));
  const merged = { ...clientStatus, ...reported, conditions: [...conditions, ...(added ?? [])] };
  for (const field of RESOURCES) merged[field] = { ...clientStatus.capacity, ...reported[field] };
  return merged;
}

function omit<T extends object>(values: T | undefined, keys: object = {}): T {
  return Object.fromEntries(Object.entries(values ?? {}).filter(([key]) => !Object.hasOwn(keys, key))) as T;
}
