// Reads a value by a structural schema: drops unknown fields and nulls, and fills in defaults. It returns a copy.
import { child, type Findings } from '../findings.ts';
import { isPlainObject } from '../shape.ts';
import { EMBEDDED, fieldSchema, type JsonSchema, PRESERVE, RESOURCE_FIELDS } from './json-schema.ts';

export function prune(value: unknown, schema: JsonSchema, path: string, findings: Findings): unknown {
  if (value === null && !schema.nullable && schema.default != null)
    return prune(schema.default, schema, path, findings);
  const { items, properties = {} } = schema;
  if (Array.isArray(value) && items)
    return value.map((item, at) => prune(item, items, `${path}[${at}]`, findings));
  if (!isPlainObject(value) || (schema.type ?? 'object') !== 'object') return value;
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
  for (const [name, field] of Object.entries(properties)) {
    if (!fields.has(name) && field.default != null)
      fields.set(name, prune(field.default, field, child(path, name), findings));
  }
  return Object.fromEntries(fields);
}
