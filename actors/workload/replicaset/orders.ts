// How a ReplicaSet obeys its Deployment: it takes the size it is told, once, and nothing that comes late. Pure.

import { controllerOf } from '../../../schemas/owner.ts';
import { sameJson } from '../../../schemas/same-json.ts';
import { REVISION, REVISION_HISTORY } from '../../../schemas/workload/notes.ts';
import type { SetOrdered } from './events.ts';
import type { SetContext } from './plan.ts';

/** True when it is from who controls the set, and newer than what it has heard from there. */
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
