// The outcome table: the part of a record that lists recent requests, so that a duplicate is not applied. Pure.
//
// It maps each request to the revision that stored its outcome; that version of the record holds the reply. A request
// is identified by its session and sequence number, or by the caller's own key. A tombstone passes the table on to the
// next object with the same name.
//
// A session keeps only the numbers that its sender still waits for. Dropping a whole session raises `forgotten`, and a
// request that was first sent before that revision is rejected. So an early drop repeats no request. Keys have no such
// stamp: they are kept for a fixed time, and a full table rejects new ones. Callers' keys are in receipts.ts.
// `keys` has those of effects and of operations, which is where released hosts look for them.

import { MAX_MARKER_BYTES } from '../../../messaging/buckets.ts';
import { HEADER } from '../../../messaging/envelope.ts';
import { staleStamp } from '../../../messaging/outcome.ts';
import type { Identity, Stamp } from '../../../messaging/session.ts';
import { busyError, type Status, TroupeError } from '../../../schemas/errors.ts';
import { type ActorMessage, CREATE } from '../message.ts';
import { type Deliveries, type DeliveryChange, deliveriesAfter, withoutResults } from './deliveries.ts';
import type { Ledger } from './ledger.ts';
import {
  type KeyRetention,
  type NewReceipt,
  pruneReceipts,
  type Receipts,
  receiptsAfter,
  withoutReplies,
  withoutReply,
} from './receipts.ts';
import { digestOf } from './request-shape.ts';
import { type MarkChange, marksAfter, type StreamMarks } from './stream-marks.ts';

/** How long a brief key, or an idle session, is remembered. Tombstones are kept for longer. */
export const OUTCOME_WINDOW_MS = 120_000;
export const DEFAULT_KEY_RETENTION: KeyRetention = { retentionMs: 24 * 3_600_000, maxBytes: 32 * 2 ** 20 };
/**
 * How long a create request from an effect is deduplicated. An actor repeats the request after any outage of its host,
 * and must not recreate an object that was deleted meanwhile.
 */
const CREATION_WINDOW_MS = 3_600_000;
/** This many keys fit in a tombstone. With all these limits, a table stays below 200 KiB. */
export const OUTCOME_LIMITS = { keys: 2_000 };
/** Room in a tombstone for the request of its own commit, with the acks that it carries. */
const CURRENT_BYTES = 10 * 1024;
const MAX_NUMBERS = 4_096;
const MAX_SESSIONS = 512;
/** Keys that expire within one such period share a list. */
const KEY_PERIOD_MS = 10_000;

interface SessionEntry {
  readonly until: number;
  readonly floor: number;
  /** Pairs of a sequence number and its revision, oldest revision first. The revision of a rejection is negative. */
  readonly done: readonly (readonly [sequence: number, revision: number])[];
}

/** The request of the current commit. Its revision is not known yet, so the next commit adds it to the table. */
export interface CurrentRequest extends DeliveryChange {
  /** The session, the number and the floor. */
  readonly stamp?: readonly [session: string, sequence: number, floor: number];
  /** The digest of the caller's key. */
  readonly key?: string;
  readonly until?: number;
  /** Takes the place of `key`. */
  readonly receipt?: NewReceipt;
  /** For a request with a caller's key: the type of its event, and without a receipt also its digest. */
  readonly type?: string;
  readonly body?: string;
  /** A later commit stores its outcome. */
  readonly isPending?: true;
  readonly mark?: MarkChange;
  /** The headers of a successful reply. */
  readonly result?: string;
  readonly warning?: string;
  readonly refusal?: Status;
  /** The commit stores only this outcome. */
  readonly isOutcomeOnly?: true;
  /** The other requests of a group commit, and the pending requests that the commit completes. */
  readonly others?: readonly GroupedRequest[];
}

/** A request whose own state was not stored, so its reply cannot be rebuilt from the record. */
export interface GroupedRequest extends CurrentRequest {
  readonly id: string;
  /** The value of its declared reply. */
  readonly value?: unknown;
  readonly isCompletion?: true;
  /** The reply did not fit in the record. */
  readonly isReplyDropped?: true;
}

export interface Outcomes {
  readonly sessions?: Readonly<Record<string, SessionEntry>>;
  /** By time of expiry: ` digest:revision` for each key, with the revision in base 36. */
  readonly keys?: Readonly<Record<string, string>>;
  readonly receipts?: Receipts;
  /** The newest revision of a session that was dropped. */
  readonly forgotten?: number;
  /** The outcomes of messages from other actors. */
  readonly deliveries?: Deliveries;
  /** The last message of each stream subscription. */
  readonly marks?: StreamMarks;
  readonly current?: CurrentRequest;
}

/**
 * Covers the sessions and the keys. A message without an identity is idempotent, so only its last commit is checked.
 */
export const requestLedger: Ledger<Identity | undefined, Outcomes, CurrentRequest> = {
  find(table, identity, { message, key, nowMs, commits }) {
    const isCreation = isEffectCreation(identity, message);
    const storedId = identity ? isCreation && commits?.createdBy : commits?.applied;
    if (storedId === message.id) return { in: 'current' };
    if (!identity) return undefined;
    const stamp = typeof identity === 'string' ? undefined : identity;
    const byKey = !stamp || stamp.hasKey ? findKey(table, message.id, key, nowMs) : undefined;
    const value = byKey ?? (stamp && findStamp(table, stamp, key));
    if (value === undefined) return undefined;
    if (isCreation)
      throw new TroupeError('CONFLICT', `"${key}" was created by this request and has since been deleted`);
    return { in: 'version', revision: Math.abs(value), isRefusal: value < 0 };
  },
  entry(identity, message, { headers, refusal }, nowMs) {
    const windowMs = isEffectCreation(identity, message) ? CREATION_WINDOW_MS : undefined;
    const reply = { result: headers?.[HEADER.result], warning: headers?.[HEADER.warning], refusal };
    return Object.assign(requestEntry(identity, message.id, nowMs, windowMs), reply);
  },
};

function isEffectCreation(identity: Identity | undefined, { event }: ActorMessage): boolean {
  return identity === 'effect' && event.type === CREATE;
}

/** Identifies a request in {@link CurrentRequest}. */
export function requestEntry(
  identity: Identity | undefined,
  id: string,
  nowMs: number,
  windowMs = OUTCOME_WINDOW_MS,
): CurrentRequest {
  if (identity === undefined) return {};
  const until = nowMs + windowMs;
  const keyed = () => ({ key: digestOf(id), until: Math.ceil(until / KEY_PERIOD_MS) * KEY_PERIOD_MS });
  if (typeof identity === 'string') return keyed();
  const stamp = [identity.session, identity.sequence, identity.floor] as const;
  return identity.hasKey ? { stamp, ...keyed() } : { stamp, until };
}

/** The table of the version at `revision`, including that version's own request. */
export function outcomesAtRevision(stored: Outcomes | undefined, revision: number): Outcomes | undefined {
  // A restored backup has new revisions, which can be lower.
  const isRestored = Math.max(stored?.forgotten ?? 0, stored?.deliveries?.released ?? 0) > revision;
  if (!stored?.current && !isRestored) return stored;
  let table = stored;
  for (const other of stored!.current?.others ?? []) table = withRequest(table, other, revision);
  return withRequest(table, stored!.current ?? {}, revision);
}

function withRequest(table: Outcomes = {}, request: CurrentRequest, revision: number): Outcomes | undefined {
  const { stamp, key, until = 0, refusal } = request;
  const { sessions, keys: former } = table;
  const forgotten = table.forgotten && Math.min(table.forgotten, revision);
  const hasDeliveries = table.deliveries ?? request.delivery ?? request.release;
  const deliveries = hasDeliveries && deliveriesAfter(table.deliveries, request, revision);
  const marks = request.mark ? marksAfter(table.marks, request.mark, revision) : table.marks;
  const value = refusal ? -revision : revision;
  const keys = key ? { ...former, [until]: `${former?.[until] ?? ''} ${key}:${value.toString(36)}` } : former;
  const receipts = request.receipt ? receiptsAfter(table.receipts, request.receipt, value) : table.receipts;
  if (!stamp)
    return sessions || keys || forgotten || deliveries || marks || receipts
      ? { sessions, keys, forgotten, deliveries, marks, receipts }
      : undefined;
  const [session, sequence] = stamp;
  const before = sessionIn(table, session);
  const floor = Math.max(stamp[2], before?.floor ?? 0);
  // A busy actor runs this twice for each event of a group, with as many entries as there are events in flight.
  const done: (readonly [number, number])[] = [];
  for (const entry of before?.done ?? []) if (entry[0] >= floor && entry[0] !== sequence) done.push(entry);
  done.push([sequence, value]);
  return {
    sessions: { ...sessions, [session]: { until, floor, done } },
    keys,
    forgotten,
    deliveries,
    marks,
    receipts,
  };
}

/** Removes expired entries, and the least recent sessions beyond `maxSessions`. */
export function pruneOutcomes(
  table: Outcomes | undefined,
  nowMs: number,
  maxSessions = MAX_SESSIONS,
): Outcomes | undefined {
  if (!table?.sessions && !table?.keys && !table?.receipts) return table;
  const receipts = table.receipts && pruneReceipts(table.receipts, nowMs);
  if (!table.keys && receipts === table.receipts && areLive(table.sessions, nowMs, maxSessions)) return table;
  const sessions = Object.entries(table.sessions ?? {});
  const keys = Object.entries(table.keys ?? {});
  const liveKeys = keys.filter(([until]) => Number(until) > nowMs);
  let live = sessions.filter(([, { until }]) => until > nowMs);
  if (live.length > maxSessions)
    live = live.sort(([, a], [, b]) => newest(b) - newest(a)).slice(0, maxSessions);
  if (live.length === sessions.length && liveKeys.length === keys.length && receipts === table.receipts)
    return table;
  const kept = new Set(live);
  const dropped = sessions.filter((entry) => !kept.has(entry)).map(([, entry]) => newest(entry));
  return {
    sessions: live.length > 0 ? Object.fromEntries(live) : undefined,
    keys: liveKeys.length > 0 ? Object.fromEntries(liveKeys) : undefined,
    forgotten: Math.max(table.forgotten ?? 0, ...dropped) || undefined,
    deliveries: table.deliveries,
    marks: table.marks,
    receipts,
  };
}

function areLive(sessions: Outcomes['sessions'], nowMs: number, maxSessions: number): boolean {
  let count = 0;
  for (const name in sessions) if (!(sessions[name]!.until > nowMs) || ++count > maxSessions) return false;
  return true;
}

/** The least that keeps every request from being applied again, for a record or tombstone that is too large. */
export function smallestOutcomes(table: Outcomes | undefined, nowMs: number): Outcomes | undefined {
  const pruned = pruneOutcomes(table, nowMs, 0);
  if (!pruned) return undefined;
  const { deliveries, receipts } = pruned;
  const others = { ...pruned, deliveries: undefined, receipts: receipts && withoutReplies(receipts) };
  const roomBytes = MAX_MARKER_BYTES - CURRENT_BYTES - Buffer.byteLength(JSON.stringify(others));
  return { ...others, deliveries: withoutResults(deliveries, roomBytes) };
}

/** The table without what a request or a reply has held. It forgets the callers' request IDs, and no other request. */
export function withoutUserData(table: Outcomes | undefined): Outcomes | undefined {
  if (!table) return undefined;
  const { sessions, keys, forgotten, deliveries } = table;
  const marks = Object.entries(table.marks ?? {}).map(([key, { refusal: _, ...mark }]) => [key, mark]);
  return {
    sessions,
    keys,
    forgotten,
    deliveries: withoutResults(deliveries, Infinity),
    marks: table.marks && Object.fromEntries(marks),
  };
}

/** The same for the request of the commit itself, and for those that it completes. A group is split instead. */
export function withoutReceiptReply(request: CurrentRequest | undefined): CurrentRequest | undefined {
  if (!request) return undefined;
  const shortened = ([key, until, ...content]: NewReceipt): NewReceipt => [
    key,
    until,
    ...withoutReply(content),
  ];
  const others = request.others?.map((other): GroupedRequest => {
    const receipt = other.receipt && shortened(other.receipt);
    return other.isCompletion ? { ...other, receipt, value: undefined, isReplyDropped: true } : other;
  });
  return { ...request, receipt: request.receipt && shortened(request.receipt), others };
}

/**
 * True for a pipelined request whose sender still waits for an earlier one that has no stored outcome. `skipped` has
 * the predecessor, or 0, of each `<session> <number>` that needs none.
 */
export function awaitsPredecessor(
  table: Outcomes | undefined,
  identity: Identity | undefined,
  skipped: ReadonlyMap<string, number>,
): boolean {
  if (typeof identity !== 'object' || identity.after === undefined) return false;
  const { session, sequence } = identity;
  const { floor = 0, done = [] } = sessionIn(table, session) ?? {};
  for (let after: number | undefined = identity.after; after !== undefined; ) {
    if (after === 0 || after < floor) return false;
    for (let at = done.length - 1; at >= 0; at -= 1)
      if (done[at]![0] === after || done[at]![0] === sequence) return false;
    after = skipped.size > 0 ? skipped.get(`${session} ${after}`) : undefined;
  }
  return true;
}

export function hasOutcome(table: Outcomes | undefined, { session, sequence }: Stamp): boolean {
  return sessionIn(table, session)?.done.some(([number]) => number === sequence) === true;
}

/** True if the table keeps every further copy of this request from being decided. */
export function stopsCopies(table: Outcomes | undefined, stamp: Stamp): boolean {
  return stamp.sequence < (sessionIn(table, stamp.session)?.floor ?? 0) || hasOutcome(table, stamp);
}

function findStamp(table: Outcomes | undefined, stamp: Stamp, key: string): number | undefined {
  const { floor = 0, done = [] } = sessionIn(table, stamp.session) ?? {};
  let count = 0;
  for (const entry of done) {
    if (entry[0] === stamp.sequence) return entry[1];
    if (entry[0] < stamp.floor) count -= 1;
  }
  if (stamp.sequence < floor)
    throw new TroupeError('TIMEOUT', `the sender of this request to "${key}" no longer waits for it`);
  if (stamp.since < (table?.forgotten ?? 0)) throw staleStamp(key, table!.forgotten!);
  // The oldest request in flight must pass, since its reply raises the floor.
  if (stamp.sequence === stamp.floor) return undefined;
  for (const entry of Object.values(table?.sessions ?? {})) count += entry.done.length;
  if (count >= MAX_NUMBERS) throw tableFull(`"${key}" has ${count} requests in flight`);
  return undefined;
}

function findKey(table: Outcomes | undefined, id: string, key: string, nowMs: number): number | undefined {
  const prefix = ` ${digestOf(id)}:`;
  let count = 0;
  for (const [until, list] of Object.entries(table?.keys ?? {})) {
    if (Number(until) <= nowMs) continue;
    const at = list.indexOf(prefix);
    if (at >= 0) return Number.parseInt(list.slice(at + prefix.length, at + prefix.length + 13), 36);
    for (let next = list.indexOf(' '); next >= 0; next = list.indexOf(' ', next + 1)) count += 1;
  }
  if (count < OUTCOME_LIMITS.keys) return undefined;
  throw tableFull(`"${key}" remembers ${count} request IDs from the last ${OUTCOME_WINDOW_MS / 1_000} s`);
}

function tableFull(text: string): TroupeError {
  return busyError(`${text}; try again later`);
}

function sessionIn(table: Outcomes | undefined, session: string): SessionEntry | undefined {
  return table?.sessions && Object.hasOwn(table.sessions, session) ? table.sessions[session] : undefined;
}

function newest({ done }: SessionEntry): number {
  return Math.abs(done.at(-1)![1]);
}
