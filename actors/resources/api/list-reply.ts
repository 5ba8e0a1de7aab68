// Encodes a page of a list. A batch is the form that a gateway forwards without decoding it.
import { type BatchForm, formName } from '../../../messaging/batch-form.ts';
import { encode, encodeText, HEADER } from '../../../messaging/envelope.ts';
import type { Kind } from '../../../schemas/kinds.ts';
import { encodeInForm, type PageItem } from './list-items.ts';
import type { ApiReply } from './reads.ts';

const HEADERS_BYTES = 4_096;
const ADDED = '{"type":"ADDED","object":';
/** The text before the first item, between two items, and after the last. */
type Frame = readonly [Uint8Array, Uint8Array, Uint8Array];
const ARRAY: Frame = [encodeText('['), encodeText(','), encodeText(']')];
const EVENTS: Frame = [encodeText(ADDED), encodeText(`}\n${ADDED}`), encodeText('}\n')];
const LINES: Frame = [encodeText(''), encodeText('\n'), encodeText('\n')];
const CLOSE_LIST = encodeText(']}');

export function asList(page: ApiReply): ApiReply {
  const { items, ...list } = page.value as { items: PageItem[] };
  const start = encode({ ...list, items: [] }).subarray(0, -CLOSE_LIST.length);
  return { value: undefined, data: joined(items, [start, ARRAY[1], CLOSE_LIST]), headers: page.headers };
}

/** Returns a list if the page would not fit in a message with its implied `managedFields`. */
export function asBatch(page: ApiReply, kind: Kind, form: BatchForm, maxPayloadBytes: number): ApiReply {
  const { metadata, items } = page.value as { metadata: object; items: PageItem[] };
  const complete = items.map((item) => (Array.isArray(item) ? item : [encodeInForm(item, kind, form)]));
  const frame = form.isRows ? LINES : form.isEvents ? EVENTS : ARRAY;
  const data = frame !== ARRAY && items.length === 0 ? new Uint8Array() : joined(complete, frame);
  // Items that were encoded for the page fit in it.
  if (data.length > maxPayloadBytes - HEADERS_BYTES && !items.some(Array.isArray)) return asList(page);
  const header = JSON.stringify({ ...metadata, form: formName(form) || undefined });
  return { value: undefined, data, headers: { ...page.headers, [HEADER.batch]: header } };
}

function joined(items: readonly PageItem[], [start, between, end]: Frame): Uint8Array {
  const parts = [start];
  for (const item of items) {
    if (parts.length > 1) parts.push(between);
    if (Array.isArray(item)) parts.push(...item);
    else parts.push(encode(item));
  }
  parts.push(end);
  return Buffer.concat(parts);
}
