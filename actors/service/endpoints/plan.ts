// Plans the Endpoint set of a Service: its own subsets, and the writes that update its EndpointSlices. Pure.

import { sameJson } from '../../../schemas/json.ts';
import {
  type EndpointSlice,
  endpointSliceKind,
  SLICE_CONTROLLER,
} from '../../../schemas/service/endpoint-slice.ts';
import type { Endpoints } from '../../../schemas/service/endpoints.ts';
import type { Service } from '../../../schemas/service/kind.ts';
import { createObject, deleteObject, generatedName, type Write } from '../../resources/index.ts';
import type { ViewEntry } from '../../runtime/index.ts';
import type { Backend } from '../backend.ts';
import {
  endpointsFor,
  groupBackends,
  groupSubsets,
  MIRRORING_CONTROLLER,
  matchesDesired,
  sliceFor,
} from '../desired.ts';
import { type EndpointGroup, planSlices } from '../slices.ts';

/** The writer of Endpoints with this label manages their EndpointSlices too. */
const SKIP_MIRROR = 'endpointslice.kubernetes.io/skip-mirror';

export interface EndpointsContext {
  readonly object: Endpoints;
  /** The selector of its Service: empty when the Service has none, absent until there is a Service. */
  readonly selector?: Readonly<Record<string, string>>;
}

export interface BackendsObserved {
  readonly type: 'backends.observed';
  readonly service: Service;
  readonly backends: readonly Backend[];
  readonly slices: readonly ViewEntry<EndpointSlice>[];
  readonly zoneOf: (node: string) => string | undefined;
  /** Revision of the view. It seeds the names of new slices. */
  readonly revision: number;
  /** The name of the next new slice, in place of a generated one. */
  readonly sliceName?: string;
}

/** Undefined when the Service selects no pods. */
export function podSelectorOf({ spec }: Service): Readonly<Record<string, string>> | undefined {
  return spec?.type !== 'ExternalName' && Object.keys(spec?.selector ?? {}).length > 0
    ? spec!.selector
    : undefined;
}

export function planEndpoints(
  object: Endpoints,
  observed: BackendsObserved,
): EndpointsContext & { readonly writes: Write[] } {
  const { service, backends, slices, zoneOf } = observed;
  const selector = podSelectorOf(service);
  if (!selector) {
    // The user manages the subsets. A Service that loses its selector keeps its last ones.
    const isMirrored =
      service.spec?.type !== 'ExternalName' && object.metadata.labels?.[SKIP_MIRROR] !== 'true';
    const groups = isMirrored ? groupSubsets(object) : [];
    const writes =
      groups.length > 0 ? sliceWrites(observed, MIRRORING_CONTROLLER, groups) : slices.map(deleteObject);
    return { object, selector: {}, writes };
  }
  const writes = sliceWrites(observed, SLICE_CONTROLLER, groupBackends(service, backends, zoneOf));
  const wanted = endpointsFor(service, backends);
  if (matchesDesired(wanted, object, sameJson)) return { object, selector, writes };
  const { annotations: _replaced, generation = 1, ...kept } = object.metadata;
  const metadata = { ...kept, ...wanted.metadata, generation: generation + 1 };
  return { object: { ...wanted, metadata }, selector, writes };
}

function sliceWrites(
  { service, slices, revision, sliceName }: BackendsObserved,
  managedBy: string,
  groups: readonly EndpointGroup[],
): Write[] {
  const sliceIn = ({ record }: ViewEntry<EndpointSlice>) => record.object;
  const plan = planSlices(groups, slices.map(sliceIn));
  const updates = slices.flatMap((entry): Write[] => {
    const slice = sliceIn(entry);
    const { name, uid, finalizers } = slice.metadata;
    if (plan.remove.includes(name)) return [deleteObject(entry)];
    const content = plan.change.get(name) ?? { ports: slice.ports ?? [], endpoints: slice.endpoints };
    const wanted = sliceFor(service, name, managedBy, content);
    if (matchesDesired(wanted, slice, sameJson)) return [];
    const metadata = { ...wanted.metadata, uid, finalizers, resourceVersion: String(entry.revision) };
    return [{ key: entry.key, type: 'object.replace', body: { ...wanted, metadata } }];
  });
  const creations = plan.create.map((content, index) => {
    const name =
      (index === 0 && sliceName) ||
      generatedName(`${service.metadata.name}-`, `${revision}/${index}/${service.metadata.uid}`);
    return createObject(endpointSliceKind, sliceFor(service, name, managedBy, content));
  });
  return [...updates, ...creations];
}
