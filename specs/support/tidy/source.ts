// Parses a TypeScript file into the facts that the checks in checks.ts need.
import { posix } from 'node:path';
import { parseSync } from '@swc/core';

export interface Import {
  /** A path from the repository root, or the name of a package. */
  readonly target: string;
  readonly typeOnly: boolean;
  /** A call of `import()`. */
  readonly isDynamic: boolean;
  readonly line: number;
}

export interface Source {
  readonly path: string;
  readonly text: string;
  /** Static and dynamic imports, re-exports and `import()` types. */
  readonly imports: readonly Import[];
  /** Functions, methods, constructors and accessors. */
  readonly functions: readonly { readonly line: number; readonly lines: number }[];
  /** Uses of names, in three forms: `Date.now`, `setTimeout()`, and `new Date()` if it has no arguments. */
  readonly references: readonly { readonly name: string; readonly line: number }[];
  /** The first lines of the loops that repeat asynchronous work after a failure. */
  readonly retryLoops: readonly number[];
  /** The lines that search the message of an error, or compare it with a constant. */
  readonly messageTests: readonly number[];
  /** Uses of `any` and `UntypedObject`. `isAlias` marks one that is the whole of a type alias. */
  readonly untyped: readonly { readonly line: number; readonly isAlias: boolean }[];
}

/** The fields of swc's syntax nodes that are read here. */
interface SyntaxNode {
  readonly type?: string;
  readonly span: { readonly start: number; readonly end: number };
  readonly value?: string;
  readonly typeOnly?: boolean;
  readonly source?: SyntaxNode;
  readonly argument?: SyntaxNode;
  readonly callee?: SyntaxNode;
  readonly arguments?: readonly { readonly expression: SyntaxNode }[];
  readonly object?: SyntaxNode;
  readonly property?: SyntaxNode;
  readonly kind?: string;
  readonly typeName?: SyntaxNode;
  readonly typeAnnotation?: SyntaxNode;
  readonly expression?: SyntaxNode;
  readonly body?: SyntaxNode;
  readonly block?: SyntaxNode;
  readonly handler?: SyntaxNode;
  readonly base?: SyntaxNode;
  readonly left?: SyntaxNode;
  readonly right?: SyntaxNode;
  readonly operator?: string;
  readonly discriminant?: SyntaxNode;
  readonly expressions?: readonly SyntaxNode[];
}

const PACKAGE_ENTRIES = new Map([
  ['troupe', 'index.ts'],
  ['troupe/actors', 'library/actors/index.ts'],
  ['troupe/browser', 'browser/index.ts'],
  ['troupe/lab', 'lab/index.ts'],
]);

const FUNCTIONS = new Set([
  'FunctionDeclaration',
  'FunctionExpression',
  'ArrowFunctionExpression',
  'Constructor',
  'ClassMethod',
  'PrivateMethod',
  'MethodProperty',
  'GetterProperty',
  'SetterProperty',
]);

const OPEN_LOOPS = new Set(['ForStatement', 'WhileStatement', 'DoWhileStatement']);
const RETRY_COUNTER = /^(attempts?|failures|retries|tries|pauseMs)$/;

export function parseSource(path: string, text: string): Source {
  // swc counts bytes from an arbitrary base. ASCII makes bytes and characters agree, and `;` puts a token at the base.
  const code = `;${text.replace(/^#!/, '//').replace(/[\u0080-\uffff]/g, '_')}`;
  const module = parseSync(code, { syntax: 'typescript', tsx: path.endsWith('.tsx'), target: 'esnext' });
  const lineAt = lineFinder(code, module.span.start);
  const imports: Import[] = [];
  const functions: Source['functions'][number][] = [];
  const references: Source['references'][number][] = [];
  const retryLoops: number[] = [];
  const messageTests: number[] = [];
  const untyped: Source['untyped'][number][] = [];
  let aliased: SyntaxNode | undefined;
  walk(module, (node) => {
    if (node.type === 'TsTypeAliasDeclaration') aliased = node.typeAnnotation;
    if (isUntyped(node)) untyped.push({ line: lineAt(node.span.start), isAlias: node === aliased });
    if (isRetryLoop(node)) retryLoops.push(lineAt(node.span.start));
    if (testsMessage(node)) messageTests.push(lineAt(node.span.start));
    const specifier = specifierOf(node);
    if (specifier !== undefined) {
      const typeOnly = node.typeOnly === true || node.type === 'TsImportType';
      const isDynamic = node.callee?.type === 'Import';
      const line = lineAt(node.span.start);
      imports.push({ target: resolveImport(path, specifier), typeOnly, isDynamic, line });
    }
    if (FUNCTIONS.has(node.type!)) {
      const line = lineAt(node.span.start);
      functions.push({ line, lines: lineAt(node.span.end - 1) - line + 1 });
    }
    const name = referenceOf(node);
    if (name !== undefined) references.push({ name, line: lineAt(node.span.start) });
  });
  return { path, text, imports, functions, references, retryLoops, messageTests, untyped };
}

/**
 * True for a loop that awaits, and counts its attempts, computes a back-off, or ends from within a `try` that has a
 * `catch`. A `for…of` loop is not one, since its items limit it.
 */
function isRetryLoop(loop: SyntaxNode): boolean {
  if (!OPEN_LOOPS.has(loop.type!) || !contains(loop, ({ type }) => type === 'AwaitExpression')) return false;
  const isExit = ({ type }: SyntaxNode) => type === 'ReturnStatement' || type === 'BreakStatement';
  return (
    contains(
      { ...loop, body: undefined },
      ({ type, value }) => type === 'Identifier' && RETRY_COUNTER.test(value!),
    ) ||
    contains(loop, ({ callee }) => /back_?off/i.test(callee?.value ?? '')) ||
    contains(loop, ({ block, handler }) => Boolean(handler) && contains(block!, isExit))
  );
}

function testsMessage({ callee, arguments: args, operator, left, right, discriminant }: SyntaxNode): boolean {
  if (operator === '===' || operator === '!==')
    return (isMessage(left) && isConstantText(right!)) || (isMessage(right) && isConstantText(left!));
  if (!callee) return isMessage(discriminant);
  const { object, property } = callee.base ?? callee;
  if (/^(test|exec)$/.test(property?.value ?? ''))
    return object?.type !== 'ThisExpression' && isMessage(args?.[0]?.expression);
  return (
    /^(includes|startsWith|endsWith|match|matchAll|search|indexOf)$/.test(property?.value ?? '') &&
    isMessage(object)
  );
}

/** `message`, `error.message`, `messageOf(error)` or an error as a string, also with a default or in another case. */
function isMessage(node: SyntaxNode | undefined): boolean {
  if (!node) return false;
  const { type, value, property, callee, arguments: args, expressions } = node;
  const isError = (one?: SyntaxNode) => /^(error|cause|thrown)$/.test(one?.value ?? '') || isMessage(one);
  if (type === 'Identifier') return value === 'message';
  if (property) return property.value === 'message';
  if (expressions) return expressions.some(isError);
  if (callee?.value === 'String') return isError(args?.[0]?.expression);
  if (callee) return callee.value === 'messageOf' || isMessage((callee.base ?? callee).object);
  return isMessage(node.expression ?? node.base ?? node.left);
}

/** A single word is the name of a message in a protocol, and not the text of an error. */
function isConstantText({ type, value }: SyntaxNode): boolean {
  return type === 'Identifier'
    ? /^[A-Z_]+$/.test(value!)
    : type === 'TemplateLiteral' || (type === 'StringLiteral' && value!.includes(' '));
}

/** Does not look into nested functions. */
function contains(value: object, matches: (node: SyntaxNode) => boolean): boolean {
  const node = value as SyntaxNode;
  if (FUNCTIONS.has(node.type!)) return false;
  const isNested = (child: unknown) =>
    typeof child === 'object' && child !== null && contains(child, matches);
  return matches(node) || Object.values(value).some(isNested);
}

function walk(value: object, visit: (node: SyntaxNode) => void): void {
  if ('type' in value) visit(value as SyntaxNode);
  for (const key in value) {
    const child: unknown = value[key as keyof typeof value];
    if (key !== 'span' && typeof child === 'object' && child !== null) walk(child, visit);
  }
}

/** Returns a function that gives the line number of a position. */
function lineFinder(code: string, base: number): (position: number) => number {
  const ends = [...code.matchAll(/\n/g)].map(({ index }) => base + index);
  return (position) => {
    let [low, high] = [0, ends.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (ends[middle]! < position) low = middle + 1;
      else high = middle;
    }
    return low + 1;
  };
}

function isUntyped({ type, kind, typeName, expression }: SyntaxNode): boolean {
  if (type === 'TsKeywordType') return kind === 'any';
  return (type === 'TsExpressionWithTypeArguments' ? expression : typeName)?.value === 'UntypedObject';
}

function specifierOf({ type, source, argument, callee, arguments: args }: SyntaxNode): string | undefined {
  const literal =
    type === 'TsImportType' ? argument : callee?.type === 'Import' ? args?.[0]?.expression : source;
  return literal?.type === 'StringLiteral' ? literal.value : undefined;
}

function resolveImport(importer: string, specifier: string): string {
  if (specifier.startsWith('.')) return posix.join(posix.dirname(importer), specifier);
  return PACKAGE_ENTRIES.get(specifier) ?? specifier;
}

function referenceOf({ type, object, property, callee, arguments: args }: SyntaxNode): string | undefined {
  if (type === 'MemberExpression' && property?.type === 'Identifier') {
    const owner = object?.type === 'MemberExpression' ? object.property : object;
    return `${owner?.type === 'Identifier' ? owner.value : ''}.${property.value}`;
  }
  if (callee?.type !== 'Identifier') return undefined;
  if (type === 'NewExpression') return args?.length ? undefined : `new ${callee.value}()`;
  return `${callee.value}()`;
}
