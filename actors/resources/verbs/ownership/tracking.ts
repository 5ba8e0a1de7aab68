// Adds field management to the validation of a write. As in Kubernetes, a manager owns what it sent and the defaults,
// but not what mutating admission adds.

import { type KubeObject, LAST_APPLIED } from '../../../../schemas/object.ts';
import { mergePatch } from '../../../../schemas/patch/merge-patch.ts';
import type { Validated } from '../../../../schemas/validate.ts';
import { type AdmissionSteps, validateWrite } from '../validation.ts';
import type { VerbContext } from '../verb-context.ts';
import type { VerbRequest } from '../verb-request.ts';
import { checkManager } from './apply.ts';
import { withManagedFields } from './managed-fields.ts';
import { DEFAULT_MANAGER, managedAfterCreate, managedAfterUpdate } from './update.ts';

export function* checkAndTrack(
  wanted: KubeObject,
  request: VerbRequest,
  { definition: { kind }, current, now }: VerbContext,
): AdmissionSteps<Validated> {
  const before = current?.object;
  const { serverSide, fieldManager: manager = DEFAULT_MANAGER, subresource } = request.options;
  checkManager(manager);
  let { managedFields } = wanted.metadata;
  const isSent = before && !serverSide && managedFields !== before.metadata.managedFields;
  const input = isSent ? wanted : withManagedFields(wanted, undefined);
  const steps = validateWrite(input, before, request, kind);
  const decoded = steps.next().value as KubeObject;
  if (!serverSide) {
    const writer = { kind, manager, now, subresource };
    const sent = withLastAppliedOf(wanted, decoded);
    managedFields = before ? managedAfterUpdate(before, sent, writer) : managedAfterCreate(sent, writer);
  }
  const { object, warnings } = steps.next(yield decoded).value as Validated;
  return { object: withManagedFields(object, managedFields), warnings };
}

/** Validation sees an empty annotation in place of the one that Troupe wrote. */
function withLastAppliedOf({ metadata }: KubeObject, decoded: KubeObject): KubeObject {
  const text = metadata.annotations?.[LAST_APPLIED];
  return text
    ? (mergePatch(decoded, { metadata: { annotations: { [LAST_APPLIED]: text } } }) as KubeObject)
    : decoded;
}
