// The Deployment kind, apps/v1, which rolls out changes of a pod template with one ReplicaSet per revision.

import type * as t from 'io-ts';
import { DEPLOYMENT_COLUMNS } from '../columns/workloads.ts';
import type { Findings } from '../findings.ts';
import { checkAtMost100Percent, checkIntOrPercent } from '../int-or-percent.ts';
import type { Kind } from '../kind.ts';
import { REPLICAS } from '../kind.ts';
import { meta } from '../meta.ts';
import { NOT_NEGATIVE } from '../metadata-rules.ts';
import { type KubeObject, objectOf } from '../object.ts';
import { choice, flag, int32, intOrString, text, time } from '../scalars.ts';
import { list, struct } from '../shape.ts';
import {
  checkReplicated,
  checkSelectorUnchanged,
  podTemplate,
  replicated,
  replicatedDefaults,
  replicatedStatus,
} from './pod-template.ts';
import { checkTrial } from './trial.ts';

const DEFAULT_PERCENT = '25%';

const rollingUpdate = struct(
  'RollingUpdateDeployment',
  {},
  {
    maxSurge: meta(intOrString, {
      description: 'Maximum pods above `replicas`: a number, or a percentage rounded up.',
      default: DEFAULT_PERCENT,
    }),
    maxUnavailable: meta(intOrString, {
      description: 'Maximum unavailable pods during an update: a number, or a percentage rounded down.',
      default: DEFAULT_PERCENT,
    }),
  },
);

const strategy = struct(
  'DeploymentStrategy',
  {},
  {
    rollingUpdate: meta(rollingUpdate, 'How many pods a rolling update replaces at a time.'),
    type: meta(choice('RollingUpdate', 'Recreate'), {
      description: 'Whether pods are replaced gradually, or all terminate before new ones are created.',
      default: 'RollingUpdate',
    }),
  },
);

const deploymentSpec = struct(
  'DeploymentSpec',
  { template: podTemplate },
  {
    ...replicated,
    paused: meta(flag, 'True: a new template is not rolled out until this is false again.'),
    progressDeadlineSeconds: meta(int32, {
      description: 'Seconds without progress after which the rollout is reported as failed.',
      default: 600,
    }),
    revisionHistoryLimit: meta(int32, {
      description: 'Number of old ReplicaSets to retain for rollback.',
      default: 10,
    }),
    strategy: meta(strategy, {
      description: 'How pods are replaced when the template changes.',
      patchStrategy: 'retainKeys',
    }),
  },
);

const condition = struct(
  'DeploymentCondition',
  { type: text, status: choice('True', 'False', 'Unknown') },
  { lastTransitionTime: time, lastUpdateTime: time, message: text, reason: text },
);

const deploymentStatus = struct(
  'DeploymentStatus',
  {},
  {
    ...replicatedStatus,
    collisionCount: meta(int32, 'Number of ReplicaSet name collisions.'),
    conditions: meta(list(condition), { listType: 'map', mergeKey: 'type' }),
    unavailableReplicas: meta(int32, 'Number of unavailable pods.'),
    updatedReplicas: meta(int32, 'Pods of the newest template.'),
  },
);

export type DeploymentSpec = t.TypeOf<typeof deploymentSpec>;
export type DeploymentStatus = t.TypeOf<typeof deploymentStatus>;
export type Deployment = KubeObject<DeploymentSpec, DeploymentStatus>;

export const deploymentKind: Kind<'deployments', Deployment> = {
  kind: 'Deployment',
  apiVersion: 'apps/v1',
  plural: 'deployments',
  singular: 'deployment',
  shortNames: ['deploy'],
  namespaced: true,
  categories: ['all'],
  columns: DEPLOYMENT_COLUMNS,
  scale: REPLICAS,
  statusMetadata: ['annotations'],
  codec: meta(
    objectOf('Deployment', 'apps/v1', deploymentSpec, deploymentStatus),
    'Pods of one template, replaced a few at a time when the template changes.',
  ),
  defaults: setDeploymentDefaults,
  rules: checkDeployment,
  updateRules: checkSelectorUnchanged,
};

function setDeploymentDefaults(deployment: Deployment): Deployment {
  const spec = deployment.spec!;
  replicatedDefaults(spec);
  spec.revisionHistoryLimit ??= 10;
  spec.progressDeadlineSeconds ??= 600;
  spec.strategy ??= {};
  spec.strategy.type ||= 'RollingUpdate';
  if (spec.strategy.type === 'RollingUpdate') {
    spec.strategy.rollingUpdate ??= {};
    spec.strategy.rollingUpdate.maxUnavailable ??= DEFAULT_PERCENT;
    spec.strategy.rollingUpdate.maxSurge ??= DEFAULT_PERCENT;
  }
  return deployment;
}

function checkDeployment(deployment: Deployment, findings: Findings): void {
  const { spec = {} as DeploymentSpec } = deployment;
  checkReplicated(spec, findings);
  const { revisionHistoryLimit, progressDeadlineSeconds, minReadySeconds = 0 } = spec;
  for (const [field, value] of Object.entries({ revisionHistoryLimit, progressDeadlineSeconds })) {
    if (value !== undefined && value < 0) findings.invalid(`spec.${field}`, value, NOT_NEGATIVE);
  }
  if (progressDeadlineSeconds !== undefined && progressDeadlineSeconds <= minReadySeconds) {
    const detail = 'must be greater than minReadySeconds';
    findings.invalid('spec.progressDeadlineSeconds', progressDeadlineSeconds, detail);
  }
  checkStrategy(spec, findings);
  const { type, rollingUpdate: { maxSurge = DEFAULT_PERCENT } = {} } = spec.strategy ?? {};
  checkTrial(deployment, type !== 'Recreate' && Number.parseInt(String(maxSurge), 10) !== 0, findings);
}

function checkStrategy({ strategy: { type, rollingUpdate } = {} }: DeploymentSpec, findings: Findings): void {
  const path = 'spec.strategy.rollingUpdate';
  if (type === 'Recreate') {
    if (rollingUpdate !== undefined) {
      findings.forbidden(path, "may not be specified when strategy `type` is 'Recreate'");
    }
    return;
  }
  const { maxSurge = DEFAULT_PERCENT, maxUnavailable = DEFAULT_PERCENT } = rollingUpdate ?? {};
  checkIntOrPercent(maxUnavailable, `${path}.maxUnavailable`, findings);
  checkIntOrPercent(maxSurge, `${path}.maxSurge`, findings);
  if (Number.parseInt(String(maxUnavailable), 10) === 0 && Number.parseInt(String(maxSurge), 10) === 0) {
    findings.invalid(`${path}.maxUnavailable`, maxUnavailable, 'may not be 0 when `maxSurge` is 0');
  }
  checkAtMost100Percent(maxUnavailable, `${path}.maxUnavailable`, findings);
}
