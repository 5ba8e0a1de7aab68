// Follows owners, conditions and Events from any object to the root cause of its problem. `troupe why`, the dashboard
// and the lab's reports all use it. Pure.
import type { KubeObject } from '../object.ts';
import type { Cause, ClusterObjects } from './cause.ts';
import { findProblem } from './rules.ts';

export type { Cause, ClusterObjects };

/** The most objects that one diagnosis examines. */
const MAX_OBJECTS = 2_000;
const MAX_MESSAGE_LENGTH = 1_024;

/** Returns the chain from the object to the root cause, which is last. It is empty if the object is healthy. */
export function diagnose(object: KubeObject, objects: ClusterObjects): Cause[] {
  return causesOf(object, objects, new Set());
}

function causesOf(object: KubeObject, objects: ClusterObjects, seen: Set<KubeObject>): Cause[] {
  if (seen.has(object) || seen.size >= MAX_OBJECTS) return [];
  seen.add(object);
  const finding = findProblem(object, objects);
  if (!finding) return [];
  const { suspects = [], message, ...problem } = finding;
  const { namespace, name } = object.metadata;
  const own = {
    kind: object.kind,
    ...(namespace && { namespace }),
    name,
    ...problem,
    message: message.slice(0, MAX_MESSAGE_LENGTH),
  };
  let waiting: Cause[] = [];
  for (const suspect of suspects) {
    const chain = causesOf(suspect, objects, seen);
    if (isFailure(chain)) return [own, ...chain];
    if (waiting.length === 0) waiting = chain;
  }
  // An object that only waits does not explain a failure.
  return own.isWaiting ? [own, ...waiting] : [own];
}

/** True if the chain ends in a failure, and not in an object that may only need time. */
export function isFailure(chain: readonly Cause[]): boolean {
  return chain.length > 0 && !chain.at(-1)!.isWaiting;
}

/** `Pod default/web: OOMKilled: container main: …` */
export function formatCause({ kind, namespace, name, reason, message }: Cause): string {
  return `${kind} ${namespace ? `${namespace}/` : ''}${name}: ${reason}: ${message}`;
}

/** Indexes objects that are in memory. Any kind counts as readable, unless `kinds` lists them. */
export function indexObjects(
  all: Iterable<KubeObject>,
  kinds?: readonly string[],
  nowMs?: number,
): ClusterObjects {
  const lists = new Map<string, KubeObject[]>();
  for (const object of all) {
    const key = `${object.kind} ${object.metadata.namespace ?? ''}`;
    (lists.get(key) ?? lists.set(key, []).get(key)!).push(object);
  }
  return {
    nowMs,
    list: (kind, namespace) =>
      lists.get(`${kind} ${namespace}`) ?? (!kinds || kinds.includes(kind) ? [] : undefined),
  };
}

/** Applies rules, such as `diagnose`, with each list read once, when it is first needed. */
export async function withLiveObjects<Result>(
  rules: (objects: ClusterObjects) => Result,
  read: (kind: string, namespace: string) => Promise<readonly KubeObject[] | undefined>,
  nowMs?: number,
): Promise<Result> {
  const lists = new Map<string, readonly KubeObject[] | undefined>();
  for (;;) {
    const unread = new Map<string, readonly [kind: string, namespace: string]>();
    const result = rules({
      nowMs,
      list(kind, namespace) {
        const key = `${kind} ${namespace}`;
        if (!lists.has(key)) unread.set(key, [kind, namespace]);
        return lists.get(key);
      },
    });
    if (unread.size === 0) return result;
    await Promise.all([...unread].map(async ([key, what]) => lists.set(key, await read(...what))));
  }
}
