// Performs a limited service's reads and writes of the store. The service names a key; the host checks it against the
// grant and builds the JetStream request itself, so no header or reply subject of the service reaches JetStream.
import { checkKey } from '../../../messaging/checks.ts';
import { HEADER } from '../../../messaging/envelope.ts';
import { type ActorId, idOfKey, keyOf } from '../../../messaging/identity.ts';
import type { Bucket, Entry, Message } from '../../../messaging/ports.ts';
import { deadLetterKind } from '../../../schemas/dead-letter.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { eventKind } from '../../../schemas/event.ts';
import { groupOf } from '../../../schemas/kind.ts';
import { type KubeObject, objectMeta } from '../../../schemas/object.ts';
import { decodeOrThrow, orThrow } from '../../../schemas/or-throw.ts';
import { decodeObject } from '../../../schemas/validate.ts';
import { activeCredential } from '../../access/credentials.ts';
import { checkKind, checkNamespace } from '../../access/service-grant.ts';
import { checkDepth, type Host, isFormerDeletion, namespaceStart } from '../../resources/index.ts';
import {
  decodeRecord,
  isLogKey,
  ownerOfPage,
  ownerOfPosition,
  POSITION_KIND,
  POSITIONS,
  pageKindOf,
} from '../../runtime/index.ts';
import { type Caller, hostedDefinition } from './caller.ts';
import { encodeParts, entryPart, type Part, POLL_MS, type StoreRequest } from './protocol.ts';
import { ownStreamLetter } from './relayed-dead-letters.ts';

/** A lease watch ends after this time, so that it cannot outlive a service that crashed. The service resumes it. */
const WATCH_MS = 30_000;
const MAX_LEASE_BYTES = 1_024;
const MAX_EVENT_BYTES = 16 * 1024;

type Buckets = Readonly<Record<StoreRequest['bucket'], Bucket>>;

export async function relayStoreRequest(
  host: Host,
  buckets: Buckets,
  caller: Caller,
  { head, data }: Required<Part>,
): Promise<Part[]> {
  const { bucket: name, method, key = '', revision = 0, confirmed, user, epoch } = head as StoreRequest;
  if (!Object.hasOwn(CHECKS, name) || !Number.isInteger(revision) || typeof key !== 'string')
    throw new TroupeError('BAD_REQUEST', 'a store request needs a valid bucket, key and revision');
  const bucket = buckets[name];
  if (method === 'lastRevision') return [{ head: await bucket.lastRevision() }];
  checkKey(key);
  if (name === 'objects' && method === 'get' && idOfKey(key).plural === deadLetterKind.plural) {
    const entry = await ownStreamLetter(caller.grant, bucket, idOfKey(key));
    return entry ? [entryPart(entry)] : [];
  }
  const isWrite = method === 'update' || method === 'put';
  await CHECKS[name](host, caller, key, isWrite ? data : undefined, bucket);
  if (epoch !== undefined) host.checkEpoch(epoch);
  const namespace = name === 'objects' ? caller.grant.namespace : undefined;
  switch (method) {
    case 'get':
    case 'getRevision': {
      const entry = await (method === 'get'
        ? bucket.get(key, { confirmed })
        : readableVersion(host, bucket, namespace, key, revision));
      return entry ? [entryPart(entry)] : [];
    }
    case 'revisions':
      return [
        { head: (await readableVersions(host, bucket, namespace, key)).map((entry) => entry.revision) },
      ];
    case 'update':
      return [{ head: await bucket.update(key, data, revision) }];
    case 'put':
      return [{ head: await bucket.put(key, data) }];
    case 'delete':
      // The value of a delete marker is sent in a header.
      if (data.some((byte) => byte < 0x20 || byte > 0x7e))
        throw new TroupeError('BAD_REQUEST', 'a delete marker must be printable ASCII');
      return [{ head: await bucket.delete(key, revision, user && String(user), data) }];
    default:
      throw new TroupeError('BAD_REQUEST', `unknown store method "${method}"`);
  }
}

/** Omits the records of a former namespace. The last deletion stays, since the next write is based on it. */
async function readableVersions(
  host: Host,
  bucket: Bucket,
  namespace: string | undefined,
  key: string,
): Promise<Entry[]> {
  const start = namespace === undefined ? undefined : await namespaceStart(host, namespace);
  const versions = await bucket.history(key);
  return versions.slice(
    Math.max(
      0,
      versions.findLastIndex((entry) => isFormerDeletion(entry, start)),
    ),
  );
}

async function readableVersion(
  host: Host,
  bucket: Bucket,
  namespace: string | undefined,
  key: string,
  revision: number,
): Promise<Entry | undefined> {
  const start = namespace === undefined ? undefined : await namespaceStart(host, namespace);
  const entry = await bucket.getRevision(key, revision);
  if (!entry || !start || entry.revision > start.revision) return entry;
  return (await readableVersions(host, bucket, namespace, key)).find(
    (one) => one.revision === entry.revision,
  );
}

type Check = (
  host: Host,
  caller: Caller,
  key: string,
  value: Uint8Array | undefined,
  bucket: Bucket,
) => Promise<void>;

const CHECKS: Readonly<Record<StoreRequest['bucket'], Check>> = {
  async objects(host, caller, key, value) {
    const id = idOfKey(key);
    const kind = await allowedKind(host, caller, id);
    if (!value) return;
    // Every host reads the type and metadata of a record, and the fact relay reads its facts.
    const { object, actor } = decodeRecord(value, key);
    checkIdentity(id, key, object);
    const facts: unknown = actor.outbox?.facts ?? [];
    const hasValidFacts = Array.isArray(facts) && facts.every((one) => typeof one?.fact === 'string');
    if (object.kind !== kind.kind || groupOf(object) !== groupOf(kind) || !hasValidFacts)
      throw new TroupeError('BAD_REQUEST', `the value for "${key}" is not a record of a ${kind.kind}`);
  },

  async leases({ limits }, { grant }, key, value) {
    const [, plural = '', shard] = /^([^.]+)\.(0|[1-9]\d*)$/.exec(key) ?? [];
    checkKind(grant, 'kinds', plural);
    if (Number(shard) >= limits.shards || (value?.length ?? 0) > MAX_LEASE_BYTES)
      throw new TroupeError('BAD_REQUEST', `"${key}" is not a valid lease`);
  },

  /** Both the new Event and the one that it replaces must be about an object that the service hosts. */
  async events(host, { grant }, key, value, bucket) {
    const id = idOfKey(key);
    if (id.plural !== eventKind.plural || !value || value.length > MAX_EVENT_BYTES)
      throw new TroupeError(
        'FORBIDDEN',
        `a service may only record Events, of up to ${MAX_EVENT_BYTES} bytes`,
      );
    checkNamespace(grant, id.plural, id.namespace);
    const existing = await bucket.get(key);
    for (const one of existing?.operation === 'put' ? [value, existing.value] : [value]) {
      const { object } = decodeRecord(one, key);
      checkIdentity(id, key, object);
      orThrow(decodeObject(object, { strict: false, kind: eventKind }));
      const { involvedObject } = object as KubeObject & { involvedObject?: KubeObject };
      const about = involvedObject && host.registry.ofType(involvedObject)?.kind.plural;
      checkKind(grant, 'kinds', about ?? 'an unknown kind');
    }
  },
};

/** A stream position needs the grant for its kind, and a page of request IDs or of a log that for its actor. */
async function allowedKind(
  host: Host,
  caller: Caller,
  id: ActorId,
): Promise<Pick<KubeObject, 'kind' | 'apiVersion'>> {
  const apiVersion = 'troupe.dev/v1';
  if (id.plural === POSITIONS) {
    await hostedDefinition(host, caller, ownerOfPosition(id));
    return { kind: POSITION_KIND, apiVersion };
  }
  const pageKind = pageKindOf(id.plural);
  const owner = pageKind ? ownerOfPage(id) : id;
  const { kind } = await hostedDefinition(host, caller, owner.plural);
  checkNamespace(caller.grant, owner.plural, owner.namespace);
  return pageKind ? { kind: pageKind, apiVersion } : kind;
}

function checkIdentity({ plural }: ActorId, key: string, object: KubeObject): void {
  // The entries of a log were committed in their actor's record, so their page must not be refused.
  checkDepth(isLogKey(key) ? object.metadata : object);
  decodeOrThrow(objectMeta, object.metadata, 'metadata');
  const { namespace = '', name } = object.metadata;
  if (keyOf({ plural, namespace, name }) !== key)
    throw new TroupeError('BAD_REQUEST', `the object's name and namespace do not match the key "${key}"`);
}

/** Streams the shard leases of one kind. An empty message is a heartbeat. */
export async function streamLeases(
  host: Host,
  bucket: Bucket,
  { grant, credential }: Caller,
  { part, message, signal: closing }: { part: Part; message: Message; signal: AbortSignal },
): Promise<void> {
  const { bus, clock } = host.world;
  const { plural, fromRevision } = part.head as { plural: string; fromRevision?: number };
  checkKind(grant, 'kinds', String(plural));
  if (!Number.isInteger(fromRevision ?? 0)) throw new TroupeError('BAD_REQUEST', 'invalid fromRevision');
  const ending = new AbortController();
  const { signal } = ending;
  const end = () => ending.abort();
  const cancellation = bus.subscribe(`${message.reply}.cancel`, end);
  closing.addEventListener('abort', end);
  const sendHeartbeats = async () => {
    for (let ms = 0; ms < WATCH_MS && !signal.aborted && !closing.aborted; ms += POLL_MS) {
      await activeCredential(host, credential);
      message.respond(new Uint8Array());
      await clock.sleep(POLL_MS, signal);
    }
  };
  sendHeartbeats().then(end, end);
  try {
    for await (const event of bucket.watch({ filter: `${plural}.*`, fromRevision, signal }))
      message.respond(
        encodeParts([event.type === 'entry' ? entryPart(event.entry) : { head: event.revision }]),
      );
    message.respond(new Uint8Array(), { [HEADER.end]: 'ok' });
  } finally {
    end();
    cancellation.unsubscribe();
    closing.removeEventListener('abort', end);
  }
}
