// The pods of a workload, Service or label selector, for `troupe logs`.
import type { Client } from '../../client/index.ts';
import { isConditionTrue } from '../../schemas/conditions.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { controllerOf } from '../../schemas/owner.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { Job } from '../../schemas/workload/job.ts';
import { JOB_NAME } from '../../schemas/workload/well-known-keys.ts';
import { podSelectorOf } from '../services/pods.ts';

export class PodSelection {
  readonly criteria: { readonly namespace: string; readonly labelSelector: string };
  /** The name of the Job, if the pods are those of one. */
  readonly job: string | undefined;
  readonly #client: Client;
  readonly #cronJob: KubeObject | undefined;

  /** `of` is an object that selects pods, a CronJob or a label selector. */
  constructor(client: Client, namespace: string, of: KubeObject | string) {
    const object = typeof of === 'string' ? undefined : of;
    this.#client = client;
    this.#cronJob = object?.kind === 'CronJob' ? object : undefined;
    this.job = object?.kind === 'Job' ? object.metadata.name : undefined;
    const labelSelector = this.#cronJob
      ? JOB_NAME
      : object
        ? podSelectorOf(object, 'get the logs of')
        : `${of}`;
    this.criteria = { namespace, labelSelector };
  }

  async list(): Promise<{ pods: Pod[]; resourceVersion: string | undefined }> {
    const { items, metadata } = await this.#client.list('pods', this.criteria);
    const jobs =
      this.#cronJob && (await this.#client.list('jobs', { namespace: this.criteria.namespace })).items;
    const byName = new Map(jobs?.map((job) => [job.metadata.name, job]));
    const pods = (items as Pod[]).filter(
      (pod) => !jobs || this.#isOfCronJob(pod, byName.get(jobNameOf(pod))),
    );
    return { pods, resourceVersion: metadata.resourceVersion };
  }

  /** For a pod that matches `criteria`. */
  async includes(pod: Pod): Promise<boolean> {
    if (!this.#cronJob) return true;
    const job = await this.#client
      .get('jobs', `${this.criteria.namespace}/${jobNameOf(pod)}`)
      .catch((error) => (hasCode(error, 'NOT_FOUND') ? undefined : Promise.reject(error)));
    return this.#isOfCronJob(pod, job);
  }

  /** A Job that is already deleted is recognized by the name that a CronJob gives it. */
  #isOfCronJob(pod: Pod, job: KubeObject | undefined): boolean {
    const { name, uid } = this.#cronJob!.metadata;
    return job ? controllerOf(job)?.uid === uid : /^(.*)-\d+$/.exec(jobNameOf(pod))?.[1] === name;
  }
}

const jobNameOf = ({ metadata }: Pod) => metadata.labels?.[JOB_NAME] ?? '';

export function isFinishedJob(object: KubeObject): boolean {
  const conditions = object.kind === 'Job' ? (object as Job).status?.conditions : [];
  return isConditionTrue(conditions, 'Complete') || isConditionTrue(conditions, 'Failed');
}
