// Converts YAML syntax trees to JSON values with kubectl's rules for tags, aliases, merge keys and repeated keys.
import { type Alias, isAlias, isMap, isScalar, isSeq, type Node, type Scalar, type YAMLMap } from 'yaml';
import { isPlainObject } from '../json.ts';
import { type FieldPath, integerProblem } from '../numbers.ts';
import { keyText, plainValue, type ScalarValue } from './scalars.ts';

export const MAX_DEPTH = 64;
export const TOO_DEEP = `nested more than ${MAX_DEPTH} levels deep`;
/** The maximum size that aliases may add to one file: the length of each scalar, plus `NODE_BYTES` per node. */
const MAX_ALIASED_BYTES = 16 * 1024 * 1024;
const NODE_BYTES = 64;
const STANDARD_TAG = 'tag:yaml.org,2002:';
const TAG_TYPES: ReadonlyMap<string, readonly string[]> = new Map([
  ['null', ['object']],
  ['bool', ['boolean']],
  ['int', ['bigint']],
  ['float', ['bigint', 'number']],
]);

export interface Reporter {
  error(node: Node, reason: string): Error;
  warn(node: Node, text: string): void;
}

/** Reads the documents of one file. */
export class ValueReader {
  private readonly report: Reporter;
  private readonly anchors = new Map<string, Node>();
  private readonly targets = new Map<Alias, Node>();
  private aliasedBytes = 0;
  /** The outermost alias that is being expanded. */
  private alias: Alias | undefined;
  /** Leads to the value that is being read. */
  private readonly path: FieldPath = [];

  constructor(report: Reporter) {
    this.report = report;
  }

  document(root: Node | null): unknown {
    this.anchors.clear();
    return this.value(root, 0);
  }

  /** The node itself, or the target of an alias. */
  resolve(node: Node): Node {
    if (!isAlias(node)) return node;
    const target = this.targets.get(node) ?? this.anchors.get(node.source);
    if (!target) throw this.report.error(node, 'unknown anchor; quote a string that starts with "*"');
    this.targets.set(node, target);
    return target;
  }

  private value(node: Node | null, depth: number): unknown {
    const value = this.read(node, depth);
    if (typeof value === 'number' && !Number.isFinite(value)) {
      throw this.report.error(node!, `${keyText(value)} is not a valid JSON number`);
    }
    if (typeof value !== 'bigint') return value;
    if (String(Number(value)) !== String(value)) {
      const problem = integerProblem(String(value), this.path);
      if (problem) throw this.report.error(node!, problem);
      this.warn(node!, 'an integer above 2^53 is rounded');
    }
    return Number(value);
  }

  private valueAt(at: string | number, node: Node | null, depth: number): unknown {
    this.path.push(at);
    const value = this.value(node, depth);
    this.path.pop();
    return value;
  }

  private read(node: Node | null, depth: number): unknown {
    if (node === null) return null;
    if (depth > MAX_DEPTH) throw this.report.error(node, TOO_DEEP);
    const { alias } = this;
    if (alias) {
      this.aliasedBytes += NODE_BYTES + (isScalar(node) ? (node.source?.length ?? 0) : 0);
      if (this.aliasedBytes > MAX_ALIASED_BYTES) throw this.report.error(alias, 'excessive aliasing');
    } else if (node.anchor) this.anchors.set(node.anchor, node);
    if (isScalar(node)) return this.scalar(node);
    if (isSeq(node)) return node.items.map((item, at) => this.valueAt(at, item as Node, depth + 1));
    if (isMap(node)) return this.map(node as YAMLMap<Node, Node>, depth + 1);
    this.alias ??= node;
    const value = this.read(this.resolve(node), depth);
    this.alias = alias;
    return value;
  }

  private scalar(node: Scalar): ScalarValue {
    const text = node.source ?? '';
    if (node.tag === undefined) return node.type === 'PLAIN' ? plainValue(text) : text;
    const tag = node.tag.replace(STANDARD_TAG, '');
    if (tag === 'binary') {
      if (!/^[A-Za-z\d+/=\n]*$/.test(text))
        throw this.report.error(node, 'the value is not a valid !!binary');
      return Buffer.from(text, 'base64').toString();
    }
    if (tag === node.tag) this.warn(node, 'an unknown tag is ignored; quote a string that starts with "!"');
    const types = TAG_TYPES.get(tag);
    if (!types) return text;
    const value = plainValue(text);
    if (!types.includes(typeof value)) throw this.report.error(node, `the value is not a valid !!${tag}`);
    return value;
  }

  /** The last entry of a key wins, even if it comes from a merge key. */
  private map({ items }: YAMLMap<Node, Node>, depth: number): unknown {
    const entries = new Map<string, unknown>();
    const written = new Set<string>();
    for (const { key, value } of items) {
      if (isMergeKey(key)) {
        for (const source of [this.value(value, depth)].flat().reverse()) {
          if (!isPlainObject(source)) throw this.report.error(key, '"<<" needs a map or a list of maps');
          for (const [name, inner] of Object.entries(source)) entries.set(name, inner);
        }
        continue;
      }
      const given = this.read(key, depth) as ScalarValue | object;
      if (typeof given === 'object')
        throw this.report.error(key, 'a key must be a string, number or boolean');
      const name = keyText(given);
      if (written.has(name)) this.warn(key, `duplicate key ${JSON.stringify(name)}; the last value is used`);
      written.add(name);
      entries.set(name, this.valueAt(name, value, depth));
    }
    return Object.fromEntries(entries);
  }

  private warn(node: Node, text: string): void {
    if (!this.alias) this.report.warn(node, text);
  }
}

function isMergeKey(key: Node): boolean {
  if (!isScalar(key) || key.source !== '<<') return false;
  return key.tag === undefined ? key.type === 'PLAIN' : key.tag === `${STANDARD_TAG}merge`;
}
