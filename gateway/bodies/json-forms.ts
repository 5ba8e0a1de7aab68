// Converts the protobuf messages that have a special JSON form, such as Time, Quantity and IntOrString.
import { isTooDeep } from '../../schemas/json.ts';
import { checkNumbers } from '../../schemas/numbers.ts';
import { preciseTimestamp, timestamp } from '../../schemas/time.ts';

/** The decoded fields of a message. Those of a time are numbers. */
interface Values {
  readonly seconds?: number;
  readonly nanos?: number;
  readonly [field: string]: unknown;
}

/** The range of RFC 3339, in Unix seconds: from the start of year 1 to the start of year 10000. */
const YEARS = { from: -62_135_596_800, to: 253_402_300_800 };

/** Converters by message name. A converter returns undefined if there is no value, as for an unset time. */
export const JSON_FORMS: Readonly<Record<string, (values: Values) => unknown>> = {
  Time: ({ seconds }) => (seconds === undefined ? undefined : timestamp(millisecondsOf(seconds))),
  MicroTime: ({ seconds, nanos = 0 }) => {
    if (seconds === undefined) return undefined;
    const micros = String(Math.trunc(nanos / 1_000)).padStart(6, '0');
    return preciseTimestamp(millisecondsOf(seconds)).replace('.000Z', `.${micros}Z`);
  },
  Quantity: ({ string = '' }) => string || '0',
  IntOrString: ({ type = 0, intVal = 0, strVal = '' }) => (type === 0 ? intVal : strVal),
  FieldsV1: ({ Raw }) => embedded(String(Raw ?? '{}')),
  RawExtension: ({ raw }) => embedded(String(raw ?? 'null')),
  JSON: ({ raw }) => embedded(String(raw ?? '') || 'null'),
  JSONSchemaPropsOrArray: ({ schema, schemas }) => schemas ?? schema,
  JSONSchemaPropsOrBool: ({ schema, allows = false }) => schema ?? allows,
  JSONSchemaPropsOrStringArray: ({ schema, property }) => property ?? schema,
  ExtraValue: ({ items = [] }) => items,
};

function embedded(text: string): unknown {
  const value: unknown = JSON.parse(text);
  // The whole body is then refused for its depth.
  if (!isTooDeep(value)) checkNumbers(value, text);
  return value;
}

function millisecondsOf(seconds: number): number {
  if (seconds < YEARS.from || seconds >= YEARS.to)
    throw new RangeError('a timestamp is outside the years 1 to 9999');
  return seconds * 1_000;
}
