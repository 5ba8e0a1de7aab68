// The StatefulSet kind, apps/v1, which runs pods with stable names and per-pod storage.

import type * as t from 'io-ts';
import { age, name } from '../columns/column.ts';
import { WORKLOAD_COLUMNS } from '../columns/workloads.ts';
import type { Kind } from '../kind.ts';
import { REPLICAS } from '../kind.ts';
import { meta } from '../meta.ts';
import { type KubeObject, objectOf, templateMeta } from '../object.ts';
import { anyText, choice, int32, intOrString, text, time } from '../scalars.ts';
import { list, struct } from '../shape.ts';
import { claimStatus } from '../volume/claim.ts';
import { claimSpec } from '../volume/claim-spec.ts';
import { podTemplate, replicated, replicatedStatus } from './pod-template.ts';
import { checkStatefulSet, checkStatefulUpdate, setStatefulSetDefaults } from './stateful-rules.ts';

const rollingUpdate = struct(
  'RollingUpdateStatefulSetStrategy',
  {},
  {
    maxUnavailable: meta(intOrString, {
      description:
        'Maximum unavailable pods during an update: a number, or a percentage rounded down to at least 1.',
      default: 1,
    }),
    partition: meta(int32, {
      description: 'Number of pods, from the lowest ordinal, that keep the previous template.',
      default: 0,
    }),
  },
);

const updateStrategy = struct(
  'StatefulSetUpdateStrategy',
  {},
  {
    rollingUpdate: meta(rollingUpdate, 'Which pods a rolling update replaces, and how many at a time.'),
    type: meta(choice('RollingUpdate', 'OnDelete'), {
      description: 'Whether outdated pods are replaced automatically or only when deleted.',
      default: 'RollingUpdate',
    }),
  },
);

const policy = choice('Retain', 'Delete');

const claimTemplate = struct(
  'PersistentVolumeClaim',
  {},
  {
    apiVersion: meta(text, 'Optional in a template: v1.'),
    kind: meta(text, 'Optional in a template: PersistentVolumeClaim.'),
    metadata: meta(
      templateMeta,
      'The name that volume mounts use, and labels and annotations for each claim.',
    ),
    spec: meta(claimSpec, 'The storage that each claim asks for.'),
    status: claimStatus,
  },
);

const { availableReplicas, readyReplicas, observedGeneration, replicas } = replicatedStatus;

const statefulSetSpec = struct(
  'StatefulSetSpec',
  { template: podTemplate },
  {
    ...replicated,
    ordinals: meta(
      struct(
        'StatefulSetOrdinals',
        {},
        { start: meta(int32, { description: 'Ordinal of the first pod.', default: 0 }) },
      ),
      'How the pods are numbered.',
    ),
    persistentVolumeClaimRetentionPolicy: meta(
      struct(
        'StatefulSetPersistentVolumeClaimRetentionPolicy',
        {},
        {
          whenDeleted: meta(policy, 'What happens to the claims when the set is deleted.'),
          whenScaled: meta(policy, 'What happens to the claims when the set is scaled down.'),
        },
      ),
      'Whether claims are deleted when the set shrinks or is deleted.',
    ),
    podManagementPolicy: meta(choice('OrderedReady', 'Parallel'), {
      description: 'Whether each pod waits until those before it are available.',
      default: 'OrderedReady',
    }),
    revisionHistoryLimit: meta(int32, {
      description: 'Number of old revisions to retain for rollback.',
      default: 10,
    }),
    serviceName: meta(anyText, 'The headless Service under which each pod gets a DNS name.'),
    updateStrategy: meta(updateStrategy, 'How pods are replaced when the template changes.'),
    volumeClaimTemplates: meta(list(claimTemplate), {
      description: "Each pod gets one claim per template, mounted by the template's name.",
      listType: 'atomic',
    }),
  },
);

const condition = struct(
  'StatefulSetCondition',
  { type: text, status: choice('True', 'False', 'Unknown') },
  { lastTransitionTime: time, message: text, reason: text },
);

const statefulSetStatus = struct(
  'StatefulSetStatus',
  { replicas },
  {
    availableReplicas,
    collisionCount: meta(int32, 'Not used.'),
    conditions: meta(list(condition), { listType: 'map', mergeKey: 'type' }),
    currentReplicas: meta(int32, 'Pods at the current revision.'),
    currentRevision: meta(text, 'The revision in use before the update.'),
    observedGeneration,
    readyReplicas,
    updateRevision: meta(text, 'The revision of the newest template.'),
    updatedReplicas: meta(int32, 'Pods of the newest template.'),
  },
);

export type StatefulSetSpec = t.TypeOf<typeof statefulSetSpec>;
export type StatefulSetStatus = t.TypeOf<typeof statefulSetStatus>;
export type StatefulSet = KubeObject<StatefulSetSpec, StatefulSetStatus>;

export const statefulSetKind: Kind<'statefulsets', StatefulSet> = {
  kind: 'StatefulSet',
  apiVersion: 'apps/v1',
  plural: 'statefulsets',
  singular: 'statefulset',
  shortNames: ['sts'],
  namespaced: true,
  categories: ['all'],
  columns: [name, ...WORKLOAD_COLUMNS.statefulSet, age, ...WORKLOAD_COLUMNS.template.slice(0, 2)],
  scale: REPLICAS,
  codec: meta(
    objectOf('StatefulSet', 'apps/v1', statefulSetSpec, statefulSetStatus),
    'Runs pods with stable names and per-pod storage.',
  ),
  defaults: setStatefulSetDefaults,
  rules: checkStatefulSet,
  updateRules: checkStatefulUpdate,
};
