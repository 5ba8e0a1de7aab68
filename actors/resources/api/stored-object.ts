// Cuts the JSON of an object out of its stored record, so that lists and watches need not decode and encode it.
import type { BatchForm } from '../../../messaging/batch-form.ts';
import type { Kind } from '../../../schemas/kind.ts';
import type { ViewEntry } from '../../runtime/index.ts';
import { type ImpliedFields, withImpliedJson } from './implied-fields.ts';

const [QUOTE, BACKSLASH, COLON, SPACE] = [0x22, 0x5c, 0x3a, 0x20];
const [OPEN_BRACE, CLOSE_BRACE, OPEN_BRACKET, CLOSE_BRACKET] = [0x7b, 0x7d, 0x5b, 0x5d];
const RECORD_START = '{"object":{';
const OBJECT_START = RECORD_START.length - 1;
const SHORT_STRING_BYTES = 256;
const PARTIAL_START = Buffer.from('{"apiVersion":"meta.k8s.io/v1","kind":"PartialObjectMetadata",');
const NEWLINE = Buffer.from('\n');
const PARTIAL_END = Buffer.from('}}');

/** Offsets in a record, and what is known of its object as one kind serves it. */
interface Layout extends ImpliedFields {
  /** The start of the value of `apiVersion`. */
  apiVersion: number;
  /** The opening quote of the key `metadata`. */
  metadataStart: number;
  /** The closing brace of `metadata`. */
  metadataEnd: number;
  /** After the object's closing brace. */
  end: number;
  /** Inside the brackets of `managedFields`. 0 if it stores none. */
  managersStart: number;
  managersEnd: number;
  /** Identifies that kind, without keeping its schema in memory. */
  kindId: symbol | undefined;
  /** Its schema neither prunes nor defaults a field. */
  isAsStored: boolean;
}

/** Each change of a definition creates new kinds. */
const kindIds = new WeakMap<Kind, symbol>();

/**
 * The parts of the JSON of the object, with its resourceVersion. Undefined if the object must be decoded: to convert
 * it, or because the schema changes it. With `form`, it is as a gateway sends it, with implied `managedFields`.
 */
export function storedJson(entry: ViewEntry, kind: Kind, form?: BatchForm): Uint8Array[] | undefined {
  const layout = servedLayout(entry, kind);
  if (!layout) return undefined;
  const { value } = entry;
  const version = `,"resourceVersion":"${entry.objectRevision}"`;
  const added =
    form && !form.isRows && layout.managersStart === 0
      ? withImpliedJson(version, entry, kind, layout)
      : [Buffer.from(version, 'latin1')];
  const { metadataStart, metadataEnd, managersStart, managersEnd, end } = layout;
  if (!form?.isMetadata && !form?.isRows)
    return [value.subarray(OBJECT_START, metadataEnd), ...added, value.subarray(metadataEnd, end)];
  const parts = [PARTIAL_START, value.subarray(metadataStart, metadataEnd), ...added, PARTIAL_END];
  if (form.isRows)
    parts.push(
      NEWLINE,
      value.subarray(OBJECT_START, managersStart || end),
      value.subarray(managersEnd || end, end),
    );
  return parts;
}

function servedLayout(entry: ViewEntry, kind: Kind): Layout | undefined {
  // A migration can add a label to a Namespace.
  const layout = kind.convertAll || kind.isNamespace ? undefined : entry.summary(layoutOf);
  if (!layout) return undefined;
  if (!kindIds.has(kind)) kindIds.set(kind, Symbol());
  const kindId = kindIds.get(kind);
  if (layout.kindId !== kindId) {
    layout.isAsStored =
      hasText(entry.value, layout.apiVersion, `"${kind.apiVersion}"`) &&
      (!kind.onRead || kind.onRead(entry.record.object) === entry.record.object);
    [layout.kindId, layout.digest] = [kindId, undefined];
  }
  return layout.isAsStored ? layout : undefined;
}

/** The record must be valid JSON. Undefined if another NATS client has written it in a different form. */
function layoutOf({ value: record }: ViewEntry): Layout | undefined {
  if (!hasText(record, 0, RECORD_START)) return undefined;
  const layout: Layout = {
    apiVersion: 0,
    metadataStart: 0,
    metadataEnd: 0,
    end: 0,
    managersStart: 0,
    managersEnd: 0,
    kindId: undefined,
    isAsStored: false,
    time: undefined,
    digest: undefined,
  };
  let [depth, isInMetadata] = [0, false];
  for (let at = OBJECT_START; at < record.length; at += 1) {
    const byte = record[at]!;
    if (byte === QUOTE) {
      const start = at;
      at = endOfString(record, start);
      if (depth > 2 || record[at + 1] !== COLON) continue;
      if (depth === 1) {
        isInMetadata = hasText(record, start, '"metadata":{"');
        if (isInMetadata) layout.metadataStart = start;
        if (hasText(record, start, '"apiVersion"')) layout.apiVersion = at + 2;
      } else if (isInMetadata) {
        if (hasText(record, start, '"resourceVersion"')) return undefined;
        if (!hasText(record, start, '"managedFields"')) continue;
        if (record[at + 2] !== OPEN_BRACKET) return undefined;
        layout.managersStart = at + 3;
      }
    } else if (byte === OPEN_BRACE || byte === OPEN_BRACKET) depth += 1;
    else if (byte === CLOSE_BRACE || byte === CLOSE_BRACKET) {
      depth -= 1;
      if (depth === 2 && layout.managersStart > 0) layout.managersEnd ||= at;
      if (depth === 1 && isInMetadata) layout.metadataEnd = at;
      if (depth > 0) continue;
      layout.end = at + 1;
      return layout.metadataEnd > 0 ? layout : undefined;
    } else if (byte <= SPACE) return undefined;
  }
  return undefined;
}

/** The offset of the closing quote. A native search is faster only in a long string. */
function endOfString(record: Uint8Array, start: number): number {
  let searchAt = start + SHORT_STRING_BYTES;
  for (let at = start + 1; at < record.length; at += 1) {
    if (at >= searchAt) {
      const quote = Buffer.prototype.indexOf.call(record, QUOTE, at) as number;
      if (quote < 0) break;
      // The backslashes before it decide whether it is escaped.
      let first = quote;
      while (first > at && record[first - 1] === BACKSLASH) first -= 1;
      [at, searchAt] = [first, quote + SHORT_STRING_BYTES];
    }
    if (record[at] === QUOTE) return at;
    if (record[at] === BACKSLASH) at += 1;
  }
  return record.length;
}

/** `text` must be ASCII. */
function hasText(bytes: Uint8Array, at: number, text: string): boolean {
  for (let index = 0; index < text.length; index += 1)
    if (bytes[at + index] !== text.charCodeAt(index)) return false;
  return true;
}
