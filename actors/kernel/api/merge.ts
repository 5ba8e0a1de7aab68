// The three-way merge of `apply`, which also removes what the last applied document had and the new one has not.

import { type KubeObject, LAST_APPLIED } from '../../../schemas/object.ts';
import { mergePatch } from '../../../schemas/patch/merge-patch.ts';
import { isPlainObject } from '../../../schemas/shape.ts';
import { isTooDeep } from '../../../schemas/validate.ts';

export { LAST_APPLIED };

/** Kubernetes' limit on annotations. A larger document is noted without values: only keys decide what is removed. */
const MAX_NOTED_BYTES = 256 * 1024;

type Json = Record<string, unknown>;

/**
 * The object after `apply`: what the document says, less what the last document said and this one does not. `noted`
 * is the document as it may be noted on the object; for what is to be removed only its keys count.
 */
export function applyDocument(current: KubeObject, document: KubeObject, noted = document): KubeObject {
  const last = lastApplied(current);
  const removals = last ? removed(last, noted) : {};
  const merged = mergePatch(mergePatch(current, removals), document) as KubeObject;
  return withLastApplied(merged, noted);
}

/** Notes the document on the object for the next `apply`. */
export function withLastApplied(object: KubeObject, document: KubeObject): KubeObject {
  const annotations = {
    ...object.metadata.annotations,
    [LAST_APPLIED]: `${noteOf(bare(document))}\n`,
  };
  return { ...object, metadata: { ...object.metadata, annotations } };
}

function noteOf(document: KubeObject): string {
  const text = JSON.stringify(document);
  if (Buffer.byteLength(text) <= MAX_NOTED_BYTES) return text;
  const keysOf = (values: unknown) =>
    isPlainObject(values) ? Object.fromEntries(Object.keys(values).map((key) => [key, ''])) : values;
  return JSON.stringify({
    ...document,
    data: keysOf(document.data),
    binaryData: keysOf(document.binaryData),
  });
}

function bare(document: KubeObject): KubeObject {
  const annotations = { ...document.metadata.annotations };
  delete annotations[LAST_APPLIED];
  const { status: _status, ...rest } = document;
  return { ...rest, metadata: { ...document.metadata, annotations } } as KubeObject;
}

/** The document that was applied last; undefined when none can be read. */
export function lastApplied(object: KubeObject): Json | undefined {
  const text = object.metadata.annotations?.[LAST_APPLIED];
  if (text === undefined) return undefined;
  try {
    const value: unknown = JSON.parse(text);
    return isPlainObject(value) && !isTooDeep(value) ? value : undefined;
  } catch {
    return undefined;
  }
}

/** A merge patch that removes every key of `before` that `after` lacks. */
function removed(before: Json, after: unknown): Json {
  const out: Json = {};
  for (const [key, value] of Object.entries(before)) {
    const next = isPlainObject(after) && Object.hasOwn(after, key) ? after[key] : undefined;
    if (next === undefined) out[key] = null;
    else if (isPlainObject(value)) out[key] = removed(value, next);
  }
  return prune(out);
}

function prune(patch: Json): Json {
  return Object.fromEntries(
    Object.entries(patch).filter(([, value]) => !(isPlainObject(value) && Object.keys(value).length === 0)),
  );
}
