// Selects the kept logs of deleted pods for `troupe logs`, and tells the user whose they are.
import { latestFirst, listKeptPods, mainContainerOf, unreadText } from '../../client/kept-logs.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { KeptPod, KeptPodList } from '../../schemas/protocols/kept-logs.ts';
import { timestamp } from '../../schemas/time.ts';
import { oneLine } from '../print/table.ts';
import type { Session } from '../session.ts';
import type { LogRequest } from './options.ts';
import type { LogSource } from './print.ts';

export const NO_PODS: KeptPodList = { pods: [], omitted: 0, unread: [] };

/** A workload that `exists` has only its own pods, and not those of an earlier one with its name. */
export function findDeleted(
  { session, client, target }: LogRequest,
  exists?: KubeObject,
): Promise<KeptPodList> {
  const { kind, name = '' } = target;
  const query = kind ? { owner: { kind: kind.kind, name, uid: exists?.metadata.uid } } : { name };
  // The namespace may not exist.
  return listKeptPods(client, session.namespace, query).catch((error) =>
    hasCode(error, 'NOT_FOUND') ? NO_PODS : Promise.reject(error),
  );
}

/** The logs of the latest pod, or with `--deleted` of all, in the order of deletion. Throws `none` without a pod. */
export function deletedSources(request: LogRequest, list: KeptPodList, none: TroupeError): LogSource[] {
  const { session, target, flags } = request;
  const { pods, omitted } = list;
  const unread = unreadText(list);
  if (pods.length === 0)
    throw unread ? new TroupeError(none.code, `${none.message}. ${unread}`, { details: none.details }) : none;
  if (unread) session.warn(unread);
  if (flags.deleted && omitted > 0) session.warn(`Found ${omitted} older deleted pods, which are left out`);
  if (!flags.deleted && pods.length > 1)
    session.warn(`Found ${pods.length + omitted} deleted pods, using the newest; --deleted prints all`);
  const sources = (flags.deleted ? pods.toReversed() : latestFirst(pods).slice(0, 1)).flatMap((pod) => {
    const names = flags.allContainers
      ? pod.containers.map(({ name }) => name)
      : [target.container ?? mainContainerOf(pod)];
    return names.map((container) => {
      const runs = pod.containers.find(({ name }) => name === container)?.runs.length ?? 0;
      const notice = oneLine(noticeOf(pod, container, flags.previous === true));
      const source = {
        name: pod.name,
        container,
        kept: { node: pod.node, uid: pod.uid },
        isDeleted: true,
        notice,
      };
      return { source, exists: runs > (flags.previous ? 1 : 0) };
    });
  });
  // Of several logs, those that do not exist are skipped. If none does, the node's error says why.
  const existing = sources.filter(({ exists }) => exists);
  return (existing.length > 0 ? existing : sources).map(({ source }) => source);
}

/** For a workload that is read from a pod that exists, or that `isAwaited`. */
export function mentionDeleted(session: Session, list: KeptPodList, isAwaited: boolean): void {
  const unread = isAwaited && unreadText(list);
  if (unread) session.warn(unread);
  if (list.pods.length === 0) return;
  const newest = `pod/${oneLine(latestFirst(list.pods)[0]!.name)}`;
  const count = list.pods.length + list.omitted;
  const which =
    count > 1 ? `${count} deleted pods, of which ${newest} is the newest` : `the deleted ${newest}`;
  session.warn(`Use --deleted for the logs of ${which}`);
}

/** For a selector that matches no pod. Labels are not kept, so the example prefers a name that the selector has. */
export async function mentionKept({ session, client, flags }: LogRequest): Promise<void> {
  const { pods } = await listKeptPods(client, session.namespace, {}).catch(() => NO_PODS);
  const targets = pods.map(({ name, owners }) => owners.at(-1) ?? { kind: 'Pod', name });
  const words = flags.selector!.split(/[^\w.-]+/);
  const example = targets.find(({ name }) => words.includes(name)) ?? targets[0];
  if (!example) return;
  const command = `troupe logs ${example.kind.toLowerCase()}/${example.name} --deleted -n ${session.namespace}`;
  session.warn(oneLine(`A selector finds no deleted pods. Their logs are read by name, as in "${command}".`));
}

function noticeOf({ name, deletedAt, containers }: KeptPod, container: string, previous: boolean): string {
  const runs = containers.find((one) => one.name === container)?.runs ?? [];
  const [shown, before] = runs.toReversed().slice(previous ? 1 : 0);
  const deleted = `pod/${name} was deleted at ${timestamp(deletedAt)}`;
  if (shown?.failedWith) return `${deleted}; container "${container}" exited with code ${shown.failedWith}`;
  if (before?.failedWith) return `${deleted}; -p prints the run that exited with code ${before.failedWith}`;
  return containers.length > 1 ? `${deleted}; this is container "${container}"` : deleted;
}
