// Answers a duplicate request with the original reply, rebuilt from the record version that the request stored. The
// field `applied` of a version is the ID of the message that committed it. A reply that can depend on its event is
// rebuilt only if the duplicate has the same event.

import { HEADER, type Reply, statusOf } from '../../../messaging/envelope.ts';
import { idOfKey } from '../../../messaging/identity.ts';
import { acceptedWithoutResult, appliedWithoutResult, asFinal } from '../../../messaging/outcome.ts';
import { fromStatus, hasCode, type Status, TroupeError } from '../../../schemas/errors.ts';
import type { Behavior } from '../behavior.ts';
import type { Duplicate } from '../ledger/ledger.ts';
import type { CurrentRequest, GroupedRequest } from '../ledger/outcomes.ts';
import { digestOfJson, formOf, refusalOfOtherRequest, SENT } from '../ledger/request-shape.ts';
import { type ActorMessage, type ActorReply, CREATE, DELETE, REFUSED } from '../message.ts';
import { upgradable } from '../store/pages/input-pages.ts';
import {
  type ActorRecord,
  decodeRecord,
  decodeTombstone,
  type LoadedRecord,
} from '../store/record/record.ts';
import { inNewestVersion } from '../store/record/versions.ts';
import type { ActivationHost } from './activation-host.ts';
import type { ActiveActor } from './cached-record.ts';

/** The maximum length of a stored rejection. A longer one has its message truncated and its causes dropped. */
const MAX_REFUSAL_LENGTH = 1_536;

interface Version {
  readonly applied?: string;
  readonly request?: CurrentRequest;
  /** Undefined for a tombstone. */
  readonly record?: ActorRecord;
}

export function storedRefusal(refusal: TroupeError): Status {
  const status = statusOf(refusal);
  if (JSON.stringify(status).length <= MAX_REFUSAL_LENGTH) return status;
  const { causes, refused, isUnhandled } = refusal.details;
  const details = {
    troupeCode: refusal.code,
    ...(causes && { causes: [] }),
    ...(refused === true && { refused }),
    ...(isUnhandled === true && { isUnhandled }),
  };
  return { ...status, message: status.message!.slice(0, MAX_REFUSAL_LENGTH), details };
}

export function repeatedReply(
  actor: ActiveActor,
  message: ActorMessage,
  duplicate: Duplicate,
): ActorReply | Promise<ActorReply> {
  const {
    kind: { behavior },
    current,
  } = actor;
  if (duplicate.in === 'current') return storedReply(behavior, message, current!);
  if (duplicate.in === 'version') return replyInVersion(actor, message, duplicate);
  const { isRefusal, result } = duplicate;
  if (isRefusal) return refusalReply(result?.refusal, 'the event was refused');
  // A sending actor that wants the object gets the current one.
  const wants = message.options?.wants;
  if (wants === 'object' && current) return { ok: true, value: behavior.repeatReply(message, current) };
  return wants === 'nothing' || result ? { ok: true, value: { kind: 'Reply', ...result } } : lostReply();
}

async function replyInVersion(
  { host, id, key, decider, kind: { behavior } }: ActiveActor,
  message: ActorMessage,
  { revision, isRefusal }: Extract<Duplicate, { in: 'version' }>,
): Promise<ActorReply> {
  const event = message.event.type === REFUSED ? { type: String(message.event.eventType) } : message.event;
  const found = await versionAt(host, key, revision);
  const grouped = found?.request?.others?.findLast((other) => other.id === message.id);
  const isOwn = found?.applied === message.id && !grouped?.isCompletion;
  const { request = grouped, record } = isOwn ? found : ({} as Version);
  const refused = refusalOfOtherRequest({ type: (grouped ?? request)?.type }, message);
  if (refused) return refused;
  if (isRefusal)
    return refusalReply(request?.refusal, `an earlier request to "${key}" with this ID was refused`);
  if (request?.isPending && decider.joins?.(message) !== false) return unfinishedReply();
  const wantsObject = behavior.groupCommit?.wantsObject(message);
  if (grouped && (grouped.isCompletion || !wantsObject)) return groupedReply(grouped, formOf(message));
  if (request?.body && !wantsObject && formOf(message) !== SENT && request.body !== digestOfJson(event))
    return {
      ok: false,
      error: appliedWithoutResult('its reply is not stored, and this repeat has another body'),
    };
  if (record) {
    const whole = await upgradable(host.bucket, key, record, behavior.codec);
    const stored = { record: inNewestVersion(whole, behavior.codec, key), revision };
    return storedReply(behavior, { event, options: message.options }, stored, request);
  }
  if (event.type !== DELETE) return lostReply();
  const status = { apiVersion: 'v1', kind: 'Status', metadata: { name: id.name }, status: 'Success' };
  const value = behavior.present?.(status, revision) ?? status;
  return { ok: true, value, headers: { [HEADER.result]: 'configured' } };
}

/** The outcome of the completion whose receipt has this key and no reply. */
export async function completionInVersion(
  { host, key }: ActiveActor,
  receiptKey: string,
  revision: number,
): Promise<ActorReply> {
  const others = (await versionAt(host, key, revision))?.request?.others;
  const entry = others?.findLast(({ receipt }) => receipt?.[0] === receiptKey);
  return entry ? groupedReply(entry) : lostReply();
}

function groupedReply(entry: GroupedRequest, wanted?: string): ActorReply {
  if (entry.refusal) return { ok: false, error: asFinal(fromStatus(entry.refusal)) };
  const [, , reply, , form = wanted] = entry.receipt ?? [];
  if (entry.isReplyDropped || !(entry.isCompletion || form === wanted || wanted === SENT)) return lostReply();
  const value = reply?.value ?? ({ kind: 'Reply', value: entry.value } satisfies Reply);
  return { ok: true, value, headers: { [HEADER.result]: entry.result ?? 'configured' } };
}

/** For a pending request that has left the record without being completed. */
export function unfinishedReply(): ActorReply {
  return { ok: false, error: acceptedWithoutResult('it ended without a stored outcome') };
}

/** The reply to the message whose commit is `stored`. */
function storedReply(
  behavior: Behavior,
  request: Pick<ActorMessage, 'event' | 'options'>,
  stored: LoadedRecord,
  { result, warning }: CurrentRequest = {},
): ActorReply {
  const headers = {
    [HEADER.result]: result ?? (request.event.type === CREATE ? 'created' : 'configured'),
    ...(request.options?.mustHandle === true && { [HEADER.revision]: `${stored.revision}` }),
    ...(warning && { [HEADER.warning]: warning }),
  };
  return { ok: true, value: behavior.repeatReply(request, stored), headers };
}

/** `text` stands in for a refusal that is no longer stored. */
function refusalReply(refusal: Status | undefined, text: string): ActorReply {
  return { ok: false, error: asFinal(refusal ? fromStatus(refusal) : new TroupeError('CONFLICT', text)) };
}

function lostReply(): ActorReply {
  return { ok: false, error: appliedWithoutResult('its result is no longer retained') };
}

/** The store keeps 64 versions of a key. This process's memory reaches further back for a busy object. */
async function versionAt(host: ActivationHost, key: string, revision: number): Promise<Version | undefined> {
  const entry = await host.bucket.getRevision(key, revision);
  if (entry?.operation === 'delete') {
    const { applied, outcomes } = decodeTombstone(entry.value);
    return { applied, request: outcomes?.current };
  }
  const record = entry
    ? decodeRecord(entry.value, key)
    : (host.view.recent.recordAt(key, revision) ?? inBacklog(host, key, revision));
  return record && { applied: record.actor.applied, request: record.actor.outcomes?.current, record };
}

function inBacklog({ view }: ActivationHost, key: string, revision: number): ActorRecord | undefined {
  try {
    const [change] = view.since(idOfKey(key).plural, revision - 1);
    return change?.key === key && change.revision === revision ? change.now?.record : undefined;
  } catch (error) {
    if (hasCode(error, 'GONE')) return undefined;
    throw error;
  }
}
