// Selects the containers whose logs `troupe logs` prints: one or all containers of a named pod, of one pod of a Service
// or workload, or of every pod that a selector matches. If there is no such pod, it takes the newest deleted one. Uses
// kubectl's error messages.
import type { Client } from '../../client/index.ts';
import { latestFirst } from '../../client/kept-logs.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { UsageError } from '../errors.ts';
import { chooseContainer } from '../pods.ts';
import { parseSelections } from '../resources.ts';
import { parsePodRunningTimeout, rankSelectedPods, selectsPods } from '../services/pods.ts';
import type { Session } from '../session.ts';
import { deletedSources, findDeleted, mentionDeleted, mentionKept, NO_PODS } from './deleted.ts';
import type { LogRequest, LogsFlags, LogTarget } from './options.ts';
import type { LogSource } from './print.ts';
import { isFinishedJob, PodSelection } from './selection.ts';

const EXPECTED =
  "expected 'logs [-f] [-p] (POD | TYPE/NAME) [-c CONTAINER]'.\n" +
  'POD or TYPE/NAME is a required argument for the logs command';

const NEEDS_OWNER = '--deleted needs the name of a pod or of a workload';

export function parseLogTarget(args: readonly string[], flags: LogsFlags): LogTarget {
  const [first, second, ...more] = args;
  if (flags.selector !== undefined && first !== undefined) {
    throw new UsageError('only a selector (-l) or a POD name is allowed', 'logs');
  }
  if ((!first && flags.selector === undefined) || more.length > 0) throw new UsageError(EXPECTED, 'logs');
  if (second !== undefined && flags.container !== undefined) {
    throw new UsageError('only one of -c or an inline [CONTAINER] arg is allowed', 'logs');
  }
  const container = flags.container ?? second;
  if (flags.allContainers && container !== undefined) {
    const reason = `--all-containers=true should not be specified with container name "${container}"`;
    throw new UsageError(reason, 'logs');
  }
  if (flags.deleted && flags.follow) throw new UsageError('--deleted cannot be used with --follow', 'logs');
  if (flags.deleted && first === undefined) throw new UsageError(NEEDS_OWNER, 'logs');
  if (first === undefined || !first.includes('/')) return { name: first, container };
  const [selection] = parseSelections([first], 'logs');
  const { kind, names } = selection!;
  const { plural } = kind;
  if (plural === 'pods') return { name: names[0]!, container };
  if (flags.deleted && plural === 'services') throw new UsageError(NEEDS_OWNER, 'logs');
  if (selectsPods(plural) || plural === 'cronjobs') return { name: names[0]!, container, kind };
  throw new UsageError(`cannot get the logs from ${plural}: only pods have logs`);
}

/** Undefined for a selector. A missing object is returned as its error, since its pods' logs may be kept. */
export async function getTarget(
  { namespace }: Session,
  client: Client,
  { kind, name }: LogTarget,
): Promise<KubeObject | TroupeError | undefined> {
  if (name === undefined) return undefined;
  return client
    .get(kind?.plural ?? 'pods', `${namespace}/${name}`)
    .catch((error) => (hasCode(error, 'NOT_FOUND') ? error : Promise.reject(error)));
}

/** `found` is the result of {@link getTarget}. */
export async function findLogSources(
  request: LogRequest,
  found: KubeObject | TroupeError | undefined,
): Promise<LogSource[]> {
  const { session, client, target, flags } = request;
  if (!found) {
    const { pods } = await new PodSelection(client, session.namespace, flags.selector!).list();
    if (pods.length === 0) {
      session.warn(`No resources found in ${session.namespace} namespace.`);
      await mentionKept(request);
    }
    return pods.flatMap((pod) => sourcesOf(request, pod));
  }
  const isService = target.kind?.plural === 'services';
  if (found instanceof TroupeError) {
    if (isService) throw found;
    return deletedSources(request, await findDeleted(request), found);
  }
  if (flags.deleted) {
    const none = new TroupeError('NOT_FOUND', `found no log of a deleted pod for ${describe(found)}`);
    return deletedSources(request, await findDeleted(request, found), none);
  }
  if (!target.kind) return sourcesOf(request, found as Pod);
  return isService ? bestPodSources(request, found) : workloadSources(request, found);
}

/** A CronJob shows its last run, and any other workload prefers a pod that exists. */
async function workloadSources(request: LogRequest, workload: KubeObject): Promise<LogSource[]> {
  const { session, client } = request;
  const { pods } = await new PodSelection(client, session.namespace, workload).list();
  // A grant that names the pods does not list the deleted ones.
  const deleted = await findDeleted(request, workload).catch((error) =>
    pods.length > 0 && hasCode(error, 'FORBIDDEN') ? NO_PODS : Promise.reject(error),
  );
  const isCronJob = workload.kind === 'CronJob';
  const [newest] = pods.sort((a, b) => createdAt(b) - createdAt(a));
  const [kept] = latestFirst(deleted.pods);
  const none = new TroupeError(
    'NOT_FOUND',
    `found no pod of ${describe(workload)}, nor the log of a deleted one`,
  );
  const isKeptNewer = isCronJob && kept && newest && kept.createdAt > createdAt(newest);
  if (newest ? isKeptNewer : kept || isCronJob || isFinishedJob(workload))
    return deletedSources(request, deleted, none);
  mentionDeleted(session, deleted, !newest);
  if (!isCronJob) return bestPodSources(request, workload);
  if (pods.length > 1) session.warn(`Found ${pods.length} pods, using pod/${newest!.metadata.name}`);
  return sourcesOf(request, newest!);
}

async function bestPodSources(request: LogRequest, object: KubeObject): Promise<LogSource[]> {
  const { session, client, flags } = request;
  const pods = await rankSelectedPods(
    session,
    client,
    object,
    'get the logs of',
    parsePodRunningTimeout(flags),
  );
  if (pods.length > 1) session.warn(`Found ${pods.length} pods, using pod/${pods[0]!.metadata.name}`);
  return sourcesOf(request, pods[0]!);
}

function sourcesOf({ session, target, flags }: LogRequest, pod: Pod): LogSource[] {
  const { name, uid = '' } = pod.metadata;
  const kept = pod.spec?.nodeName ? { node: pod.spec.nodeName, uid } : undefined;
  return containersToRead(session, pod, target, flags).map((container) => ({ name, container, kept }));
}

const describe = ({ kind, metadata }: KubeObject) => `${kind.toLowerCase()} "${metadata.name}"`;

const createdAt = ({ metadata }: Pod) => Date.parse(metadata.creationTimestamp ?? '');

export function containersToRead(
  session: Session,
  pod: Pod,
  { container }: LogTarget,
  { allContainers }: LogsFlags,
  isQuiet = false,
): string[] {
  return allContainers ? containerNames(pod) : [chooseContainer(session, pod, container, isQuiet)];
}

/** Lists container names in the order in which they run, init containers first. */
function containerNames({ spec }: Pod): string[] {
  return [
    ...(spec?.initContainers ?? []),
    ...(spec?.containers ?? []),
    ...(spec?.ephemeralContainers ?? []),
  ].map(({ name }) => name);
}
