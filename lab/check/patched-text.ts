// Applies patches to the text of plain manifests. The result is read again, and must differ in the patched fields only.
import { UsageError } from '../../daemon/usage-error.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { groupBy } from '../../schemas/group-by.ts';
import { sameJson } from '../../schemas/json.ts';
import { type Manifest, parseDocuments } from '../../schemas/manifest.ts';
import { appendDocument, editDocument } from '../../schemas/yaml/edit.ts';
import type { Finding } from './findings.ts';
import type { CheckInput } from './input.ts';
import { listAt, valueAt, withField } from './patch.ts';

/** The new text of each file that the patches change. Errors: a UsageError. */
export function patchedTexts(
  { sources, texts }: CheckInput,
  findings: readonly Finding[],
): Map<string, string> {
  const edits = findings.flatMap(({ patch, workload, file }) =>
    patch!.edits.map((edit) => ({ ...edit, workload, file: sources.get(edit.object)?.file ?? file })),
  );
  const patched = new Map<string, string>();
  for (const [file, own] of groupBy(edits, (edit) => edit.file)) {
    const text = texts.get(file) ?? byHand(file, 'it is not among the checked files');
    const documents = parseDocuments(text, file);
    let values = documents.map(({ value }) => value);
    const removed: string[] = [];
    const added = new Map<string, unknown>();
    for (const { object, path, value, workload } of own) {
      const source = sources.get(object);
      if (source && path === '' && value === undefined) removed.push(placeOf(source, documents));
      else if (source) values = withField(values, `${placeOf(source, documents)}.${path}`, value);
      else if (path !== '') byHand(file, `it does not have ${object}`);
      else {
        // If the workload leaves its namespace to kubectl, the new object must too.
        const hasNamespace = valueAt(sources.get(workload)?.value, 'metadata.namespace');
        added.set(object, hasNamespace ? value : withField(value, 'metadata.namespace', undefined));
      }
    }
    // Fields, removals and additions are separate steps, so that no item of a List is rewritten into its neighbour.
    let result = withDocuments(text, file, values);
    if (removed.length > 0)
      result = withDocuments(
        result,
        file,
        removed.reduce((rest, place) => withField(rest, place, undefined), values),
      );
    patched.set(file, added.size > 0 ? withObjects(result, file, [...added.values()]) : result);
  }
  return patched;
}

function withObjects(text: string, file: string, objects: readonly unknown[]): string {
  const values = parseDocuments(text, file).map(({ value }) => value);
  if (!/^\s*\{\s*"/.test(text)) return withDocuments(text, file, [...values, ...objects]);
  if (valueAt(values[0], 'kind') !== 'List') byHand(file, 'in JSON, only a List can take another object');
  return withDocuments(
    text,
    file,
    withField(values, '[0].items', [...listAt(values[0], 'items'), ...objects]),
  );
}

/** `wanted` has a value for each document, or undefined to remove it, and then those to add. Errors: a UsageError. */
export function withDocuments(text: string, file: string, wanted: readonly unknown[]): string {
  const read = (one: string): unknown[] => parseDocuments(one, file).map(({ value }) => value);
  const refuse = (): never =>
    byHand(file, 'the field has an anchor, an alias, a tag, or a merged or repeated key');
  const [before, after] = [read(text), wanted.map((value) => value && withoutRemoved(value))];
  const edited = before.reduceRight<string>(
    (last, value, index) => editDocument(last, index, value, after[index]) ?? refuse(),
    text,
  );
  const result = after.slice(before.length).reduce<string>(appendDocument, edited);
  try {
    if (sameJson(read(result), after.filter(Boolean))) return result;
  } catch (error) {
    if (!(error instanceof TroupeError)) throw error;
  }
  return refuse();
}

function byHand(file: string, reason: string): never {
  throw new UsageError(`${file} must be changed by hand: ${reason}`);
}

const withoutRemoved = (value: unknown): unknown =>
  JSON.parse(
    JSON.stringify(value, (_, one) => (Array.isArray(one) ? one.filter((item) => item !== undefined) : one)),
  );

/** The path of an object among the documents of its file, such as `[2].items[0]`. */
function placeOf(source: Manifest, documents: readonly Manifest[]): string {
  const places = documents.flatMap(({ value, lineOf }, index) => {
    const search = (path: string): string[] => {
      const object = valueAt(value, path);
      if (String(valueAt(object, 'kind')).endsWith('List') && valueAt(object, 'items'))
        return listAt(object, 'items').flatMap((_, item) => search(`${path}.items[${item}]`));
      // The source can have a kind from its list, and a name from its `generateName`.
      const named = ['apiVersion', 'kind', 'metadata.name'].reduce(
        (one, field) => withField(one, field, valueAt(one, field) || valueAt(source.value, field)),
        object,
      );
      return lineOf(path) === source.line && sameJson(named, source.value) ? [`[${index}]${path}`] : [];
    };
    return search('');
  });
  return places.at(-1)!;
}
