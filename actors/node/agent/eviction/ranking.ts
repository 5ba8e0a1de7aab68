// Ranks pods for eviction as kubelet does: first by whether usage exceeds requests, then by lowest priority, then by
// the largest usage above requests. Pure.
import type { PodSpec } from '../../../../schemas/pod/pod-spec.ts';
import { isCritical } from '../../../../schemas/pod/qos.ts';
import { quantityOf, type Shortage } from './thresholds.ts';

/** One container's usage and request of the starved resource. */
export interface ContainerConsumption {
  readonly name: string;
  readonly used: number;
  readonly requested: number;
}

export interface PodConsumption {
  readonly uid: string;
  readonly spec: PodSpec;
  readonly used: number;
  readonly requested: number;
  readonly containers: readonly ContainerConsumption[];
  /** The part of `used` that is in deleted files which are still open or mapped. */
  readonly deletedBytes?: number;
}

/** Sorts pods in eviction order. Node-critical pods are excluded. */
export function rankForEviction(pods: readonly PodConsumption[]): PodConsumption[] {
  const excess = ({ used, requested }: PodConsumption) => used - requested;
  return pods
    .filter(({ spec }) => !isCritical(spec))
    .sort(
      (left, right) =>
        Number(excess(right) > 0) - Number(excess(left) > 0) ||
        (left.spec.priority ?? 0) - (right.spec.priority ?? 0) ||
        excess(right) - excess(left) ||
        (left.uid < right.uid ? -1 : 1),
    );
}

/** kubelet's eviction message, and the size of any deleted files, which du would not show the user. */
export function evictionMessage(
  { containers, deletedBytes }: PodConsumption,
  { resource, threshold, available }: Shortage,
): string {
  const amount = (number: number) => quantityOf(resource, number);
  const overRequest = containers
    .filter(({ used, requested }) => used > requested)
    .map(
      ({ name, used, requested }) =>
        ` Container ${name} was using ${amount(used)}, request is ${amount(requested)}, ` +
        `has larger consumption of ${resource}.`,
    );
  const quantity = `Threshold quantity: ${amount(threshold)}, available: ${amount(available)}.`;
  const deleted = deletedBytes ? ` The pod kept ${amount(deletedBytes)} of deleted files open.` : '';
  return `The node was low on resource: ${resource}. ${quantity}${overRequest.join('')}${deleted}`;
}
