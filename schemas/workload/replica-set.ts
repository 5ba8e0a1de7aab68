// The ReplicaSet kind, apps/v1, which maintains a number of pods from one template.

import type * as t from 'io-ts';
import { checkAnnotationPlaces } from '../annotation-places.ts';
import { age, name } from '../columns/column.ts';
import { WORKLOAD_COLUMNS } from '../columns/workloads.ts';
import type { Kind } from '../kind.ts';
import { REPLICAS } from '../kind.ts';
import { meta } from '../meta.ts';
import { type KubeObject, objectOf } from '../object.ts';
import { choice, int32, text, time } from '../scalars.ts';
import { list, struct } from '../shape.ts';
import {
  checkReplicated,
  checkSelectorUnchanged,
  podTemplate,
  replicated,
  replicatedDefaults,
  replicatedStatus,
} from './pod-template.ts';
import { REVISION } from './well-known-keys.ts';

const replicaSetSpec = struct('ReplicaSetSpec', { template: podTemplate }, replicated);

const condition = struct(
  'ReplicaSetCondition',
  { type: text, status: choice('True', 'False', 'Unknown') },
  { lastTransitionTime: time, message: text, reason: text },
);

export const replicaSetStatus = struct(
  'ReplicaSetStatus',
  {},
  {
    ...replicatedStatus,
    conditions: meta(list(condition), { listType: 'map', mergeKey: 'type' }),
    fullyLabeledReplicas: meta(int32, 'Pods that have all labels of the template.'),
  },
);

export type ReplicaSetSpec = t.TypeOf<typeof replicaSetSpec>;
export type ReplicaSetStatus = t.TypeOf<typeof replicaSetStatus>;
export type ReplicaSet = KubeObject<ReplicaSetSpec, ReplicaSetStatus>;

export const replicaSetKind: Kind<'replicasets', ReplicaSet> = {
  kind: 'ReplicaSet',
  apiVersion: 'apps/v1',
  plural: 'replicasets',
  singular: 'replicaset',
  shortNames: ['rs'],
  namespaced: true,
  categories: ['all'],
  columns: [name, ...WORKLOAD_COLUMNS.replicaSet, age, ...WORKLOAD_COLUMNS.template],
  scale: REPLICAS,
  codec: meta(
    objectOf('ReplicaSet', 'apps/v1', replicaSetSpec, replicaSetStatus),
    'Maintains a number of pods from one template. A Deployment creates one for each revision.',
  ),
  selectableFields: ['status.replicas'],
  defaults: (set: ReplicaSet) => {
    replicatedDefaults(set.spec!);
    return set;
  },
  rules: ({ metadata, spec }: ReplicaSet, findings) => {
    checkReplicated(spec!, findings);
    if (metadata.annotations?.[REVISION] === undefined) checkAnnotationPlaces(metadata, 'metadata', findings);
  },
  updateRules: checkSelectorUnchanged,
};
