// Writes the Kubernetes Events that nodes send to the NATS API into the Events bucket. A node can overwrite only its
// own Events. They are best effort: the sender drops one that loses a race.
import { encode } from '../../../messaging/envelope.ts';
import { keyOf } from '../../../messaging/identity.ts';
import type { Bucket } from '../../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Asked } from '../api/node-rules.ts';
import { decodeRecord, present } from '../store/record.ts';

/**
 * Creates the Event, or replaces one of the same node. Errors: `ALREADY_EXISTS`; `FORBIDDEN` for an Event of another
 * source; `INVALID` if it does not match its subject.
 */
export async function writeNodeEvent(bucket: Bucket, node: string, asked: Asked): Promise<KubeObject> {
  const object = eventOf(asked);
  const key = keyOf(asked);
  const value = encode({ object, actor: {} });
  if (asked.verb === 'create') {
    try {
      return present(object, await bucket.update(key, value, 0));
    } catch (error) {
      if (!hasCode(error, 'STALE_REVISION')) throw error;
      // A slow request may have been retried on another host, so an identical stored Event counts as success.
      const stored = await bucket.get(key);
      if (stored && Buffer.compare(stored.value, value) === 0) return present(object, stored.revision);
      throw new TroupeError('ALREADY_EXISTS', `events "${asked.name}" already exists`);
    }
  }
  const entry = await bucket.get(key);
  const revision = entry?.operation === 'put' ? entry.revision : 0;
  if (entry && revision > 0) {
    const stored = decodeRecord(entry.value, key).object as { source?: { host?: unknown } };
    if (stored.source?.host !== node) {
      const why = `node "${node}" is not allowed to change Events of another source`;
      throw new TroupeError('FORBIDDEN', `events "${asked.name}" is forbidden: ${why}`);
    }
  }
  return present(object, await bucket.update(key, value, revision));
}

function eventOf({ body, namespace, name }: Asked): KubeObject {
  const object = (body ?? {}) as Partial<KubeObject>;
  const wrong = (path: string, value: unknown) =>
    new TroupeError('INVALID', `${path}: Invalid value: ${JSON.stringify(value)}: must match the request`);
  if (object.kind !== 'Event') throw wrong('kind', object.kind);
  if (object.metadata?.name !== name) throw wrong('metadata.name', object.metadata?.name);
  if (object.metadata.namespace !== namespace) throw wrong('metadata.namespace', object.metadata.namespace);
  return object as KubeObject;
}
