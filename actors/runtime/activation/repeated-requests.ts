// Answers a duplicate request with the original reply, rebuilt from the record version that the request stored. The
// field `applied` of a version is the ID of the message that committed it.

import { HEADER, statusOf } from '../../../messaging/envelope.ts';
import { idOfKey } from '../../../messaging/identity.ts';
import { appliedWithoutResult, asFinal } from '../../../messaging/outcome.ts';
import type { Reply } from '../../../messaging/reply.ts';
import { fromStatus, hasCode, type Status, TroupeError } from '../../../schemas/errors.ts';
import { REFUSED } from '../../machines/decisions/decide.ts';
import { replyTo, wantsObject } from '../../machines/outbox/replies.ts';
import type { ActorDefinition } from '../../resources/definition/definition.ts';
import type { CurrentRequest, Outcome } from '../ledger/outcomes.ts';
import { type ActorRecord, decodeRecord, decodeTombstone, presentRecord, stateOf } from '../store/record.ts';
import { inNewestVersion } from '../store/versions.ts';
import type { ActivationHost, ActiveActor } from './activation-host.ts';
import type { ActorMessage, ActorReply } from './mailbox.ts';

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

export async function repeatedReply(
  host: ActivationHost,
  { key, definition }: ActiveActor,
  message: ActorMessage,
  { revision, isRefusal }: Outcome,
): Promise<ActorReply> {
  const event = message.event.type === REFUSED ? { type: String(message.event.eventType) } : message.event;
  const found = await versionAt(host, key, revision);
  const grouped = found?.request?.others?.find(({ id }) => id === message.id);
  const { request = grouped, record } = found?.applied === message.id ? found : ({} as Version);
  if (isRefusal) {
    const text = `an earlier request to "${key}" with this ID was refused`;
    const refusal = request?.refusal ? fromStatus(request.refusal) : new TroupeError('CONFLICT', text);
    return { ok: false, error: asFinal(refusal) };
  }
  if (grouped && !wantsObject(definition, message)) {
    const value: Reply = { kind: 'Reply', value: grouped.value };
    return { ok: true, value, headers: { [HEADER.result]: grouped.result ?? 'configured' } };
  }
  if (record) {
    const current = inNewestVersion(record, definition, key);
    return storedReply(definition, { event, options: message.options }, current, revision, request);
  }
  if (event.type !== 'object.delete')
    return { ok: false, error: appliedWithoutResult('its result is no longer retained') };
  const metadata = { name: idOfKey(key).name, resourceVersion: String(revision) };
  const value = { apiVersion: 'v1', kind: 'Status', metadata, status: 'Success' };
  return { ok: true, value, headers: { [HEADER.result]: 'configured' } };
}

/** The reply to the message whose commit stored `record`. */
export function storedReply(
  definition: ActorDefinition,
  { event, options }: Pick<ActorMessage, 'event' | 'options'>,
  record: ActorRecord,
  revision: number,
  { result, warning }: CurrentRequest = {},
): ActorReply {
  const value =
    definition.isHosted || event.type.startsWith('object.')
      ? (replyTo(definition, { event, options }, record) ?? presentRecord(record, revision))
      : (definition.reply?.(event, record, stateOf(record).context) ?? { accepted: true });
  const headers = {
    [HEADER.result]: result ?? (event.type === 'object.create' ? 'created' : 'configured'),
    ...(warning && { [HEADER.warning]: warning }),
  };
  return { ok: true, value, headers };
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
