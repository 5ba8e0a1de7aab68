// Estimates the worst-case cost of a rule from its schema, in the units of Kubernetes. A size or type that is not known
// here counts as nothing, so the estimate is never above that of Kubernetes.
import { fieldSchema, type JsonSchema } from '../json-schema.ts';
import { elementSchema, isTime, maxSize } from './sizes.ts';
import { type Expr, type Loop, type MapEntry, markedOperand } from './syntax.ts';

interface Value {
  readonly size: number;
  /** As in a schema. */
  readonly type?: string;
  readonly schema?: JsonSchema;
}

interface Estimate extends Value {
  readonly cost: number;
}

type Scope = ReadonlyMap<string, Value>;
/** The cost of a call without that of its operands, and what it returns. The receiver is the first operand. */
type Model = (first: Value, second: Value, third?: Value) => Partial<Estimate>;

const UNKNOWN: Value = { size: 0 };
const LIST_COST = 10;
const MAP_COST = 30;
const LOOP_MACROS = /^(all|exists|exists_one|existsOne|transform(List|Map|MapEntry)|sortBy)$/;

const describe = (schema?: JsonSchema): Value =>
  schema ? { schema, size: maxSize(schema), type: isTime(schema) ? 'number' : schema.type } : UNKNOWN;
const elementOf = ({ schema }: Value) => describe(elementSchema(schema));
const scan = (size: number, passes = 1) => Math.ceil(size * (0.1 * passes));
const total = (parts: readonly Estimate[]) => parts.reduce((sum, { cost }) => sum + cost, 0);
const isText = (...values: Value[]) => values.some(({ type }) => type === 'string');
const compare = (left: Value, right: Value) => scan(Math.min(left.size, right.size));

const add: Model = (left, right) => {
  const size = left.size + right.size;
  return isText(left, right) ? { cost: scan(size), size, type: 'string' } : { size, type: left.type };
};

const traverse: Model = (all) => {
  if (all.type !== 'array') return { cost: scan(all.size) };
  const item = elementOf(all);
  return { cost: all.size * (1 + (isText(item) ? scan(item.size) : 0)) };
};

const match: Model = (text, pattern) => ({ cost: scan(text.size + 1) * Math.ceil(pattern.size / 4) });

const join: Model = (list, separator) => {
  const size = list.size * elementOf(list).size + Math.max(0, list.size - 1) * separator.size;
  return { cost: scan(size), size, type: 'string' };
};

/** A function that is not listed costs 1. Methods start with a dot. */
const MODELS: readonly (readonly [RegExp, Model])[] = [
  [/^_(&&|\|\|)_$/, () => ({ cost: 0 })],
  [/^_[=!]=_$/, (left, right) => ({ cost: compare(left, right) })],
  [/^_[<>]=?_$/, (left, right) => ({ cost: isText(left, right) ? compare(left, right) : 1 })],
  [/^_\+_$/, add],
  [/^_\[_\]$/, elementOf],
  [/^@in$/, (_item, all) => ({ cost: all.type === 'array' ? all.size : Math.min(1, all.size) })],
  [/^\.(matches|find|findAll)$/, match],
  [/^\.contains$/, (text, part) => ({ cost: scan(text.size) * scan(part.size) })],
  [/^\.(startsWith|endsWith)$/, (_text, part) => ({ cost: scan(part.size) })],
  [/^\.(isSorted|sum|min|max|indexOf|lastIndexOf)$/, traverse],
  [/^\.(lowerAscii|upperAscii|substring|trim)$/, ({ size }) => ({ cost: scan(size), size, type: 'string' })],
  [/^\.replace$/, ({ size }) => ({ cost: scan(size, 2), type: 'string' })],
  [/^\.split$/, ({ size }, _part, limit) => ({ cost: scan(size, 2), size: limit ? 0 : size, type: 'array' })],
  [/^\.join$/, join],
  [/^\.validate$/, (_format, text) => ({ cost: scan(text.size) * 32 })],
  [
    /^(url|ip|cidr|quantity|semver|is(IP|CIDR|Quantity|Semver)|\.format)$/,
    ({ size }) => ({ cost: scan(size) }),
  ],
  [/^ip\.isCanonical$/, ({ size }) => ({ cost: scan(size, 2) })],
  [/^sets\.(contains|intersects)$/, (left, right) => ({ cost: 1 + left.size * right.size })],
  [/^sets\.equivalent$/, (left, right) => ({ cost: 1 + 2 * left.size * right.size })],
];

/** `expr` is the tree from the parser, before its extended macros are expanded. */
export function estimateCost(
  expr: Expr,
  variables: Readonly<Record<string, JsonSchema | undefined>>,
): number {
  return estimate(expr, new Map(Object.entries(variables).map(([name, one]) => [name, describe(one)]))).cost;
}

function estimate(expr: Expr, scope: Scope): Estimate {
  const { case: kind, value } = expr.exprKind;
  const each = (parts: Expr[]) => parts.map((part) => estimate(part, scope));
  if (markedOperand(expr)) return { ...UNKNOWN, cost: estimate(markedOperand(expr)!, scope).cost };
  if (kind === 'identExpr')
    return { ...(scope.get(value.name) ?? UNKNOWN), cost: scope.has(value.name) ? 1 : 0 };
  if (kind === 'callExpr') return estimateCall(value, scope);
  if (kind === 'comprehensionExpr') return estimateLoop(value, scope);
  if (kind === 'selectExpr') {
    const { cost, schema } = estimate(value.operand, scope);
    if (value.testOnly || schema?.type !== 'object') return { ...UNKNOWN, cost };
    return { ...describe(fieldSchema(schema, value.field)), cost: cost + 1 };
  }
  if (kind === 'listExpr') {
    return { cost: LIST_COST + total(each(value.elements)), size: value.elements.length, type: 'array' };
  }
  if (kind === 'structExpr') {
    const values = each(value.entries.map((entry: MapEntry) => entry.value));
    return { cost: MAP_COST + total(values), size: values.length };
  }
  const literal = value.constantKind.value;
  return typeof literal === 'string'
    ? { cost: 0, size: [...literal].length, type: 'string' }
    : { cost: 0, size: 1 };
}

function estimateCall(call: { function: string; target?: Expr; args: Expr[] }, scope: Scope): Estimate {
  const { target, args } = call;
  if (target && LOOP_MACROS.test(call.function)) return estimateMacro(estimate(target, scope), args, scope);
  const prefix = target?.exprKind.case === 'identExpr' ? target.exprKind.value.name : undefined;
  const isNamespaced = prefix !== undefined && !scope.has(prefix);
  const name = target ? `${isNamespaced ? prefix : ''}.${call.function}` : call.function;
  const operands = (target && !isNamespaced ? [target, ...args] : args).map((one) => estimate(one, scope));
  if (name === '_?_:_') {
    const [test, yes, no] = operands as [Estimate, Estimate, Estimate];
    return { cost: test.cost + Math.max(yes.cost, no.cost), size: Math.max(yes.size, no.size) };
  }
  const [first = UNKNOWN, second = UNKNOWN, third] = operands;
  const result = MODELS.find(([names]) => names.test(name))?.[1](first, second, third);
  return { ...UNKNOWN, ...result, cost: (result?.cost ?? 1) + total(operands) };
}

function estimateLoop(loop: Loop, scope: Scope): Estimate {
  const [range, initial] = [estimate(loop.iterRange, scope), estimate(loop.accuInit, scope)];
  const item = range.type === 'array' ? elementOf(range) : UNKNOWN;
  const inner = new Map(scope).set(loop.iterVar, item).set(loop.accuVar, UNKNOWN);
  const iteration = estimate(loop.loopCondition, inner).cost + estimate(loop.loopStep, inner).cost;
  const cost = range.cost + initial.cost + estimate(loop.result, inner).cost + range.size * iteration;
  return initial.type === 'array' ? { cost, size: range.size, type: 'array' } : { ...UNKNOWN, cost };
}

/** `sortBy`, and the macros with two variables. */
function estimateMacro(range: Estimate, args: Expr[], scope: Scope): Estimate {
  const names = args.slice(0, args.length > 2 ? 2 : 1).map(({ exprKind }) => exprKind.value.name);
  const inner = new Map(scope).set(names[0], UNKNOWN);
  if (names.length === 2) inner.set(names[1], elementOf(range));
  const iteration = 1 + total(args.slice(names.length).map((body) => estimate(body, inner)));
  return { ...UNKNOWN, cost: range.cost + range.size * iteration };
}
