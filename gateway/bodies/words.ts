// Messages that JSON writes as a single word or list: times, amounts, ports by number or name.
import type { Untyped } from '../../schemas/any.ts';
import { preciseTimestamp, timestamp } from '../../schemas/time.ts';

type Values = Readonly<Record<string, Untyped>>;

/** The first second of the year 1 and of the year 10000: what RFC 3339 can say. */
const YEARS = { from: -62_135_596_800, to: 253_402_300_800 };

/** By the name of the message. Undefined: there is no value, as for a time that was never set. */
export const WORDS: Readonly<Record<string, (values: Values) => unknown>> = {
  Time: ({ seconds }) => (seconds === undefined ? undefined : timestamp(millisecondsOf(seconds))),
  MicroTime: ({ seconds, nanos = 0 }) => {
    if (seconds === undefined) return undefined;
    const micros = String(Math.trunc(nanos / 1_000)).padStart(6, '0');
    return preciseTimestamp(millisecondsOf(seconds)).replace('.000Z', `.${micros}Z`);
  },
  Quantity: ({ string = '' }) => string || '0',
  IntOrString: ({ type = 0, intVal = 0, strVal = '' }) => (type === 0 ? intVal : strVal),
  FieldsV1: ({ Raw }) => JSON.parse(String(Raw ?? '{}')),
  RawExtension: ({ raw }) => JSON.parse(String(raw ?? 'null')),
  ExtraValue: ({ items = [] }) => items,
};

function millisecondsOf(seconds: number): number {
  if (seconds < YEARS.from || seconds >= YEARS.to)
    throw new RangeError('a timestamp is outside the years 1 to 9999');
  return seconds * 1_000;
}
