// Finds the fields of a rendered object in the file that it came from. A template is not YAML, so this follows keys
// and indentation. A field that comes from values, a helper or a patch gets the line of its nearest parent.
import { readFileSync } from 'node:fs';
import type { Located } from '../../lab/check/input.ts';
import { valueAt } from '../../lab/check/patch.ts';
import { type Manifest, segmentsOf } from '../../schemas/manifest.ts';
import type { KubeObject } from '../../schemas/object.ts';

interface Entry {
  readonly line: number;
  /** The column of the key. */
  readonly column: number;
  readonly startsItem: boolean;
  readonly key: string;
  readonly value: string;
}

const VALUES_KEY = /\.Values\.([\w.]+\w)/;

/** `valuesPrefix` is given for a chart: empty, or the name of a subchart with a dot. */
export function inTemplate({ value }: Manifest, file: string, valuesPrefix?: string): Located {
  let text: string | undefined;
  let entries: Entry[] | undefined;
  const lineOf = (path: string): number => {
    text ??= read(file);
    entries ??= documentOf(value as KubeObject, text);
    return lineIn(entries, value, segmentsOf(path)) ?? entries[0]?.line ?? 1;
  };
  const valuesKeyOf = (path: string): string | undefined => {
    const line = lineOf(path);
    const key = valuesKeyAt(
      text!.split('\n'),
      entries!.find((one) => one.line === line),
      segmentsOf(path),
    );
    return key && (key.startsWith('global.') ? key : `${valuesPrefix}${key}`);
  };
  return { value, file, line: lineOf(''), lineOf, ...(valuesPrefix !== undefined && { valuesKeyOf }) };
}

/** `entry` is the field or its nearest parent. A block that is copied from the values keeps the rest of the path. */
function valuesKeyAt(
  lines: readonly string[],
  entry: Entry | undefined,
  segments: readonly string[],
): string | undefined {
  if (!entry) return undefined;
  const rest = segments.slice(segments.lastIndexOf(entry.key) + 1);
  const below = lines.slice(entry.line);
  const end = below.findIndex(
    (line) => /^\s*(- )?[\w"']/.test(line) && line.search(/[\w"']/) <= entry.column,
  );
  const block = [entry.value, ...below.slice(0, end < 0 ? undefined : end)];
  const keyIn = (line: string | undefined): string | undefined => VALUES_KEY.exec(line ?? '')?.[1];
  const head = block
    .slice(0, 2)
    .filter((line, index) => index === 0 || (!entry.value && /^\s*\{\{/.test(line)));
  const outer = /\{\{-? *with /.test(lines[entry.line - 2] ?? '') ? keyIn(lines[entry.line - 2]) : undefined;
  const isCopied = head.some((line) => /toYaml|tplvalues/.test(line));
  const own =
    head.map(keyIn).find(Boolean) ?? (isCopied || /\{\{-? *\. /.test(entry.value) ? outer : undefined);
  if (own && (isCopied || rest.length === 0))
    return rest.reduce((key, one) => (/^\d+$/.test(one) ? `${key}[${one}]` : `${key}.${one}`), own);
  // A key that is named like the field, or like the part of it that the template does not spell out.
  const name = (rest[0] ?? entry.key).toLowerCase();
  const keys = block.flatMap((line) => keyIn(line) ?? []);
  const named = keys.find((key) => key.toLowerCase().endsWith(name));
  const inner = keys.map((key) => key.split('.')).find((parts) => parts.at(-2)?.toLowerCase().endsWith(name));
  return named ?? inner?.slice(0, -1).join('.');
}

/** The templates of a packed chart cannot be read. */
function read(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch {
    return '';
  }
}

/** The document with the object's kind. Among several, the one with the longest name that is part of the object's. */
function documentOf({ kind, metadata }: KubeObject, text: string): Entry[] {
  const documents: Entry[][] = [[]];
  for (const [index, line] of text.split('\n').entries()) {
    if (line.startsWith('---')) documents.push([]);
    const [, indent, key, value] = /^\uFEFF?( *(?:- +)?)["']?([\w./-]+)["']?:(?:\s+|$)(.*)/.exec(line) ?? [];
    if (key === undefined) continue;
    const position = { line: index + 1, column: indent!.length, startsItem: indent!.includes('-') };
    documents.at(-1)!.push({ ...position, key, value: value!.replace(/["']|\s+#.*/g, '').trim() });
  }
  const likeness = (entries: Entry[]): number => {
    const literal = entries.find(({ key }) => key === 'name')?.value.replace(/\{\{.*\}\}/, '') ?? '';
    return String(metadata?.name).includes(literal) ? literal.length : -1;
  };
  const ofKind = documents.filter((entries) =>
    entries.some(({ column, key, value }) => column === 0 && key === 'kind' && value === kind),
  );
  return ofKind.sort((left, right) => likeness(right) - likeness(left))[0] ?? [];
}

function lineIn(block: readonly Entry[], value: unknown, [segment, ...rest]: string[]): number | undefined {
  if (segment === undefined || block.length === 0) return undefined;
  const child = valueAt(value, `[${segment}]`);
  const { column } = block[0]!;
  if (Array.isArray(value)) {
    const starts = block.flatMap((entry, index) =>
      entry.startsItem && entry.column === column ? index : [],
    );
    const items = starts.map((start, index) => block.slice(start, starts[index + 1]));
    const isNamed = (entry: Entry): boolean =>
      entry.column === column && entry.key === 'name' && entry.value === valueAt(child, 'name');
    const item = items.find((entries) => entries.some(isNamed)) ?? items[Number(segment)];
    return item && (lineIn(item, child, rest) ?? item[0]!.line);
  }
  const start = block.findIndex((entry) => entry.column === column && entry.key === segment);
  if (start < 0) return undefined;
  const end = block.findIndex((entry, index) => index > start && entry.column <= column);
  return lineIn(block.slice(start + 1, end < 0 ? undefined : end), child, rest) ?? block[start]!.line;
}
