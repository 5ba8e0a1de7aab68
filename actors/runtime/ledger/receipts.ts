// The part of the outcome table for requests that their callers have given an ID. Pure.
//
// History is too short to rebuild the reply to a late repeat, so a receipt has it. A request's own commit stores
// its receipt in the record. Older receipts move to pages (activation/receipt-pages.ts), so the record stays small.

import { HEADER } from '../../../messaging/envelope.ts';
import type { Status } from '../../../schemas/errors.ts';
import type { Term } from '../message.ts';
import type { Result } from './ledger.ts';
import { COMPLETED } from './request-shape.ts';

/** The receipt of a lasting key keeps an object, or the reply to a wait, up to this size. */
export const MAX_REPLY_BYTES = 16 * 1024;

export interface KeyRetention {
  /** Of the lasting keys. */
  readonly retentionMs: number;
  /** The size of one actor's keys of one term at which it refuses new ones. Their replies may take as much again. */
  readonly maxBytes: number;
  /** A request with a lasting key that has thrown is decided again when it is repeated. */
  readonly rerunFailed?: boolean;
}

/** A reply that was computed from a committed record, such as that to a wait. */
export interface RememberedReply {
  readonly value: unknown;
  /** That of the record, if the reply is its object. */
  readonly revision?: number;
  readonly term: Term;
}

/** Empty for the usual reply to an event that needs no body. */
export interface StoredReply {
  readonly value?: unknown;
  readonly object?: object;
  /** The revision of `object`, if the request's commit did not change it. */
  readonly objectRevision?: number;
  /** The commit that the reply shows, if that is not the commit of its receipt. */
  readonly revision?: number;
  readonly result?: string;
  readonly warning?: string;
  readonly refusal?: Status;
}

/**
 * The reply is null if it is only in history. request-shape.ts defines `type`, `form` and `digest`, which earlier
 * releases may omit. `extraBytes` of the receipt count towards the extra room, and never cause a request to be refused.
 */
type Content = readonly [
  reply: StoredReply | null,
  type?: string,
  form?: string,
  extraBytes?: number,
  digest?: string,
];

/** The revision of a refusal is negative. */
export type Receipt = readonly [key: string, until: number, revision: number, ...Content];

/** The receipt of the current commit, whose revision is not known yet. */
export type NewReceipt = readonly [key: string, until: number, ...Content];

export interface Receipts {
  /** Oldest first. */
  readonly recent: readonly Receipt[];
  /** The size of `recent`. */
  readonly bytes: number;
  /** When the last of all receipts expires. */
  readonly until: number;
  /** The numbers of the pages that have the earlier receipts. `through` identifies the last one that was moved. */
  readonly pages?: { readonly first: number; readonly last: number; readonly through: string };
}

const EMPTY_REPLY = '{"kind":"Reply"}';

export function storedReplyOf(
  { value, object, headers, refusal }: Result & { readonly object?: object },
  objectRevision: number | undefined,
): StoredReply {
  const result = headers?.[HEADER.result];
  return {
    ...(object ? { object, objectRevision } : JSON.stringify(value) !== EMPTY_REPLY && { value }),
    result: result === 'configured' ? undefined : result,
    warning: headers?.[HEADER.warning],
    refusal,
  };
}

export interface Usage {
  /** What counts towards `maxBytes`. */
  bytes: number;
  extraBytes: number;
}

/** `size` is that of the receipts as JSON. The short fields after the reply count towards neither limit. */
export function usageOf(receipts: readonly Receipt[], size: number): Usage {
  const usage = { bytes: size, extraBytes: 0 };
  for (const { 4: type, 5: form, 6: extraBytes, 7: digest } of receipts) {
    if (digest !== undefined) usage.bytes -= `,"${digest}"`.length;
    if (type !== undefined) usage.bytes -= `,"${type}","${form}"`.length;
    if (extraBytes === undefined) continue;
    usage.bytes -= extraBytes + `,${extraBytes}`.length;
    usage.extraBytes += extraBytes;
  }
  return usage;
}

/** Counts a whole receipt towards the extra room. `revision` is close to that of its commit. */
export function asExtra([key, until, reply, type, form]: NewReceipt, revision: number): NewReceipt {
  return [key, until, reply, type, form, bytesOf([[key, until, revision, reply]])];
}

/** What orders the receipts of one key. */
export interface Rank {
  readonly until: number;
  readonly revision: number;
  readonly isCompleted: boolean;
}

export function rankOf(receipt: Receipt): Rank {
  return { until: receipt[1], revision: Math.abs(receipt[2]), isCompleted: receipt[5] === COMPLETED };
}

/** A completion replaces the receipt of its pending request, whatever the clocks say. Otherwise the later counts. */
export function supersedes(rank: Rank, other: Rank): boolean {
  if (rank.isCompleted !== other.isCompleted) return rank.isCompleted;
  return (rank.until - other.until || rank.revision - other.revision) > 0;
}

export function bytesOf(receipts: readonly Receipt[]): number {
  return receipts.length > 0 ? Buffer.byteLength(JSON.stringify(receipts)) : 0;
}

/** `revision` is negative for a refusal. */
export function receiptsAfter(
  before: Receipts | undefined,
  [key, until, ...content]: NewReceipt,
  revision: number,
): Receipts {
  const receipt: Receipt = [key, until, revision, ...content];
  const recent = [...(before?.recent ?? [])];
  let bytes = (before?.bytes ?? 0) + bytesOf([receipt]);
  for (let at = receipt[5] === COMPLETED ? recent.length - 1 : -1; at >= 0; at -= 1)
    if (recent[at]![0] === key) bytes -= bytesOf(recent.splice(at, 1));
  recent.push(receipt);
  return {
    recent,
    bytes,
    until: Math.max(before?.until ?? 0, until),
    pages: before?.pages,
  };
}

export function pruneReceipts(receipts: Receipts, nowMs: number): Receipts | undefined {
  if (receipts.until <= nowMs) return undefined;
  // Each commit comes here. An expired receipt behind a live one is ignored by lookups, and dropped by a move.
  if ((receipts.recent[0]?.[1] ?? Infinity) > nowMs) return receipts;
  const recent = receipts.recent.filter(([, until]) => until > nowMs);
  return { ...receipts, recent, bytes: bytesOf(recent) };
}

/** Omits the fields at the end that have no value. */
export function contentOf(...[reply, type, form, extraBytes, digest]: Content): Content {
  if (digest !== undefined) return [reply, type, form, extraBytes ?? 0, digest];
  if (extraBytes !== undefined) return [reply, type, form, extraBytes];
  return type === undefined ? [reply] : [reply, type, form];
}

export function withoutReply([, type, form, , digest]: Content): Content {
  return contentOf(null, type, form, undefined, digest);
}

/** For a record or a tombstone that is too large. The keys stay, so no request is applied again. */
export function withoutReplies(receipts: Receipts): Receipts {
  const recent = receipts.recent.map(
    ([key, until, revision, ...content]): Receipt => [key, until, revision, ...withoutReply(content)],
  );
  return { ...receipts, recent, bytes: bytesOf(recent) };
}
