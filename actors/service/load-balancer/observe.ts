// Watches for a LoadBalancer Service: the address pool, the allocated IPs and the nodes that can announce one.
//
// `balanced` is the Service's stored load balancer assignment, and `service.balanced` changes it.
import { idOfKey, keyOf } from '../../../messaging/identity.ts';
import { configMapKind } from '../../../schemas/config-map.ts';
import { sameJson } from '../../../schemas/json.ts';
import { nodeKind } from '../../../schemas/node.ts';
import { isReadyAndNotTerminating } from '../../../schemas/service/endpoint-slice.ts';
import { serviceKind } from '../../../schemas/service/kind.ts';
import { lateNodesOf } from '../../node/late-nodes.ts';
import { type ObserveScope, ViewIndex, type Watch } from '../../resources/index.ts';
import type { View } from '../../runtime/index.ts';
import { ALLOCATION_PLURALS, allocationKey, allocationSpecOf, isSameService } from '../allocation-records.ts';
import { slicesOf } from '../endpoints/observe.ts';
import type { ServiceEvent } from '../events.ts';
import type { ServiceContext } from '../machine.ts';
import { type BalancerAssignment, usesBuiltInBalancer } from './assignment.ts';
import { defaultConfig, POOL_KEY, readPoolConfig } from './config.ts';
import type { MoveReason } from './moves.ts';
import { mayAnnounce } from './nodes.ts';
import { planAddress, planAnnouncer } from './plan.ts';

/** Delay before a failed allocation is retried. */
const RETRY_MS = 1_000;

const balancedServices = new ViewIndex(serviceKind.plural, ({ record }) =>
  usesBuiltInBalancer(record.object.spec) ? ['all'] : [],
);
const balancedServiceKeys = (view: View) => [...balancedServices.get(view, 'all').keys()];

export const BALANCER_WATCHES: readonly Watch[] = [
  { kind: configMapKind, references: ({ spec }) => (usesBuiltInBalancer(spec) ? [idOfKey(POOL_KEY)] : []) },
  {
    kind: nodeKind,
    summary: mayAnnounce,
    actors: (_node, { view }) => balancedServiceKeys(view).map(idOfKey),
  },
  {
    source: ({ view }, notify) =>
      view.onEach([ALLOCATION_PLURALS.balancer], ({ now }) => {
        if (!now) for (const key of balancedServiceKeys(view)) notify(key);
      }),
  },
  {
    source: ({ view }, notify) =>
      lateNodesOf(view).onChange(() => {
        for (const key of balancedServiceKeys(view)) notify(key);
      }),
  },
];

/** `network` is the Service CIDR, which the pool must not overlap. */
export function observeBalancer(
  scope: ObserveScope<ServiceContext>,
  network: string,
  defaultPool?: string,
): ServiceEvent | undefined {
  const { self, context, view } = scope;
  if (!usesBuiltInBalancer(context.object.spec)) return undefined;
  const { since: _since, ...current } = context.balanced ?? { since: 0 };
  const isFree = (address: string) => {
    const entry = view.get(allocationKey('balancer', address));
    return !entry || isSameService(allocationSpecOf(entry.record), { ...self, service: self.name, uid: '' });
  };
  const config = view.get(POOL_KEY)?.record.object ?? defaultConfig(defaultPool, current.address);
  const plan = planAddress(context.object, current.address, readPoolConfig(config, network), isFree);
  const announcerOf = (addresses: readonly string[], node?: string) =>
    planAnnouncer(keyOf(self), { addresses, node }, eligibleNodes(scope), lateNodesOf(view));
  if ('allocate' in plan) {
    scope.requeueIn(RETRY_MS);
    return {
      type: 'service.addressesFree',
      addresses: plan.allocate,
      node: announcerOf(plan.allocate),
    };
  }
  const retained = 'retain' in plan && {
    address: plan.retain,
    node: announcerOf([plan.retain], current.node),
  };
  const desired: BalancerAssignment = { ...retained, problem: plan.problem };
  if (sameJson(current, desired)) return undefined;
  const left = current.node === desired.node ? undefined : current.node;
  return { type: 'service.balanced', balanced: desired, ...(left && { reason: moveReason(view, left) }) };
}

function moveReason(view: View, name: string): MoveReason {
  const node = view.get(keyOf({ plural: nodeKind.plural, namespace: '', name }));
  if (!node || !mayAnnounce(node)) return 'NodeUnavailable';
  return lateNodesOf(view).isLate(name) ? 'NodeLate' : 'NoLocalEndpoint';
}

/** Returns the nodes that can announce the IP. With `externalTrafficPolicy: Local`, they must have a ready endpoint. */
function eligibleNodes({ self, context, view }: ObserveScope<ServiceContext>): ReadonlySet<string> {
  const eligible = [...view.all(nodeKind.plural)].filter(mayAnnounce).map(({ key }) => idOfKey(key).name);
  if (context.object.spec?.externalTrafficPolicy !== 'Local') return new Set(eligible);
  const endpoints = slicesOf(view, self).flatMap(({ record }) => record.object.endpoints);
  const local = new Set(endpoints.filter(isReadyAndNotTerminating).map(({ nodeName }) => nodeName));
  return new Set(eligible.filter((node) => local.has(node)));
}
