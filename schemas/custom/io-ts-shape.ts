// Reads values with a plain io-ts codec, and reports errors and unknown fields with Kubernetes' field paths.
import type * as t from 'io-ts';
import { type Description, describe } from '../describe.ts';
import { child, type Findings } from '../findings.ts';
import { isPlainObject } from '../json.ts';
import { meta } from '../meta.ts';
import { Shape } from '../shape.ts';

/** The result is encoded again, since it is stored as JSON. */
export function shapeFor(codec: t.Mixed): Shape<unknown> {
  const description = describe(codec);
  const read = (given: unknown, path: string, findings: Findings) => {
    const value = withoutUnknownFields(given, description, path, findings);
    const decoded = codec.decode(value);
    if (decoded._tag === 'Right') return codec.encode(decoded.right);
    const errors = new Map(decoded.left.map((error) => [locate(error, path).field, error]));
    for (const [field, error] of errors) {
      if (error.value === undefined) findings.required(field);
      else findings.wrongType(field, error.value, error.message ?? `must be ${locate(error, path).expected}`);
    }
    return value;
  };
  return meta(new Shape(codec.name, read, () => ({})), description);
}

function locate({ context }: t.ValidationError, root: string): { field: string; expected: string } {
  let found = { field: root, expected: context[0]!.type.name };
  for (const [at, { key, type }] of context.slice(1).entries()) {
    const parent = context[at]!;
    // The context has an entry for each member of a union or intersection, but these are not fields.
    if ('types' in parent.type && !Array.isArray(parent.actual)) continue;
    const field = Array.isArray(parent.actual) ? `${found.field}[${key}]` : child(found.field, key);
    found = { field, expected: type.name };
  }
  return found;
}

/** Returns the value without the fields that the codec does not list. */
function withoutUnknownFields(
  value: unknown,
  { fields, items }: Description,
  path: string,
  findings: Findings,
): unknown {
  if (Array.isArray(value) && items)
    return value.map((item, at) => withoutUnknownFields(item, items, `${path}[${at}]`, findings));
  if (!isPlainObject(value) || !(fields ?? items)) return value;
  const kept = Object.entries(value).flatMap(([name, field]) => {
    const inner = fields && Object.hasOwn(fields, name) ? fields[name] : items;
    if (!inner) findings.unknownField(child(path, name));
    return inner ? [[name, withoutUnknownFields(field, inner, child(path, name), findings)]] : [];
  });
  return Object.fromEntries(kept);
}
