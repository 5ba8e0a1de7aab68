// Answers a duplicate request with the original reply, rebuilt from the record version that the request stored. The
// field `applied` of a version is the ID of the message that committed it.

import { HEADER, type Reply, statusOf } from '../../../messaging/envelope.ts';
import { idOfKey } from '../../../messaging/identity.ts';
import { appliedWithoutResult, asFinal } from '../../../messaging/outcome.ts';
import { fromStatus, hasCode, type Status, TroupeError } from '../../../schemas/errors.ts';
import type { Behavior } from '../behavior.ts';
import type { Duplicate } from '../ledger/ledger.ts';
import type { CurrentRequest } from '../ledger/outcomes.ts';
import { type ActorMessage, type ActorReply, CREATE, DELETE, REFUSED } from '../message.ts';
import { type ActorRecord, decodeRecord, decodeTombstone, type LoadedRecord } from '../store/record.ts';
import { inNewestVersion } from '../store/versions.ts';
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
  const details = { troupeCode: refusal.code, ...(refusal.details.causes && { causes: [] }) };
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
  { host, id, key, kind: { behavior } }: ActiveActor,
  message: ActorMessage,
  { revision, isRefusal }: Extract<Duplicate, { in: 'version' }>,
): Promise<ActorReply> {
  const event = message.event.type === REFUSED ? { type: String(message.event.eventType) } : message.event;
  const found = await versionAt(host, key, revision);
  const grouped = found?.request?.others?.find((other) => other.id === message.id);
  const { request = grouped, record } = found?.applied === message.id ? found : ({} as Version);
  if (isRefusal)
    return refusalReply(request?.refusal, `an earlier request to "${key}" with this ID was refused`);
  if (grouped && !behavior.groupCommit?.wantsObject(message)) {
    const value: Reply = { kind: 'Reply', value: grouped.value };
    return { ok: true, value, headers: { [HEADER.result]: grouped.result ?? 'configured' } };
  }
  if (record) {
    const stored = { record: inNewestVersion(record, behavior.codec, key), revision };
    return storedReply(behavior, { event, options: message.options }, stored, request);
  }
  if (event.type !== DELETE) return lostReply();
  const status = { apiVersion: 'v1', kind: 'Status', metadata: { name: id.name }, status: 'Success' };
  const value = behavior.present?.(status, revision) ?? status;
  return { ok: true, value, headers: { [HEADER.result]: 'configured' } };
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

/** The store keeps 64 versions of a key. The view's backlog reaches further back for a busy object. */
async function versionAt(host: ActivationHost, key: string, revision: number): Promise<Version | undefined> {
  const entry = await host.bucket.getRevision(key, revision);
  if (entry?.operation === 'delete') {
    const { applied, outcomes } = decodeTombstone(entry.value);
    return { applied, request: outcomes?.current };
  }
  const record = entry ? decodeRecord(entry.value, key) : inBacklog(host, key, revision);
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
