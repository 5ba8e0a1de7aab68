// Writes of Events by API clients. Events have no actors: the host that receives the request admits it, and commits to
// the Events bucket by compare-and-set.

import { staleRevision } from '../../../messaging/buckets.ts';
import { HEADER } from '../../../messaging/envelope.ts';
import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import { appliedWithoutResult } from '../../../messaging/outcome.ts';
import type { Bucket } from '../../../messaging/ports.ts';
import { updateWithRetry } from '../../../messaging/retry.ts';
import { isDryRun } from '../../../messaging/verb-options.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { eventKind } from '../../../schemas/event.ts';
import { bytesOf, type ObjectWrite } from '../../machines/index.ts';
import {
  type ActorEvent,
  type ActorMessage,
  type ActorResponse,
  CREATE,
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
import { bucketStateOf } from '../events/bucket-state.ts';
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
  const state = bucketStateOf(bucket, host.world.clock);
  const { commitAttempts: attempts } = host.limits;
  // Most Events are created once, so the first attempt leaves the check to the compare-and-set.
  let presumesAbsent = event.type === CREATE && !isDryRun(sender.options ?? {});
  const write = async (): Promise<ActorResponse> => {
    const isPresumed = presumesAbsent;
    presumesAbsent = false;
    const [offset, entry] = isPresumed ? [0] : await Promise.all([revisionOffset(bucket), bucket.get(key)]);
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
    } = await admit(actor, message, loaded, host, (write) => decisionOf(write, message)).catch(
      async (error) => {
        const found = isPresumed ? await bucket.get(key) : undefined;
        throw found?.operation === 'put' ? staleRevision(bucket.name, key, 0, found.revision) : error;
      },
    );
    if (!record) return { value: loaded ? withResourceVersion(object!, loaded.revision) : object, headers };
    if (!remove && (await state.sizeBytes()) > MAX_BUCKET_BYTES) {
      const details = { causes: [], retryAfterSeconds: 60 };
      throw new TroupeError('TOO_MANY_REQUESTS', `the stored Events exceed ${MAX_BUCKET_BYTES} bytes`, {
        details,
      });
    }
    const value = remove ? encodeTombstone({ applied: message.id }) : encodeRecord(record);
    const send = (expected: number) =>
      remove ? bucket.delete(key, expected, undefined, value) : bucket.update(key, value, expected);
    const { revision: highest } = state;
    const stored = await commit({
      bucket,
      key,
      value,
      base: entry?.revision ?? 0,
      attempts,
      send,
      isOwner: () => true,
    });
    state.wrote(stored, value.length, highest);
    const version = stored + (isPresumed ? await state.offset().catch(throwUnknownVersion) : offset);
    return { value: withResourceVersion(record.object, version), headers };
  };
  try {
    return await updateWithRetry({ maxAttempts: attempts, conflicts: ['STALE_REVISION'] }, write);
  } catch (error) {
    throw hasCode(error, 'STALE_REVISION') ? commitFailedError(key, error) : error;
  }
}

function throwUnknownVersion({ message }: Error): never {
  throw appliedWithoutResult(`its resource version cannot be read: ${message}`);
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
