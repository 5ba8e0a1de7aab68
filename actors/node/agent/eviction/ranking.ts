// Ranks pods for eviction as kubelet does: first by whether usage exceeds requests, then by lowest priority, then by
// the largest usage above requests. Pure.
import type { PodSpec } from '../../../../schemas/pod/pod-spec.ts';
import { isCritical } from '../../../../schemas/pod/qos.ts';
import { quantityOf, type Shortage } from './thresholds.ts';

/** One container's usage and request of the starved resource. */
export interface ContainerShare {
  readonly name: string;
  readonly used: number;
  readonly requested: number;
}

export interface Share {
  readonly uid: string;
  readonly spec: PodSpec;
  readonly used: number;
  readonly requested: number;
  readonly containers: readonly ContainerShare[];
}

/** Sorts pods in eviction order. Node-critical pods are excluded. */
export function ranked(shares: readonly Share[]): Share[] {
  const over = ({ used, requested }: Share) => used - requested;
  return shares
    .filter(({ spec }) => !isCritical(spec))
    .sort(
      (left, right) =>
        Number(over(right) > 0) - Number(over(left) > 0) ||
        (left.spec.priority ?? 0) - (right.spec.priority ?? 0) ||
        over(right) - over(left) ||
        (left.uid < right.uid ? -1 : 1),
    );
}

/** kubelet's eviction message. */
export function messageTo({ containers }: Share, { resource, threshold, available }: Shortage): string {
  const amount = (number: number) => quantityOf(resource, number);
  const greedy = containers
    .filter(({ used, requested }) => used > requested)
    .map(
      ({ name, used, requested }) =>
        ` Container ${name} was using ${amount(used)}, request is ${amount(requested)}, ` +
        `has larger consumption of ${resource}.`,
    );
  const quantity = `Threshold quantity: ${amount(threshold)}, available: ${amount(available)}.`;
  return `The node was low on resource: ${resource}. ${quantity}${greedy.join('')}`;
}
