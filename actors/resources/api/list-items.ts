// Encodes the objects of a page of a list, in slices, so that a large page does not block the host.
import { encode } from '../../../messaging/envelope.ts';
import { asServed, type Kind } from '../../../schemas/kind.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { LARGE_BYTES } from '../../flow-control/flow-control.ts';
import type { Pace } from '../../flow-control/pacer.ts';
import type { ViewEntry } from '../../runtime/index.ts';
import { presentRecord } from '../definition/stored-objects.ts';
import { withImpliedManager } from '../verbs/ownership/update.ts';
import { storedJson } from './stored-object.ts';

/** The bytes that a list adds to each object: its resourceVersion and a comma. */
export const ITEM_BYTES = 48;
/** The bytes that are encoded without looking at the clock. */
const PIECE_BYTES = 16 * 1024;
/** The most that is cached for one large object, in addition to its record. */
const MAX_CACHED_BYTES = 4 * 1024;

export interface ItemOptions {
  /** A page always has at least one object, even if it exceeds this size. */
  readonly maxBytes: number;
  /** A gateway's objects must have `managedFields`. */
  readonly forGateway: boolean;
  readonly pace: Pace;
}

/** An object, or the parts of its JSON. */
export type PageItem = KubeObject | Uint8Array[];

/** A large object is one piece of work, so its parts are kept. Nearly all of them are views of its record. */
const gatewayParts = new WeakMap<ViewEntry, Uint8Array[]>();

/** Returns the items of the first entries, as many as fit in the page. */
export async function encodeItems(
  entries: readonly ViewEntry[],
  kind: Kind,
  request: ItemOptions,
): Promise<PageItem[]> {
  const items: PageItem[] = [];
  let bytes = 0;
  const encodePiece = (): boolean => {
    for (const end = bytes + PIECE_BYTES; bytes < end; ) {
      const entry = entries[items.length];
      if (!entry) return false;
      const { item, itemBytes } = itemOf(entry, kind, request);
      entry.compact();
      bytes += Math.max(entry.sizeBytes, itemBytes) + ITEM_BYTES;
      if (bytes > request.maxBytes && items.length > 0) return false;
      items.push(item);
    }
    return true;
  };
  while (await request.pace(encodePiece));
  return items;
}

/** Defaults and implied `managedFields` can make an object larger than its record. */
function itemOf(entry: ViewEntry, kind: Kind, { forGateway, maxBytes }: ItemOptions) {
  const parts =
    forGateway && entry.sizeBytes >= LARGE_BYTES
      ? largeParts(entry, kind)
      : storedJson(entry, kind, forGateway);
  const partsBytes = parts?.reduce((sum, { length }) => sum + length, 0) ?? 0;
  if (parts && (!forGateway || partsBytes <= maxBytes)) return { item: parts, itemBytes: partsBytes };
  const object = asServed(presentRecord(entry.record, entry.revision), kind);
  const json = encode(forGateway && !kind.convertAll ? withImpliedManager(object, kind) : object);
  // An object that exceeds a page may have to be sent without its implied `managedFields`.
  return { item: kind.convertAll || json.length > maxBytes ? object : [json], itemBytes: json.length };
}

function largeParts(entry: ViewEntry, kind: Kind): Uint8Array[] | undefined {
  if (kind.onRead || kind.convertAll) return undefined;
  const parts = gatewayParts.get(entry) ?? storedJson(entry, kind, true) ?? withImpliedFields(entry, kind);
  if (parts) gatewayParts.set(entry, parts);
  return parts;
}

function withImpliedFields(entry: ViewEntry, kind: Kind): Uint8Array[] | undefined {
  const [start, ...rest] = storedJson(entry, kind, false) ?? [];
  if (!start || 'managedFields' in entry.record.object.metadata) return undefined;
  const { managedFields } = withImpliedManager(entry.record.object, kind).metadata;
  const field = Buffer.from(managedFields ? `,"managedFields":${JSON.stringify(managedFields)}` : '');
  // The first part ends inside `metadata`.
  return field.length <= MAX_CACHED_BYTES ? [start, field, ...rest] : undefined;
}
