// Reads manifests as kubectl does. Each remembers the lines of its fields, so that errors can name the file and line.

import * as E from 'fp-ts/lib/Either.js';
import { isMap, isScalar, isSeq, LineCounter, type Node } from 'yaml';
import { type Cause, TroupeError } from './errors.ts';
import { UNKNOWN_FIELD } from './findings.ts';
import { isPlainObject } from './json.ts';
import { hintFor, syntaxError, syntaxErrorMessage, syntaxTrees } from './yaml/syntax.ts';
import { ValueReader } from './yaml/values.ts';

export { toYaml } from './yaml/print.ts';

/** Larger files are rejected. The NATS payload size further limits each object. */
export const MAX_MANIFEST_BYTES = 8 * 1024 * 1024;

export interface ParseOptions {
  readonly maxBytes?: number;
  /** Called for a repeated key, an unknown tag or a rounded integer. */
  readonly onWarning?: (warning: string) => void;
}

export interface Manifest {
  readonly value: unknown;
  readonly file: string;
  /** First line of the object, counted from 1. */
  readonly line: number;
  /** The line of a field such as `spec.containers[0].image`, or of its nearest ancestor if the field is absent. */
  lineOf(path: string): number;
}

/**
 * All objects in a file of one or several YAML or JSON documents.
 *
 * Errors: `BAD_REQUEST` (`error parsing web.yaml: line 7: …`), `TOO_LARGE`.
 */
export function parseManifests(
  text: string,
  file: string,
  options: ParseOptions = {},
): E.Either<TroupeError, Manifest[]> {
  try {
    return E.right(parseDocuments(text, file, options).flatMap(objectsIn));
  } catch (error) {
    if (error instanceof TroupeError) return E.left(error);
    throw error;
  }
}

/** The non-empty documents of a file, of any content. Throws the errors of {@link parseManifests}. */
export function parseDocuments(text: string, file: string, options: ParseOptions = {}): Manifest[] {
  const { maxBytes = MAX_MANIFEST_BYTES, onWarning } = options;
  const sizeBytes = Buffer.byteLength(text);
  if (sizeBytes > maxBytes) {
    throw new TroupeError(
      'TOO_LARGE',
      `error parsing ${file}: the file has ${sizeBytes} bytes; the limit is ${maxBytes}`,
    );
  }
  if (text.includes('\0')) {
    const line = text.slice(0, text.indexOf('\0')).split('\n').length;
    throw parseError(file, line, 'the text has NUL characters and may be UTF-16 that was read as UTF-8');
  }
  const lines = new LineCounter();
  const reader = new ValueReader({
    error: (node, reason) => parseError(file, lineAt(node, lines), reason),
    warn: (node, warning) => onWarning?.(`${file}:${lineAt(node, lines)}: ${warning}`),
  });
  const documents: Manifest[] = [];
  try {
    for (const tree of syntaxTrees(text, lines)) {
      const problem = syntaxError(tree);
      if (problem) {
        // An error at the end of the file belongs to its last line with text.
        const before = text.trimEnd().split(/\r\n?|\n/, lines.linePos(problem.pos[0]).line);
        throw parseError(file, before.length, syntaxErrorMessage(problem) + hintFor(before.at(-1)!));
      }
      const value = reader.document(tree.contents);
      const lineOf = (path: string) => lineOfPath(tree.contents!, reader, segmentsOf(path), lines);
      if (value !== null) documents.push({ value, file, line: lineOf(''), lineOf });
    }
  } catch (cause) {
    throw cause instanceof TroupeError
      ? cause
      : parseError(file, lines.lineStarts.length, (cause as Error).message, cause);
  }
  return documents;
}

/** The object, or the items of a list. The items of a typed list such as PodList need no kind of their own. */
function objectsIn(manifest: Manifest): Manifest[] {
  const { value, file, line } = manifest;
  if (!isPlainObject(value)) throw parseError(file, line, 'an object with apiVersion and kind was expected');
  const { apiVersion, kind, items } = value;
  if (typeof kind !== 'string' || !kind.endsWith('List')) return [manifest];
  if (!Array.isArray(items)) return items === null ? [] : [manifest];
  return items.flatMap((item, index) => {
    const isUntyped = kind !== 'List' && isPlainObject(item) && !item.kind && !item.apiVersion;
    const typed = isUntyped ? { ...item, apiVersion, kind: kind.slice(0, -'List'.length) } : item;
    const lineOf = (path: string) => manifest.lineOf(`items[${index}].${path}`);
    return objectsIn({ value: typed, file, line: lineOf(''), lineOf });
  });
}

/** Splits a path such as `spec.limits[cpu].x[0]` into segments. */
export function segmentsOf(path: string): string[] {
  return [...path.matchAll(/\[([^\]]*)\]|([^.[\]]+)/g)].map((part) => part[1] ?? part[2]!);
}

function lineOfPath(root: Node, reader: ValueReader, path: readonly string[], lines: LineCounter): number {
  let node: unknown = root;
  let line = lineAt(root, lines);
  for (const segment of path) {
    node = reader.resolve(node as Node);
    if (isMap(node)) {
      const pair = node.items.findLast(({ key }) => isScalar(key) && String(key.value) === segment);
      if (pair === undefined) return line;
      line = lineAt(pair.key as Node, lines);
      node = pair.value;
    } else if (isSeq(node)) {
      const item = node.items[Number(segment)] as Node | undefined;
      if (item === undefined || item === null) return line;
      line = lineAt(item, lines);
      node = item;
    } else return line;
  }
  return line;
}

function lineAt(node: Node, lines: LineCounter): number {
  return node.range ? lines.linePos(node.range[0]).line : 1;
}

function parseError(file: string, line: number, reason: string, cause?: unknown): TroupeError {
  return new TroupeError('BAD_REQUEST', `error parsing ${file}: line ${line}: ${reason}`, {
    cause,
    details: { file, line },
  });
}

/**
 * Returns the error with the file and line before each cause: `web.yaml:7: spec.containers[0].image: Required value`.
 */
export function locate(error: TroupeError, manifest: Manifest): TroupeError {
  const causes = error.details.causes ?? [];
  const shown = locatedCauses(error, manifest);
  const message = shown.length > 0 ? shown.join('\n') : `${manifest.file}:${manifest.line}: ${error.message}`;
  const details = { ...error.details, file: manifest.file, line: manifest.lineOf(causes[0]?.field ?? '') };
  return new TroupeError(error.code, message, { details, cause: error });
}

/** The causes of an error, each after its file and line. */
export function locatedCauses({ details: { causes = [] } }: TroupeError, manifest: Manifest): string[] {
  return causes.map((cause) => `${manifest.file}:${manifest.lineOf(cause.field)}: ${causeText(cause)}`);
}

function causeText({ reason, field, message }: Cause): string {
  if (reason === 'FieldUnknown') return `${UNKNOWN_FIELD} "${field}"${message.slice(UNKNOWN_FIELD.length)}`;
  return field ? `${field}: ${message}` : message;
}
