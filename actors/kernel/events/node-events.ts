// Kubernetes Events as nodes write them through the door: into the bucket of Events, each only over its own. They are a
// courtesy: one that loses a race is dropped by its sender.
import { encode } from '../../../messaging/envelope.ts';
import { keyOf } from '../../../messaging/identity.ts';
import type { Bucket } from '../../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Asked } from '../api/node-rules.ts';
import { decodeRecord, present } from '../store/record.ts';

/**
 * Creates it, or puts it in the place of the node's own. Errors: `ALREADY_EXISTS`; `FORBIDDEN` for the Event of another
 * source; `INVALID` for one that is not what its subject says.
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
      // A request that was late has been sent to another host as well: what it made is no other's.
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
