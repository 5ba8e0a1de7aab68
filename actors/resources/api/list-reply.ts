// Encodes a page of a list. A batch is the form that a gateway forwards without decoding it.
import { encode, encodeText, HEADER } from '../../../messaging/envelope.ts';
import type { Kind } from '../../../schemas/kinds.ts';
import { withImpliedManager } from '../verbs/ownership/update.ts';
import type { PageItem } from './list-items.ts';
import type { ApiReply } from './reads.ts';

const HEADERS_BYTES = 4_096;
const [COMMA, OPEN, CLOSE, CLOSE_LIST] = [
  encodeText(','),
  encodeText('['),
  encodeText(']'),
  encodeText(']}'),
];

export function asList(page: ApiReply): ApiReply {
  const { items, ...list } = page.value as { items: PageItem[] };
  const start = encode({ ...list, items: [] }).subarray(0, -CLOSE_LIST.length);
  return { value: undefined, data: joined(start, items, CLOSE_LIST), headers: page.headers };
}

/** Returns a list if the page would not fit in a message with its implied `managedFields`. */
export function asBatch(page: ApiReply, kind: Kind, maxPayloadBytes: number): ApiReply {
  const { metadata, items } = page.value as { metadata: object; items: PageItem[] };
  const complete = items.map((item) => (Array.isArray(item) ? item : withImpliedManager(item, kind)));
  const data = joined(OPEN, complete, CLOSE);
  if (data.length > maxPayloadBytes - HEADERS_BYTES) return asList(page);
  return { value: undefined, data, headers: { ...page.headers, [HEADER.batch]: JSON.stringify(metadata) } };
}

function joined(start: Uint8Array, items: readonly PageItem[], end: Uint8Array): Uint8Array {
  const parts = [start];
  for (const item of items) {
    if (parts.length > 1) parts.push(COMMA);
    if (Array.isArray(item)) parts.push(...item);
    else parts.push(encode(item));
  }
  parts.push(end);
  return Buffer.concat(parts);
}
