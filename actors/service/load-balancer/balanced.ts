// What a Service of type LoadBalancer has of its load balancer, and how users see it. Another load balancer than the
// built-in one is named by the class of the Service, and writes its status itself. Pure.
import * as t from 'io-ts';
import type { Findings } from '../../../schemas/findings.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Service } from '../../../schemas/service/kind.ts';
import type { ServiceSpec } from '../../../schemas/service/spec.ts';
import { timestamp } from '../../../schemas/time.ts';

/** The class of the built-in load balancer, which also serves those without a class. */
export const BALANCER_CLASS = 'troupe.dev/pool';
export const ASSIGNED = 'LoadBalancerAssigned';

export const Balanced = t.intersection(
  [
    t.type({}),
    t.partial({
      /** Where it is reached from outside. */
      address: t.string,
      /** Which node is to answer for that address. */
      node: t.string,
      /** Why it has none, or what is wrong though it keeps the one it has, in words. */
      problem: t.string,
    }),
  ],
  'Balanced',
);
export type Balanced = t.TypeOf<typeof Balanced>;

/** As a Service keeps it: since when it has an address, or none. */
export interface KeptBalanced extends Balanced {
  readonly since: number;
}

/** True for a Service that the built-in load balancer serves. */
export function isBalanced(spec: ServiceSpec | undefined): boolean {
  if (spec?.type !== 'LoadBalancer') return false;
  return spec.loadBalancerClass === undefined || spec.loadBalancerClass === BALANCER_CLASS;
}

/** What changes of it that users should hear of. */
export function isNews(before: Balanced | undefined, now: Balanced): boolean {
  return before?.address !== now.address || before?.problem !== now.problem;
}

/** Kubernetes' own words for both. */
export function occurrenceFor({ address, problem }: Balanced) {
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

export function serviceStatus(object: Service, balanced: KeptBalanced | undefined): Record<string, unknown> {
  const { spec, status = {} } = object;
  const { conditions = [], loadBalancer, ...rest } = status;
  if (spec?.type === 'LoadBalancer' && !isBalanced(spec)) return { loadBalancer: {}, ...status };
  const others = conditions.filter(({ type }) => type !== ASSIGNED);
  const { address, node } = balanced ?? {};
  const given = {
    ...(address !== undefined && { ingress: [{ ip: address, ipMode: 'VIP' }] }),
    ...(node !== undefined && { announcedBy: node }),
  };
  const own = balanced ? [conditionFor(balanced)] : [];
  const all = [...others, ...own];
  return { ...rest, ...(all.length > 0 && { conditions: all }), loadBalancer: given };
}

function conditionFor({ address, node, problem, since }: KeptBalanced) {
  const lastTransitionTime = timestamp(since);
  const base = { type: ASSIGNED, status: address === undefined ? 'False' : 'True', lastTransitionTime };
  if (address === undefined) return { ...base, reason: 'NotAssigned', message: problem ?? '' };
  const who = node === undefined ? 'no node can announce it' : `announced by node ${node}`;
  const message = [address, who, ...(problem === undefined ? [] : [problem])].join('; ');
  return { ...base, reason: node === undefined ? 'NoNode' : 'Assigned', message };
}

/** What users may write of a status: nothing but what a load balancer of another class gives. */
export function checkServiceStatus(after: KubeObject, findings: Findings): void {
  const { spec } = after as Service;
  if (spec?.type !== 'LoadBalancer') {
    findings.forbidden('status.loadBalancer', 'may only be used when `spec.type` is "LoadBalancer"');
  } else if (isBalanced(spec)) {
    const other = 'an external load balancer may set it only on Services with its spec.loadBalancerClass';
    findings.forbidden('status.loadBalancer', `is set by the cluster; ${other}`);
  }
}
