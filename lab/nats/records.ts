// Splits payloads into records, so that the borders of batches are not compared.
import { isUtf8 } from 'node:buffer';
import { isPlainObject } from '../../schemas/json.ts';
import type { Entry } from './journal.ts';
import { jsonOf, MAX_PAYLOAD_BYTES } from './protocol.ts';

const COUNT_FIELD = /^n$|count|size|length|^num|^total$/i;

const encoded = (value: unknown): Buffer => Buffer.from(JSON.stringify(value));
const linesOf = (data: Buffer): string[] => `${data}`.split(/\r?\n/).filter((line) => line.trim());

/** The items of a JSON array, those of an object's only array of objects, or the lines of a text. */
export function recordsOf(data: Buffer): Buffer[] {
  if (!isUtf8(data)) return [data];
  const json = jsonOf<unknown>(data);
  // A record is split in the same way, whether it comes alone or in a batch.
  const split = (value: unknown): Buffer[] => (isPlainObject(value) && unwrapped(value)) || [encoded(value)];
  // Items of different types are the fields of one record.
  if (Array.isArray(json))
    return json.every((one) => typeof one === typeof json[0]) ? json.flatMap(split) : [data];
  if (isPlainObject(json)) return split(json);
  const lines = linesOf(data).map((line) => Buffer.from(line));
  return lines.length > 1 ? lines.flatMap(recordsOf) : [lines[0] ?? data];
}

/** Each record keeps the other fields of the object, except one that counts the records. */
function unwrapped(envelope: Record<string, unknown>): Buffer[] | undefined {
  const fields = Object.entries(envelope);
  const lists = fields.filter(
    ([, value]) =>
      Array.isArray(value) && value.length > 0 && (fields.length === 1 || value.every(isPlainObject)),
  );
  if (lists.length !== 1) return undefined;
  const [name, items] = lists[0] as [string, unknown[]];
  const rest = Object.fromEntries(
    fields.filter(([key, value]) => !(COUNT_FIELD.test(key) && value === items.length)),
  );
  if (encoded({ ...rest, [name]: [] }).length * items.length > MAX_PAYLOAD_BYTES) return undefined;
  return items.map((item) => encoded({ ...rest, [name]: [item] }));
}

/** The line of column names with which each of several payloads starts, as in CSV. */
export function headerLineOf(entries: readonly Entry[]): string | undefined {
  const all = entries.map(({ data }) => linesOf(data!));
  const header = all[0]?.[0] ?? '';
  const isShared = all.length > 1 && all.every((lines) => lines.length > 1 && lines[0] === header);
  return isShared && /^[\w" -]+([,;\t][\w" -]+)+$/.test(header) ? header : undefined;
}

/** Whether each payload has the records of the one before it and more. It is then a state, such as a cart. */
export function isCumulative(entries: readonly Entry[]): boolean {
  const all = entries.map(({ data }) => new Set(recordsOf(data!).map(String))).filter(({ size }) => size > 0);
  const grows = (records: Set<string>, index: number): boolean =>
    records.size > all[index]!.size && [...all[index]!].every((record) => records.has(record));
  return all.length > 1 && all.slice(1).every(grows);
}

/** The fields of a row as psql, sqlite3 and mysql print it. Undefined for JSON, and for a single column. */
export function columnsOf(row: Buffer): string[] | undefined {
  const separator = jsonOf(row) === undefined && ['\t', '|', ','].find((one) => row.includes(one));
  return separator ? `${row}`.split(separator) : undefined;
}
