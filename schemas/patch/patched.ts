// What a PATCH makes of an object, by the type of its body. Pure: whether the result may be stored is asked afterwards.

import { TroupeError } from '../errors.ts';
import type { KubeObject } from '../object.ts';
import { isPlainObject } from '../shape.ts';
import { jsonPatch } from './json-patch.ts';
import { mergePatch } from './merge-patch.ts';
import { strategicPatch } from './strategic.ts';

/** The types of patches that are taken, and how each is done. */
const PATCHES: Readonly<Record<string, (current: KubeObject, patch: unknown) => unknown>> = {
  'application/merge-patch+json': (current, patch) => mergePatch(current, asObject(patch)),
  'application/json-patch+json': jsonPatch,
  'application/strategic-merge-patch+json': (current, patch) => strategicPatch(current, asObject(patch)),
};

/**
 * The object after a patch that {@link decodeBody} has read; neither of the two given is changed.
 *
 * Errors: `BAD_REQUEST` for what is no such patch, `INVALID` for a JSON patch that does not fit the object,
 * `UNSUPPORTED_MEDIA` for another type.
 *
 * @example
 * patched(node, { spec: { unschedulable: true } }, 'application/strategic-merge-patch+json');
 */
export function patched(current: KubeObject, patch: unknown, contentType: string): KubeObject {
  const type = contentType.split(';')[0]!.trim().toLowerCase();
  if (!Object.hasOwn(PATCHES, type)) {
    const accepted = Object.keys(PATCHES).join(', ');
    throw new TroupeError(
      'UNSUPPORTED_MEDIA',
      `the body of the request was in an unknown format - accepted media types include: ${accepted}`,
    );
  }
  const result = PATCHES[type]!(current, patch);
  if (isPlainObject(result) && isPlainObject(result.metadata)) return result as unknown as KubeObject;
  throw new TroupeError('INVALID', 'the result of the patch is not an object with metadata');
}

function asObject(patch: unknown): Record<string, unknown> {
  if (isPlainObject(patch)) return patch;
  throw new TroupeError('BAD_REQUEST', 'the patch is not an object');
}
