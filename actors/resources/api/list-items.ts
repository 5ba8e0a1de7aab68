// Encodes the objects of a page of a list, in slices, so that a large page does not block the host.
import { type BatchForm, metadataOnly } from '../../../messaging/batch-form.ts';
import { encode, encodeText } from '../../../messaging/envelope.ts';
import { asServed, type Kind } from '../../../schemas/kind.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Pace } from '../../flow-control/pacer.ts';
import type { ViewEntry } from '../../runtime/index.ts';
import { presentRecord } from '../definition/stored-objects.ts';
import { withImpliedManager } from '../verbs/ownership/update.ts';
import { storedJson } from './stored-object.ts';

/** The bytes that a list adds to each object: its resourceVersion and a comma. */
export const ITEM_BYTES = 48;
/** The bytes that are encoded without looking at the clock. */
const PIECE_BYTES = 16 * 1024;

export interface ItemOptions {
  /** A page always has at least one object, even if it exceeds this size. */
  readonly maxBytes: number;
  /** Set for a gateway, whose objects must have `managedFields`. */
  readonly form: BatchForm | undefined;
  readonly pace: Pace;
}

/** An object, or the parts of its JSON. */
export type PageItem = KubeObject | Uint8Array[];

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
function itemOf(entry: ViewEntry, kind: Kind, { form, maxBytes }: ItemOptions) {
  const parts = storedJson(entry, kind, form);
  const partsBytes = parts?.reduce((sum, { length }) => sum + length, 0) ?? 0;
  if (parts && (!form || partsBytes <= maxBytes)) return { item: parts, itemBytes: partsBytes };
  const object = asServed(presentRecord(entry.record, entry.revision), kind);
  const json = form && !kind.convertAll ? encodeInForm(object, kind, form) : encode(object);
  // An object that exceeds a page may have to be sent without its implied `managedFields`.
  return { item: kind.convertAll || json.length > maxBytes ? object : [json], itemBytes: json.length };
}

/** The object as a gateway sends it. The rows of a Table have no implied `managedFields`. */
export function encodeInForm(object: KubeObject, kind: Kind, { isMetadata, isRows }: BatchForm): Uint8Array {
  if (isRows) return encodeText(`${JSON.stringify(metadataOnly(object))}\n${JSON.stringify(object)}`);
  const whole = withImpliedManager(object, kind);
  return encode(isMetadata ? metadataOnly(whole) : whole);
}
