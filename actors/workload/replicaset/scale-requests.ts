// Applies a Deployment's scale requests to a ReplicaSet. Each request is applied once, and late requests are ignored.
// Pure.

import { sameJson } from '../../../schemas/json.ts';
import { controllerOf } from '../../../schemas/owner.ts';
import { REVISION, REVISION_HISTORY } from '../../../schemas/workload/well-known-keys.ts';
import type { SetScaleRequest } from './events.ts';
import type { SetContext } from './plan.ts';

/** True when the request comes from the ReplicaSet's controller and is newer than the last one applied. */
export function isNewScaleRequest(
  { object, lastScaleRequest }: SetContext,
  { uid, by, number }: SetScaleRequest,
): boolean {
  const lastApplied = lastScaleRequest?.deploymentUid === by ? lastScaleRequest.sequence : 0;
  return uid === object.metadata.uid && by === controllerOf(object)?.uid && number > lastApplied;
}

export function applyScaleRequest({ object }: SetContext, request: SetScaleRequest): Partial<SetContext> {
  const { by, number, replicas, minReadySeconds, annotations: given } = request;
  const { generation = 1, annotations = {} } = object.metadata;
  const spec = { ...object.spec!, replicas, ...(minReadySeconds !== undefined && { minReadySeconds }) };
  const previous = annotations[REVISION];
  const isRollback = previous !== undefined && given[REVISION] !== undefined && given[REVISION] !== previous;
  const history = isRollback && [annotations[REVISION_HISTORY], previous].filter(Boolean).join(',');
  const metadata = {
    ...object.metadata,
    generation: sameJson(spec, object.spec) ? generation : generation + 1,
    annotations: { ...annotations, ...given, ...(history && { [REVISION_HISTORY]: history }) },
  };
  return { object: { ...object, metadata, spec }, lastScaleRequest: { deploymentUid: by, sequence: number } };
}
