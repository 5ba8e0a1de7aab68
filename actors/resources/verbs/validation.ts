// Validates the object of a write against its kind, according to the request's `fieldValidation`.
import { sameJson } from '../../../schemas/json.ts';
import type { Kind } from '../../../schemas/kind.ts';
import { kindOf } from '../../../schemas/kind-table.ts';
import { longLists } from '../../../schemas/list-limits.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import { mergePatch } from '../../../schemas/patch/merge-patch.ts';
import { checkDecoded, decodeObject, invalid, type Validated } from '../../../schemas/validate.ts';
import { LAST_APPLIED } from './merge.ts';
import type { VerbRequest } from './verb-request.ts';

/** Yields a decoded object to the mutating admission plugins, and receives their result. */
export type AdmissionSteps<T> = Generator<KubeObject, T, KubeObject>;

/** Errors: `INVALID`. Users' schemas set their own bounds, and their validation is paced. */
export function checkLists(value: unknown, kind: Kind, name: string, stored: KubeObject | undefined): void {
  const findings = kindOf(kind) && longLists(value, stored);
  if (findings && !findings.clean) throw invalid(kind, name, findings.causes);
}

export function* validateObject(
  object: KubeObject,
  request: VerbRequest,
  kind: Kind,
  stored?: KubeObject,
): AdmissionSteps<Validated> {
  // A create merges nothing into its body, whose depth and lists `performVerb` has checked.
  const isMerged = request.verb !== 'create';
  if (isMerged) checkLists(object, kind, object.metadata.name, stored);
  const checked = isMerged ? stored : object;
  const decoded = orThrow(
    decodeObject(object, { strict: request.options.fieldValidation === 'Strict', kind, checked }),
  );
  const mutated = yield decoded.object;
  // A plugin that replaced the object may have supplied a required field.
  const final =
    mutated === decoded.object ? decoded : orThrow(decodeObject(mutated, { strict: false, kind }));
  if (final !== decoded) final.findings.unknown.splice(0, Infinity, ...decoded.findings.unknown);
  if (request.options.fieldValidation === 'Ignore') final.findings.unknown.length = 0;
  // Plugins may modify the decoded copy, so it shares the stored spec only now. Later checks then skip the spec.
  // A user's code may modify the objects of its own kinds at any time.
  if (stored?.spec && kindOf(kind) && sameJson(final.object.spec, stored.spec))
    final.object.spec = stored.spec;
  return orThrow(checkDecoded(final, stored));
}

/** The last-applied annotation that Troupe wrote does not count against the size limit of annotations. */
export function* validateWrite(
  object: KubeObject,
  before: KubeObject | undefined,
  request: VerbRequest,
  kind: Kind,
): AdmissionSteps<Validated> {
  const lastApplied = object.metadata.annotations?.[LAST_APPLIED];
  const isOwn = request.verb === 'apply' || lastApplied === before?.metadata.annotations?.[LAST_APPLIED];
  if (typeof lastApplied !== 'string' || !isOwn) return yield* validateObject(object, request, kind, before);
  const withAnnotation = (target: KubeObject, text: string) =>
    mergePatch(target, { metadata: { annotations: { [LAST_APPLIED]: text } } }) as KubeObject;
  const checked = yield* validateObject(withAnnotation(object, ''), request, kind, before);
  return { ...checked, object: withAnnotation(checked.object, lastApplied) };
}
