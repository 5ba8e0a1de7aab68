// The inputs of a Service's reconcile: its load balancer and the existence of its Endpoint set. The `kubernetes`
// Service also frees the cluster's leaked IPs and ports.
import { idOfKey, keyOf } from '../../messaging/identity.ts';
import { endpointsKind } from '../../schemas/service/endpoints.ts';
import type { Service } from '../../schemas/service/kind.ts';
import {
  createObject,
  deleteObject,
  type Observe,
  outdated,
  type Watch,
  type Write,
} from '../resources/index.ts';
import type { View, ViewEntry } from '../runtime/index.ts';
import { endpointsFor } from './desired.ts';
import { isManaged, slicesOf, sliceWatch } from './endpoints/observe.ts';
import { podSelectorOf } from './endpoints/plan.ts';
import { KUBERNETES_SERVICE_KEY } from './kubernetes-service.ts';
import { leaks } from './leak-detector.ts';
import { usesBuiltInBalancer } from './load-balancer/assignment.ts';
import { BALANCER_WATCHES, observeBalancer } from './load-balancer/observe.ts';
import type { ServiceContext } from './machine.ts';

export const WATCHES: readonly Watch[] = [
  { kind: endpointsKind, references: ({ metadata }) => [metadata.name], summary: () => 'exists' },
  sliceWatch,
  ...BALANCER_WATCHES,
  leaks,
];

export function needsReconcile({ key, record: { object } }: ViewEntry, view: View): boolean {
  return (
    key === KUBERNETES_SERVICE_KEY ||
    usesBuiltInBalancer(object.spec) ||
    endpointWrites(key, object, view).length > 0
  );
}

export function observeService(network: string, defaultPool?: string): Observe<ServiceContext> {
  return (scope) => {
    const { self, context, view } = scope;
    const leaked = keyOf(self) === KUBERNETES_SERVICE_KEY ? leaks.of(view).due() : [];
    if (leaked.length > 0) return { type: 'service.leaked', leaked };
    return (
      observeBalancer(scope, network, defaultPool) ??
      outdated(endpointWrites(keyOf(self), context.object, view))
    );
  };
}

/** Once the Endpoint set exists, it manages the slices. */
function endpointWrites(key: string, service: Service, view: View): Write[] {
  const id = idOfKey(key);
  if (view.get(keyOf({ ...id, plural: endpointsKind.plural }))) return [];
  if (podSelectorOf(service)) return [createObject(endpointsKind, endpointsFor(service, []))];
  return slicesOf(view, id).filter(isManaged).map(deleteObject);
}
