// The part of the outcome table that deduplicates messages from other actors' outboxes. Pure.
//
// A sender has one message in flight for each receiver, so the receiver keeps only its last outcome. No clock removes
// that entry, only an ack, which follows the sender's commit of the outcome. The ack raises `released` to the revision
// of that commit. Every copy of the message has a lower revision in its stamp, so a late one is rejected.
//
// An ack can be lost, so one of the two records must lead to it again. Either the entry names the sender's key, and the
// receiver can read that record (lost-acks.ts), or the sender stores that it owes the ack, which costs a commit.

import { isReply } from '../../../messaging/envelope.ts';
import { staleStamp } from '../../../messaging/outcome.ts';
import type { Stamp } from '../../../messaging/session.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import { busyError, type Status, TroupeError } from '../../../schemas/errors.ts';
import { type ActorMessage, FORGET } from '../message.ts';
import type { Ledger } from './ledger.ts';

/** This many entries fit in a tombstone beside the callers' keys. */
export const MAX_SENDERS = 512;
const SENDER_LENGTH = 14;
const MAX_RESULT_BYTES = 128 * 1024;
/** A larger table names no further senders, which leaves room for their entries. */
const MAX_NAMED_BYTES = 8 * 1024;
/** The acks that one message can carry. */
export const MAX_ACKS = 128;

/** In `Troupe-Delivery`: the entry of this message names its sender. */
export const NAMED = 'named';
/** In `Troupe-Delivery`: the acks that this message carried are stored. */
export const ACKED = 'acked';
/** In `Troupe-Delivery`, or in the details of a refusal: this read-only message has no entry, and needs no ack. */
export const UNSTORED = 'unstored';

/** Part of the protocol: senders recognise this text. */
const OVERTAKEN = 'has received a later message of this sender';

/** By `revision`, the sender has committed the outcome of its message with this number. */
export type Ack = readonly [sender: string, sequence: number, revision: number];

/** The option `acks` of a message. Its presence also allows the receiver to name the sender. */
export interface CarriedAcks {
  readonly list: readonly Ack[];
  readonly epoch: number;
}

/** The receiver's refusal, or its declared reply. */
export interface DeliveryResult {
  readonly refusal?: Status;
  readonly value?: unknown;
}

/** The number of a sender's last message, which is negative if it was refused. */
export type SenderEntry = readonly [sequence: number, result?: DeliveryResult, key?: string];

export interface Deliveries {
  readonly senders?: Readonly<Record<string, SenderEntry>>;
  /** The highest revision of an ack. */
  readonly released?: number;
}

/** The change that one commit makes to the table. */
export interface DeliveryChange {
  readonly delivery?: readonly [sender: string, entry: SenderEntry];
  readonly release?: Ack;
}

interface DeliveryTable {
  readonly deliveries?: Deliveries;
  readonly forgotten?: number;
}

export const outboxLedger: Ledger<Stamp, DeliveryTable, DeliveryChange> = {
  find(table, stamp, { message, key, revision }) {
    const entry = message.event.type === FORGET ? undefined : findDelivery(table ?? {}, stamp, key, revision);
    return entry && { in: 'table', isRefusal: entry[0] < 0, result: entry[1] ?? undefined };
  },
  entry({ session, sequence, since }, { event, options }, { value, refusal }) {
    if (event.type === FORGET) return { release: [session, sequence, since] };
    if (refusal) return { delivery: [session, [-sequence, { refusal }]] };
    const isAsked = options?.wants === 'reply' && isReply(value);
    return { delivery: [session, isAsked ? [sequence, { value: value.value }] : [sequence]] };
  },
};

/** Identifies the object with this uid in the tables of its receivers. */
export function senderOf(uid: string): string {
  return sha256(uid).slice(0, SENDER_LENGTH);
}

export function stampOf([session, sequence, since]: Ack): Stamp {
  return { session, sequence, floor: sequence, since, isRetry: true, isFromOutbox: true };
}

/** Adds the sender's key to a new entry, if the table is small. */
export function named(table: Deliveries | undefined, entry: SenderEntry, key: string): SenderEntry {
  const whole = [entry[0], entry[1], key] as const;
  const fits = entry[0] > 0 && Buffer.byteLength(JSON.stringify([table?.senders, whole])) <= MAX_NAMED_BYTES;
  return fits ? whole : entry;
}

/** The acks that a message carries. Errors: `BAD_REQUEST`; `UNAVAILABLE` if it was sent before `epoch`. */
export function acksIn({ options }: Pick<ActorMessage, 'options'>, epoch = 0): readonly Ack[] | undefined {
  if (!options?.acks) return undefined;
  const { list, epoch: sentIn } = options.acks as CarriedAcks;
  if (!Array.isArray(list) || list.length > MAX_ACKS || !list.every(isAck))
    throw new TroupeError('BAD_REQUEST', `the option "acks" needs a list of at most ${MAX_ACKS} acks`);
  // Also without acks: its sender may issue lower numbers again, which would then count as applied.
  if (sentIn < epoch)
    throw new TroupeError('UNAVAILABLE', 'the store went back, and may have lost the commits of this sender');
  return list;
}

function isAck(ack: unknown): boolean {
  const [sender, sequence, revision] = Array.isArray(ack) && ack.length === 3 ? ack : [];
  const isSender = typeof sender === 'string' && sender.length <= SENDER_LENGTH;
  return isSender && Number.isSafeInteger(sequence) && Number.isSafeInteger(revision);
}

/** The acks as members of a group commit, which is a form that every release applies. They have no message ID. */
export function ackEntries(acks: readonly Ack[]): (DeliveryChange & { readonly id: string })[] {
  return acks.map((release) => ({ id: '', release }));
}

/** The value of `Troupe-Delivery`. `table` must have been committed. */
export function deliveryHeader(
  table: Deliveries | undefined,
  stamp: Stamp,
  acks: readonly Ack[],
  isReadOnly = false,
): string {
  const entry = entryOf(table, stamp.session);
  const words = entry?.[2] && entry[0] === stamp.sequence ? [NAMED] : [];
  if (isReadOnly && entry?.[0] !== stamp.sequence) words.push(UNSTORED);
  const isStored = ([sender, sequence, revision]: Ack) =>
    revision <= (table?.released ?? 0) && Math.abs(entryOf(table, sender)?.[0] ?? Infinity) > sequence;
  if (acks.every(isStored)) words.push(ACKED);
  return words.join(' ');
}

/** The table after the commit at `revision`. */
export function deliveriesAfter(
  table: Deliveries | undefined,
  { delivery, release }: DeliveryChange,
  revision: number,
): Deliveries | undefined {
  if (!delivery && !release && (table?.released ?? 0) <= revision) return table;
  const senders = { ...table?.senders, ...(delivery && { [delivery[0]]: delivery[1] }) };
  if (release && Math.abs(entryOf(table, release[0])?.[0] ?? 0) <= release[1]) delete senders[release[0]];
  // A restored backup has new revisions, which can be lower.
  const released = Math.min(Math.max(table?.released ?? 0, release?.[2] ?? 0), revision) || undefined;
  return { senders: Object.keys(senders).length > 0 ? senders : undefined, released };
}

/**
 * Drops the replies and the texts of refusals, for a record or tombstone that is too large. An entry without its key
 * stays for ever if its ack is lost, so it drops only the keys that exceed `maxBytes`.
 */
export function withoutResults(table: Deliveries | undefined, maxBytes: number): Deliveries | undefined {
  if (!table?.senders) return table;
  const entries = Object.entries(table.senders);
  const senders = Object.fromEntries<SenderEntry>(
    entries.map(([sender, [sequence]]) => [sender, [sequence]]),
  );
  let bytes = JSON.stringify(senders).length;
  for (const [sender, [sequence, , key]] of entries) {
    if (!key) continue;
    bytes += Buffer.byteLength(JSON.stringify([null, key]));
    if (bytes <= maxBytes) senders[sender] = [sequence, undefined, key];
  }
  return { ...table, senders };
}

/**
 * The stored outcome of a message, or undefined if it is new and there is room for it. Errors: `TOO_MANY_REQUESTS`;
 * `GONE` or `TIMEOUT` if it may be a late copy.
 */
export function findDelivery(
  { deliveries: table, forgotten = 0 }: DeliveryTable,
  { session, sequence, since }: Stamp,
  key: string,
  revision = 0,
): SenderEntry | undefined {
  const entry = entryOf(table, session);
  const last = Math.abs(entry?.[0] ?? 0);
  if (sequence === last) return entry;
  if (sequence < last) throw new TroupeError('TIMEOUT', `"${key}" ${OVERTAKEN}`);
  const horizon = Math.max(table?.released ?? 0, forgotten);
  // The horizon of a busy receiver keeps rising, so the sender gets a later revision for its next stamp.
  if (!entry && since < horizon) throw staleStamp(key, Math.max(horizon, revision));
  const others = Object.values(table?.senders ?? {});
  if (entry) others.splice(others.indexOf(entry), 1);
  if (others.length < MAX_SENDERS && Buffer.byteLength(JSON.stringify(others)) < MAX_RESULT_BYTES)
    return undefined;
  const text = `"${key}" holds outcomes for ${others.length} actors; try again later`;
  throw busyError(text);
}

/** True for the answer to a message whose number is lower than that of its sender's entry. */
export function isOvertaken({ code, message }: TroupeError): boolean {
  return code === 'TIMEOUT' && message.includes(OVERTAKEN);
}

function entryOf(table: Deliveries | undefined, sender: string): SenderEntry | undefined {
  return table?.senders && Object.hasOwn(table.senders, sender) ? table.senders[sender] : undefined;
}
