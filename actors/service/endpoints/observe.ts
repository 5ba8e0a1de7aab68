// Watches for an Endpoint set: its Service, the selected pods, their nodes' zones and heartbeats, and its
// EndpointSlices.

import type { AnyEventObject } from 'xstate';
import { type ActorId, idOfKey, keyOf } from '../../../messaging/identity.ts';
import { nodeKind } from '../../../schemas/node.ts';
import { type Pod, podKind } from '../../../schemas/pod/kind.ts';
import type { Selector } from '../../../schemas/selector.ts';
import {
  type EndpointSlice,
  endpointSliceKind,
  MANAGED_BY,
  SERVICE_NAME,
  SLICE_CONTROLLER,
} from '../../../schemas/service/endpoint-slice.ts';
import type { Endpoints } from '../../../schemas/service/endpoints.ts';
import { serviceKind } from '../../../schemas/service/kind.ts';
import { stateOf } from '../../machines/index.ts';
import { lateNodesOf } from '../../node/late-nodes.ts';
import {
  deleteObject,
  type MappedWatch,
  type ObserveScope,
  outdated,
  type ReferenceWatch,
  type SelectorWatch,
  summarize,
  ViewIndex,
  type Watch,
} from '../../resources/index.ts';
import type { View, ViewEntry } from '../../runtime/index.ts';
import { backendOf, withoutLateNodes } from '../backend.ts';
import { ENDPOINTS_MANAGED_BY, MIRRORING_CONTROLLER } from '../desired.ts';
import { type BackendsObserved, type EndpointsContext, podSelectorOf } from './plan.ts';

const backendSummary = summarize(({ record }: ViewEntry<Pod>) => backendOf(record.object));
const zoneSummary = summarize(({ record }) => record.object.metadata.labels?.['topology.kubernetes.io/zone']);
const labelsSummary = summarize(({ record }) => record.object.metadata.labels ?? {});

/** The Service that a slice names, if it names one. */
function serviceOfSlice(slice: ViewEntry): Pick<ActorId, 'namespace' | 'name'>[] {
  const name = labelsSummary(slice)[SERVICE_NAME];
  return name ? [{ namespace: idOfKey(slice.key).namespace, name }] : [];
}

const slicesByService = new ViewIndex(endpointSliceKind.plural, (slice) =>
  serviceOfSlice(slice).map(({ namespace, name }) => `${namespace}/${name}`),
);
const slicesByNode = new ViewIndex(endpointSliceKind.plural, ({ record }) => [
  ...new Set(record.object.endpoints.flatMap(({ nodeName }) => nodeName ?? [])),
]);

/** All slices of a Service, including those of other controllers. */
export function slicesOf(view: View, { namespace, name }: ActorId): ViewEntry<EndpointSlice>[] {
  return [...slicesByService.get(view, `${namespace}/${name}`).values()];
}

export function isManaged(slice: ViewEntry): boolean {
  return [SLICE_CONTROLLER, MIRRORING_CONTROLLER].includes(labelsSummary(slice)[MANAGED_BY] ?? '');
}

function selectorFor(labels: EndpointsContext['selector'] = {}): Selector | undefined {
  const requirements = Object.entries(labels).map(([key, value]) => ({
    key,
    operator: '=' as const,
    values: [value],
  }));
  return requirements.length > 0 ? { requirements } : undefined;
}

/** Maps a slice by its service-name label, since its owner reference points to the Service, as in Kubernetes. */
export const sliceWatch: MappedWatch = {
  kind: endpointSliceKind,
  actors: (_slice, { entry }) => serviceOfSlice(entry),
};
const serviceWatch: ReferenceWatch<Endpoints, 'services'> = {
  kind: serviceKind,
  references: ({ metadata }) => [metadata.name],
};
const podWatch: SelectorWatch<Endpoints, 'pods'> = {
  kind: podKind,
  selector: (_endpoints, { record }) => selectorFor(stateOf(record).context.selector),
  filter: (pod) => backendSummary(pod) !== undefined,
  summary: backendSummary,
};
const zoneWatch: MappedWatch = {
  kind: nodeKind,
  summary: zoneSummary,
  actors: ({ metadata }, { entry, view }) =>
    zoneSummary(entry) === undefined
      ? []
      : [...slicesByNode.get(view, metadata.name).values()].flatMap(serviceOfSlice),
};

const lateWatch: Watch = {
  source: ({ view }, notify) =>
    lateNodesOf(view).onChange((node, change) => {
      if (change !== 'late') return;
      for (const service of [...slicesByNode.get(view, node).values()].flatMap(serviceOfSlice))
        notify(keyOf({ ...service, plural: 'endpoints' }));
    }),
};

export const WATCHES: readonly Watch[] = [serviceWatch, podWatch, sliceWatch, zoneWatch, lateWatch];

/** Programs read the slice of the `kubernetes` Service by that name. */
function fixedSliceName(id: ActorId, view: View): string | undefined {
  if (id.namespace !== 'default' || id.name !== 'kubernetes') return undefined;
  return view.get(keyOf({ ...id, plural: endpointSliceKind.plural })) ? undefined : id.name;
}

export function observeBackends({
  self,
  context,
  view,
  watched,
}: ObserveScope<EndpointsContext>): AnyEventObject | undefined {
  const service = watched(serviceWatch)[0]?.record.object;
  const slices = slicesOf(view, self).filter(isManaged);
  if (!service || service.metadata.deletionTimestamp) {
    // Endpoints that a user created before their Service wait for it.
    const hadService = service ?? context.selector ?? context.object.metadata.labels?.[ENDPOINTS_MANAGED_BY];
    return outdated(slices.map(deleteObject)) ?? (hadService ? { type: 'object.delete' } : undefined);
  }
  const selector = selectorFor(podSelectorOf(service));
  const pods = selector
    ? watched(podWatch, selector).sort((left, right) => (left.key < right.key ? -1 : 1))
    : [];
  const zoneOf = (name: string) => {
    const node = view.get(keyOf({ plural: nodeKind.plural, namespace: '', name }));
    return node && zoneSummary(node);
  };
  const lateNodes = lateNodesOf(view);
  const selected = pods.map((pod) => backendSummary(pod)!);
  const backends = withoutLateNodes(service, selected, (node) => lateNodes.isLate(node));
  return {
    type: 'backends.observed',
    service,
    backends,
    slices,
    zoneOf,
    revision: view.revision,
    sliceName: fixedSliceName(self, view),
  } satisfies BackendsObserved;
}
