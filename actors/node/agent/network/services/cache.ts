// The format of the file in which an agent saves the last known Services and EndpointSlices. Pure.
import { decode, encode } from '../../../../../messaging/envelope.ts';
import type { KubeObject } from '../../../../../schemas/object.ts';
import { PLURALS, type ServicePlural, type ServiceTable } from './table.ts';

export const CACHE_FILE = 'services.json';

export function encodeCache(table: ServiceTable): Uint8Array {
  return encode(Object.fromEntries(PLURALS.map((plural) => [plural, table.all(plural)])));
}

/** Throws if the content is malformed. */
export function* cachedObjects(content: Uint8Array): Iterable<[ServicePlural, KubeObject]> {
  const cached = decode(content) as Record<ServicePlural, KubeObject[]>;
  for (const plural of PLURALS) for (const object of cached[plural]) yield [plural, object];
}
