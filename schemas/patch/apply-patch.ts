// Applies the body of a PATCH request to an object, according to its media type. The caller validates the result.

import { TroupeError } from '../errors.ts';
import { isPlainObject } from '../json.ts';
import type { KubeObject } from '../object.ts';
import { jsonPatch } from './json-patch.ts';
import { mergePatch } from './merge-patch.ts';
import { strategicPatch } from './strategic.ts';

/** The patch media types, by kubectl's names for them. */
export const PATCH_MEDIA_TYPES = {
  merge: 'application/merge-patch+json',
  json: 'application/json-patch+json',
  strategic: 'application/strategic-merge-patch+json',
} as const;

export type PatchType = keyof typeof PATCH_MEDIA_TYPES;

const PATCHES: Readonly<Record<PatchType, (current: KubeObject, patch: unknown) => unknown>> = {
  merge: (current, patch) => mergePatch(current, asObject(patch)),
  json: jsonPatch,
  strategic: (current, patch) => strategicPatch(current, asObject(patch)),
};

/** Errors: `UNSUPPORTED_MEDIA`. */
export function patchTypeOf(contentType: string): PatchType {
  const mediaType = contentType.split(';')[0]!.trim().toLowerCase();
  const [type] = Object.entries(PATCH_MEDIA_TYPES).find(([, known]) => known === mediaType) ?? [];
  if (type) return type as PatchType;
  const accepted = Object.values(PATCH_MEDIA_TYPES).join(', ');
  throw new TroupeError(
    'UNSUPPORTED_MEDIA',
    `the body of the request was in an unknown format - accepted media types include: ${accepted}`,
  );
}

/**
 * Applies a patch that {@link decodeBody} has read, and returns the new object. The arguments are not modified.
 *
 * Errors: `BAD_REQUEST` for a malformed patch, `INVALID` for a JSON patch that cannot be applied to the object,
 * `UNSUPPORTED_MEDIA` for an unknown media type.
 *
 * @example
 * applyPatch(node, { spec: { unschedulable: true } }, 'application/strategic-merge-patch+json');
 */
export function applyPatch(current: KubeObject, patch: unknown, contentType: string): KubeObject {
  const result = PATCHES[patchTypeOf(contentType)](current, patch);
  if (isPlainObject(result) && isPlainObject(result.metadata)) return result as KubeObject;
  throw new TroupeError('INVALID', 'the result of the patch is not an object with metadata');
}

function asObject(patch: unknown): Record<string, unknown> {
  if (isPlainObject(patch)) return patch;
  throw new TroupeError('BAD_REQUEST', 'the patch is not an object');
}
