// Changes values in YAML or JSON text, and keeps every other byte. The `yaml` package can only print a document again,
// which changes its layout, and what kubectl reads from scalars such as 0400.
import { isCollection, isMap, isScalar, LineCounter, type Node, type YAMLMap, type YAMLSeq } from 'yaml';
import { isPlainObject, sameJson } from '../json.ts';
import { toYaml, toYamlFragment } from './print.ts';
import { syntaxTrees } from './syntax.ts';

type Key = string | number;
type Collection = YAMLMap<Node, Node | null> | YAMLSeq<Node>;
type Splice = readonly [start: number, end: number, text: string];

interface Change {
  readonly type: 'set' | 'insert' | 'remove';
  readonly path: readonly Key[];
  readonly value?: unknown;
}

/** A key or a dash with its value, without the comment that follows. */
interface Entry {
  readonly key: Key | undefined;
  readonly node: Node | null;
  readonly start: number;
  readonly end: number;
}

/**
 * Changes the document at `index`, among those that are not empty, from the value `from` to `to`. Without `to`, removes
 * it. Returns undefined if an anchor or an alias is in the way. Tags, merge keys and repeated keys can give the result
 * another value, so the caller must read it again.
 */
export function editDocument(text: string, index: number, from: unknown, to: unknown): string | undefined {
  let edited: string | undefined = text;
  for (const change of changesOf(from, to, [])) {
    if (edited !== undefined) edited = new DocumentText(edited, index).with(change);
  }
  return edited;
}

export function appendDocument(text: string, value: unknown): string {
  return text + withLineEnds(`${/[\r\n]$/.test(text) ? '' : '\n'}---\n${toYaml(value)}`, text);
}

const withLineEnds = (text: string, like: string): string =>
  text.replaceAll('\n', /\r\n?|\n/.exec(like)?.[0] ?? '\n');

const hasEntries = (value: unknown): value is object =>
  typeof value === 'object' && value !== null && Object.keys(value).length > 0;

/** Additions come before removals, because a block collection cannot be empty. */
function* changesOf(from: unknown, to: unknown, path: readonly Key[]): Iterable<Change> {
  if (sameJson(from, to)) return;
  if (to === undefined) yield { type: 'remove', path };
  else if (isPlainObject(from) && isPlainObject(to) && hasEntries(to)) {
    const [was, is] = [new Map(Object.entries(from)), new Map(Object.entries(to))];
    for (const key of new Set([...is.keys(), ...was.keys()]))
      yield* changesOf(was.get(key), is.get(key), [...path, key]);
  } else if (Array.isArray(from) && Array.isArray(to) && hasEntries(to)) {
    const items = [...from];
    for (const [index, value] of to.entries()) {
      const surplus = items.length - to.length;
      const skipped = items.slice(index).findIndex((item) => sameJson(item, value));
      const at = [...path, index];
      if (skipped >= 0 && skipped <= Math.max(surplus, 0)) {
        for (const _ of items.splice(index, skipped)) yield { type: 'remove', path: at };
      } else if (surplus < 0) {
        items.splice(index, 0, value);
        yield { type: 'insert', path: at, value };
      } else yield* changesOf(items[index], value, at);
    }
    for (const _ of items.slice(to.length)) yield { type: 'remove', path: [...path, to.length] };
  } else yield { type: 'set', path, value: to };
}

class DocumentText {
  readonly #original: string;
  /** What the parser takes as it is. Each node has the line and the column that it has in the original. */
  readonly #text: string;
  readonly #lines = new LineCounter();
  readonly #root: Collection;
  readonly #isJson: boolean;

  constructor(original: string, index: number) {
    this.#original = original;
    this.#text = original
      .replace(/\r\n?/g, '\n')
      .replace(/(^|\n)\uFEFF/g, '$1')
      .replace(/(^|\n)---#/g, '$1--- #')
      .replace(/\\./g, (pair) => (pair === "\\'" ? "_'" : pair));
    const roots = [...syntaxTrees(this.#text, this.#lines)].map(({ contents }) => contents);
    this.#root = roots.filter((root) => isCollection(root))[index] as Collection;
    this.#isJson = /^\{\s*"/.test(this.#text.slice(this.#root.range![0]));
  }

  with(change: Change): string | undefined {
    const original = this.#original;
    const starts = [...original.matchAll(/(?:\r\n?|\n)\uFEFF?/g)].map((end) => end.index + end[0].length);
    const inOriginal = (offset: number): number => {
      const { line, col } = this.#lines.linePos(offset);
      return (line === 1 ? Number(original.startsWith('\uFEFF')) : starts[line - 2]!) + col - 1;
    };
    return this.#splices(change)?.reduceRight(
      (text, [start, end, added]) =>
        text.slice(0, inOriginal(start)) + withLineEnds(added, original) + text.slice(inOriginal(end)),
      original,
    );
  }

  #splices({ type, path, value }: Change): Splice[] | undefined {
    let parent = this.#root;
    if (path.length === 0) return [[parent.range![0], this.#endOf(parent), '']];
    for (const key of path.slice(0, -1)) {
      const node = this.#entriesOf(parent).findLast((entry) => entry.key === key)?.node;
      if (!isCollection(node) || node.anchor) return undefined;
      parent = node as Collection;
    }
    const key = path.at(-1)!;
    const entries = this.#entriesOf(parent);
    const index = entries.findLastIndex((entry) => entry.key === key);
    const entry = entries[index];
    if (type === 'remove') return entry && this.#remove(parent, entry, entries[index - 1]);
    if (type === 'set' && entry) return entry.node?.anchor ? undefined : [this.#set(parent, entry, value)];
    const neighbor = entries.at(entry ? Math.max(index - 1, 0) : -1);
    const start = neighbor?.start ?? parent.range![0] + 1;
    const added = this.#print(parent, key, value, start);
    if (!neighbor) return [[start, start, added]];
    const isInline = parent.flow && !this.#startsLine(start);
    const separator = `${parent.flow ? ',' : ''}${isInline ? ' ' : this.#newLine(start)}`;
    if (index === 0) return [[start, start, added + separator]];
    const end = parent.flow ? neighbor.end : this.#skip(/[^\n]*/y, neighbor.end);
    return [[end, end, separator + added]];
  }

  #set(parent: Collection, { key, node, start, end }: Entry, value: unknown): Splice {
    const isBlock = isCollection(node) && !node.flow;
    if (isEmpty(node) || isBlock || (hasEntries(value) && !parent.flow))
      return [start, end, this.#print(parent, key!, value, start)];
    const style = isScalar(node) ? node.type : undefined;
    const keepsSingle = style === 'QUOTE_SINGLE' && typeof value === 'string' && /^[ -&(-~]*$/.test(value);
    const text = keepsSingle ? `'${value}'` : inline(value, this.#isJson || style === 'QUOTE_DOUBLE');
    return [node!.range![0], end, text];
  }

  #remove(parent: Collection, { start, end }: Entry, previous: Entry | undefined): Splice[] {
    if (!parent.flow) {
      const lineEnd = this.#skip(/[^\n]*/y, end);
      const before = start - this.#newLine(start).length;
      const hasOwnLines = this.#startsLine(start) && before >= 0;
      return [hasOwnLines ? [before, lineEnd, ''] : [start, this.#skip(/\s*/y, lineEnd), '']];
    }
    const next = this.#nextToken(end);
    if (this.#text[next] === ',') return [[start, this.#skip(/,\s*/y, next), '']];
    const comma = previous ? this.#nextToken(previous.end) : start;
    if (!this.#text.slice(comma, start).includes('#')) return [[comma, end, '']];
    return [
      [comma, comma + 1, ''],
      [start, end, ''],
    ];
  }

  /** An entry of `parent`, for the column of the offset `at`. */
  #print(parent: Collection, key: Key, value: unknown, at: number): string {
    const name = isMap(parent) ? `${inline(key, this.#isJson)}: ` : parent.flow ? '' : '- ';
    const block = parent.flow ? undefined : toYamlFragment(isMap(parent) ? { [key]: value } : [value]);
    const indent = this.#isJson && this.#startsLine(at) && /\n([ \t]+)"/.exec(this.#text)?.[1];
    const flow = indent ? JSON.stringify(value, null, indent) : inline(value, this.#isJson);
    return (block?.slice(0, -1) ?? name + flow).replaceAll('\n', this.#newLine(at));
  }

  #entriesOf(parent: Collection): Entry[] {
    if (isMap(parent)) {
      return parent.items.map(({ key, value: node }) => ({
        key: isScalar(key) ? String(key.value) : undefined,
        node,
        start: key.range![0],
        end: isEmpty(node) ? this.#skip(/(\s*:)?/y, key.range![1]) : this.#endOf(node!),
      }));
    }
    let end = parent.range![0];
    return parent.items.map((node, key) => {
      const start = parent.flow ? node.range![0] : this.#nextToken(end);
      end = isEmpty(node) ? start + 1 : this.#endOf(node);
      return { key, node, start, end };
    });
  }

  #endOf(node: Node): number {
    if (isCollection(node) && !node.flow) return this.#entriesOf(node as Collection).at(-1)!.end;
    const end = Math.min(node.range![1], this.#text.length);
    return this.#text[end - 1] === '\n' ? end - 1 : end;
  }

  #skip(sticky: RegExp, offset: number): number {
    sticky.lastIndex = offset;
    return offset + sticky.exec(this.#text)![0].length;
  }

  #nextToken(offset: number): number {
    return this.#skip(/(?:\s|#[^\n]*)*/y, offset);
  }

  #lineBefore(offset: number): string {
    return this.#text.slice(offset - this.#lines.linePos(offset).col + 1, offset);
  }

  #startsLine(offset: number): boolean {
    return this.#lineBefore(offset).trim() === '';
  }

  /** A line break, and the indentation up to the column of the offset. */
  #newLine(offset: number): string {
    return `\n${this.#lineBefore(offset).replace(/\S/g, ' ')}`;
  }
}

const isEmpty = (node: Node | null): boolean => !node || node.range![0] === node.range![1];

/** The value on one line, valid in both block and flow collections. */
function inline(value: unknown, isQuoted: boolean): string {
  const print = (one: unknown): string => inline(one, isQuoted);
  if (Array.isArray(value)) return `[${value.map(print).join(', ')}]`;
  if (isPlainObject(value)) {
    const entries = Object.entries(value).map((entry) => entry.map(print).join(': '));
    return `{${entries.join(', ')}}`;
  }
  const isPlain = !isQuoted && typeof value === 'string' && /^[\w/][\w./%-]*$/.test(value);
  return isPlain ? toYaml(value).trimEnd() : JSON.stringify(value);
}
