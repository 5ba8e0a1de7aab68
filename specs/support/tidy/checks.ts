// The checks of specs/unit/tidy.spec.ts. Each returns one line for each violation, starting with the file's path.
import { posix } from 'node:path';
import type { Import, Source } from './source.ts';

export interface Page {
  readonly path: string;
  readonly text: string;
}

/** Restricts imports or references that match `pattern` to the files in `allowed`. */
export interface Restriction {
  readonly pattern: RegExp;
  /** Path prefixes, or patterns for paths. */
  readonly allowed: readonly (string | RegExp)[];
  readonly why: string;
  readonly allowsTypes?: boolean;
}

const isAllowed = (path: string, { allowed }: Restriction) =>
  allowed.some((entry) => (typeof entry === 'string' ? path.startsWith(entry) : entry.test(path)));

const isTypeScript = (path: string) => /\.tsx?$/.test(path);

/** The index of the most specific layer that contains `path`, or -1. `a|b` is one layer of two folders. */
function layerOf(path: string, layers: readonly string[]): number {
  const matches = layers
    .flatMap((layer, index) => layer.split('|').map((name) => ({ name, index })))
    .filter(({ name }) => path === `${name}.ts` || path.startsWith(`${name}/`));
  return matches.sort((a, b) => b.name.length - a.name.length)[0]?.index ?? -1;
}

/** Imports of a later layer, type imports included; files in no layer; and layers without files. */
export function layerViolations(sources: readonly Source[], layers: readonly string[]): string[] {
  const indexes = new Map(sources.map(({ path }) => [path, layerOf(path, layers)]));
  const imports = sources.flatMap(({ path, imports }) => {
    const own = indexes.get(path)!;
    if (own < 0) return [`${path}: belongs to no layer`];
    return imports
      .filter(({ target }) => (indexes.get(target) ?? -1) > own)
      .map(({ target, line }) => `${path}:${line}: imports ${target} from a later layer`);
  });
  const used = new Set(indexes.values());
  return [
    ...imports,
    ...layers.filter((_, index) => !used.has(index)).map((name) => `${name}: has no files`),
  ];
}

/** These files, and the files and packages that they import directly or indirectly, type imports included. */
function reachedFrom(sources: readonly Source[], paths: readonly string[]): Set<string> {
  const byPath = new Map(sources.map((source) => [source.path, source]));
  const reached = new Set(paths);
  for (const path of reached) for (const { target } of byPath.get(path)?.imports ?? []) reached.add(target);
  return reached;
}

/** The imports by which the files in `folder` reach, even indirectly, something that the `allowed` folders do not. */
export function extraDependencies(
  sources: readonly Source[],
  folder: string,
  allowed: readonly string[],
): string[] {
  const reachedBy = (folders: readonly string[]) =>
    reachedFrom(
      sources,
      sources.map(({ path }) => path).filter((path) => folders.some((one) => path.startsWith(`${one}/`))),
    );
  const [reached, known] = [reachedBy([folder]), reachedBy(allowed)];
  const isSpec = (path: string) => path.startsWith('specs/');
  return sources
    .filter(({ path }) => reached.has(path) && isSpec(path))
    .flatMap(({ path, imports }) =>
      imports
        .filter(({ target }) => !isSpec(target) && !known.has(target))
        .map(({ target, line }) => `${path}:${line}: imports ${target}`),
    );
}

/** The files that are evaluated with `entryPoint`, each with its first importer. Types and `import()` load nothing. */
export function loadedBy(sources: readonly Source[], entryPoint: string): Map<string, string | undefined> {
  const byPath = new Map(sources.map((source) => [source.path, source]));
  const loaded = new Map<string, string | undefined>([[entryPoint, undefined]]);
  for (const path of loaded.keys()) {
    for (const { target, typeOnly, isDynamic } of byPath.get(path)!.imports)
      if (!typeOnly && !isDynamic && byPath.has(target) && !loaded.has(target)) loaded.set(target, path);
  }
  return loaded;
}

/** The imports by which `entryPoint` loads a file that matches `beyond` and is not in `used`; and stale entries of `used`. */
export function boundaryViolations(
  sources: readonly Source[],
  entryPoint: string,
  beyond: RegExp,
  used: readonly string[],
): string[] {
  const loaded = loadedBy(sources, entryPoint);
  const isForeign = (path = '') => beyond.test(path) && !used.includes(path);
  return [
    ...[...loaded]
      .filter(([path, importer]) => isForeign(path) && !isForeign(importer))
      .map(([path, importer]) => `${importer}: makes ${entryPoint} load ${path}`),
    ...used.filter((path) => !loaded.has(path)).map((path) => `${path}: ${entryPoint} does not load it`),
  ];
}

/** Files that no chain of imports from an entry point reaches, and entry points that do not exist. */
export function deadFiles(sources: readonly Source[], entryPoints: readonly string[]): string[] {
  const byPath = new Map(sources.map((source) => [source.path, source]));
  const reached = reachedFrom(sources, entryPoints);
  return [
    ...entryPoints.filter((path) => !byPath.has(path)).map((path) => `${path}: no such entry point`),
    ...sources
      .filter(({ path }) => !reached.has(path))
      .map(({ path }) => `${path}: no entry point imports it`),
  ];
}

/** Import cycles among `sources`, type imports included. Reports at least one cycle if there is any. */
export function importCycles(sources: readonly Pick<Source, 'path' | 'imports'>[]): string[] {
  const unvisited = new Map(sources.map((source) => [source.path, source]));
  const visit = (path: string, chain: readonly string[]): string[] => {
    if (chain.includes(path)) return [[...chain.slice(chain.indexOf(path)), path].join(' -> ')];
    const imports = unvisited.get(path)?.imports ?? [];
    unvisited.delete(path);
    return imports.flatMap(({ target }) => visit(target, [...chain, path]));
  };
  return sources.flatMap(({ path }) => visit(path, []));
}

/** Import cycles among the subfolders and files that are directly in `folder`, type imports included. */
export function folderCycles(sources: readonly Source[], folder: string): string[] {
  const partOf = (path: string) => path.split('/', folder.split('/').length + 1).join('/');
  const parts = new Map<string, Import[]>();
  for (const { path, imports } of sources.filter((one) => one.path.startsWith(`${folder}/`))) {
    const others = imports.map((one) => ({ ...one, target: partOf(one.target) }));
    const own = partOf(path);
    parts.set(own, [...(parts.get(own) ?? []), ...others.filter(({ target }) => target !== own)]);
  }
  return [...new Set(importCycles([...parts].map(([path, imports]) => ({ path, imports }))))];
}

/** Imports from outside `folder` of another of its files than `index.ts`. */
export function deepImports(sources: readonly Source[], folder: string): string[] {
  const inside = (path: string) => path.startsWith(`${folder}/`);
  return sources
    .filter(({ path }) => !inside(path))
    .flatMap(({ path, imports }) =>
      imports
        .filter(({ target }) => inside(target) && target !== `${folder}/index.ts`)
        .map(({ target, line }) => `${path}:${line}: imports ${target} instead of ${folder}/index.ts`),
    );
}

/** Lines of code that match `pattern`. Lines that are only a comment do not count. */
export function forbiddenCode(sources: readonly Source[], pattern: RegExp): string[] {
  return sources.flatMap(({ path, text }) =>
    text.split('\n').flatMap((line, index) => {
      const found = !/^\s*(\/\/|\/?\*)/.test(line) && pattern.exec(line);
      return found ? [`${path}:${index + 1}: has ${found[0]}`] : [];
    }),
  );
}

export function restrictedImports(sources: readonly Source[], rules: readonly Restriction[]): string[] {
  return rules.flatMap((rule) =>
    sources
      .filter(({ path }) => !isAllowed(path, rule))
      .flatMap(({ path, imports }) =>
        imports
          .filter(({ target, typeOnly }) => rule.pattern.test(target) && !(typeOnly && rule.allowsTypes))
          .map(({ target, line }) => `${path}:${line}: imports ${target}: ${rule.why}`),
      ),
  );
}

export function restrictedReferences(sources: readonly Source[], rules: readonly Restriction[]): string[] {
  return rules.flatMap((rule) =>
    sources
      .filter(({ path }) => !isAllowed(path, rule))
      .flatMap(({ path, references }) =>
        references
          .filter(({ name }) => rule.pattern.test(name))
          .map(({ name, line }) => `${path}:${line}: uses ${name}: ${rule.why}`),
      ),
  );
}

/** Uses of `any` and `UntypedObject` that have no reason on the line above, aliases of them, and too many uses. */
export function untypedUses(sources: readonly Source[], maxUses: number): string[] {
  const count = sources.flatMap(({ untyped }) => untyped).length;
  const problems = sources.flatMap(({ path, text, untyped }) =>
    untyped.flatMap(({ line, isAlias }) => {
      if (isAlias) return [`${path}:${line}: an alias hides an untyped value`];
      const hasReason = /^\s*\/\/ (Untyped|biome-ignore \S+noExplicitAny): \S/.test(
        text.split('\n')[line - 2] ?? '',
      );
      return hasReason ? [] : [`${path}:${line}: untyped without a reason`];
    }),
  );
  return count > maxUses ? [...problems, `${count} untyped values; the limit is ${maxUses}`] : problems;
}

export function longFunctions(sources: readonly Source[], maxLines: number): string[] {
  return sources.flatMap(({ path, functions }) =>
    functions
      .filter(({ lines }) => lines > maxLines)
      .map(({ line, lines }) => `${path}:${line}: function of ${lines} lines`),
  );
}

export function longFiles(sources: readonly Source[], maxLines: number, maxColumns: number): string[] {
  return sources.flatMap(({ path, text }) => {
    const lines = text.trimEnd().split('\n');
    const wide = lines.flatMap(({ length }, index) =>
      length > maxColumns ? [`${path}:${index + 1}: line of ${length} characters`] : [],
    );
    return lines.length > maxLines ? [`${path}: file of ${lines.length} lines`, ...wide] : wide;
  });
}

export function missingHeaders(sources: readonly Source[]): string[] {
  return sources
    .filter(({ text }) => !/^(#!.*\n)?(\/\/|\/\*\*?) \S/.test(text))
    .map(({ path }) => `${path}: no opening comment`);
}

/** Files and folders whose names do not say what they contain. */
export function vagueNames(sources: readonly Source[]): string[] {
  return sources
    .filter(({ path }) => /(^|[/-])(utils?|helpers?|common|misc)([./-]|$)/.test(path))
    .map(({ path }) => `${path}: vague name`);
}

/**
 * Paths in code spans that name no file or folder among `files`. A word is a path if it starts with a top-level folder
 * or is a TypeScript file. The latter may omit leading folders. A spec may omit its suffix, as in a Jest filter.
 */
export function missingDocPaths(pages: readonly Page[], files: readonly string[]): string[] {
  const known = new Set([...files, ...files.map((path) => path.replace(/(\.long)?\.spec\.ts$/, ''))]);
  for (const path of known) known.add(posix.dirname(path));
  const topFolders = new Set(files.filter((path) => path.includes('/')).map((path) => path.split('/')[0]));
  const isMissing = (word: string, page: string): boolean => {
    const path = word.replace(/\/$/, '');
    if ([path, posix.join(posix.dirname(page), path)].some((one) => known.has(one))) return false;
    if (word.includes('/') && topFolders.has(word.split('/')[0])) return true;
    // Guides also name files that the reader creates.
    if (page.startsWith('docs/guides/')) return false;
    return isTypeScript(path) && !files.some((file) => file.endsWith(`/${path}`));
  };
  return pages.flatMap(({ path, text }) =>
    (text.replace(/^ *```[\s\S]*?^ *```/gm, '').match(/`[^`]+`/g) ?? [])
      .flatMap((span) => span.slice(1, -1).split(/\s+/))
      .filter((word) => /^\w[\w./-]*$/.test(word) && isMissing(word, path))
      .map((word) => `${path}: names ${word}, which does not exist`),
  );
}

/** Retry loops without a comment directly above them that starts with "Not retry():" and gives a reason. */
export function handWrittenRetries(sources: readonly Source[]): string[] {
  const reason = /\/\/ Not retry\(\): \S.*\n(\s*\/\/.*\n)*$/;
  return sources.flatMap(({ path, text, retryLoops }) =>
    retryLoops
      .filter((line) => !reason.test(`${text.split('\n', line - 1).join('\n')}\n`))
      .map((line) => `${path}:${line}: use messaging/retry.ts, or add a comment "Not retry(): REASON"`),
  );
}

/** Tests of an error's message outside the files and folders of `readers`. */
export function messageTests(sources: readonly Source[], readers: readonly string[]): string[] {
  return sources
    .filter(({ path }) => !readers.some((reader) => path.startsWith(reader)))
    .flatMap(({ path, messageTests: lines }) =>
      lines.map((line) => `${path}:${line}: test the error's code or details, not its message`),
    );
}
