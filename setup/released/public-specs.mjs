// Turns the specs of a release into programs of its package. It removes each test that uses an internal module, directly
// or through a fixture, and each that does not use the package at all. The others keep their text and line numbers, and
// import the public names from the package.
import { dirname, join } from 'node:path';
import { bindingsOf, declaredBy, namesIn, parseFile } from './syntax.mjs';

/** What a name or a statement depends on. The highest of its dependencies counts. */
const [NOTHING, PUBLIC, INTERNAL] = [0, 1, 2];
const isProgram = (path) => /^(specs|examples)\//.test(path);

/** `test` for `test.each(rows)(title, body)`. */
function calledBy({ type, expression }) {
  return type === 'ExpressionStatement' ? namesIn(expression.callee)[0] : undefined;
}

/** The statements of a `describe`. */
function blockOf(statement) {
  return calledBy(statement) === 'describe'
    ? statement.expression.arguments[1]?.expression.body?.stmts
    : undefined;
}

export class PublicSpecs {
  /** The rewritten files by path, as `{ text, tests, uses }`. */
  files = new Map();
  #release;
  #entryOf = new Map();
  #tools;
  #isNew;

  /**
   * `entries` are those of `Declarations`. `tools` has the module that replaces each of some internal names. A test is
   * also removed unless `isNew` accepts its text, which is given without white space.
   */
  constructor(release, entries, tools = new Map(), isNew = () => true) {
    this.#isNew = isNew;
    this.#release = release;
    this.#tools = tools;
    for (const [entry, exports] of [...entries].reverse())
      for (const [name, { file }] of exports) this.#entryOf.set(name.split('.')[0], { entry, file });
  }

  rewrite(path) {
    if (this.files.has(path)) return this.files.get(path);
    const file = { uses: new Map() };
    this.files.set(path, file);
    const { body, bytes } = parseFile(join(this.#release, path));
    const edits = body
      .filter(({ source }) => source)
      .flatMap((one) => this.#rewriteImport(path, one, file.uses));
    const isWanted = ({ span }) =>
      this.#isNew(bytes.toString('utf8', span.start, span.end).replace(/\s/g, ''));
    file.tests = prune(
      body.filter(({ source }) => !source),
      file.uses,
      edits,
      isWanted,
    );
    file.text = applied(edits, bytes);
    return file;
  }

  #rewriteImport(path, statement, uses) {
    const from = statement.source.value;
    const bindings = bindingsOf(statement);
    if (/^troupe\b/.test(from)) for (const { name } of bindings) uses.set(name, PUBLIC);
    if (!from.startsWith('.')) return [];
    const target = join(dirname(path), from);
    const keyword = statement.type === 'ImportDeclaration' ? 'import' : 'export';
    const lines = bindings.map(({ name, original, isType }) => {
      const [use, source = from] = this.#sourceOf(target, original);
      // An internal type becomes `any`, because its module is missing.
      if (!isType) uses.set(name, use);
      if (use === INTERNAL && !isType) return '';
      return `${keyword} ${isType ? 'type ' : ''}{ ${original} as ${name} } from '${source}';`;
    });
    return [{ ...statement.span, text: lines.join(' ') }];
  }

  #sourceOf(target, name) {
    if (isProgram(target))
      return [/\.tsx?$/.test(target) ? (this.rewrite(target).uses.get(name) ?? INTERNAL) : INTERNAL];
    if (this.#tools.has(name)) return [NOTHING, this.#tools.get(name)];
    const { entry, file } = this.#entryOf.get(name) ?? {};
    // Another module can declare something else with the same name.
    const isSame = entry && (target.endsWith('index.ts') || file.endsWith(target.replace(/\.ts$/, '.d.ts')));
    return isSame ? [PUBLIC, entry] : [INTERNAL];
  }
}

/** Adds the edits that remove statements, and returns how many statements with tests remain. */
function prune(statements, uses, edits, isWanted, outer = NOTHING) {
  const all = statements.map((statement) => {
    const block = blockOf(statement);
    const names = namesIn(block ? statement.expression.callee : statement);
    const declared = declaredBy(statement);
    return {
      statement,
      block,
      names,
      declared,
      isTest: declared.length === 0 && names.some((name) => name === 'test' || name === 'it'),
    };
  });
  const useOf = ({ names }) => names.reduce((use, name) => Math.max(use, uses.get(name) ?? NOTHING), NOTHING);
  for (let isChanged = true; isChanged; ) {
    const stale = all.filter((one) => one.declared.some((name) => (uses.get(name) ?? -1) < useOf(one)));
    for (const one of stale)
      for (const name of one.declared) uses.set(name, Math.max(uses.get(name) ?? NOTHING, useOf(one)));
    isChanged = stale.length > 0;
  }
  const hooks = all.filter(({ statement }) => /^before(All|Each)$/.test(calledBy(statement)));
  const shared = Math.max(outer, ...hooks.map(useOf));
  let tests = 0;
  for (const one of all) {
    const use = Math.max(shared, useOf(one));
    const inner = [];
    const count = one.block
      ? prune(one.block, new Map(uses), inner, isWanted, use)
      : Number(one.isTest && use === PUBLIC && isWanted(one.statement));
    const isKept = one.block || one.isTest ? count > 0 : useOf(one) !== INTERNAL;
    edits.push(...(isKept ? inner : [{ ...one.statement.span, text: '' }]));
    tests += count;
  }
  return tests;
}

function applied(edits, bytes) {
  let [result, position] = ['', 1];
  for (const { start, end, text } of edits.sort((a, b) => a.start - b.start)) {
    result +=
      bytes.toString('utf8', position, start) +
      text +
      bytes.toString('utf8', start, end).replace(/[^\n]/g, '');
    position = end;
  }
  return result + bytes.toString('utf8', position);
}
