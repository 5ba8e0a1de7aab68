// The part of the outcome table that deduplicates messages from other actors' outboxes. Pure.
//
// A sender has one message in flight for each receiver, so the receiver keeps only its last outcome. No clock removes
// that entry: the sender asks the receiver to forget it, after it has committed the outcome. That raises `released` to
// the revision of this commit. Every copy of the message has a lower revision in its stamp, so a late one is rejected.

import { isReply } from '../../../messaging/envelope.ts';
import { staleStamp } from '../../../messaging/outcome.ts';
import type { Stamp } from '../../../messaging/session.ts';
import { busyError, type Status, TroupeError } from '../../../schemas/errors.ts';
import { FORGET } from '../message.ts';
import type { Ledger } from './ledger.ts';

/** This many entries fit in a tombstone beside the callers' keys. */
export const MAX_SENDERS = 512;
const MAX_RESULT_BYTES = 128 * 1024;

/** The receiver's refusal, or its declared reply. */
export interface DeliveryResult {
  readonly refusal?: Status;
  readonly value?: unknown;
}

/** The number of a sender's last message, which is negative if it was refused. */
export type SenderEntry = readonly [sequence: number, result?: DeliveryResult];

export interface Deliveries {
  readonly senders?: Readonly<Record<string, SenderEntry>>;
  /** The highest revision of a request to forget. */
  readonly released?: number;
}

/** The change that one commit makes to the table. */
export interface DeliveryChange {
  readonly delivery?: readonly [sender: string, entry: SenderEntry];
  /** A request to forget the sender. */
  readonly release?: readonly [sender: string, sequence: number, revision: number];
}

interface DeliveryTable {
  readonly deliveries?: Deliveries;
  readonly forgotten?: number;
}

export const outboxLedger: Ledger<Stamp, DeliveryTable, DeliveryChange> = {
  find(table, stamp, { message, key }) {
    const entry = message.event.type === FORGET ? undefined : findDelivery(table ?? {}, stamp, key);
    return entry && { in: 'table', isRefusal: entry[0] < 0, result: entry[1] };
  },
  entry({ session, sequence, since }, { event, options }, { value, refusal }) {
    if (event.type === FORGET) return { release: [session, sequence, since] };
    if (refusal) return { delivery: [session, [-sequence, { refusal }]] };
    const isAsked = options?.wants === 'reply' && isReply(value);
    return { delivery: [session, isAsked ? [sequence, { value: value.value }] : [sequence]] };
  },
};

/** The table after the commit at `revision`. */
export function deliveriesAfter(
  table: Deliveries | undefined,
  { delivery, release }: DeliveryChange,
  revision: number,
): Deliveries | undefined {
  if (!table && !delivery && !release) return undefined;
  const senders = { ...table?.senders, ...(delivery && { [delivery[0]]: delivery[1] }) };
  if (release && Math.abs(entryOf(table, release[0])?.[0] ?? 0) <= release[1]) delete senders[release[0]];
  // A restored backup has new revisions, which can be lower.
  const released = Math.min(Math.max(table?.released ?? 0, release?.[2] ?? 0), revision) || undefined;
  return { senders: Object.keys(senders).length > 0 ? senders : undefined, released };
}

/** Drops the replies and the texts of refusals, for a record or tombstone that is too large. */
export function withoutResults(table: Deliveries | undefined): Deliveries | undefined {
  if (!table?.senders) return table;
  const entries = Object.entries(table.senders).map(([sender, [sequence]]) => [sender, [sequence]]);
  return { ...table, senders: Object.fromEntries(entries) };
}

/**
 * The stored outcome of a message, or undefined if it is new and there is room for it. Errors: `TOO_MANY_REQUESTS`;
 * `GONE` or `TIMEOUT` if it may be a late copy.
 */
export function findDelivery(
  { deliveries: table, forgotten = 0 }: DeliveryTable,
  { session, sequence, since }: Stamp,
  key: string,
): SenderEntry | undefined {
  const entry = entryOf(table, session);
  const last = Math.abs(entry?.[0] ?? 0);
  if (sequence === last) return entry;
  if (sequence < last)
    throw new TroupeError('TIMEOUT', `"${key}" has received a later message of this sender`);
  const horizon = Math.max(table?.released ?? 0, forgotten);
  if (!entry && since < horizon) throw staleStamp(key, horizon);
  const others = Object.values(table?.senders ?? {}).filter((other) => other !== entry);
  if (others.length < MAX_SENDERS && Buffer.byteLength(JSON.stringify(others)) < MAX_RESULT_BYTES)
    return undefined;
  const text = `"${key}" holds outcomes for ${others.length} actors; try again later`;
  throw busyError(text);
}

function entryOf(table: Deliveries | undefined, sender: string): SenderEntry | undefined {
  return table?.senders && Object.hasOwn(table.senders, sender) ? table.senders[sender] : undefined;
}
