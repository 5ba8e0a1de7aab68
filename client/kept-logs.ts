// Finds the deleted pods whose logs the nodes keep, and the run of such a pod that shows what went wrong.
import type { Cause } from '../schemas/diagnosis/cause.ts';
import { hasCode, TroupeError } from '../schemas/errors.ts';
import type { KubeObject } from '../schemas/object.ts';
import { controllerOf } from '../schemas/owner.ts';
import type { Pod } from '../schemas/pod/kind.ts';
import type { KeptPod, KeptPodList, OwnerQuery } from '../schemas/protocols/kept-logs.ts';
import type { ReplicaSet } from '../schemas/workload/replica-set.ts';
import { REVISION } from '../schemas/workload/well-known-keys.ts';
import type { Client } from './client.ts';
import { containerNamesOf } from './inputs.ts';
import { callApi } from './request.ts';

export interface KeptQuery {
  readonly name?: string;
  readonly owner?: OwnerQuery;
}

/** Errors: `FORBIDDEN`; `NOT_FOUND` if the namespace does not exist. */
export async function listKeptPods(
  { raw }: Pick<Client, 'raw'>,
  namespace: string,
  { name = '', owner }: KeptQuery,
): Promise<KeptPodList> {
  // Callers have just read an object, so if no host serves the verb, a retry would not help.
  const onRetry = ({ details }: TroupeError) => {
    if (details.noResponders) throw new TroupeError('UNSUPPORTED', 'no host serves the logs of deleted pods');
  };
  const request = { verb: 'keptlogs', id: { plural: 'pods', namespace, name }, body: { owner } };
  try {
    return (await callApi({ ...raw.requester, onRetry }, request)).value as KeptPodList;
  } catch (error) {
    if (!hasCode(error, 'UNSUPPORTED')) throw error;
    return { pods: [], omitted: 0, unread: [error.message] };
  }
}

const MAX_UNREAD_SHOWN = 3;

/** A sentence about the nodes that could not be asked, if there are any. */
export function unreadText({ unread }: Pick<KeptPodList, 'unread'>): string | undefined {
  if (unread.length === 0) return undefined;
  const more = unread.length - MAX_UNREAD_SHOWN;
  const reasons = [...unread.slice(0, MAX_UNREAD_SHOWN), ...(more > 0 ? [`and ${more} more`] : [])];
  return `Logs of deleted pods may be missing: ${reasons.join(', ')}.`;
}

/** A list starts with the pod that was deleted last. Jobs are deleted in any order, so their last run comes first. */
export function latestFirst(pods: readonly KeptPod[]): readonly KeptPod[] {
  const areRuns = pods.every(({ owners }) => owners[0]?.kind === 'Job');
  return areRuns ? pods.toSorted((a, b) => b.createdAt - a.createdAt) : pods;
}

type PodRuns = Pick<KeptPod, 'containers' | 'defaultContainer'>;

/** The default container. If that has not run, the last one that has, such as an init container that failed. */
export function mainContainerOf({ containers, defaultContainer }: PodRuns): string {
  return (containers.find(({ name }) => name === defaultContainer) ?? containers.at(-1)!).name;
}

export interface TellingRun {
  readonly container: string;
  readonly run: number;
  readonly exitCode?: number;
}

/** The last run that failed, preferably of the main container. Without one, the last run of that container. */
export function tellingRunOf(pod: PodRuns): TellingRun {
  const main = mainContainerOf(pod);
  const mainFirst = pod.containers.toSorted((a, b) => Number(b.name === main) - Number(a.name === main));
  for (const previous of [false, true]) {
    // The earlier failure of another container may be that of an init container that succeeded later.
    for (const { name, runs } of previous ? mainFirst.slice(0, 1) : mainFirst) {
      const found = runs.at(previous ? -2 : -1);
      if (found?.failedWith) return { container: name, run: found.run, exitCode: found.failedWith };
    }
  }
  return { container: main, run: mainFirst[0]!.runs.at(-1)?.run ?? 0 };
}

/** The deleted pods of a Job that is the root cause. Undefined for any other, which costs no request to a node. */
export async function keptPodsBehind(
  client: Pick<Client, 'raw'>,
  object: KubeObject,
  root: Cause | undefined,
): Promise<KeptPodList | undefined> {
  if (root?.kind !== 'Job' || !root.namespace || root.isWaiting) return undefined;
  const { kind, namespace, name } = root;
  const uid = object.kind === kind ? object.metadata.uid : undefined;
  return listKeptPods(client, namespace, { owner: { kind, name, uid } });
}

/** The runs of a pod that exists, as its node will keep them. Undefined if no container has run. */
export function runsOf(pod: Pod): PodRuns | undefined {
  const { initContainerStatuses = [], containerStatuses = [] } = pod.status ?? {};
  const containers = [...initContainerStatuses, ...containerStatuses].flatMap((status) => {
    const { name, restartCount: run, state: { running, terminated } = {} } = status;
    const last = status.lastState?.terminated;
    const before = last ? [{ run: running || terminated ? run - 1 : run, failedWith: last.exitCode }] : [];
    const isStopped =
      pod.metadata.deletionTimestamp &&
      terminated &&
      terminated.exitCode > 128 &&
      terminated.reason !== 'OOMKilled';
    const current = running || terminated ? [{ run, failedWith: isStopped ? 0 : terminated?.exitCode }] : [];
    const runs = [...before, ...current];
    return runs.length > 0 ? { name, runs } : [];
  });
  return containers.length > 0 ? { containers, defaultContainer: containerNamesOf(pod).default! } : undefined;
}

/** A pod that is terminating, if its node has begun to remove it. */
export async function keptPodOf(client: Pick<Client, 'raw'>, { metadata }: KubeObject): Promise<KeptPodList> {
  const { pods } = await listKeptPods(client, metadata.namespace ?? '', { name: metadata.name });
  return { pods: pods.filter(({ uid }) => uid === metadata.uid), omitted: 0, unread: [] };
}

export async function newestReplicaSet(
  client: Pick<Client, 'list'>,
  namespace: string,
  deployment: string,
): Promise<ReplicaSet | undefined> {
  const revisionOf = ({ metadata }: KubeObject) => Number(metadata.annotations?.[REVISION] ?? 0);
  return ((await client.list('replicasets', { namespace })).items as ReplicaSet[])
    .filter((set) => controllerOf(set)?.kind === 'Deployment' && controllerOf(set)?.name === deployment)
    .sort((a, b) => revisionOf(b) - revisionOf(a))[0];
}
