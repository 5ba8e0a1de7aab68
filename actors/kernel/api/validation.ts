// Validates the object of a write against its kind, as the request's `fieldValidation` asks.
import type { Kind } from '../../../schemas/kinds.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import { mergePatch } from '../../../schemas/patch/merge-patch.ts';
import { validate } from '../../../schemas/validate.ts';
import { LAST_APPLIED } from './merge.ts';
import type { VerbRequest } from './verb-request.ts';

export function check(
  object: KubeObject,
  request: VerbRequest,
  kind: Kind,
): { object: KubeObject; warnings: string[] } {
  const checked = orThrow(validate(object, { strict: request.options.fieldValidation === 'Strict', kind }));
  const warnings = request.options.fieldValidation === 'Ignore' ? [] : checked.warnings;
  return { object: checked.object, warnings };
}

/** The last-applied annotation that Troupe wrote does not count against the size limit of annotations. */
export function checkChanged(
  object: KubeObject,
  before: KubeObject,
  request: VerbRequest,
  kind: Kind,
): { object: KubeObject; warnings: string[] } {
  const noted = object.metadata.annotations?.[LAST_APPLIED];
  const isOwn = request.verb === 'apply' || noted === before.metadata.annotations?.[LAST_APPLIED];
  if (typeof noted !== 'string' || !isOwn) return check(object, request, kind);
  const withNote = (one: KubeObject, text: string) =>
    mergePatch(one, { metadata: { annotations: { [LAST_APPLIED]: text } } }) as KubeObject;
  const checked = check(withNote(object, ''), request, kind);
  return { ...checked, object: withNote(checked.object, noted) };
}
