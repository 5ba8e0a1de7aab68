// Reads values with a Standard Schema (https://standardschema.dev), which zod, valibot and ArkType implement.
import { orElse, TroupeError } from '../errors.ts';
import { child, type Findings } from '../findings.ts';
import { isPlainObject, sameJson } from '../json.ts';
import { meta } from '../meta.ts';
import { Shape } from '../shape.ts';
import { descriptionOf, type JsonSchema, PRESERVE } from './json-schema.ts';

interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

type Result<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly Issue[] };

/** The part of the Standard Schema interface that Troupe uses. Validation must be synchronous. */
export interface StandardSchema<Input = unknown, Output = Input> {
  readonly '~standard': {
    readonly version: 1;
    readonly validate: (value: unknown) => Result<Output> | Promise<Result<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
    readonly jsonSchema?: { readonly input: (options: { target: string }) => Record<string, unknown> };
  };
}

export function isStandardSchema(value: unknown): value is StandardSchema {
  return typeof (value as StandardSchema | undefined)?.['~standard']?.validate === 'function';
}

export const ASYNCHRONOUS = 'the schema validates asynchronously, which is not supported';

export function validate<Output>(schema: StandardSchema<unknown, Output>, value: unknown): Result<Output> {
  const result = schema['~standard'].validate(value);
  if (!('then' in result)) return result;
  result.then(undefined, () => {});
  return { issues: [{ message: ASYNCHRONOUS }] };
}

export function keysOf({ path = [] }: Pick<Issue, 'path'>): PropertyKey[] {
  return path.map((segment) => (typeof segment === 'object' ? segment.key : segment));
}

export function fieldOf(issue: Pick<Issue, 'path'>, root: string): string {
  return keysOf(issue).reduce<string>(
    (parent, key) => (typeof key === 'number' ? `${parent}[${key}]` : child(parent, String(key))),
    root,
  );
}

/** Errors: `BAD_REQUEST`, with `what` in the message. */
export function parseOrThrow<Output>(
  schema: StandardSchema<unknown, Output>,
  value: unknown,
  what: string,
): Output {
  const result = validate(schema, value);
  if (!result.issues) return result.value;
  const problems = result.issues
    .slice(0, 5)
    .map((issue) => `${fieldOf(issue, '') || 'the event'}: ${issue.message}`);
  throw new TroupeError('BAD_REQUEST', `cannot decode ${what}: ${problems.join('; ')}`);
}

/** The schema's output is stored, and is validated again by each update, so the schema must leave it unchanged. */
export function standardShape(schema: StandardSchema): Shape<unknown> {
  const read = (given: unknown, path: string, findings: Findings) => {
    const result = validate(schema, given);
    for (const issue of result.issues ?? []) {
      const value = keysOf(issue).reduce((at, key) => (at as Record<PropertyKey, unknown>)?.[key], given);
      if (value === undefined) findings.required(fieldOf(issue, path));
      else findings.wrongType(fieldOf(issue, path), value, issue.message);
    }
    if (result.issues) return given;
    reportDropped(given, result.value, path, findings);
    const stored = asJson(result.value);
    const again = validate(schema, stored);
    if (again.issues || !sameJson(asJson(again.value), stored))
      findings.wrongType(
        path,
        given,
        'the schema must accept its own output unchanged, since that is stored',
      );
    return stored;
  };
  return meta(new Shape('Spec', read, () => ({})), descriptionOf(structuralSchemaOf(schema)));
}

function asJson(value: unknown): unknown {
  return JSON.parse(JSON.stringify(value) ?? 'null');
}

/** Reports the fields that the schema has stripped. */
function reportDropped(given: unknown, kept: unknown, path: string, findings: Findings): void {
  if (Array.isArray(given) && Array.isArray(kept))
    for (const [at, item] of given.entries()) reportDropped(item, kept[at], `${path}[${at}]`, findings);
  if (!isPlainObject(given) || !isPlainObject(kept)) return;
  for (const [name, field] of Object.entries(given)) {
    if (Object.hasOwn(kept, name)) reportDropped(field, kept[name], child(path, name), findings);
    else if (field !== undefined) findings.unknownField(child(path, name));
  }
}

/** The JSON Schema for the place `pointer` in a larger document. Undefined if the library cannot describe it. */
export function embeddedJsonSchema(
  schema: StandardSchema,
  pointer: string,
): Record<string, unknown> | undefined {
  return orElse(undefined, () => {
    const given = schema['~standard'].jsonSchema?.input({ target: 'draft-2020-12' });
    if (!given) return undefined;
    return JSON.parse(JSON.stringify({ ...given, $schema: undefined }), (key, value) =>
      key === '$ref' && typeof value === 'string' ? value.replace(/^#/, pointer) : value,
    );
  });
}

/** The structure for OpenAPI and `explain`. It accepts any value if the library cannot describe the schema. */
export function structuralSchemaOf(schema: StandardSchema): JsonSchema {
  try {
    return structural(schema['~standard'].jsonSchema?.input({ target: 'draft-07' }) ?? {});
  } catch {
    return { [PRESERVE]: true };
  }
}

function structural(schema: JsonSchema): JsonSchema {
  const { type = '', description, properties, required, items, additionalProperties: values } = schema;
  if (['string', 'number', 'integer', 'boolean'].includes(type))
    return { type, description, enum: schema.enum };
  if (type === 'array') return { type, description, items: structural(isPlainObject(items) ? items : {}) };
  if (type !== 'object' || (properties && values)) return { description, [PRESERVE]: true };
  if (!properties)
    return { type, description, additionalProperties: structural(typeof values === 'object' ? values : {}) };
  const fields = Object.entries(properties).map(([name, field]) => [name, structural(field)]);
  return { type, description, ...(required?.length && { required }), properties: Object.fromEntries(fields) };
}
