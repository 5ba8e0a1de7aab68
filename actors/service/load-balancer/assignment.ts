// The load balancer assignment of a LoadBalancer Service, and the status derived from it. A Service selects an external
// load balancer with `loadBalancerClass`; that load balancer then writes the status itself. Pure.
import * as t from 'io-ts';
import type { Findings } from '../../../schemas/findings.ts';
import { ADDRESS_MOVED, ASSIGNED } from '../../../schemas/service/address-moves.ts';
import type { Service } from '../../../schemas/service/kind.ts';
import type { ServiceSpec } from '../../../schemas/service/spec.ts';
import { timestamp } from '../../../schemas/time.ts';
import { type AddressMove, moveCondition } from './moves.ts';

/** The class of the built-in load balancer, which also serves Services without a class. */
export const BALANCER_CLASS = 'troupe.dev/pool';

export const BalancerAssignment = t.intersection(
  [
    t.type({}),
    t.partial({
      /** The external IP. */
      address: t.string,
      /** The node that announces the IP. */
      node: t.string,
      /** Why the Service has no IP, or a configuration error that does not affect its current IP. */
      problem: t.string,
    }),
  ],
  'Balanced',
);
export type BalancerAssignment = t.TypeOf<typeof BalancerAssignment>;

/** The stored assignment, with the time at which the Service last gained or lost its IP. */
export interface StoredAssignment extends BalancerAssignment {
  readonly since: number;
}

/** True for a Service that the built-in load balancer serves. */
export function usesBuiltInBalancer(spec: ServiceSpec | undefined): boolean {
  if (spec?.type !== 'LoadBalancer') return false;
  return spec.loadBalancerClass === undefined || spec.loadBalancerClass === BALANCER_CLASS;
}

/** True when the change must be reported with an Event and a fact. */
export function hasAssignmentChanged(
  before: BalancerAssignment | undefined,
  now: BalancerAssignment,
): boolean {
  return before?.address !== now.address || before?.problem !== now.problem;
}

/** Returns the Event for an assignment or a failure, with Kubernetes' reasons and messages. */
export function loadBalancerEvent({ address, problem }: BalancerAssignment) {
  if (problem === undefined) {
    return {
      type: 'Normal',
      reason: 'EnsuredLoadBalancer',
      message: `Ensured load balancer: ${address}`,
    } as const;
  }
  const message = `Error syncing load balancer: failed to ensure load balancer: ${problem}`;
  return { type: 'Warning', reason: 'SyncLoadBalancerFailed', message } as const;
}

export function serviceStatus(
  object: Service,
  assignment: StoredAssignment | undefined,
  lastMove?: AddressMove,
): Record<string, unknown> {
  const { spec, status = {} } = object;
  const { conditions = [], loadBalancer, ...rest } = status;
  if (spec?.type === 'LoadBalancer' && !usesBuiltInBalancer(spec)) return { loadBalancer: {}, ...status };
  const others = conditions.filter(({ type }) => type !== ASSIGNED && type !== ADDRESS_MOVED);
  const { address, node } = assignment ?? {};
  const assigned = {
    ...(address !== undefined && { ingress: [{ ip: address, ipMode: 'VIP' }] }),
    ...(node !== undefined && { announcedBy: node }),
  };
  const own = assignment ? [conditionFor(assignment)] : [];
  const moved = lastMove && lastMove.address === address ? [moveCondition(lastMove)] : [];
  const all = [...others, ...own, ...moved];
  return { ...rest, ...(all.length > 0 && { conditions: all }), loadBalancer: assigned };
}

function conditionFor({ address, node, problem, since }: StoredAssignment) {
  const lastTransitionTime = timestamp(since);
  const base = { type: ASSIGNED, status: address === undefined ? 'False' : 'True', lastTransitionTime };
  if (address === undefined) return { ...base, reason: 'NotAssigned', message: problem ?? '' };
  const announcer = node === undefined ? 'no node can announce it' : `announced by node ${node}`;
  const message = [address, announcer, ...(problem === undefined ? [] : [problem])].join('; ');
  return { ...base, reason: node === undefined ? 'NoNode' : 'Assigned', message };
}

/** Rejects a status update unless the Service uses an external load balancer class. */
export function checkServiceStatus(after: Service, findings: Findings): void {
  const { spec } = after;
  if (spec?.type !== 'LoadBalancer') {
    findings.forbidden('status.loadBalancer', 'may only be used when `spec.type` is "LoadBalancer"');
  } else if (usesBuiltInBalancer(spec)) {
    const other = 'an external load balancer may set it only on Services with its spec.loadBalancerClass';
    findings.forbidden('status.loadBalancer', `is set by the cluster; ${other}`);
  }
}
