// Turns a patch of any type into a merge patch. It runs in the actor's turn, so the object cannot change meanwhile.
import { TroupeError } from '../../../schemas/errors.ts';
import { isPlainObject } from '../../../schemas/json.ts';
import { kindOf } from '../../../schemas/kind-table.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { applyPatch, PATCH_MEDIA_TYPES } from '../../../schemas/patch/apply-patch.ts';
import { difference } from '../../../schemas/patch/difference.ts';
import { markNulls } from '../../../schemas/patch/merge-patch.ts';
import { withResourceVersion } from '../definition/stored-objects.ts';
import type { VerbContext } from './verb-context.ts';
import type { VerbRequest } from './verb-request.ts';

/** The object must exist. Errors: `BAD_REQUEST`, `INVALID`, `UNSUPPORTED_MEDIA`. */
export function asMergePatch(
  { body, options }: VerbRequest,
  { current, definition, rules }: VerbContext,
): Partial<KubeObject> {
  const type = options.patchType || 'merge';
  if (type === 'merge') {
    if (isPlainObject(body)) return body;
    throw new TroupeError('BAD_REQUEST', 'a patch must be an object (JSON merge patch, RFC 7386)');
  }
  if (type === 'strategic' && definition.kind.resource && !kindOf(definition.kind))
    throw new TroupeError('UNSUPPORTED_MEDIA', 'custom resources do not support strategic merge patches');
  const { object, revision, actor } = current!;
  const before = withResourceVersion(object, actor?.objectRevision ?? revision);
  // In a custom resource, null can be a value.
  const keepsNull = definition.kind.jsonSchema !== undefined && rules.keepsNull;
  const fieldsOf = (one: KubeObject) =>
    keepsNull ? { ...(markNulls(one) as object), metadata: one.metadata } : { ...one };
  return difference(fieldsOf(before), fieldsOf(applyPatch(before, body, PATCH_MEDIA_TYPES[type])));
}
