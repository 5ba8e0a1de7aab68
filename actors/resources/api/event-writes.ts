// Writes of Events by API clients. Events have no actors: the host that receives the request admits it, and commits to
// the Events bucket by compare-and-set.

import { HEADER } from '../../../messaging/envelope.ts';
import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import type { Bucket } from '../../../messaging/ports.ts';
import { updateWithRetry } from '../../../messaging/retry.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { eventKind } from '../../../schemas/event.ts';
import { bytesOf, type ObjectWrite } from '../../machines/index.ts';
import {
  type ActorEvent,
  type ActorMessage,
  type ActorResponse,
  commit,
  commitFailedError,
  type Decision,
  decodeRecord,
  encodeRecord,
  encodeTombstone,
  originOf,
  plainRecord,
  type Sender,
} from '../../runtime/index.ts';
import type { PipelineHost } from '../admission/chain.ts';
import { admit } from '../admission/pipeline.ts';
import { withResourceVersion } from '../definition/stored-objects.ts';
import { revisionOffset } from '../events/event-reader.ts';
import { passiveActor } from '../kinds/passive.ts';
import { KUBERNETES_VERB_RULES } from '../verbs/verb-context.ts';

/** Size limits, since the NATS server keeps the Events bucket in memory. */
const MAX_EVENT_BYTES = 64 * 1024;
const MAX_BUCKET_BYTES = 256 * 1024 * 1024;

export const eventDefinition = passiveActor(eventKind);

export async function writeEvent(
  host: PipelineHost,
  bucket: Bucket,
  id: ActorId,
  event: ActorEvent,
  sender: Sender,
): Promise<ActorResponse> {
  const messageId = sender.id ?? host.world.random.uuid();
  const message = { ...sender, origin: originOf(sender), id: messageId, event, answer: () => {} };
  const key = keyOf(id);
  const offset = await revisionOffset(bucket);
  const { commitAttempts: attempts } = host.limits;
  const write = async (): Promise<ActorResponse> => {
    const entry = await bucket.get(key);
    const revision = entry?.operation === 'put' ? entry.revision : 0;
    const loaded =
      revision > 0 ? { record: decodeRecord(entry!.value, key), revision: revision + offset } : undefined;
    if (loaded?.record.actor.applied === message.id) {
      const result = message.event.type === 'object.create' ? 'created' : 'configured';
      return {
        value: withResourceVersion(loaded.record.object, loaded.revision),
        headers: { [HEADER.result]: result },
      };
    }
    const actor = { id, definition: eventDefinition, verbRules: KUBERNETES_VERB_RULES };
    const {
      record,
      remove,
      object,
      headers = {},
    } = await admit(actor, message, loaded, host, (write) => decisionOf(write, message));
    if (!record) return { value: loaded ? withResourceVersion(object!, loaded.revision) : object, headers };
    if (!remove && (await bucket.usage()).sizeBytes > MAX_BUCKET_BYTES) {
      const details = { causes: [], retryAfterSeconds: 60 };
      throw new TroupeError('TOO_MANY_REQUESTS', `the stored Events exceed ${MAX_BUCKET_BYTES} bytes`, {
        details,
      });
    }
    const value = remove ? encodeTombstone({ applied: message.id }) : encodeRecord(record);
    const send = (expected: number) =>
      remove ? bucket.delete(key, expected, undefined, value) : bucket.update(key, value, expected);
    const stored = await commit({
      bucket,
      key,
      value,
      base: entry?.revision ?? 0,
      attempts,
      send,
      isOwner: () => true,
    });
    return { value: withResourceVersion(record.object, stored + offset), headers };
  };
  try {
    return await updateWithRetry({ maxAttempts: attempts, conflicts: ['STALE_REVISION'] }, write);
  } catch (error) {
    throw hasCode(error, 'STALE_REVISION') ? commitFailedError(key, error) : error;
  }
}

function decisionOf({ object: written, event, headers }: ObjectWrite, message: ActorMessage): Decision {
  // As in Kubernetes, an Event has no generation.
  const { generation: _, ...metadata } = written.metadata;
  const object = { ...written, metadata };
  const { name, deletionTimestamp, finalizers } = object.metadata;
  const remove = deletionTimestamp !== undefined && !finalizers?.length;
  if (!remove && bytesOf(object) > MAX_EVENT_BYTES) {
    throw new TroupeError(
      'TOO_LARGE',
      `events "${name}": an Event may have at most ${MAX_EVENT_BYTES} bytes`,
    );
  }
  const record = event && { object, actor: { ...plainRecord(object).actor, applied: message.id } };
  return { record, remove, effects: [], object, value: undefined, headers };
}
