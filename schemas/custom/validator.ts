// Validates a pruned value against a structural schema and its CEL rules. Ajv checks the keywords of one schema node
// at a time, compiled on first use: compiling a whole operator's schema at once would block the host for seconds.
import type { Ajv, ValidateFunction } from 'ajv';
import { child, type Findings } from '../findings.ts';
import { isPlainObject } from '../shape.ts';
import { type Budget, COST_BUDGET, celValue, compile, type Program } from './cel.ts';
import { EMBEDDED, fieldSchema, INT_OR_STRING, type JsonSchema, type ValidationRule } from './json-schema.ts';
import { libraries } from './libraries.ts';

interface Node {
  readonly value: unknown;
  /** The value before the update, where it can be correlated. */
  readonly old?: unknown;
  readonly schema: JsonSchema;
  readonly path: string;
}

const VALUE_KEYWORDS = /^(type|format|pattern|enum|multipleOf|(min|max)(imum|Length|Items|Properties))$/;

export class Validator {
  private ajv: Ajv | undefined;
  private readonly byNode = new Map<JsonSchema, ValidateFunction>();
  private readonly byKeywords = new Map<string, ValidateFunction>();
  private readonly programs = new Map<ValidationRule, Program>();

  /** Checks everything but the transition rules. Rules run only on a value that is otherwise valid. */
  check(root: Node, findings: Findings): void {
    const before = findings.causes.length;
    walk(root, (node) => this.checkKeywords(node, findings));
    if (findings.causes.length === before) this.checkRules(root, findings);
  }

  /** Runs the transition rules when `root.old` is given, and the other rules when it is not. */
  checkRules(root: Node, findings: Findings): void {
    const budget = { left: COST_BUDGET };
    const isUpdate = root.old !== undefined;
    walk(root, (node) => {
      if (node.value === null || (isUpdate && node.old == null)) return;
      for (const rule of node.schema['x-kubernetes-validations'] ?? []) {
        const program = this.programs.get(rule) ?? compile(rule.rule, node.schema);
        this.programs.set(rule, program);
        if (program.isTransition === isUpdate && budget.left >= 0)
          runRule(rule, program, node, budget, findings);
      }
    });
  }

  private checkKeywords({ value, schema, path }: Node, findings: Findings): void {
    if (value === null && schema.nullable) return;
    const validate = this.compiled(schema);
    if (!validate(value)) {
      const { keyword, message, params, instancePath } = validate.errors!.at(-1)!;
      const field = path + instancePath.replaceAll('/', '.');
      if (keyword === 'enum' && field === path) findings.unsupported(path, value, params.allowedValues);
      else findings.invalid(field, value, `${field} in body ${message}`);
    }
    if (isPlainObject(value)) {
      const required = [...(schema.required ?? []), ...(schema[EMBEDDED] ? ['apiVersion', 'kind'] : [])];
      for (const name of required) if (!Object.hasOwn(value, name)) findings.required(child(path, name));
    }
    if (!Array.isArray(value) || (schema['x-kubernetes-list-type'] ?? 'atomic') === 'atomic') return;
    const seen = new Set<string>();
    for (const [at, item] of value.entries()) {
      const identity = identityOf(item, schema);
      if (seen.has(identity)) findings.duplicate(`${path}[${at}]`, JSON.parse(identity));
      seen.add(identity);
    }
  }

  private compiled(schema: JsonSchema): ValidateFunction {
    if (!this.byNode.has(schema)) {
      const text = JSON.stringify(keywordsOf(schema));
      this.ajv ??= libraries().newAjv();
      if (!this.byKeywords.has(text)) this.byKeywords.set(text, this.ajv.compile(JSON.parse(text)));
      this.byNode.set(schema, this.byKeywords.get(text)!);
    }
    return this.byNode.get(schema)!;
  }
}

/** The keywords of one node, in the JSON Schema draft that Ajv reads. */
function keywordsOf(schema: JsonSchema): object {
  return {
    ...Object.fromEntries(Object.entries(schema).filter(([keyword]) => VALUE_KEYWORDS.test(keyword))),
    ...(schema[INT_OR_STRING] === true && { type: ['integer', 'string'] }),
    ...(schema.exclusiveMinimum === true && { exclusiveMinimum: schema.minimum }),
    ...(schema.exclusiveMaximum === true && { exclusiveMaximum: schema.maximum }),
    allOf: schema.allOf?.map(branchOf),
    anyOf: schema.anyOf?.map(branchOf),
    oneOf: schema.oneOf?.map(branchOf),
    not: schema.not && branchOf(schema.not),
  };
}

/** A branch of allOf, anyOf, oneOf or not is checked whole. */
function branchOf(schema: JsonSchema): object {
  const { required, items, properties = {} } = schema;
  const fields = Object.entries(properties).map(([name, field]) => [name, branchOf(field)]);
  return {
    ...keywordsOf(schema),
    required,
    items: items && branchOf(items),
    properties: Object.fromEntries(fields),
  };
}

function identityOf(item: any, list: JsonSchema): string {
  const keys = list['x-kubernetes-list-map-keys'];
  return JSON.stringify(keys ? Object.fromEntries(keys.map((key) => [key, item?.[key]])) : item);
}

function walk(node: Node, visit: (node: Node) => void): void {
  visit(node);
  const { value, old, schema, path } = node;
  if (Array.isArray(value) && schema.items) {
    const isCorrelated = schema['x-kubernetes-list-type'] === 'map' && Array.isArray(old);
    const olds = isCorrelated ? new Map(old.map((item) => [identityOf(item, schema), item])) : undefined;
    for (const [at, item] of value.entries()) {
      walk(
        {
          value: item,
          old: olds?.get(identityOf(item, schema)),
          schema: schema.items,
          path: `${path}[${at}]`,
        },
        visit,
      );
    }
  }
  for (const [name, field] of isPlainObject(value) ? Object.entries(value) : []) {
    const inner = fieldSchema(schema, name);
    const before = isPlainObject(old) && Object.hasOwn(old, name) ? old[name] : undefined;
    if (inner && field !== undefined)
      walk({ value: field, old: before, schema: inner, path: child(path, name) }, visit);
  }
}

function runRule(
  rule: ValidationRule,
  program: Program,
  { value, old = null, schema, path }: Node,
  budget: Budget,
  findings: Findings,
): void {
  let message = rule.message ?? `failed rule: ${rule.rule}`;
  try {
    const variables = { self: celValue(value, schema), oldSelf: celValue(old, schema) };
    if (program.run(variables, budget) === true && budget.left >= 0) return;
    message = computedMessage(rule, schema, variables, budget) ?? message;
  } catch (error) {
    message = `${(error as Error).message} evaluating rule: ${rule.message ?? rule.rule}`;
  }
  if (budget.left < 0) message = `validation exceeded its cost budget at the rule: ${rule.rule}`;
  const field = `${path}${rule.fieldPath ?? ''}`.replace(/^\./, '') || '<nil>';
  const shown = typeof value === 'object' ? schema.type : value;
  if (rule.reason === 'FieldValueForbidden') findings.forbidden(field, message);
  else if (rule.reason === 'FieldValueRequired') findings.required(field, message);
  else if (rule.reason === 'FieldValueDuplicate') findings.duplicate(field, shown);
  else findings.invalid(field, shown, message);
}

const MAX_MESSAGE_LENGTH = 5_120;

/** As in Kubernetes, an expression that fails falls back to the static message. */
function computedMessage(
  { messageExpression }: ValidationRule,
  schema: JsonSchema,
  variables: Record<string, unknown>,
  budget: Budget,
): string | undefined {
  try {
    const text = messageExpression && compile(messageExpression, schema).run(variables, budget);
    return typeof text === 'string' && text !== '' && text.length <= MAX_MESSAGE_LENGTH ? text : undefined;
  } catch {
    return undefined;
  }
}
