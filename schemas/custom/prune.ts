// Reads a value by a structural schema: drops unknown fields and nulls, and fills in defaults. It returns a copy.
import { describe } from '../describe.ts';
import { child, type Findings } from '../findings.ts';
import { isPlainObject } from '../json.ts';
import { objectMeta } from '../object.ts';
import { charge, VALUE_COST } from './budget.ts';
import { EMBEDDED, fieldSchema, type JsonSchema, PRESERVE, RESOURCE_FIELDS } from './json-schema.ts';

const METADATA_FIELDS = new Set(Object.keys(describe(objectMeta).fields ?? {}));

export function prune(value: unknown, schema: JsonSchema, path: string, findings: Findings): unknown {
  charge(VALUE_COST);
  if (value === null && !schema.nullable && schema.default != null) return defaultOf(schema, path, findings);
  const { items } = schema;
  if (Array.isArray(value) && items)
    return value.map((item, at) => prune(item, items, `${path}[${at}]`, findings));
  if (!isPlainObject(value) || (schema.type ?? 'object') !== 'object') return value;
  if (schema[EMBEDDED] && path !== '')
    reportUnknownMetadata(value.metadata, child(path, 'metadata'), findings);
  const fields = new Map<string, unknown>();
  for (const [name, given] of Object.entries(value)) {
    if (given === undefined) continue;
    const field = fieldSchema(schema, name);
    const isKept = field ? false : schema[PRESERVE] || schema.additionalProperties === true;
    if (name === '__proto__') findings.unknownField(child(path, name));
    else if (isKept || (schema[EMBEDDED] && RESOURCE_FIELDS.includes(name))) fields.set(name, given);
    else if (!field) findings.unknownField(child(path, name));
    else if (given !== null || field.nullable)
      fields.set(name, prune(given, field, child(path, name), findings));
  }
  for (const [name, field] of defaultedFields(schema)) {
    if (fields.has(name)) continue;
    charge(name.length);
    fields.set(name, defaultOf(field, child(path, name), findings));
  }
  return Object.fromEntries(fields);
}

/** The unknown fields of an embedded object's metadata are kept, like those of the root's, which its codec reports. */
function reportUnknownMetadata(metadata: unknown, path: string, findings: Findings): void {
  if (!isPlainObject(metadata)) return;
  for (const name of Object.keys(metadata)) {
    charge(VALUE_COST);
    if (!METADATA_FIELDS.has(name)) findings.unknownField(child(path, name));
  }
}

const defaultedBySchema = new WeakMap<JsonSchema, [string, JsonSchema][]>();

/** Cached, so that the time to prune depends on the size of the object and not on the size of its schema. */
function defaultedFields(schema: JsonSchema): [string, JsonSchema][] {
  const fields =
    defaultedBySchema.get(schema) ??
    Object.entries(schema.properties ?? {}).filter(([, field]) => field.default != null);
  defaultedBySchema.set(schema, fields);
  return fields;
}

/** Defaults inside long lists can multiply the size of an object. */
function defaultOf(schema: JsonSchema, path: string, findings: Findings): unknown {
  charge(2 * VALUE_COST + JSON.stringify(schema.default).length);
  return prune(schema.default, schema, path, findings);
}
