// Names the places where a program leaves results, and matches them with the user's patterns.
import { subjectMatches } from '../../messaging/memory/subject-tree.ts';

/** A key of a bucket, a subject of a stream, a core subject, the reply to a request, an HTTP path, or the dump. */
export interface Place {
  readonly sort: 'bucket' | 'stream' | 'subject' | 'reply' | 'http' | 'dump';
  /** The bucket, the stream, the number of the request, or the method. Empty for a core subject. */
  readonly group: string;
  readonly name: string;
}

export const DUMP: Place = { sort: 'dump', group: '', name: '' };

export const labelOf = ({ sort, group, name }: Place): string =>
  [sort, group, name].filter(Boolean).join(' ');

/** The place of a message that `stream` stores, or that no stream does. */
export function placeOf(subject: string, stream?: string): Place {
  const [, bucket, key] = /^\$KV\.([^.]+)\.(.+)$/.exec(subject) ?? [];
  if (key) return { sort: 'bucket', group: bucket!, name: key };
  const [, store, object] = /^\$O\.([^.]+)\.M\.(.+)$/.exec(subject) ?? [];
  if (object) return { sort: 'bucket', group: store!, name: Buffer.from(object, 'base64url').toString() };
  return { sort: stream ? 'stream' : 'subject', group: stream ?? '', name: subject };
}

/** Whether a write replaces the one before it, so that repeating it is harmless. */
export const holdsOneValue = ({ sort, group }: Place): boolean =>
  sort === 'bucket' || sort === 'reply' || (sort === 'http' && (group === 'PUT' || group === 'DELETE'));

export function globMatches(pattern: string, text: string): boolean {
  return new RegExp(
    `^${pattern
      .split('*')
      .map((part) => part.replace(/\W/g, '\\$&'))
      .join('.*')}$`,
    's',
  ).test(text);
}

/** A pattern is `*`, a stream, a bucket, `BUCKET.KEY`, a subject, an HTTP path or `dump`. */
export function isNamedBy(pattern: string, { sort, group, name }: Place): boolean {
  if (pattern === '*') return true;
  if (sort === 'dump') return pattern === 'dump';
  if (sort === 'http') return globMatches(pattern, name);
  return pattern === group || subjectMatches(pattern, sort === 'bucket' ? `${group}.${name}` : name);
}
