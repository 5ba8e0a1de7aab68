// Writes the Kubernetes Events that nodes send to the NATS API into the Events bucket. A node can read and overwrite
// only its own Events. They are best effort: the sender drops one that loses a race.

import { encode } from '../../../messaging/envelope.ts';
import { keyOf } from '../../../messaging/identity.ts';
import type { Bucket } from '../../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { Event } from '../../../schemas/event.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { decodeRecord } from '../../runtime/index.ts';
import type { NodeApiRequest } from '../definition/node-rules.ts';
import { withResourceVersion } from '../definition/stored-objects.ts';

/** The most Events in one request. */
export const MAX_EVENT_BATCH = 64;
/** An object's name, and the suffix that the recorder adds. */
const MAX_NAME_LENGTH = 300;

/**
 * Splits a node's `apply` of an EventList into one request for each Event, all in the subject's namespace. Returns
 * undefined for any other request. Errors: `INVALID`.
 */
export function batchedRequests(request: NodeApiRequest): NodeApiRequest[] | undefined {
  const { kind, items } = (request.body ?? {}) as { kind?: unknown; items?: unknown };
  if (request.plural !== 'events' || request.verb !== 'apply' || kind !== 'EventList') return undefined;
  if (!Array.isArray(items) || items.length === 0 || items.length > MAX_EVENT_BATCH)
    throw new TroupeError('INVALID', `items: must be a list of 1 to ${MAX_EVENT_BATCH} Events`);
  return items.map((body: Partial<KubeObject> | null, index) => {
    const name: unknown = body?.metadata?.name;
    if (typeof name === 'string' && name !== '' && name.length <= MAX_NAME_LENGTH)
      return { ...request, name, body };
    const text = `items[${index}].metadata.name: must have 1 to ${MAX_NAME_LENGTH} characters`;
    throw new TroupeError('INVALID', text);
  });
}

/** Errors: those of a write; `NOT_FOUND` for a read of an Event that is missing or has another source. */
export async function handleNodeEvent(
  bucket: Bucket,
  node: string,
  request: NodeApiRequest,
): Promise<KubeObject> {
  if (request.verb !== 'get') return writeNodeEvent(bucket, node, request);
  const key = keyOf(request);
  const entry = await bucket.get(key);
  const object = entry?.operation === 'put' ? (decodeRecord(entry.value, key).object as Event) : undefined;
  if (object?.source?.host === node) return withResourceVersion(object, entry!.revision);
  throw new TroupeError('NOT_FOUND', `events "${request.name}" not found`);
}

/**
 * Creates the Event, or replaces one of the same node. Errors: `ALREADY_EXISTS`; `FORBIDDEN` for an Event of another
 * source; `INVALID` if it does not match its subject.
 */
async function writeNodeEvent(bucket: Bucket, node: string, request: NodeApiRequest): Promise<KubeObject> {
  const object = parseNodeEvent(request);
  const key = keyOf(request);
  const value = encode({ object, actor: {} });
  // A first occurrence is unlikely to be stored, so it is written without a read.
  if (request.verb === 'create' || (object as Event).count === 1) {
    try {
      return withResourceVersion(object, await bucket.update(key, value, 0));
    } catch (error) {
      if (!hasCode(error, 'STALE_REVISION')) throw error;
    }
  }
  const entry = await bucket.get(key);
  // A slow request may have been retried on another host, so an identical stored Event counts as success.
  if (entry && Buffer.compare(entry.value, value) === 0) return withResourceVersion(object, entry.revision);
  if (request.verb === 'create')
    throw new TroupeError('ALREADY_EXISTS', `events "${request.name}" already exists`);
  const revision = entry?.operation === 'put' ? entry.revision : 0;
  if (entry && revision > 0 && (decodeRecord(entry.value, key).object as Event).source?.host !== node) {
    const why = `node "${node}" is not allowed to change Events of another source`;
    throw new TroupeError('FORBIDDEN', `events "${request.name}" is forbidden: ${why}`);
  }
  return withResourceVersion(object, await bucket.update(key, value, revision));
}

function parseNodeEvent({ body, namespace, name }: NodeApiRequest): KubeObject {
  const object = (body ?? {}) as Partial<KubeObject>;
  const mismatch = (path: string, value: unknown) =>
    new TroupeError('INVALID', `${path}: Invalid value: ${JSON.stringify(value)}: must match the request`);
  if (object.kind !== 'Event') throw mismatch('kind', object.kind);
  if (object.metadata?.name !== name) throw mismatch('metadata.name', object.metadata?.name);
  if (object.metadata.namespace !== namespace)
    throw mismatch('metadata.namespace', object.metadata.namespace);
  return object as KubeObject;
}
