// The syntax that Kubernetes enables and the parser lacks: optional selection, and the macros of the extensions.

/** A node of the syntax tree. */
export interface Expr {
  // biome-ignore lint/suspicious/noExplicitAny: the fields depend on `case`, and checks read them across cases.
  exprKind: { readonly case?: string; readonly value?: any };
}

/** The value of a `comprehensionExpr`. */
export interface Loop
  extends Record<'iterRange' | 'accuInit' | 'loopCondition' | 'loopStep' | 'result', Expr> {
  readonly iterVar: string;
  readonly accuVar: string;
}

/** An entry of a `structExpr` that is a map. */
export interface MapEntry {
  readonly keyKind: { readonly value: Expr };
  readonly value: Expr;
}

/** Stands for the `?` of optional syntax. No property has this escaped name. */
export const OPTIONAL = '__optional__';

const LITERAL =
  /[rR](?:"""[\s\S]*?"""|'''[\s\S]*?'''|"[^"\n]*"|'[^'\n]*')|("""|'''|"|')(?:\\[\s\S]|[^\\])*?(?:\1|\\?$)/;
const TOKEN = new RegExp(`${LITERAL.source}|//.*|\\S`, 'g');

/**
 * Rewrites `a.?b` as `a.__optional__.b`, and `?e` in an index or a literal as `__optional__?0:e`. A conditional has the
 * lowest precedence, so its last operand is all of `e`.
 */
export function withOptionalsMarked(text: string): string {
  let previous = '';
  return text.replace(TOKEN, (token) => {
    if (token.startsWith('//')) return token;
    const before = previous;
    previous = token;
    if (token !== '?') return token;
    if (before === '.') return `${OPTIONAL}.`;
    return ['[', '{', ','].includes(before) ? `${OPTIONAL}?0:` : token;
  });
}

/** The `e` of `?e`. */
export function markedOperand({ exprKind: { value } }: Expr): Expr | undefined {
  return value.function === '_?_:_' && value.args[0].exprKind.value.name === OPTIONAL
    ? value.args[2]
    : undefined;
}

const node = (kind: string, value: object): Expr => ({ exprKind: { case: kind, value } });
const variable = (name: string) => node('identExpr', { name });
const listOf = (...elements: Expr[]) => node('listExpr', { elements, optionalIndices: [] });
export const call = (name: string, ...args: Expr[]) => node('callExpr', { function: name, args });
const method = (name: string, target: Expr) => node('callExpr', { function: name, target, args: [] });
const choose = (test: Expr, yes: Expr, no: Expr) => call('_?_:_', test, yes, no);
const result = () => variable('@result');

export function constant(value: string | number | bigint | boolean): Expr {
  const kinds: Record<string, string> = {
    string: 'string',
    number: 'double',
    bigint: 'int64',
    boolean: 'bool',
  };
  return node('constExpr', { constantKind: { case: `${kinds[typeof value]}Value`, value } });
}

function loop(iterRange: Expr, iterVar: string, accuInit: Expr, loopStep: Expr, more?: object): Expr {
  const defaults = { accuVar: '@result', loopCondition: constant(true), result: result() };
  return node('comprehensionExpr', { iterRange, iterVar, accuInit, loopStep, ...defaults, ...more });
}

/** Evaluates `body` with a variable, as a loop without iterations. */
function bind(name: string, value: Expr, body: Expr): Expr {
  return loop(listOf(), '@unused', value, constant(false), { accuVar: name, result: body });
}

function nameOf({ exprKind }: Expr): string {
  if (exprKind.case !== 'identExpr') throw new Error('argument must be a simple name');
  return exprKind.value.name;
}

const append = (item: Expr) => call('_+_', result(), listOf(item));

function overEntries(range: Expr, [key, value]: Expr[], initial: Expr, step: Expr, isRunning?: Expr): Expr {
  const [keyName, valueName] = [nameOf(key!), nameOf(value!)];
  if (keyName === valueName) throw new Error(`duplicate variable name: ${keyName}`);
  const part = (at: bigint) => call('_[_]', variable('@entry'), constant(at));
  const bound = bind(keyName, part(0n), bind(valueName, part(1n), step));
  const more = isRunning && { loopCondition: call('@not_strictly_false', isRunning) };
  return loop(call('@entries', range), '@entry', initial, bound, more);
}

type Macro = (target: Expr, ...args: Expr[]) => Expr;

const transformList: Macro = (range, ...args) => {
  const step = append(args.at(-1)!);
  return overEntries(range, args, listOf(), args.length === 4 ? choose(args[2]!, step, result()) : step);
};

const transformMap: Macro = (range, ...args) => {
  const entry = listOf(variable(nameOf(args[0]!)), args.at(-1)!);
  return call('@fromEntries', transformList(range, ...args.slice(0, -1), entry));
};

const transformMapEntry: Macro = (...args) => call('@merge', transformList(...args));

const existsOne: Macro = (range, key, value, test) =>
  call('_==_', call('size', transformList(range, key, value, test, constant(true))), constant(1n));

const held = () => variable('@optional');
const ifPresent = (optional: Expr, yes: Expr, no: Expr) =>
  bind('@optional', optional, choose(method('hasValue', held()), yes, no));

const optFlatMap: Macro = (optional, name, body) =>
  ifPresent(optional, bind(nameOf(name), method('value', held()), body), held());

/** By name and number of arguments. `or` and `orValue` are here because they evaluate their argument only if needed. */
const MACROS: Readonly<Record<string, Macro>> = {
  'all/3': (range, ...args) =>
    overEntries(range, args, constant(true), call('_&&_', result(), args[2]!), result()),
  'exists/3': (range, ...args) =>
    overEntries(range, args, constant(false), call('_||_', result(), args[2]!), call('!_', result())),
  'existsOne/3': existsOne,
  'exists_one/3': existsOne,
  'transformList/3': transformList,
  'transformList/4': transformList,
  'transformMap/3': transformMap,
  'transformMap/4': transformMap,
  'transformMapEntry/3': transformMapEntry,
  'transformMapEntry/4': transformMapEntry,
  'sortBy/2': (range, item, key) =>
    call('@sortByKey', loop(range, nameOf(item), listOf(), append(listOf(key, variable(nameOf(item)))))),
  'or/1': (optional, other) => ifPresent(optional, held(), other),
  'orValue/1': (optional, other) => ifPresent(optional, method('value', held()), other),
  'optFlatMap/2': optFlatMap,
  'optMap/2': (optional, name, body) => optFlatMap(optional, name, call('optional.of', body)),
};

/** The standard form of one node, if it uses extended syntax. Its children are not expanded. */
export function expansionOf({ exprKind: { case: kind, value } }: Expr): Expr | undefined {
  const asOptional = (item: Expr) => markedOperand(item) ?? call('optional.of', item);
  if (kind === 'callExpr' && value.target)
    return MACROS[`${value.function}/${value.args.length}`]?.(value.target, ...value.args);
  if (kind === 'callExpr' && value.function === '_[_]' && markedOperand(value.args[1]))
    return call('@index', call('@optional', value.args[0]), markedOperand(value.args[1])!);
  if (kind === 'selectExpr' && value.field === OPTIONAL) return call('@optional', value.operand);
  if (
    kind === 'selectExpr' &&
    value.field === 'requestResource' &&
    value.operand.exprKind.value.name === 'authorizer'
  )
    return method('@requestResource', value.operand);
  if (kind === 'listExpr' && value.elements.some(markedOperand))
    return call('optional.unwrap', listOf(...value.elements.map(asOptional)));
  if (kind !== 'structExpr' || value.messageName) return undefined;
  const pairs: [Expr, Expr][] = value.entries.map((entry: MapEntry) => [entry.keyKind.value, entry.value]);
  if (!pairs.some(([key]) => markedOperand(key))) return undefined;
  const entries = pairs.map(([key, item]) =>
    markedOperand(key) ? listOf(markedOperand(key)!, item) : listOf(key, call('optional.of', item)),
  );
  return call('@fromOptionalEntries', listOf(...entries));
}
