// Compiles and runs the CEL expressions of `x-kubernetes-validations`. Each iteration of a loop is charged to the
// budget of the object that is validated, and loops stop when the budget is spent.
import type { CelEnv } from '@bufbuild/cel';
import { isPlainObject } from '../shape.ts';
import { kubernetesFunctions } from './cel-functions.ts';
import { fieldSchema, type JsonSchema, PRESERVE, RESOURCE_FIELDS } from './json-schema.ts';
import { libraries } from './libraries.ts';

/** Expression nodes that the rules of one object may evaluate. */
export const COST_BUDGET = 500_000;

export interface Budget {
  left: number;
}

export interface Program {
  /** It reads `oldSelf`, so it applies to updates only. */
  readonly isTransition: boolean;
  /** Throws when the evaluation fails. */
  run(variables: Readonly<Record<string, unknown>>, budget: Budget): unknown;
}

/** A node of the syntax tree. */
interface Expr {
  readonly exprKind: { readonly case?: string; readonly value?: any };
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

let running: Budget = { left: 0 };
let environment: CelEnv | undefined;

function celEnvironment(): CelEnv {
  const { cel, celExtensions } = libraries();
  const { BOOL, DOUBLE } = cel.CelScalar;
  const charge = (goesOn: boolean, cost: number) => {
    running.left -= cost;
    return goesOn && running.left >= 0;
  };
  environment ??= cel.celEnv({
    funcs: [
      ...celExtensions.strings,
      ...kubernetesFunctions(),
      cel.celFunc('@charge', [BOOL, DOUBLE], BOOL, charge),
    ],
  });
  return environment;
}

/** Throws for bad syntax, and for a variable, function or field that does not exist. */
export function compile(text: string, schema: JsonSchema, names = ['self', 'oldSelf']): Program {
  const { cel } = libraries();
  const parsed = cel.parse(text);
  const analysis = new Analysis();
  analysis.visit(parsed.expr!, new Map(names.map((name) => [name, schema])));
  const evaluate = cel.plan(celEnvironment(), parsed);
  return {
    isTransition: analysis.readsOld,
    run(variables, budget) {
      running = budget;
      budget.left -= analysis.nodes;
      const result = evaluate(variables as never);
      if (cel.isCelError(result)) throw result;
      return result;
    },
  };
}

/** Checks the names in an expression, and adds the charge to the condition of each loop. */
class Analysis {
  nodes = 0;
  readsOld = false;

  /** Returns the schema of the expression's value, where that is known. */
  visit({ exprKind: { case: kind, value } }: Expr, scope: Scope): JsonSchema | undefined {
    this.nodes += 1;
    if (kind === 'identExpr') {
      this.readsOld ||= value.name === 'oldSelf';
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
      }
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

  private loop(loop: any, scope: Scope): void {
    const items = this.visit(loop.iterRange, scope)?.items;
    const before = this.nodes;
    this.visit(loop.loopStep, new Map(scope).set(loop.iterVar, items).set(loop.accuVar, undefined));
    const charge: Expr = libraries().cel.parse(`charge(${this.nodes - before}.0)`).expr!;
    charge.exprKind.value.function = '@charge';
    charge.exprKind.value.args.unshift(loop.loopCondition);
    loop.loopCondition = charge;
  }
}

function undeclared(name: string): Error {
  return new Error(`undeclared reference to '${name}'`);
}

function selected(schema: JsonSchema | undefined, field: string): JsonSchema | undefined {
  if (!schema?.properties || schema[PRESERVE] || RESOURCE_FIELDS.includes(field)) return undefined;
  const name = Object.keys(schema.properties).find(
    (property) => property === field || escaped(property) === field,
  );
  if (name === undefined) throw new Error(`undefined field '${field}'`);
  return schema.properties[name];
}

/** How a rule spells a property that is no CEL identifier. */
function escaped(name: string): string {
  return RESERVED.has(name) ? `__${name}__` : name.replace(/__|[./-]/g, (found) => `__${ESCAPES[found]}__`);
}

/** A JSON value with the CEL types that its schema gives it. */
export function celValue(value: unknown, schema: JsonSchema = {}): unknown {
  if (typeof value === 'number')
    return schema.type !== 'number' && Number.isInteger(value) ? BigInt(value) : value;
  if (Array.isArray(value)) return value.map((item) => celValue(item, schema.items));
  if (typeof value === 'string') return celText(value, schema.format);
  if (!isPlainObject(value)) return value;
  const fields = new Map<string, unknown>();
  for (const [name, field] of Object.entries(value)) {
    if (field === undefined) continue;
    fields.set(name, celValue(field, fieldSchema(schema, name)));
    if (schema.properties) fields.set(escaped(name), fields.get(name));
  }
  return fields;
}

function celText(text: string, format: string | undefined): unknown {
  const { cel, wellKnown } = libraries();
  if (format === 'date' || format === 'date-time') return wellKnown.timestampFromMs(Date.parse(text));
  if (format === 'duration') return cel.run('duration(text)', { text });
  return format === 'byte' ? Uint8Array.from(Buffer.from(text, 'base64')) : text;
}
