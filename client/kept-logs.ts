// Finds the deleted pods whose logs the nodes keep, and the run of such a pod that shows what went wrong.
import type { Cause } from '../schemas/diagnosis/cause.ts';
import { hasCode, TroupeError } from '../schemas/errors.ts';
import type { KubeObject } from '../schemas/object.ts';
import { controllerOf } from '../schemas/owner.ts';
import type { KeptPod, KeptPodList, OwnerQuery } from '../schemas/protocols/kept-logs.ts';
import { REVISION } from '../schemas/workload/well-known-keys.ts';
import type { Client } from './client.ts';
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

/** The default container. If that has not run, the last one that has, such as an init container that failed. */
export function mainContainerOf({ containers, defaultContainer }: KeptPod): string {
  return (containers.find(({ name }) => name === defaultContainer) ?? containers.at(-1)!).name;
}

export interface TellingRun {
  readonly container: string;
  readonly run: number;
  readonly exitCode?: number;
}

/** The last run that failed, preferably of the main container. Without one, the last run of that container. */
export function tellingRunOf(pod: KeptPod): TellingRun {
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

/**
 * The deleted pods that can explain the root cause of `object`: those of a Job, or of a Deployment's newest ReplicaSet
 * if that is at zero, as after a rejected release. Undefined for any other cause, which costs no request to a node.
 */
export async function keptPodsBehind(
  client: Pick<Client, 'list' | 'raw'>,
  object: KubeObject,
  root: Cause | undefined,
): Promise<KeptPodList | undefined> {
  if (!root?.namespace || root.isWaiting) return undefined;
  const { kind, namespace, name } = root;
  const uid = object.kind === kind ? object.metadata.uid : undefined;
  if (kind === 'Job') return listKeptPods(client, namespace, { owner: { kind, name, uid } });
  const owner = kind === 'Deployment' ? await replicaSetAtZero(client, namespace, name) : undefined;
  return owner && listKeptPods(client, namespace, { owner });
}

/** A pod that is terminating, if its node has begun to remove it. */
export async function keptPodOf(client: Pick<Client, 'raw'>, { metadata }: KubeObject): Promise<KeptPodList> {
  const { pods } = await listKeptPods(client, metadata.namespace ?? '', { name: metadata.name });
  return { pods: pods.filter(({ uid }) => uid === metadata.uid), omitted: 0, unread: [] };
}

/** The newest ReplicaSet of a Deployment, if it is scaled to zero. */
export async function replicaSetAtZero(
  client: Pick<Client, 'list'>,
  namespace: string,
  deployment: string,
): Promise<OwnerQuery | undefined> {
  const revisionOf = ({ metadata }: KubeObject) => Number(metadata.annotations?.[REVISION] ?? 0);
  const [newest] = (await client.list('replicasets', { namespace })).items
    .filter((set) => controllerOf(set)?.kind === 'Deployment' && controllerOf(set)?.name === deployment)
    .sort((a, b) => revisionOf(b) - revisionOf(a));
  if (newest?.spec?.replicas !== 0) return undefined;
  return { kind: 'ReplicaSet', name: newest.metadata.name, uid: newest.metadata.uid };
}
