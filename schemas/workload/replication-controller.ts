// The kind ReplicationController, v1: a ReplicaSet whose selector is a plain, mutable map of labels.
import type * as t from 'io-ts';
import { age, name } from '../columns/column.ts';
import { WORKLOAD_COLUMNS } from '../columns/workloads.ts';
import type { Kind } from '../kind.ts';
import { REPLICAS } from '../kind.ts';
import { meta } from '../meta.ts';
import { type KubeObject, objectOf } from '../object.ts';
import { ATOMIC_MAP } from '../references.ts';
import { text } from '../scalars.ts';
import { map, struct } from '../shape.ts';
import { checkReplicated, podTemplate, replicated, replicatedDefaults } from './pod-template.ts';
import { type ReplicaSetStatus, replicaSetStatus } from './replica-set.ts';

const selector = meta(map(text), {
  ...ATOMIC_MAP,
  description: "Labels of the owned pods. Default: the template's.",
});
const controllerSpec = struct(
  'ReplicationControllerSpec',
  { template: podTemplate },
  { ...replicated, selector },
);
const { terminatingReplicas: _, ...statusFields } = replicaSetStatus.optional;
const controllerStatus = struct('ReplicationControllerStatus', {}, statusFields);

export type ReplicationController = KubeObject<
  t.TypeOf<typeof controllerSpec>,
  Omit<ReplicaSetStatus, 'terminatingReplicas'>
>;

const isEmpty = (labels: object = {}) => Object.keys(labels).length === 0;

export const replicationControllerKind: Kind<'replicationcontrollers', ReplicationController> = {
  kind: 'ReplicationController',
  apiVersion: 'v1',
  plural: 'replicationcontrollers',
  singular: 'replicationcontroller',
  shortNames: ['rc'],
  namespaced: true,
  categories: ['all'],
  columns: [name, ...WORKLOAD_COLUMNS.replicaSet, age, ...WORKLOAD_COLUMNS.template],
  scale: REPLICAS,
  codec: meta(
    objectOf('ReplicationController', 'v1', controllerSpec, controllerStatus),
    'Maintains a number of pods from one template. Prefer a Deployment.',
  ),
  selectableFields: ['status.replicas'],
  defaults(controller: ReplicationController) {
    const spec = controller.spec!;
    const labels = spec.template.metadata?.labels;
    if (labels && isEmpty(spec.selector)) spec.selector = { ...labels };
    if (labels && isEmpty(controller.metadata.labels)) controller.metadata.labels = { ...labels };
    replicatedDefaults(spec);
    return controller;
  },
  rules({ spec }: ReplicationController, findings) {
    const selector = isEmpty(spec!.selector) ? undefined : { matchLabels: spec!.selector };
    checkReplicated({ ...spec!, selector }, findings, 'ReplicationController');
  },
};
