// Whom a machine that is short of something lets go of first, as kubelet ranks its pods: who uses more than it asked
// for, then who has the lower priority, then who uses the most beyond what it asked for. Pure.
import type { PodSpec } from '../../../../schemas/pod/pod-spec.ts';
import { isCritical } from '../../../../schemas/pod/qos.ts';
import { quantityOf, type Shortage } from './thresholds.ts';

/** What one container has of what is short. */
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

/** Those who may be let go of, the first one first. A pod that the node itself needs is not among them. */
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

/** kubelet's words to the pod that has to go. */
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
