// Matches subjects against patterns with `*` and a trailing `>`. The patterns are stored in a tree of tokens, and the
// result for a subject is cached until the tree changes.

interface Branch<T> {
  readonly children: Map<string, Branch<T>>;
  /** Values whose pattern ends exactly here. */
  readonly exactValues: Set<T>;
  /** Values whose pattern ends here with `>`. */
  readonly wildcardValues: Set<T>;
}

/** The size limit of the cache, which is cleared when it is full. Reply subjects occur only once and would fill it. */
const MAX_CACHED = 20_000;

const NONE: readonly never[] = [];

export class SubjectTree<T> {
  readonly #root: Branch<T> = branch();
  readonly #cache = new Map<string, readonly T[]>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Adds a value, and returns an idempotent function that removes it. */
  add(pattern: string, value: T): () => void {
    const tokens = pattern.split('.');
    const hasTrailingWildcard = tokens.at(-1) === '>';
    if (hasTrailingWildcard) tokens.pop();
    const path = [this.#root];
    for (const token of tokens) {
      const at = path.at(-1)!;
      const next = at.children.get(token) ?? branch<T>();
      at.children.set(token, next);
      path.push(next);
    }
    const end = path.at(-1)!;
    const values = hasTrailingWildcard ? end.wildcardValues : end.exactValues;
    values.add(value);
    this.#size += 1;
    this.#cache.clear();
    return () => {
      if (!values.delete(value)) return;
      this.#size -= 1;
      this.#cache.clear();
      prune(path, tokens);
    };
  }

  /** Returns the values whose pattern matches. Values with the same pattern are in insertion order. */
  match(subject: string): readonly T[] {
    const cached = this.#cache.get(subject);
    if (cached) return cached;
    const found = this.matchOnce(subject);
    if (this.#cache.size >= MAX_CACHED) this.#cache.clear();
    this.#cache.set(subject, found);
    return found;
  }

  /** Like `match` without caching, for subjects that occur only once. */
  matchOnce(subject: string): readonly T[] {
    const found: T[] = [];
    collect(this.#root, subject, 0, found);
    return found.length === 0 ? NONE : found;
  }
}

/** True if `pattern` matches `subject`. */
export function subjectMatches(pattern: string, subject: string): boolean {
  if (pattern === '>' || pattern === subject) return true;
  const wanted = pattern.split('.');
  const given = subject.split('.');
  for (let index = 0; index < wanted.length; index += 1) {
    const token = wanted[index];
    if (token === '>' && index === wanted.length - 1) return given.length > index;
    if (index >= given.length || (token !== '*' && token !== given[index])) return false;
  }
  return wanted.length === given.length;
}

export function matchesAny(patterns: readonly string[], subject: string): boolean {
  return patterns.some((pattern) => subjectMatches(pattern, subject));
}

function branch<T>(): Branch<T> {
  return { children: new Map(), exactValues: new Set(), wildcardValues: new Set() };
}

/** `start` is the offset of the next token. Most subjects leave the tree early, so they are not split up front. */
function collect<T>(at: Branch<T>, subject: string, start: number, found: T[]): void {
  if (start > subject.length) {
    for (const value of at.exactValues) found.push(value);
    return;
  }
  if (at.wildcardValues.size > 0) for (const value of at.wildcardValues) found.push(value);
  if (at.children.size === 0) return;
  const dot = subject.indexOf('.', start);
  const end = dot < 0 ? subject.length : dot;
  const token = subject.slice(start, end);
  const exact = at.children.get(token);
  if (exact) collect(exact, subject, end + 1, found);
  const any = token === '*' ? undefined : at.children.get('*');
  if (any) collect(any, subject, end + 1, found);
}

function prune<T>(path: readonly Branch<T>[], tokens: readonly string[]): void {
  for (let depth = path.length - 1; depth > 0; depth -= 1) {
    const at = path[depth]!;
    if (at.children.size > 0 || at.exactValues.size > 0 || at.wildcardValues.size > 0) return;
    path[depth - 1]!.children.delete(tokens[depth - 1]!);
  }
}
