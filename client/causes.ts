// Diagnoses an object of a live cluster, for `troupe why` and for a wait that has failed. It loads the schemas of the
// cluster's kinds, so code that `troupe/actors` loads must import it on first use.
import { stripVTControlCharacters } from 'node:util';
import type { ClusterObjects } from '../schemas/diagnosis/cause.ts';
import { type Cause, formatCause, withLiveObjects } from '../schemas/diagnosis/diagnose.ts';
import { type ContainerExit, exitBehind } from '../schemas/diagnosis/exit.ts';
import { diagnoseSubject, type SubjectDiagnosis } from '../schemas/diagnosis/subject.ts';
import { TRAFFIC_KIND, unreadTraffic } from '../schemas/diagnosis/traffic.ts';
import { verdictOf } from '../schemas/diagnosis/verdict.ts';
import { hasCode } from '../schemas/errors.ts';
import { JETSTREAM_GROUP } from '../schemas/jetstream/group.ts';
import { BUILT_IN, isSharedName } from '../schemas/kind-table.ts';
import { LAST_LINES } from '../schemas/last-lines.ts';
import type { KubeObject } from '../schemas/object.ts';
import { controllerOf } from '../schemas/owner.ts';
import type { Pod } from '../schemas/pod/kind.ts';
import { hasFailed, type KeptPodList } from '../schemas/protocols/kept-logs.ts';
import { timestamp } from '../schemas/time.ts';
import type { Client } from './client.ts';
import {
  keptPodOf,
  keptPodsBehind,
  latestFirst,
  listKeptPods,
  newestReplicaSet,
  runsOf,
  type TellingRun,
  tellingRunOf,
  unreadText,
} from './kept-logs.ts';
import { CLIENT_LIMITS } from './limits.ts';
import { unlessAborted } from './signals.ts';
import type { LogOptions } from './types.ts';

export type CauseSource = Pick<Client, 'list' | 'usage' | 'logs' | 'clock' | 'raw'>;

export interface LastExit {
  readonly pod: string;
  readonly container: string;
  /** Absent if the container had not failed when its pod was deleted. */
  readonly exitCode?: number;
  /** Set if the pod is deleted, and the lines are from its kept log. */
  readonly deletedAt?: string;
  /** Empty if the log is, or if it cannot be read. */
  readonly lastLines: readonly string[];
}

export interface Explanation {
  /** From the object to the root cause. */
  readonly causes: Cause[];
  /** Set if the root cause is a pod with a container that has exited, a failed Job or a rejected release. */
  readonly exit?: LastExit;
  /** The object is a pod or a Job that has failed, and its owner has recovered since. */
  readonly isPast?: true;
  /** Set if no cause was found, but the NATS traffic could not be read, or if a node with kept logs could not. */
  readonly unread?: string;
}

/**
 * Secrets are never read. A kind counts as unknown if it is not served, if the user may not list it, or once `signal`
 * has aborted.
 */
export async function explain(
  client: CauseSource,
  object: KubeObject,
  signal: AbortSignal = new AbortController().signal,
): Promise<Explanation> {
  const pods = object.kind === 'Pod' && BUILT_IN.of(object) ? [object] : [];
  const rules = (objects: ClusterObjects) => {
    const { state, causes } = verdictOf(object, objects);
    return {
      state,
      causes,
      unread: causes.length === 0 && BUILT_IN.of(object) && unreadTraffic([object], objects),
    };
  };
  const read = async (kind: string, namespace: string) => {
    const items = await listOf(client, kind, namespace, signal);
    if (kind === 'Pod') for (const pod of items ?? []) pods.push(pod);
    return items;
  };
  const { state, causes, unread } = await withLiveObjects(rules, read, client.clock.now());
  if (unread) return { causes, unread };
  const root = causes.at(-1);
  const pod = root?.kind === 'Pod' && pods.find(({ metadata }) => metadata.name === root.name);
  const found = pod && exitBehind(root, pod as Pod);
  const past = state === 'past' && { isPast: true as const };
  const isTerminating = pod && pod.metadata.deletionTimestamp !== undefined;
  const kept = isTerminating ? keptPodOf(client, pod) : keptPodsBehind(client, object, root);
  const deleted = await readDeletedExit(client, root?.namespace ?? '', kept, signal);
  const existing = found && !deleted.exit && { exit: await readExit(client, pod, found) };
  const explanation = { causes, ...deleted, ...existing, ...past };
  const rejection = causes.find(({ kind, reason }) => kind === 'Deployment' && reason === 'ReleaseRejected');
  if (!rejection || explanation.exit?.lastLines.length) return explanation;
  return { ...explanation, ...(await readRejected(client, rejection, pods as Pod[], signal)) };
}

/** The pod of a rejected release is being deleted, so it is read where it runs, and then in the kept logs. */
async function readRejected(
  client: CauseSource,
  { namespace = '', name }: Cause,
  pods: readonly Pod[],
  signal: AbortSignal,
): Promise<Pick<Explanation, 'exit' | 'unread'>> {
  const set = await unlessAborted(newestReplicaSet(client, namespace, name), signal).catch(() => undefined);
  if (!set) return {};
  const owner = { kind: 'ReplicaSet', name: set.metadata.name, uid: set.metadata.uid };
  const pod = pods.find((one) => controllerOf(one)?.uid === owner.uid && runsOf(one));
  const exit = pod && (await readExit(client, pod, tellingRunOf(runsOf(pod)!)));
  if (exit?.lastLines.length) return { exit };
  const kept = listKeptPods(client, namespace, { owner });
  return { ...(exit && { exit }), ...(await readDeletedExit(client, namespace, kept, signal)) };
}

/** Looks in these namespaces. Errors: `FORBIDDEN` for a user who may not read their pods and metrics. */
export function explainSubject(
  client: CauseSource,
  subject: string,
  namespaces: readonly string[],
): Promise<SubjectDiagnosis> {
  return withLiveObjects(
    (objects) => diagnoseSubject(subject, namespaces, objects),
    async (kind, namespace) => {
      if (kind === TRAFFIC_KIND) return listTraffic(client, namespace);
      if (kind === 'Pod') return (await client.list(kind, { namespace })).items;
      return listOf(client, kind, namespace, new AbortController().signal);
    },
    client.clock.now(),
  );
}

/** The list of {@link TRAFFIC_KIND}. */
export async function listTraffic(
  client: Pick<Client, 'usage'>,
  namespace: string,
): Promise<readonly KubeObject[]> {
  const { items } = await client.usage('pods', { namespace, traffic: true });
  return items as readonly object[] as readonly KubeObject[];
}

async function listOf(
  client: CauseSource,
  kind: string,
  namespace: string,
  signal: AbortSignal,
): Promise<readonly KubeObject[] | undefined> {
  if (kind === 'Secret' || signal.aborted) return undefined;
  const name = isSharedName(kind) ? `${kind}.${JETSTREAM_GROUP}` : kind;
  const items =
    kind === TRAFFIC_KIND
      ? listTraffic(client, namespace)
      : client.list(name, { namespace, signal }).then((list) => list.items);
  return unlessAborted(items, signal).catch((error) => {
    // A host of the previous release refuses the option that asks for traffic.
    const isUnknown =
      hasCode(error, 'FORBIDDEN', 'UNSUPPORTED') || (kind === TRAFFIC_KIND && hasCode(error, 'BAD_REQUEST'));
    if (signal.aborted || isUnknown) return undefined;
    throw error;
  });
}

/** Never rejects. */
async function readExit(
  client: CauseSource,
  { metadata }: KubeObject,
  { exitCode, ...run }: ContainerExit | TellingRun,
): Promise<LastExit> {
  const pod = `${metadata.namespace}/${metadata.name}`;
  return { pod, container: run.container, exitCode, lastLines: await readLastLines(client, pod, run) };
}

/** The last lines of the latest pod that has failed, or else of the latest. Never rejects. */
export async function readDeletedExit(
  client: CauseSource,
  namespace: string,
  pods: Promise<KeptPodList | undefined>,
  signal?: AbortSignal,
): Promise<Pick<Explanation, 'exit' | 'unread'>> {
  const list = await unlessAborted(pods, signal).catch(() => undefined);
  const unread = list && unreadText(list);
  const latest = latestFirst(list?.pods ?? []);
  const found = latest.find(hasFailed) ?? latest[0];
  if (!found) return unread ? { unread } : {};
  const pod = `${namespace}/${found.name}`;
  const { exitCode, ...run } = tellingRunOf(found);
  const lastLines = await readLastLines(client, pod, { ...run, kept: { node: found.node, uid: found.uid } });
  const exit = { pod, container: run.container, exitCode, deletedAt: timestamp(found.deletedAt), lastLines };
  return { exit, ...(unread && { unread }) };
}

/** Never rejects: the cause is known without the log, which the user may not be allowed to read. */
async function readLastLines(
  client: CauseSource,
  pod: string,
  run: Pick<LogOptions, 'container' | 'previous' | 'run' | 'kept'>,
): Promise<string[]> {
  const { explainMs, logLinesShown, logBytesShown } = CLIENT_LIMITS;
  const deadline = new AbortController();
  const { signal } = deadline;
  const timer = client.clock.after(explainMs, () => deadline.abort());
  let tail = Buffer.alloc(0);
  const read = async (): Promise<void> => {
    for await (const bytes of client.logs(pod, { ...run, tailLines: logLinesShown, signal }))
      tail = Buffer.concat([tail, bytes]).subarray(-logBytesShown);
  };
  await unlessAborted(read(), signal).catch(() => {});
  timer.cancel();
  const text = stripVTControlCharacters(tail.toString()).trimEnd();
  return text ? text.split(/\r?\n/).slice(-logLinesShown) : [];
}

/** The lines can contain control characters. The bar tells a stack trace in the log from that of an error. */
export function exitLines({ pod, container, exitCode, deletedAt, lastLines }: LastExit): string[] {
  const [namespace, name] = pod.split('/');
  const command = `troupe logs ${name} -n ${namespace}`;
  const deleted = deletedAt
    ? [`Pod ${pod} was deleted at ${deletedAt}. Read its log with "${command}".`]
    : [];
  const end = exitCode === undefined ? 'had not failed' : `exited with code ${exitCode}`;
  const exit = `Container ${container} of pod ${pod} ${end}.${lastLines.length > 0 ? LAST_LINES : ''}`;
  return [...deleted, exit, ...lastLines.map((line) => `  | ${line}`)];
}

/** Lines for the error of a wait. Never rejects. */
export async function causeText(client: CauseSource, object: KubeObject): Promise<string> {
  const deadline = new AbortController();
  const timer = client.clock.after(CLIENT_LIMITS.explainMs, () => deadline.abort());
  try {
    const { causes, exit } = await explain(client, object, deadline.signal);
    if (causes.length === 0) return '';
    const lines = [
      'Cause:',
      ...causes.map((one) => `  ${formatCause(one)}`),
      ...(exit ? exitLines(exit) : []),
    ];
    return lines.map((line) => `\n${line.replace(/\p{Cc}/gu, ' ')}`).join('');
  } catch (error) {
    return `\nCause: (unknown: ${(error as Error).message})`;
  } finally {
    timer.cancel();
  }
}
