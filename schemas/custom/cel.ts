// Compiles and runs CEL expressions, and charges both to the running budget.

import type { CelEnv } from '@bufbuild/cel';
import type { Untyped } from '../any.ts';
import { isPlainObject } from '../shape.ts';
import { charge, VALUE_COST, withoutCharge } from './budget.ts';
import {
  ChargedMap,
  charged,
  chargingFunctions,
  compilationCost,
  NODE_COST,
  syntaxErrorCost,
} from './cel-cost.ts';
import { kubernetesFunctions } from './cel-functions.ts';
import { fieldSchema, type JsonSchema, PRESERVE, RESOURCE_FIELDS } from './json-schema.ts';
import { type Libraries, libraries } from './libraries.ts';

export interface Program {
  /** It reads `oldSelf`, so it applies to updates only. */
  readonly isTransition: boolean;
  /** Throws when the evaluation fails, and a CostError when the budget is spent. */
  run(variables: Readonly<Record<string, unknown>>): unknown;
}

/** A node of the syntax tree. */
interface Expr {
  exprKind: { readonly case?: string; readonly value?: Untyped };
}

/** The variables in scope, each with its schema where that is known. */
type Scope = ReadonlyMap<string, JsonSchema | undefined>;

const TYPES = [
  'int',
  'uint',
  'double',
  'bool',
  'string',
  'bytes',
  'list',
  'map',
  'type',
  'null_type',
  'google',
];
const RESERVED = new Set(
  `true false null in as break const continue else for function if import let loop package
  namespace return var void while`.split(/\s+/),
);
const ESCAPES: Readonly<Record<string, string>> = {
  __: 'underscores',
  '.': 'dot',
  '-': 'dash',
  '/': 'slash',
};

let environment: CelEnv | undefined;
let toDuration: Program | undefined;

function celEnvironment(): CelEnv {
  if (environment) return environment;
  const { cel, celExtensions } = libraries();
  const { funcs } = cel.celEnv({ funcs: [...celExtensions.strings, ...kubernetesFunctions()] });
  environment = cel.celEnv({ funcs: [...[...funcs].map(charged), ...chargingFunctions()] });
  return environment;
}

/** Throws for bad syntax, and for a variable, function or field that does not exist. */
export function compile(text: string, schema: JsonSchema, names = ['self', 'oldSelf']): Program {
  const { cel } = libraries();
  const parsed = parse(text);
  const analysis = new Analysis();
  analysis.visit(parsed.expr!, new Map(names.map((name) => [name, schema])));
  const evaluate = cel.plan(celEnvironment(), parsed);
  return {
    isTransition: analysis.readsOldSelf,
    run(variables) {
      charge(analysis.nodes * NODE_COST);
      const result = withoutStackTraces(() => evaluate(variables as never));
      // `||` and `&&` can absorb the error of a charge.
      charge(0);
      if (cel.isCelError(result)) throw result;
      return result;
    },
  };
}

function parse(text: string): ReturnType<Libraries['cel']['parse']> {
  charge(compilationCost(text));
  try {
    return libraries().cel.parse(text);
  } catch (error) {
    charge(syntaxErrorCost(text));
    throw error;
  }
}

/** Errors are ordinary values in CEL, and capturing a stack costs many times more than evaluating a node. */
function withoutStackTraces<T>(work: () => T): T {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  try {
    return work();
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
}

/** Replaces `expr` with a call that has it as the first argument. */
function wrap(expr: Expr, name: string, ...more: Expr[]): void {
  expr.exprKind = { case: 'callExpr', value: { function: name, args: [{ ...expr }, ...more] } };
}

/** Checks the names in an expression, and adds charges to its loops and literals. */
class Analysis {
  nodes = 0;
  readsOldSelf = false;

  /** Returns the schema of the expression's value, where that is known. */
  visit(expr: Expr, scope: Scope): JsonSchema | undefined {
    const { case: kind, value } = expr.exprKind;
    this.nodes += 1;
    if (kind === 'identExpr') {
      this.readsOldSelf ||= value.name === 'oldSelf';
      if (!scope.has(value.name) && !TYPES.includes(value.name)) throw undeclared(value.name);
      return scope.get(value.name);
    }
    if (kind === 'selectExpr') return selected(this.visit(value.operand, scope), value.field);
    if (kind === 'comprehensionExpr') this.loop(value, scope);
    else if (kind === 'callExpr') this.call(value, scope);
    else if (kind === 'listExpr') for (const item of value.elements) this.visit(item, scope);
    else if (kind === 'structExpr') {
      for (const entry of value.entries) {
        if (entry.keyKind.case === 'mapKey') this.visit(entry.keyKind.value, scope);
        this.visit(entry.value, scope);
        if (value.messageName) wrap(entry.value, '@field');
      }
      if (!value.messageName) wrap(expr, '@map');
    }
    return undefined;
  }

  private call(
    { function: name, target, args }: { function: string; target?: Expr; args: Expr[] },
    scope: Scope,
  ): void {
    const { funcs } = celEnvironment();
    if (!funcs.find(`${target?.exprKind.value.name}.${name}`)) {
      if (/^[a-z]/i.test(name) && !funcs.find(name)) throw undeclared(name);
      if (target) this.visit(target, scope);
    }
    for (const argument of args) this.visit(argument, scope);
  }

  private loop(loop: Untyped, scope: Scope): void {
    const items = this.visit(loop.iterRange, scope)?.items;
    const before = this.nodes;
    this.visit(loop.loopStep, new Map(scope).set(loop.iterVar, items).set(loop.accuVar, undefined));
    const constantKind = { case: 'doubleValue', value: this.nodes - before };
    wrap(loop.loopCondition, '@iteration', { exprKind: { case: 'constExpr', value: { constantKind } } });
    wrap(loop.iterRange, '@range');
  }
}

function undeclared(name: string): Error {
  return new Error(`undeclared reference to '${name}'`);
}

function selected(schema: JsonSchema | undefined, field: string): JsonSchema | undefined {
  if (!schema?.properties || schema[PRESERVE] || RESOURCE_FIELDS.includes(field)) return undefined;
  if (Object.hasOwn(schema.properties, field)) return schema.properties[field];
  const names = Object.keys(schema.properties);
  charge(names.length * VALUE_COST);
  const name = names.find((property) => escaped(property) === field);
  if (name === undefined) throw new Error(`undefined field '${field}'`);
  return schema.properties[name];
}

/** The escaped form in which a rule refers to a property whose name is not a CEL identifier. */
function escaped(name: string): string {
  return RESERVED.has(name) ? `__${name}__` : name.replace(/__|[./-]/g, (found) => `__${ESCAPES[found]}__`);
}

/** A JSON value with the CEL types that its schema gives it. */
export function celValue(value: unknown, schema: JsonSchema = {}): unknown {
  charge(VALUE_COST);
  if (typeof value === 'number')
    return schema.type !== 'number' && Number.isInteger(value) ? BigInt(value) : value;
  if (Array.isArray(value)) return value.map((item) => celValue(item, schema.items));
  if (typeof value === 'string') return celText(value, schema.format);
  if (!isPlainObject(value)) return value;
  const fields = new ChargedMap();
  for (const [name, field] of Object.entries(value)) {
    if (field === undefined) continue;
    charge(VALUE_COST + name.length / 8);
    fields.set(name, celValue(field, fieldSchema(schema, name)));
    if (schema.properties) fields.set(escaped(name), fields.get(name));
  }
  return fields;
}

function celText(text: string, format: string | undefined): unknown {
  if (format === undefined) return text;
  charge(NODE_COST + text.length);
  if (format === 'date' || format === 'date-time')
    return libraries().wellKnown.timestampFromMs(Date.parse(text));
  if (format === 'duration') return celDuration(text);
  return format === 'byte' ? Uint8Array.from(Buffer.from(text, 'base64')) : text;
}

/** An invalid duration is an error value, which fails only the rules that read it. */
function celDuration(text: string): unknown {
  toDuration ??= withoutCharge(() => compile('duration(self)', {}));
  try {
    return toDuration.run({ self: text });
  } catch (error) {
    if (libraries().cel.isCelError(error)) return error;
    throw error;
  }
}
