// The wire format of the verbs `readlog` and `followlog`.

import { TroupeError } from '../schemas/errors.ts';
import { checkArgument, fields, must, type Rule, refuse, text } from '../schemas/options.ts';
import { type ActorId, keyOf } from './identity.ts';

export const MAX_RANGE_ENTRIES = 1_000;

/** Selects entries of an actor's log. Their positions start at 1, and have no gaps. */
export interface LogQuery {
  /** Only entries after this position. */
  readonly after?: number;
  /** Only entries before this position. */
  readonly before?: number;
  /** At most this many of them, from the oldest. Default: 1,000. */
  readonly limit?: number;
  /** At most this many of them, up to the newest. */
  readonly last?: number;
  /** That of the last range, to get `droppedAfter`. The read fails with `GONE` if that log has ended. */
  readonly uid?: string;
}

/** Consecutive entries, oldest first. A range has at most 1,000 entries and about 256 KiB. */
export interface LogRange<Entry = unknown> {
  /** The UID of the log. It changes if the actor is created again, the store goes back, or entries are dropped. */
  readonly uid: string;
  /** The oldest position of the log that is not trimmed. */
  readonly first: number;
  /** The newest position of the log; 0 before the first append. */
  readonly last: number;
  readonly entries: readonly { readonly position: number; readonly value: Entry }[];
  /** Since the query's `uid`, the log has dropped the entries after this position. Discard them, then add `entries`. */
  readonly droppedAfter?: number;
  /** Set if the range has fewer entries than the query selects. It is the query for the others. */
  readonly next?: LogQuery;
}

/** Gives the type of a kind's objects that of its entries. The field has no value. */
export type WithLog<Entry> = unknown extends Entry ? unknown : { readonly '~log'?: { readonly type: Entry } };

export type LogEntryOf<Own> = Own extends { readonly '~log'?: { readonly type: infer Entry } }
  ? Entry
  : unknown;

const isPosition = (value: unknown) => Number.isSafeInteger(value) && (value as number) >= 0;
export const logPosition: Rule = must('a whole number from 0', isPosition);
const count = must(
  `a whole number from 0 to ${MAX_RANGE_ENTRIES}`,
  (value) => isPosition(value) && (value as number) <= MAX_RANGE_ENTRIES,
);

const START = { after: logPosition, last: count, uid: text };
const QUERIES = {
  readLog: fields<LogQuery>({ ...START, before: logPosition, limit: count }),
  followLog: fields<typeof START>(START),
};

/**
 * A store that has gone back gives the positions of lost entries to others, and so does a drop. So the UID of a log has
 * the store's epoch, and its generation, which is the number of drops.
 */
export function logUid(actorUid: string, epoch: number, generation: number): string {
  return `${actorUid}${epoch ? `_${epoch}` : ''}${generation ? `_g${generation}` : ''}`;
}

const GENERATION = /_g(\d+)$/;

export function actorUidOf({ uid }: LogQuery): string | undefined {
  return uid?.split('_')[0];
}

export function generationOf(uid: string): number {
  return Number(GENERATION.exec(uid)?.[1] ?? 0);
}

/** True if the UIDs differ at most in their generation. */
export function isSameLog(one: string, other: string): boolean {
  return one.replace(GENERATION, '') === other.replace(GENERATION, '');
}

/** The positions that a query selects in a log, whether or not they fit in one range. */
export function selectedPositions(
  { after = 0, before = Infinity, limit = Infinity, last = Infinity }: LogQuery,
  log: Omit<LogRange, 'entries'>,
): { readonly from: number; readonly to: number } {
  const from = Math.max(log.first, Math.min(after, log.droppedAfter ?? after) + 1);
  const to = Math.min(log.last, before - 1);
  return { from: Math.max(from, to - last + 1), to: Math.min(to, from + limit - 1) };
}

/** Adds `next` to a range that has fewer entries than its query selects. */
export function withNext(query: LogQuery, range: LogRange): LogRange {
  const { uid, entries } = range;
  const { from, to } = selectedPositions(query, range);
  const rest = to - from + 1 - entries.length;
  if (rest <= 0) return range;
  if (query.last !== undefined) return { ...range, next: { before: from + rest, last: rest, uid } };
  return { ...range, next: { ...query, after: to - rest, ...(query.limit && { limit: rest }), uid } };
}

/** A follower only goes forward. So if its `last` entries do not fit in one range, it starts with the oldest. */
export async function readForward<Range extends LogRange | undefined>(
  query: LogQuery,
  read: (query: LogQuery) => Promise<Range>,
): Promise<Range> {
  const range = await read(query);
  if (query.last === undefined || !range?.next) return range;
  return read({ after: Math.max(query.after ?? 0, range.last - query.last), uid: query.uid ?? range.uid });
}

export function logGone(id: ActorId): TroupeError {
  return new TroupeError(
    'GONE',
    `the log of "${keyOf(id)}" has ended: its actor was deleted, or the store went back`,
  );
}

/** Errors: `BAD_REQUEST`. */
export function checkedLogQuery(given: unknown = {}, method: keyof typeof QUERIES = 'readLog'): LogQuery {
  checkArgument(QUERIES[method], given, method);
  const query = given as LogQuery;
  if (query.limit !== undefined && query.last !== undefined) refuse(method, 'takes limit or last, not both');
  return query;
}
