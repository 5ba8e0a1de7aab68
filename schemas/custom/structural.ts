// Checks the schema of a CustomResourceDefinition: it must be structural, and its patterns, rules and defaults valid.
import { Findings } from '../findings.ts';
import { anything, choice, flag, int64, text } from '../scalars.ts';
import { list, map, Shape, struct } from '../shape.ts';
import { checkCompiles } from './budget.ts';
import { compile } from './cel.ts';
import { EMBEDDED, INT_OR_STRING, type JsonSchema, PRESERVE, type ValidationRule } from './json-schema.ts';
import { matcherFor } from './pattern.ts';
import { prune } from './prune.ts';
import { Validator } from './validator.ts';

const FORBIDDEN = [
  '$ref',
  '$schema',
  'id',
  'definitions',
  'dependencies',
  'patternProperties',
  'additionalItems',
];
const OUTSIDE_BRANCHES = ['default', 'nullable', 'additionalProperties', 'x-kubernetes-validations'];

const each = <T>(shape: T, names: readonly string[]) =>
  Object.fromEntries(names.map((name) => [name, shape]));

const number = new Shape<unknown>(
  'number',
  (value, path, findings) => {
    if (typeof value !== 'number') findings.wrongType(path, value, 'must be a number');
    return value;
  },
  () => 0,
);

/** The codec of a schema. It is recursive, so OpenAPI shows it as any value. */
export const jsonSchema: Shape<JsonSchema> = new Shape<JsonSchema>(
  'JSONSchemaProps',
  (...given) => keywords.read(...given),
  () => ({}),
);

const rule = struct(
  'ValidationRule',
  { rule: text },
  {
    ...each(text, ['message', 'messageExpression', 'fieldPath']),
    reason: choice('FieldValueInvalid', 'FieldValueForbidden', 'FieldValueRequired', 'FieldValueDuplicate'),
    optionalOldSelf: flag,
  },
);

const keywords = struct(
  'JSONSchemaProps',
  {},
  {
    type: choice('array', 'boolean', 'integer', 'number', 'object', 'string'),
    ...each(text, ['description', 'title', 'format', 'pattern']),
    ...each(anything, ['default', 'example', 'externalDocs', ...FORBIDDEN]),
    ...each(number, ['minimum', 'maximum', 'multipleOf']),
    ...each(int64, ['minLength', 'maxLength', 'minItems', 'maxItems', 'minProperties', 'maxProperties']),
    ...each(flag, [
      'nullable',
      'uniqueItems',
      'exclusiveMinimum',
      'exclusiveMaximum',
      PRESERVE,
      EMBEDDED,
      INT_OR_STRING,
    ]),
    ...each(list(text), ['required', 'x-kubernetes-list-map-keys']),
    ...each(list(jsonSchema), ['allOf', 'anyOf', 'oneOf']),
    ...each(jsonSchema, ['items', 'not']),
    enum: list(anything),
    properties: map(jsonSchema),
    additionalProperties: new Shape<JsonSchema | boolean>(
      'JSONSchemaPropsOrBool',
      (value, ...rest) => (typeof value === 'boolean' ? value : jsonSchema.read(value, ...rest)),
      () => true,
    ),
    'x-kubernetes-list-type': choice('atomic', 'set', 'map'),
    'x-kubernetes-map-type': choice('atomic', 'granular'),
    'x-kubernetes-validations': list(rule),
  },
);

interface Position {
  readonly path: string;
  readonly findings: Findings;
  readonly validator: Validator;
  /** Inside allOf, anyOf, oneOf or not. */
  readonly isBranch?: boolean;
  /** Inside a list whose items have no identity, where `oldSelf` has no meaning. */
  readonly isUncorrelated?: boolean;
}

export function checkStructural(schema: JsonSchema, path: string, findings: Findings): void {
  if (schema.type && schema.type !== 'object')
    findings.invalid(`${path}.type`, schema.type, 'must be object at the root');
  checkNode(schema, { path, findings, validator: new Validator() });
}

function checkNode(schema: JsonSchema, at: Position): void {
  const { path, findings } = at;
  const { properties = {}, additionalProperties: values, items, pattern } = schema;
  for (const keyword of [...FORBIDDEN, 'uniqueItems', ...(at.isBranch ? OUTSIDE_BRANCHES : [])]) {
    if (schema[keyword])
      findings.forbidden(`${path}.${keyword}`, 'is not supported here in a structural schema');
  }
  if ((schema.enum as unknown[] | undefined)?.length === 0)
    findings.required(`${path}.enum`, 'must not be empty');
  if (!at.isBranch) {
    checkStructure(schema, at);
    at.validator.chargeCompilation(schema);
  }
  if (pattern) checkCompiles(pattern, `${path}.pattern`, findings, matcherFor);
  const descend = (inner: JsonSchema, step: string, more?: Partial<Position>) =>
    checkNode(inner, { ...at, ...more, path: `${path}.${step}` });
  for (const [name, field] of Object.entries(properties)) descend(field, `properties[${name}]`);
  if (typeof values === 'object') descend(values, 'additionalProperties');
  if (items)
    descend(items, 'items', schema['x-kubernetes-list-type'] === 'map' ? {} : { isUncorrelated: true });
  if (schema.not) descend(schema.not, 'not', { isBranch: true });
  for (const keyword of ['allOf', 'anyOf', 'oneOf'] as const) {
    for (const [index, branch] of (schema[keyword] ?? []).entries())
      descend(branch, `${keyword}[${index}]`, { isBranch: true });
  }
  for (const [index, one] of (schema['x-kubernetes-validations'] ?? []).entries()) {
    checkRule(one, schema, { ...at, path: `${path}.x-kubernetes-validations[${index}]` });
  }
  if (schema.default !== undefined && findings.clean)
    checkDefault(schema, { ...at, path: `${path}.default` });
}

function checkStructure(schema: JsonSchema, { path, findings }: Position): void {
  const { type, items, properties, additionalProperties = true } = schema;
  if (!type && !schema[PRESERVE] && !schema[INT_OR_STRING])
    findings.required(`${path}.type`, 'must not be empty');
  if (type === 'array' && !items) findings.required(`${path}.items`, 'must be specified');
  if (properties && additionalProperties !== true) {
    findings.forbidden(
      `${path}.additionalProperties`,
      'additionalProperties and properties are mutually exclusive',
    );
  }
  const field = `${path}.x-kubernetes-list-map-keys`;
  const keys = schema['x-kubernetes-list-map-keys'] ?? [];
  if ((schema['x-kubernetes-list-type'] === 'map') !== keys.length > 0) {
    findings.invalid(field, keys, 'must be set if and only if x-kubernetes-list-type is map');
  } else if (keys.some((key) => !items?.properties?.[key])) {
    findings.invalid(field, keys, 'entries must all be names of item properties');
  }
}

function checkRule(
  given: ValidationRule,
  schema: JsonSchema,
  { path, findings, isUncorrelated }: Position,
): void {
  const compiled = (source: string) => compile(source, schema);
  if (given.optionalOldSelf)
    findings.forbidden(`${path}.optionalOldSelf`, 'CEL optional types are not supported');
  if (given.messageExpression)
    checkCompiles(given.messageExpression, `${path}.messageExpression`, findings, compiled);
  if (checkCompiles(given.rule, `${path}.rule`, findings, compiled)?.isTransition && isUncorrelated) {
    findings.invalid(
      `${path}.rule`,
      given.rule,
      'oldSelf cannot be used inside a list that is not of type map',
    );
  }
}

function checkDefault(schema: JsonSchema, { path, findings, validator }: Position): void {
  const pruning = new Findings();
  const value = prune(schema.default, schema, path, pruning);
  if (pruning.unknown.length > 0) findings.invalid(path, schema.default, 'must not have unknown fields');
  else validator.check({ value, schema, path }, findings);
}
