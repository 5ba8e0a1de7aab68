// The methods of a Job's handle: wait for its completion, and read the logs of its pods.

import { selectorText } from '../schemas/columns/workloads.ts';
import { findCondition, isConditionTrue } from '../schemas/conditions.ts';
import { TroupeError } from '../schemas/errors.ts';
import type { Pod } from '../schemas/pod/kind.ts';
import type { Job } from '../schemas/workload/job.ts';
import type { Client } from './client.ts';
import type { ObjectRef } from './object-ref.ts';
import type { LogOptions, UntilOptions } from './types.ts';
import { WaitFailure } from './wait-failure.ts';

export interface JobMethods {
  /** Resolves when the Job is complete. Errors: `INVALID` as soon as it has failed or is deleted; `TIMEOUT`. */
  untilComplete(options?: UntilOptions): Promise<Job>;
  /**
   * The logs of the pods that it has now, oldest first. The options apply to each pod, and `waitForStart` also waits
   * for the first one. Errors: `NOT_FOUND` if it has no pods, and those of a pod's `logs`.
   */
  logs(options?: LogOptions): AsyncIterable<Uint8Array>;
}

export function jobMethods(client: Client, ref: ObjectRef<Job>): JobMethods {
  return {
    untilComplete: (options = {}) => ref.untilFinal(isComplete, 'a complete Job', options),
    async *logs(options = {}) {
      const job = await ref.get();
      const pods = await podsOf(client, job, options);
      if (options.signal?.aborted) return;
      if (pods.length === 0) throw new TroupeError('NOT_FOUND', `job ${pathOf(job)} has no pods`);
      const started = options.waitForStart ? [] : pods.filter(hasStarted);
      for (const pod of started.length > 0 ? started : pods) {
        const { container = failedInitOf(pod) } = options;
        if (!options.signal?.aborted) yield* client.logs(pathOf(pod), { ...options, container });
      }
    },
  };
}

async function podsOf(client: Client, job: Job, { waitForStart, signal }: LogOptions): Promise<Pod[]> {
  const selection = { namespace: job.metadata.namespace, labelSelector: selectorText(job) };
  const list = async () => (await client.resource('pods').list(selection)).items;
  const pods = await list();
  if (pods.length > 0 || !waitForStart) return pods.toSorted((a, b) => orderOf(a).localeCompare(orderOf(b)));
  const fieldSelector = `metadata.name=${job.metadata.name}`;
  const changes = client.resource('jobs').watch({ namespace: selection.namespace, fieldSelector, signal });
  for await (const { type, object } of changes) {
    const { active, succeeded, failed } = object.status ?? {};
    if (type === 'DELETED' || isFinished(object) || active || succeeded || failed) break;
  }
  return podsOf(client, job, {});
}

const pathOf = ({ metadata }: Job | Pod): string => `${metadata.namespace}/${metadata.name}`;

const orderOf = ({ metadata }: Pod): string => `${metadata.creationTimestamp} ${metadata.name}`;

function isComplete(job: Job): boolean {
  const failed = findCondition(job.status?.conditions, 'Failed');
  if (failed?.status === 'True')
    throw new WaitFailure(`job ${pathOf(job)} has failed: ${failed.reason}: ${failed.message}`);
  return isConditionTrue(job.status?.conditions, 'Complete');
}

const isFinished = ({ status }: Job): boolean =>
  isConditionTrue(status?.conditions, 'Complete') || isConditionTrue(status?.conditions, 'Failed');

const failedInitOf = ({ status }: Pod): string | undefined =>
  status?.phase === 'Failed' && !status.containerStatuses?.some(({ containerID }) => containerID)
    ? status.initContainerStatuses?.findLast(({ state }) => state?.terminated?.exitCode)?.name
    : undefined;

const hasStarted = (pod: Pod): boolean =>
  failedInitOf(pod) !== undefined ||
  (pod.status?.containerStatuses ?? []).some(({ containerID }) => containerID);
