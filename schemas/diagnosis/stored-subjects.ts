// Whether a NatsStream stores a subject. Subjects belong to no namespace, so a stream in any of them can. Pure.
import type { NatsStream } from '../jetstream/kinds.ts';
import type { KubeObject } from '../object.ts';
import { subjectsOverlap } from '../subject-overlap.ts';
import { type ClusterObjects, indexedBy } from './cause.ts';

/** `''`, `a` and `a.b` for `a.b.*.c`. The last is the subject's stem: its tokens before the first wildcard. */
function prefixesOf(subject: string): string[] {
  const tokens = subject.split('.');
  const wildcard = tokens.findIndex((token) => token === '*' || token === '>');
  const length = wildcard < 0 ? tokens.length : wildcard;
  return Array.from({ length: length + 1 }, (_, count) => tokens.slice(0, count).join('.'));
}

const withStem = indexedBy<string>((subject) => prefixesOf(subject).slice(-1));
const withPrefix = indexedBy<string>(prefixesOf);
const storedSubjects = new WeakMap<ClusterObjects, readonly string[]>();

function subjectsIn(namespace: string, objects: ClusterObjects): string[] {
  const streams = (objects.list('NatsStream', namespace) ?? []) as readonly NatsStream[];
  return streams.flatMap(({ spec }) => spec?.subjects ?? []);
}

/** A user who may not list namespaces sees the streams beside `near`. */
export function isStored(subject: string, near: KubeObject, objects: ClusterObjects): boolean {
  const namespaces = objects.list('Namespace', '');
  if (namespaces?.length && !storedSubjects.has(objects))
    storedSubjects.set(
      objects,
      namespaces.flatMap(({ metadata }) => subjectsIn(metadata.name, objects)),
    );
  const all = storedSubjects.get(objects) ?? subjectsIn(near.metadata.namespace ?? '', objects);
  // Two subjects overlap only if the stem of one is a prefix of the other.
  const prefixes = prefixesOf(subject);
  return [withPrefix(all, prefixes.at(-1)), ...prefixes.map((prefix) => withStem(all, prefix))].some(
    (found) => found.some((one) => subjectsOverlap(one, subject)),
  );
}
