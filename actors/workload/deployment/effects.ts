// Effects of the Deployment actor: creates, scales and deletes ReplicaSets. All are idempotent, and the machine makes
// the decisions.

import { keyOf } from '../../../messaging/identity.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { controllerOf } from '../../../schemas/owner.ts';
import type { Deployment } from '../../../schemas/workload/deployment.ts';
import type { PodTemplate } from '../../../schemas/workload/pod-template.ts';
import { REVISION, userAnnotationsOf } from '../../../schemas/workload/well-known-keys.ts';
import type { EffectScope, PerformEffect } from '../../machines/index.ts';
import { decodeRecord, objectBucket } from '../../runtime/index.ts';
import { tryCreate } from '../create.ts';
import { CREATE_ERROR } from './conditions.ts';
import type { DeploymentContext, ScaleRequest } from './plan.ts';
import { buildReplicaSet, canonicalTemplate, replicaAnnotations } from './template.ts';
import { readTrial, stopRejected } from './trial/effects.ts';

/** Errors that a retry or the next reconcile resolves. */
const TRANSIENT_ERRORS = [
  'TIMEOUT',
  'UNAVAILABLE',
  'UNSURE',
  'STALE_FENCE',
  'NOT_FOUND',
  'CONFLICT',
] as const;

const setId = ({ self }: EffectScope<Deployment>, name: string) => ({
  plural: 'replicasets' as const,
  namespace: self.namespace,
  name,
});

const createSet: PerformEffect<Deployment> = async (
  { setToCreate }: Pick<DeploymentContext, 'setToCreate'>,
  scope,
) => {
  if (!setToCreate) return undefined;
  const deployment = scope.object;
  const body = buildReplicaSet(deployment, setToCreate.hash, setToCreate.revision);
  const { name } = body.metadata;
  const creation = await tryCreate(scope, () =>
    scope.ask(setId(scope, name), { type: 'object.create', body }),
  );
  if (creation.outcome === 'exists') {
    const isOurs = await isOwnReplicaSet(scope, name, deployment.spec!.template);
    return isOurs ? undefined : { type: 'deployment.collided', name };
  }
  if (creation.outcome !== 'refused') return undefined;
  const message = `Failed to create new replica set "${name}": ${creation.message}`;
  if (!creation.isTerminating) scope.recordEvent({ type: 'Warning', reason: CREATE_ERROR, message });
  return { type: 'deployment.refused', name, message };
};

/** Checks in the store whether an earlier attempt created this ReplicaSet, since the view may not show it yet. */
async function isOwnReplicaSet(
  scope: EffectScope<Deployment>,
  name: string,
  template: PodTemplate,
): Promise<boolean> {
  const key = keyOf(setId(scope, name));
  const bucket = await objectBucket(scope);
  const entry = await bucket.get(key);
  if (entry?.operation !== 'put') return true;
  const set = decodeRecord(entry.value, key).object;
  const isOurs = controllerOf(set)?.uid === scope.uid;
  return isOurs && canonicalTemplate(set.spec!.template) === canonicalTemplate(template);
}

const scaleSets: PerformEffect<Deployment> = async (
  { scaleRequests }: { scaleRequests: Readonly<Record<string, ScaleRequest>> },
  scope,
) => {
  const { spec } = scope.object;
  await Promise.all(
    Object.entries(scaleRequests).map(async ([name, one]) => {
      const { uid, sequence, replicas, from, revision, desired, maxReplicas } = one;
      const newest = revision !== undefined && {
        ...userAnnotationsOf(scope.object),
        [REVISION]: String(revision),
      };
      const event = {
        type: 'replicaset.ordered',
        uid,
        by: scope.uid,
        number: sequence,
        replicas,
        annotations: { ...newest, ...replicaAnnotations(desired, maxReplicas) },
        ...(newest && { minReadySeconds: spec!.minReadySeconds ?? 0 }),
      };
      try {
        const { accepted } = (await scope.ask(setId(scope, name), event)) as { accepted: boolean };
        if (!accepted || replicas === from) return;
        const message = `Scaled ${replicas > from ? 'up' : 'down'} replica set ${name} from ${from} to ${replicas}`;
        scope.recordEvent({ type: 'Normal', reason: 'ScalingReplicaSet', message });
      } catch (error) {
        if (!hasCode(error, ...TRANSIENT_ERRORS)) throw error;
      }
    }),
  );
  return undefined;
};

const deleteSets: PerformEffect<Deployment> = async (
  { sets }: { sets: Readonly<Record<string, string>> },
  scope,
) => {
  await Promise.all(
    Object.entries(sets).map(async ([name, uid]) => {
      try {
        await scope.ask(setId(scope, name), { type: 'object.delete', body: { preconditions: { uid } } });
      } catch (error) {
        if (!hasCode(error, ...TRANSIENT_ERRORS)) throw error;
      }
    }),
  );
  return undefined;
};

export const deploymentEffects = { createSet, scaleSets, deleteSets, readTrial, stopRejected };
