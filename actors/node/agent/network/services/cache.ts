// The format of the file in which an agent saves the last known Services and EndpointSlices. Pure.
import { decode, encode } from '../../../../../messaging/envelope.ts';
import type { KubeObject } from '../../../../../schemas/object.ts';
import type { ServiceView } from '../../../ports/services.ts';
import { PLURALS, type ServicePlural, ServiceTable } from './table.ts';

export const CACHE_FILE = 'services.json';

export function encodeCache(table: ServiceTable): Uint8Array {
  return encode(Object.fromEntries(PLURALS.map((plural) => [plural, table.all(plural)])));
}

/** Throws if the content is malformed. */
export function* cachedObjects(content: Uint8Array): Iterable<[ServicePlural, KubeObject]> {
  const cached = decode(content) as Record<ServicePlural, KubeObject[]>;
  for (const plural of PLURALS) for (const object of cached[plural]) yield [plural, object];
}

/** A view that never changes. Without content, it has not synced. */
export function cachedView(content: Uint8Array | undefined): Omit<ServiceView, 'waitForSync'> {
  const table = new ServiceTable();
  for (const [plural, object] of content ? cachedObjects(content) : []) table.set(plural, object);
  return {
    hasSynced: content !== undefined,
    keys: () => table.keys(),
    service: (key) => table.service(key),
    slices: (key) => table.slicesOf(key),
    onChange: () => () => {},
  };
}
