// Distributes a Service's endpoints over EndpointSlices with as few writes as possible. An endpoint stays in its slice,
// new endpoints fill existing slices, and only the remainder creates new slices. Pure.

import { sameJson } from '../../schemas/same-json.ts';
import type { Endpoint, EndpointSlice, SlicePort } from '../../schemas/service/endpoint-slice.ts';

/** Maximum number of endpoints in one slice. */
export const SLICE_SIZE = 100;

/** Endpoints that have the same ports. */
export interface Group {
  readonly ports: readonly SlicePort[];
  readonly endpoints: readonly Endpoint[];
}

export interface Content {
  readonly ports: readonly SlicePort[];
  readonly endpoints: readonly Endpoint[];
}

export interface SlicePlan {
  /** New content by slice name. Unchanged slices are omitted. */
  readonly change: ReadonlyMap<string, Content>;
  readonly create: readonly Content[];
  /** Names of the slices to delete. */
  readonly remove: readonly string[];
}

type Known = Pick<EndpointSlice, 'metadata' | 'endpoints' | 'ports'>;

/** A Service without endpoints has one empty slice. */
const NOTHING: Content = { ports: [], endpoints: [] };

export function planSlices(groups: readonly Group[], known: readonly Known[]): SlicePlan {
  const change = new Map<string, Content>();
  const create: Content[] = [];
  const filled = new Map<Known, Endpoint[]>();
  const left = new Set([...known].sort((a, b) => (a.metadata.name < b.metadata.name ? -1 : 1)));
  for (const { ports, endpoints } of groups) {
    const mine = [...left].filter((slice) => sameJson(slice.ports ?? [], ports));
    for (const slice of mine) left.delete(slice);
    const waiting = new Map(endpoints.map((endpoint) => [keyOf(endpoint), endpoint]));
    for (const slice of mine) filled.set(slice, stayingIn(slice, waiting));
    const rest = [...waiting.values()];
    for (const slice of roomiestLast(mine, filled)) {
      const content = filled.get(slice)!;
      content.push(...rest.splice(0, SLICE_SIZE - content.length));
    }
    while (rest.length > 0) create.push({ ports, endpoints: rest.splice(0, SLICE_SIZE) });
    for (const slice of mine) {
      const content = filled.get(slice)!;
      if (content.length === 0) left.add(slice);
      else if (!sameJson(content, slice.endpoints))
        change.set(slice.metadata.name, { ports, endpoints: content });
    }
  }
  // Reuse obsolete slices, since deleting one and creating another would leave a moment with neither.
  while (create.length > 0 && left.size > 0) {
    const content = create.shift()!;
    const slice = nearestTo(content, left);
    left.delete(slice);
    change.set(slice.metadata.name, content);
  }
  const remove = [...left];
  const isEmpty = create.length === 0 && remove.length === known.length;
  if (isEmpty && remove.length === 0) create.push(NOTHING);
  else if (isEmpty) {
    const [kept] = remove.splice(0, 1);
    const isAsWanted = kept!.endpoints.length === 0 && (kept!.ports ?? []).length === 0;
    if (!isAsWanted) change.set(kept!.metadata.name, NOTHING);
  }
  return { change, create, remove: remove.map(({ metadata }) => metadata.name) };
}

/** Prefers a slice that already has some of these endpoints, so that they do not move between slices. */
function nearestTo({ endpoints }: Content, slices: ReadonlySet<Known>): Known {
  const wanted = new Set(endpoints.map(keyOf));
  const all = [...slices];
  return all.find((slice) => slice.endpoints.some((one) => wanted.has(keyOf(one)))) ?? all[0]!;
}

/** Returns the current versions of the endpoints that stay in the slice, and removes them from `unassigned`. */
function stayingIn(slice: Known, waiting: Map<string, Endpoint>): Endpoint[] {
  const staying: Endpoint[] = [];
  for (const endpoint of slice.endpoints) {
    const key = keyOf(endpoint);
    const now = waiting.get(key);
    if (now === undefined || staying.length >= SLICE_SIZE) continue;
    waiting.delete(key);
    staying.push(now);
  }
  return staying;
}

/** Orders slices for filling: first those that must be written anyway, then the fullest. */
function roomiestLast(slices: readonly Known[], filled: ReadonlyMap<Known, Endpoint[]>): Known[] {
  const isWritten = (slice: Known) => !sameJson(filled.get(slice)!, slice.endpoints);
  const lengthOf = (slice: Known) => filled.get(slice)!.length;
  return slices
    .map((slice) => ({ slice, isWritten: isWritten(slice) }))
    .sort((a, b) => Number(b.isWritten) - Number(a.isWritten) || lengthOf(b.slice) - lengthOf(a.slice))
    .map(({ slice }) => slice);
}

/** Identifies an endpoint by its pod's UID, so that it keeps its identity when its state changes. */
function keyOf({ targetRef, addresses }: Endpoint): string {
  return targetRef?.uid ?? addresses.join(',');
}
