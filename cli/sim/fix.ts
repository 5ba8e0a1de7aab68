// Writes the verified patches of a check to plain manifest files. Comments stay, and documents without a patch keep
// their text.
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { type Document, isAlias, isCollection, isMap, isSeq, parseAllDocuments } from 'yaml';
import type { Edit, Finding } from '../../lab/check/findings.ts';
import type { CheckInput } from '../../lab/check/input.ts';
import { editText } from '../../lab/check/patch.ts';
import { segmentsOf, toYaml } from '../../schemas/manifest.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { UsageError } from '../errors.ts';
import { isRendered } from './render.ts';

export function checkFixable(paths: readonly string[]): void {
  const other = paths.find((path) => isRendered(path) || !existsSync(path));
  if (other) throw new UsageError(`--fix changes only plain manifest files, which "${other}" is not`);
}

/** Resolves to a line for each finding that has a patch. */
export async function fixFiles(findings: readonly Finding[], { sources }: CheckInput): Promise<string[]> {
  const lines: string[] = [];
  const written: Edit[] = [];
  const contradicts = (edit: Edit): boolean =>
    written.some(
      (one) => one.object === edit.object && one.path === edit.path && editText(one) !== editText(edit),
    );
  for (const { id, workload, file: near, patch } of findings) {
    if (!patch) continue;
    const texts = new Map<string, string | undefined>();
    const edits = patch.edits.filter((edit) => !written.some((one) => editText(one) === editText(edit)));
    let reason =
      patch.reason ?? (edits.some(contradicts) ? 'Another patch has changed the field' : undefined);
    for (const edit of reason ? [] : edits) {
      const source = sources.get(edit.object);
      const file = source?.file ?? near;
      const text = texts.get(file) ?? (await readFile(file, 'utf8'));
      const next = source ? withEdit(text, source.value as KubeObject, edit) : withObject(text, edit);
      if (next === undefined) reason = `${file} must be changed by hand`;
      texts.set(file, next);
    }
    if (!reason) {
      for (const [file, text] of texts) await writeFile(file, text!);
      written.push(...edits);
    }
    lines.push(
      reason ? `Not fixed: ${id} of ${workload}: ${reason}` : `Fixed: ${id} of ${workload} in ${near}`,
    );
  }
  return lines.length > 0 ? lines : ['No finding has a patch'];
}

const isJson = (text: string): boolean => /^\s*\{\s*"/.test(text);
const inLineEnds = (text: string, like: string): string =>
  like.includes('\r\n') ? text.replace(/\r?\n/g, '\r\n') : text;

function withObject(text: string, { path, value }: Edit): string | undefined {
  if (path !== '' || isJson(text) || text.includes('\0')) return undefined;
  return text + inLineEnds(`${text.endsWith('\n') ? '' : '\n'}---\n${toYaml(value)}`, text);
}

/** Undefined if the object is not found, or if an alias shares the field with another place. */
function withEdit(text: string, { kind, metadata }: KubeObject, { path, value }: Edit): string | undefined {
  const isObject = (document: Document, root: readonly (string | number)[]): boolean =>
    document.getIn([...root, 'kind']) === kind &&
    (['name', 'namespace'] as const).every(
      (key) => (document.getIn([...root, 'metadata', key]) ?? '') === (metadata[key] ?? ''),
    );
  for (const document of parseAllDocuments(text, { uniqueKeys: false }).reverse()) {
    const items = document.get('items');
    const roots = [[], ...(isSeq(items) ? items.items.map((_, index) => ['items', index]) : [])];
    const root = document.errors.length === 0 && roots.find((one) => isObject(document, one));
    if (!root || !document.contents) continue;
    const keys = [...root, ...segmentsOf(path)];
    const parents = keys.map((_, index) => document.getIn(keys.slice(0, index + 1), true));
    if (parents.some((node) => isAlias(node) || (node as { anchor?: string } | undefined)?.anchor))
      return undefined;
    const [start, end] = [lineStart(text, document.contents.range[0]), document.contents.range[1]];
    if (keys.length === 0) return text.slice(0, start) + text.slice(end);
    const own = text.slice(start, end);
    if (value === undefined) {
      if (document.hasIn(keys)) document.deleteIn(keys);
    } else {
      const empty = parents.findIndex(
        (node, index) => index < keys.length - 1 && node && !isCollection(node),
      );
      if (empty >= 0) document.deleteIn(keys.slice(0, empty + 1));
      document.setIn(keys, typeof value === 'object' ? document.createNode(value) : value);
    }
    const printed = isJson(own)
      ? JSON.stringify(document.toJS(), null, /\n( +)/.exec(own)?.[1])
      : print(document, own);
    return (
      text.slice(0, start) + inLineEnds(printed.trimEnd(), text) + /\s*$/.exec(own)![0] + text.slice(end)
    );
  }
  return undefined;
}

/** The start of the line if only spaces precede the offset. */
function lineStart(text: string, offset: number): number {
  return offset - / *$/.exec(text.slice(Math.max(0, offset - 80), offset))![0].length;
}

/** Prints the contents alone, in the indentation of the original. What surrounds them stays in the file. */
function print(document: Document, original: string): string {
  const { contents } = document;
  const first = isMap(contents) ? contents.items[0]?.key : undefined;
  for (const node of [document, contents, first] as {
    commentBefore?: string | null;
    spaceBefore?: boolean;
  }[])
    Object.assign(node ?? {}, { commentBefore: null, spaceBefore: false });
  document.comment = null;
  return document.toString({
    directives: false,
    lineWidth: 0,
    indent: /^\S.*:\r?\n( +)[^\s-]/m.exec(original)?.[1]?.length ?? 2,
    indentSeq: !/^( *)(?:- )?[^\s#].*:\r?\n\1- /m.test(original),
    flowCollectionPadding: /\{ \w/.test(original),
  });
}
