// The DaemonSet kind, apps/v1, which runs one pod on every eligible node.

import type * as t from 'io-ts';
import { age, name } from '../columns/column.ts';
import { WORKLOAD_COLUMNS } from '../columns/workloads.ts';
import type { Findings } from '../findings.ts';
import { checkAtMost100Percent, checkIntOrPercent } from '../int-or-percent.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { NOT_NEGATIVE } from '../metadata-rules.ts';
import { type KubeObject, objectOf } from '../object.ts';
import { templateDefaults } from '../pod/defaults.ts';
import { labelSelector } from '../references.ts';
import { choice, int32, int64, intOrString, text, time } from '../scalars.ts';
import { list, struct } from '../shape.ts';
import { checkReplicated, checkSelectorUnchanged, podTemplate } from './pod-template.ts';

const rollingUpdate = struct(
  'RollingUpdateDaemonSet',
  {},
  {
    maxSurge: meta(intOrString, {
      description: 'Maximum nodes running both an old and a new pod: a number, or a percentage rounded up.',
      default: 0,
    }),
    maxUnavailable: meta(intOrString, {
      description:
        'Maximum nodes with an unavailable pod during an update: a number, or a percentage rounded up.',
      default: 1,
    }),
  },
);

const updateStrategy = struct(
  'DaemonSetUpdateStrategy',
  {},
  {
    rollingUpdate: meta(rollingUpdate, 'How many nodes a rolling update changes at a time.'),
    type: meta(choice('RollingUpdate', 'OnDelete'), {
      description: 'Whether outdated pods are replaced automatically or only when deleted.',
      default: 'RollingUpdate',
    }),
  },
);

const daemonSetSpec = struct(
  'DaemonSetSpec',
  { template: podTemplate },
  {
    minReadySeconds: meta(int32, {
      description: 'Seconds that a pod has to be ready before it counts as available.',
      default: 0,
    }),
    revisionHistoryLimit: meta(int32, {
      description: 'Number of old revisions to retain for rollback.',
      default: 10,
    }),
    selector: meta(labelSelector, 'Selects the owned pods; required and immutable.'),
    updateStrategy: meta(updateStrategy, 'How pods are replaced when the template changes.'),
  },
);

const condition = struct(
  'DaemonSetCondition',
  { type: text, status: choice('True', 'False', 'Unknown') },
  { lastTransitionTime: time, message: text, reason: text },
);

const daemonSetStatus = struct(
  'DaemonSetStatus',
  {
    currentNumberScheduled: meta(int32, 'Nodes that should run the pod and do.'),
    desiredNumberScheduled: meta(int32, 'Nodes that should run the pod.'),
    numberMisscheduled: meta(int32, 'Nodes that run the pod but should not.'),
    numberReady: meta(int32, 'Nodes whose pod is ready.'),
  },
  {
    collisionCount: meta(int32, 'Not used.'),
    conditions: meta(list(condition), { listType: 'map', mergeKey: 'type' }),
    numberAvailable: meta(int32, 'Nodes whose pod has been ready for minReadySeconds.'),
    numberUnavailable: meta(int32, 'Nodes without an available pod.'),
    observedGeneration: int64,
    updatedNumberScheduled: meta(int32, 'Nodes whose pod uses the newest template.'),
  },
);

export type DaemonSetSpec = t.TypeOf<typeof daemonSetSpec>;
export type DaemonSetStatus = t.TypeOf<typeof daemonSetStatus>;
export type DaemonSet = KubeObject<DaemonSetSpec, DaemonSetStatus>;

export const daemonSetKind: Kind<'daemonsets', DaemonSet> = {
  kind: 'DaemonSet',
  apiVersion: 'apps/v1',
  plural: 'daemonsets',
  singular: 'daemonset',
  shortNames: ['ds'],
  namespaced: true,
  categories: ['all'],
  columns: [name, ...WORKLOAD_COLUMNS.daemonSet, age, ...WORKLOAD_COLUMNS.template],
  codec: meta(
    objectOf('DaemonSet', 'apps/v1', daemonSetSpec, daemonSetStatus),
    'Runs one pod on every eligible node.',
  ),
  defaults: setDaemonSetDefaults,
  rules: checkDaemonSet,
  updateRules: checkSelectorUnchanged,
};

function setDaemonSetDefaults(set: DaemonSet): DaemonSet {
  const spec = set.spec!;
  templateDefaults(spec.template.spec);
  spec.revisionHistoryLimit ??= 10;
  spec.updateStrategy ??= {};
  spec.updateStrategy.type ||= 'RollingUpdate';
  if (spec.updateStrategy.type === 'RollingUpdate') {
    spec.updateStrategy.rollingUpdate ??= {};
    spec.updateStrategy.rollingUpdate.maxUnavailable ??= 1;
    spec.updateStrategy.rollingUpdate.maxSurge ??= 0;
  }
  return set;
}

function checkDaemonSet({ spec = {} as DaemonSetSpec }: DaemonSet, findings: Findings): void {
  checkReplicated(spec, findings, 'DaemonSet');
  const { revisionHistoryLimit = 0, updateStrategy = {} } = spec;
  if (revisionHistoryLimit < 0) {
    findings.invalid('spec.revisionHistoryLimit', revisionHistoryLimit, NOT_NEGATIVE);
  }
  const { maxSurge = 0, maxUnavailable = 1 } = updateStrategy.rollingUpdate ?? {};
  const path = 'spec.updateStrategy.rollingUpdate';
  for (const [field, share] of Object.entries({ maxUnavailable, maxSurge })) {
    checkIntOrPercent(share, `${path}.${field}`, findings);
    checkAtMost100Percent(share, `${path}.${field}`, findings);
  }
  const [hasSurge, hasUnavailable] = [maxSurge, maxUnavailable].map(
    (share) => Number.parseInt(String(share), 10) !== 0,
  );
  if (hasSurge && hasUnavailable) {
    findings.invalid(`${path}.maxSurge`, maxSurge, 'may not be set when maxUnavailable is non-zero');
  }
  if (!hasSurge && !hasUnavailable) {
    findings.required(`${path}.maxUnavailable`, 'cannot be 0 when maxSurge is 0');
  }
}
