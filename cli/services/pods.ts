// Resolves a `POD` or `TYPE/NAME` argument to a pod. For a Service or workload it picks the pod most likely to respond,
// and waits if there is none yet. Follows kubectl's ranking and messages. It does not connect to the pod.

import type { Client } from '../../client/index.ts';
import { selectorText } from '../../schemas/columns/workloads.ts';
import { findCondition } from '../../schemas/conditions.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { Service } from '../../schemas/service/kind.ts';
import { UsageError } from '../errors.ts';
import { parseDuration } from '../print/time.ts';
import { parseSelections } from '../resources.ts';
import type { Session } from '../session.ts';

export interface ResolvedPod {
  /** Name of the pod. */
  readonly pod: string;
  /** The Service through which the pod was selected. */
  readonly service?: Service;
}

const DEFAULT_WAIT = '1m';

/** The flag of commands that accept a Service or workload in place of a pod. */
export const WAIT_FLAG = [
  '--pod-running-timeout <duration>',
  'how long to wait until the resource has a pod',
  DEFAULT_WAIT,
] as const;

export interface WaitFlags {
  readonly podRunningTimeout?: string;
}

export async function resolvePodArgument(
  session: Session,
  word: string,
  verb: string,
  flags: WaitFlags,
): Promise<ResolvedPod> {
  if (!word.includes('/')) return { pod: word };
  const [selection] = parseSelections([word], verb);
  const name = selection!.names[0]!;
  const { plural } = selection!.kind;
  if (plural === 'pods') return { pod: name };
  if (!selectsPods(plural)) {
    throw new UsageError(
      `cannot ${verb} ${plural}: only pods and resources that select pods are supported: ` +
        POD_SELECTING_KINDS.join(', '),
    );
  }
  const client = await session.client();
  const object = await client.get(plural, `${session.namespace}/${name}`);
  const [best] = await rankSelectedPods(session, client, object, verb, parsePodRunningTimeout(flags));
  const pod = best!.metadata.name;
  return plural === 'services' ? { pod, service: object as Service } : { pod };
}

const POD_SELECTING_KINDS = [
  'services',
  'deployments',
  'replicasets',
  'replicationcontrollers',
  'daemonsets',
  'statefulsets',
  'jobs',
];

export function selectsPods(plural: string): boolean {
  return POD_SELECTING_KINDS.includes(plural);
}

/**
 * Resolves to at least one pod, best first. Errors: `SETUP` on timeout, a UsageError for a Service without a selector.
 */
export async function rankSelectedPods(
  session: Session,
  client: Client,
  object: KubeObject,
  verb: string,
  withinMs: number,
): Promise<Pod[]> {
  const criteria = { namespace: session.namespace, labelSelector: podSelectorOf(object, verb) };
  const { items } = await client.list('pods', criteria);
  if (items.length > 0) return [...(items as Pod[])].sort(compareByRank);
  return [await waitForFirstPod(session, client, criteria, withinMs)];
}

/** Throws a UsageError for a Service without a selector. */
export function podSelectorOf(object: KubeObject, verb: string): string {
  const labelSelector =
    object.kind === 'Service'
      ? Object.entries((object as Service).spec?.selector ?? {})
          .map(([key, value]) => `${key}=${value}`)
          .join(',')
      : selectorText(object);
  if (labelSelector !== '') return labelSelector;
  const reason = `invalid service '${object.metadata.name}': Service is defined without a selector`;
  throw new UsageError(`cannot ${verb} a service: ${reason}`);
}

export function parsePodRunningTimeout({ podRunningTimeout = DEFAULT_WAIT }: WaitFlags): number {
  const ms = parseDuration(podRunningTimeout);
  if (ms !== undefined && ms > 0) return ms;
  const flag = `invalid argument "${podRunningTimeout}" for "--pod-running-timeout" flag`;
  throw new UsageError(`${flag}: must be higher than zero`);
}

async function waitForFirstPod(
  session: Session,
  client: Client,
  criteria: { namespace: string; labelSelector: string },
  withinMs: number,
): Promise<Pod> {
  const stopped = new AbortController();
  const timer = session.clock.after(withinMs, () => stopped.abort());
  const stop = () => stopped.abort();
  session.io.signal.addEventListener('abort', stop);
  try {
    for await (const { type, object } of client.watch('pods', { ...criteria, signal: stopped.signal })) {
      if (type === 'ADDED' || type === 'MODIFIED') return object as Pod;
    }
  } finally {
    timer.cancel();
    session.io.signal.removeEventListener('abort', stop);
  }
  throw session.io.signal.aborted
    ? session.interrupted()
    : new TroupeError('SETUP', 'timed out waiting for the condition');
}

const PHASES = ['Pending', 'Unknown', 'Running'];

/** Ranks pods: scheduled first, then by phase, ready, not terminating, ready for longer, fewer restarts, and older. */
function compareByRank(left: Pod, right: Pod): number {
  const [a, b] = [rankKey(left), rankKey(right)];
  const at = a.findIndex((value, i) => value !== b[i]);
  return at < 0 ? 0 : a[at]! < b[at]! ? 1 : -1;
}

/** Returns a pod's sort key. The pod with the greater value at the first difference ranks higher. */
function rankKey({ metadata, spec, status }: Pod): (number | boolean)[] {
  const ready = findCondition(status?.conditions, 'Ready');
  const restarts = (status?.containerStatuses ?? []).map(({ restartCount = 0 }) => restartCount);
  const earlierFirst = (time: string | undefined | null) => -Date.parse(time ?? '2100-01-01T00:00:00Z');
  return [
    Boolean(spec?.nodeName),
    PHASES.indexOf(status?.phase ?? 'Pending'),
    ready?.status === 'True',
    metadata.deletionTimestamp === undefined,
    earlierFirst(ready?.lastTransitionTime),
    -Math.max(0, ...restarts),
    earlierFirst(metadata.creationTimestamp),
  ];
}
