// The parts of an object that a write of the status subresource changes. Pure.

import { sameJson } from '../../../schemas/json.ts';
import type { Kind } from '../../../schemas/kind.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { decodeObject } from '../../../schemas/validate.ts';

const DEFAULT_METADATA = ['labels', 'annotations'] as const;

type Fields = Readonly<Record<string, unknown>>;

/** The status of a request's document, with the metadata that the kind accepts beside it. */
export function statusPartOf({ status, metadata }: Partial<KubeObject>, kind: Kind): Fields {
  const { statusMetadata = DEFAULT_METADATA } = kind;
  const given = statusMetadata.filter((field) => metadata?.[field] !== undefined);
  const part = Object.fromEntries(given.map((field) => [field, metadata![field]]));
  return { status, ...(given.length > 0 && { metadata: part }) };
}

/**
 * Returns `before` with the status and the accepted metadata of the decoded object `written`. Decoding normalizes
 * quantities and drops zeros, so a field that differs only in that way keeps its stored form. Otherwise a controller
 * that writes the same status at each change would cause changes for ever.
 */
export function withWrittenStatus(before: KubeObject, written: KubeObject, kind: Kind): KubeObject {
  const { statusMetadata = DEFAULT_METADATA } = kind;
  const metadata = { ...before.metadata };
  for (const field of statusMetadata) {
    if (sameJson(metadata[field] ?? {}, written.metadata[field] ?? {})) continue;
    if (Object.keys(written.metadata[field] ?? {}).length > 0) metadata[field] = written.metadata[field];
    else delete metadata[field];
  }
  const decoded = decodeObject(before, { strict: false, kind });
  const normalized = decoded._tag === 'Right' ? decoded.right.object : before;
  if (sameJson(normalized.status, written.status)) return { ...before, metadata };
  const [stored = {}, normal = {}, wanted = {}] = [before, normalized, written].map(
    ({ status }) => (status ?? undefined) as Fields | undefined,
  );
  const fields = Object.keys({ ...stored, ...wanted })
    .map((name) => [name, sameJson(normal[name], wanted[name]) ? stored[name] : wanted[name]])
    .filter(([, value]) => value !== undefined);
  return { ...before, metadata, status: written.status && Object.fromEntries(fields) };
}
