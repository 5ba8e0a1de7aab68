// Effects of the Job actor: creates and deletes pods, and removes the tracking finalizer from counted pods. All are
// idempotent, and the machine makes the decisions.
//
// The event `job.unmade` lists the pods that could not be created.

import { keyOf } from '../../../messaging/identity.ts';
import { updateWithRetry } from '../../../messaging/retry.ts';
import { hasCode } from '../../../schemas/errors.ts';
import type { Job } from '../../../schemas/workload/job.ts';
import { JOB_TRACKING, withoutTracking } from '../../../schemas/workload/well-known-keys.ts';
import type { EffectScope, PerformEffect } from '../../machines/index.ts';
import { decodeRecord, objectBucket } from '../../runtime/index.ts';
import { inBatches } from '../batches.ts';
import { UNKNOWN_OUTCOME } from '../create.ts';
import { createWorkloadPods, deleteWorkloadPods, podId } from '../pods.ts';
import type { TrackedPod } from './count.ts';
import { buildJobPod } from './pod.ts';

/** Attempts to patch a pod that is being modified concurrently. */
const MAX_PATCH_ATTEMPTS = 5;

const createJobPods: PerformEffect<Job> = async (
  { pods }: { pods: Readonly<Record<string, TrackedPod>> },
  scope,
) => {
  const bodyOf = (name: string) => buildJobPod(scope.object, name, pods[name]!);
  const failure = await createWorkloadPods(Object.keys(pods), bodyOf, scope);
  return failure && { type: 'job.unmade', ...failure };
};

const releasePods: PerformEffect<Job> = async (
  { pods }: { pods: Readonly<Record<string, string>> },
  scope,
) => {
  await inBatches(scope, Object.entries(pods), async ([name, uid]) => {
    try {
      const remove = () => removeTrackingFinalizer(name, uid, scope);
      await updateWithRetry({ maxAttempts: MAX_PATCH_ATTEMPTS, conflicts: ['CONFLICT'] }, remove);
    } catch (error) {
      if (!hasCode(error, 'CONFLICT', 'NOT_FOUND', ...UNKNOWN_OUTCOME)) throw error;
    }
  });
  return undefined;
};

/**
 * Reads the pod from the store first, since a patch replaces the whole list of finalizers. Errors: `CONFLICT` when the
 * pod has changed since.
 */
async function removeTrackingFinalizer(name: string, uid: string, scope: EffectScope<Job>): Promise<void> {
  const key = keyOf(podId(scope, name));
  const bucket = await objectBucket(scope);
  const entry = await bucket.get(key);
  if (entry?.operation !== 'put') return;
  const { metadata } = decodeRecord(entry.value, key).object;
  if (metadata.uid !== uid || !metadata.finalizers?.includes(JOB_TRACKING)) return;
  const event = { type: 'object.patch', body: { metadata: { uid, finalizers: withoutTracking(metadata) } } };
  await scope.ask(podId(scope, name), event, { options: { resourceVersion: String(entry.revision) } });
}

const expire: PerformEffect<Job> = async (_params, { ask, self, uid }) => {
  const body = { preconditions: { uid }, propagationPolicy: 'Foreground' };
  await ask(self, { type: 'object.delete', body });
  return undefined;
};

export const jobEffects = {
  createPods: createJobPods,
  deletePods: deleteWorkloadPods,
  releasePods: releasePods,
  expire,
};
