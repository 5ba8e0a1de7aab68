// Applies a Deployment's scale requests to a ReplicaSet. Each request is applied once, and late requests are ignored.
// Pure.

import { controllerOf } from '../../../schemas/owner.ts';
import { sameJson } from '../../../schemas/same-json.ts';
import { REVISION, REVISION_HISTORY } from '../../../schemas/workload/notes.ts';
import type { SetOrdered } from './events.ts';
import type { SetContext } from './plan.ts';

/** True when the request comes from the ReplicaSet's controller and is newer than the last one applied. */
export function isOrder({ object, order }: SetContext, { uid, by, number }: SetOrdered): boolean {
  const known = order?.by === by ? order.number : 0;
  return uid === object.metadata.uid && by === controllerOf(object)?.uid && number > known;
}

export function obeyed({ object }: SetContext, order: SetOrdered): Partial<SetContext> {
  const { by, number, replicas, minReadySeconds, annotations: given } = order;
  const { generation = 1, annotations = {} } = object.metadata;
  const spec = { ...object.spec!, replicas, ...(minReadySeconds !== undefined && { minReadySeconds }) };
  const former = annotations[REVISION];
  const isBack = former !== undefined && given[REVISION] !== undefined && given[REVISION] !== former;
  const history = isBack && [annotations[REVISION_HISTORY], former].filter(Boolean).join(',');
  const metadata = {
    ...object.metadata,
    generation: sameJson(spec, object.spec) ? generation : generation + 1,
    annotations: { ...annotations, ...given, ...(history && { [REVISION_HISTORY]: history }) },
  };
  return { object: { ...object, metadata, spec }, order: { by, number } };
}
