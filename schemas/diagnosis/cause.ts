// The types of a diagnosis, and the lookups that its rules share. Pure.

import { lastSeen } from '../columns/events.ts';
import type { Event } from '../event.ts';
import { groupByEach } from '../group-by.ts';
import type { KubeObject } from '../object.ts';

/** The objects that a diagnosis may read. */
export interface ClusterObjects {
  /** `kind` is spelled as in a manifest, and `namespace` is empty for a cluster-scoped kind. Undefined if unknown. */
  list(kind: string, namespace: string): readonly KubeObject[] | undefined;
  /** The time of the objects. Without it, no rule gives an object time to start, or remembers a crash. */
  readonly nowMs?: number;
}

/** For this long, what is usual while a pod starts is no failure. */
export const START_MS = 30_000;

export const EVENT_KEPT_MS = 3_600_000;

/** The milliseconds since a timestamp. NaN if either time is unknown. */
export function ageOf(
  time: string | undefined,
  { nowMs = Number.NaN }: Pick<ClusterObjects, 'nowMs'>,
): number {
  return nowMs - Date.parse(time ?? '');
}

/** What is wrong with one object. */
export interface Cause {
  readonly kind: string;
  readonly namespace?: string;
  readonly name: string;
  /** One word, such as `OOMKilled` or `QuotaExceeded`. */
  readonly reason: string;
  readonly message: string;
  /** The field of this object to look at. */
  readonly path?: string;
  /** The object may only be starting, rolling out or terminating. */
  readonly isWaiting?: boolean;
}

export type Problem = Pick<Cause, 'reason' | 'message' | 'path' | 'isWaiting'>;

/** An object's own problem, and the objects that may be its cause. */
export interface Finding extends Problem {
  readonly suspects?: readonly KubeObject[];
}

export type Rule<T> = (object: T, objects: ClusterObjects) => Finding | undefined;

export function failure(reason: string, message: string | undefined, path?: string): Problem {
  return { reason, message: message || reason, ...(path && { path }) };
}

export function waiting(reason: string, message: string, suspects?: readonly KubeObject[]): Finding {
  return { reason, message, isWaiting: true, ...(suspects && { suspects }) };
}

export function neighbors<T = KubeObject>({ metadata }: KubeObject, kind: string, objects: ClusterObjects) {
  return objects.list(kind, metadata.namespace ?? '') as readonly T[] | undefined;
}

/** Returns a lookup in a list. Each list is indexed once, since every object of a diagnosis searches the same lists. */
export function indexedBy<T>(termsOf: (object: T) => Iterable<unknown>) {
  const indexes = new WeakMap<readonly T[], Map<unknown, T[]>>();
  return (list: readonly T[] | undefined, term: unknown): readonly T[] => {
    if (!list) return [];
    if (!indexes.has(list)) indexes.set(list, groupByEach(list, termsOf));
    return indexes.get(list)!.get(term) ?? [];
  };
}

const withName = indexedBy<KubeObject>(({ metadata }) => [metadata.name]);
const withOwner = indexedBy<KubeObject>(
  ({ metadata }) => new Set(metadata.ownerReferences?.map(({ uid }) => uid)),
);
const withSubject = indexedBy<Event>(({ involvedObject }) => [involvedObject?.uid]);

/** `isMissing` is true only if the kind could be read. */
export function lookUp(kind: string, namespace: string, name: string, objects: ClusterObjects) {
  const all = objects.list(kind, namespace);
  const object = withName(all, name).at(0);
  return { object, isMissing: all !== undefined && !object };
}

/** The objects of these kinds that name `owner` as an owner, newest first. */
export function childrenOf(
  owner: KubeObject,
  kinds: readonly string[],
  objects: ClusterObjects,
): KubeObject[] {
  const createdAt = ({ metadata }: KubeObject) => Date.parse(metadata.creationTimestamp ?? '') || 0;
  return kinds
    .flatMap((kind) => withOwner(neighbors(owner, kind, objects), owner.metadata.uid))
    .sort((left, right) => createdAt(right) - createdAt(left));
}

export const eventsNear = ({ metadata }: KubeObject, objects: ClusterObjects) =>
  objects.list('Event', metadata.namespace ?? 'default') as readonly Event[] | undefined;

/** Many objects can share one group of Events. */
const newestEvents = new WeakMap<readonly Event[], Event>();

export function newestOf(events: readonly Event[]): Event | undefined {
  if (events.length === 0) return undefined;
  const seenAt = (event: Event) => Date.parse(lastSeen(event) ?? '') || 0;
  const newest = newestEvents.get(events) ?? events.reduce((a, b) => (seenAt(a) > seenAt(b) ? a : b));
  newestEvents.set(events, newest);
  return newest;
}

/** The reasons of the Normal Events that the rules read. They also read Warnings. */
export const NORMAL_REASONS = ['Killing', 'Preempted', 'FailedBinding'];

export function eventsAbout(object: KubeObject, objects: ClusterObjects): readonly Event[] {
  return withSubject(eventsNear(object, objects), object.metadata.uid);
}

/** The newest Event about the object that has one of these reasons, and whose message matches. */
export function eventAbout(
  object: KubeObject,
  reasons: readonly string[],
  objects: ClusterObjects,
  text = /^/,
) {
  return newestOf(
    eventsAbout(object, objects).filter(
      ({ reason = '', message = '' }) => reasons.includes(reason) && text.test(message),
    ),
  );
}

/** The status of a custom resource can have any shape. */
export function conditionOf(
  { status }: KubeObject,
  type: string,
  value = 'True',
): { readonly reason?: string; readonly message?: string; readonly lastTransitionTime?: string } | undefined {
  if (!Array.isArray(status?.conditions)) return undefined;
  return status.conditions.find((one) => one?.type === type && one.status === value);
}
