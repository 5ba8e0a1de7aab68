// Distributes a Service's endpoints over EndpointSlices with as few writes as possible. An endpoint stays in its slice,
// new endpoints fill existing slices, and only the remainder creates new slices. Pure.

import { sameJson } from '../../schemas/json.ts';
import type { Endpoint, EndpointSlice, SlicePort } from '../../schemas/service/endpoint-slice.ts';

/** Maximum number of endpoints in one slice. */
export const SLICE_SIZE = 100;

/** Endpoints that have the same ports. */
export interface EndpointGroup {
  readonly ports: readonly SlicePort[];
  readonly endpoints: readonly Endpoint[];
}

export interface SliceContent {
  readonly ports: readonly SlicePort[];
  readonly endpoints: readonly Endpoint[];
}

export interface SlicePlan {
  /** New content by slice name. Unchanged slices are omitted. */
  readonly change: ReadonlyMap<string, SliceContent>;
  readonly create: readonly SliceContent[];
  /** Names of the slices to delete. */
  readonly remove: readonly string[];
}

type ExistingSlice = Pick<EndpointSlice, 'metadata' | 'endpoints' | 'ports'>;

/** A Service without endpoints has one empty slice. */
const EMPTY_SLICE: SliceContent = { ports: [], endpoints: [] };

export function planSlices(groups: readonly EndpointGroup[], existing: readonly ExistingSlice[]): SlicePlan {
  const change = new Map<string, SliceContent>();
  const create: SliceContent[] = [];
  const filled = new Map<ExistingSlice, Endpoint[]>();
  const unused = new Set([...existing].sort((a, b) => (a.metadata.name < b.metadata.name ? -1 : 1)));
  for (const { ports, endpoints } of groups) {
    const matching = [...unused].filter((slice) => sameJson(slice.ports ?? [], ports));
    for (const slice of matching) unused.delete(slice);
    const unassigned = new Map(endpoints.map((endpoint) => [keyOf(endpoint), endpoint]));
    for (const slice of matching) filled.set(slice, retainedEndpoints(slice, unassigned));
    const rest = [...unassigned.values()];
    for (const slice of fillOrder(matching, filled)) {
      const content = filled.get(slice)!;
      content.push(...rest.splice(0, SLICE_SIZE - content.length));
    }
    while (rest.length > 0) create.push({ ports, endpoints: rest.splice(0, SLICE_SIZE) });
    for (const slice of matching) {
      const content = filled.get(slice)!;
      if (content.length === 0) unused.add(slice);
      else if (!sameJson(content, slice.endpoints))
        change.set(slice.metadata.name, { ports, endpoints: content });
    }
  }
  // Reuse obsolete slices, since deleting one and creating another would leave a moment with neither.
  while (create.length > 0 && unused.size > 0) {
    const content = create.shift()!;
    const slice = sliceToReuse(content, unused);
    unused.delete(slice);
    change.set(slice.metadata.name, content);
  }
  const remove = [...unused];
  const isEmpty = create.length === 0 && remove.length === existing.length;
  if (isEmpty && remove.length === 0) create.push(EMPTY_SLICE);
  else if (isEmpty) {
    const [kept] = remove.splice(0, 1);
    const isAlreadyEmpty = kept!.endpoints.length === 0 && (kept!.ports ?? []).length === 0;
    if (!isAlreadyEmpty) change.set(kept!.metadata.name, EMPTY_SLICE);
  }
  return { change, create, remove: remove.map(({ metadata }) => metadata.name) };
}

/** Prefers a slice that already has some of these endpoints, so that they do not move between slices. */
function sliceToReuse({ endpoints }: SliceContent, slices: ReadonlySet<ExistingSlice>): ExistingSlice {
  const wanted = new Set(endpoints.map(keyOf));
  const all = [...slices];
  return all.find((slice) => slice.endpoints.some((one) => wanted.has(keyOf(one)))) ?? all[0]!;
}

/** Returns the current versions of the endpoints that stay in the slice, and removes them from `unassigned`. */
function retainedEndpoints(slice: ExistingSlice, unassigned: Map<string, Endpoint>): Endpoint[] {
  const retained: Endpoint[] = [];
  for (const endpoint of slice.endpoints) {
    const key = keyOf(endpoint);
    const current = unassigned.get(key);
    if (current === undefined || retained.length >= SLICE_SIZE) continue;
    unassigned.delete(key);
    retained.push(current);
  }
  return retained;
}

/** Orders slices for filling: first those that must be written anyway, then the fullest. */
function fillOrder(
  slices: readonly ExistingSlice[],
  filled: ReadonlyMap<ExistingSlice, Endpoint[]>,
): ExistingSlice[] {
  const isWritten = (slice: ExistingSlice) => !sameJson(filled.get(slice)!, slice.endpoints);
  const lengthOf = (slice: ExistingSlice) => filled.get(slice)!.length;
  return slices
    .map((slice) => ({ slice, isWritten: isWritten(slice) }))
    .sort((a, b) => Number(b.isWritten) - Number(a.isWritten) || lengthOf(b.slice) - lengthOf(a.slice))
    .map(({ slice }) => slice);
}

/** Identifies an endpoint by its pod's UID, so that it keeps its identity when its state changes. */
function keyOf({ targetRef, addresses }: Endpoint): string {
  return targetRef?.uid ?? addresses.join(',');
}
