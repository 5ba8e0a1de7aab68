// Client-side apply: merges a manifest into an object, and keeps it in the last-applied annotation as kubectl does.

import { isPlainObject, isTooDeep, sameJson } from '../../../schemas/json.ts';
import { kindOf } from '../../../schemas/kind-table.ts';
import { type KubeObject, LAST_APPLIED } from '../../../schemas/object.ts';
import { descriptionOf } from '../../../schemas/patch/strategy.ts';
import { threeWayMerge, withoutNulls } from '../../../schemas/patch/three-way.ts';

export { LAST_APPLIED };

/** Kubernetes' limit on annotations. A larger manifest is recorded without values, since only keys decide removals. */
const MAX_ANNOTATION_BYTES = 256 * 1024;

/**
 * Returns the object after `apply`: sets the manifest's fields, and removes those that only the previous manifest had.
 * `recorded` is the form of the manifest to store in the annotation. Only its keys decide what is removed.
 */
export function applyDocument(current: KubeObject, document: KubeObject, recorded = document): KubeObject {
  const kind = kindOf(current);
  const last = lastApplied(current);
  const wanted = withoutServerFields(document);
  // The annotation lists the keys of a Secret's `stringData` under `data`.
  if (recorded !== document && isPlainObject(recorded.data)) {
    const data = document.data ?? {};
    wanted.data = isPlainObject(data) ? { ...recorded.data, ...data } : data;
  }
  wanted.status = document.status;
  const merged = threeWayMerge(
    current,
    last && withoutServerFields(last),
    wanted,
    kind && descriptionOf(kind),
  ) as KubeObject;
  const text = current.metadata.annotations?.[LAST_APPLIED];
  const isRecorded =
    last &&
    sameJson(withoutServerFields(last), withoutServerFields(recorded)) &&
    merged.metadata.annotations?.[LAST_APPLIED] === text;
  return isRecorded ? merged : withLastApplied(merged, recorded);
}

/** The manifest as `apply` creates it. A custom kind keeps its nulls, since its schema decides what they mean. */
export function asApplied(document: KubeObject): KubeObject {
  return kindOf(document) ? withoutNulls(document) : document;
}

/** Stores the manifest in the object's last-applied annotation, for the next `apply`. */
export function withLastApplied(object: KubeObject, document: KubeObject): KubeObject {
  // Annotations of the wrong type are left for validation to reject.
  if (!isPlainObject(object.metadata.annotations ?? {})) return object;
  const annotations = {
    ...object.metadata.annotations,
    [LAST_APPLIED]: `${annotationText(withoutServerFields(document))}\n`,
  };
  return { ...object, metadata: { ...object.metadata, annotations } };
}

function annotationText(document: KubeObject): string {
  const text = kubectlJson(document);
  if (Buffer.byteLength(text) <= MAX_ANNOTATION_BYTES) return text;
  const keysOf = (values: unknown) =>
    isPlainObject(values) ? Object.fromEntries(Object.keys(values).map((key) => [key, ''])) : values;
  return JSON.stringify({
    ...document,
    data: keysOf(document.data),
    binaryData: keysOf(document.binaryData),
  });
}

/** Serializes with sorted keys and Go's escapes, so that kubectl finds the annotation unchanged. */
function kubectlJson(document: KubeObject): string {
  const sorted = (value: unknown): string => {
    if (Array.isArray(value)) return `[${value.map(sorted)}]`;
    if (!isPlainObject(value)) return JSON.stringify(value);
    const keys = Object.keys(value).filter((key) => value[key] !== undefined);
    return `{${keys.sort().map((key) => `${JSON.stringify(key)}:${sorted(value[key])}`)}}`;
  };
  return sorted(document).replace(
    /[<>&\u2028\u2029]/g,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** The manifest without the fields that an export adds. It always has annotations, so a merge keeps existing ones. */
function withoutServerFields({ status: _status, ...document }: KubeObject): KubeObject {
  const given = document.metadata?.annotations ?? {};
  const annotations = isPlainObject(given) ? { ...given, [LAST_APPLIED]: undefined } : given;
  const metadata = {
    ...document.metadata,
    annotations,
    managedFields: undefined,
    creationTimestamp: undefined,
  };
  return { ...document, metadata } as unknown as KubeObject;
}

/** The last applied manifest; undefined if the annotation is missing or invalid. */
export function lastApplied(object: KubeObject): KubeObject | undefined {
  const text = object.metadata.annotations?.[LAST_APPLIED];
  if (text === undefined) return undefined;
  try {
    const value: unknown = JSON.parse(text);
    return isPlainObject(value) && !isTooDeep(value) ? (value as KubeObject) : undefined;
  } catch {
    return undefined;
  }
}
