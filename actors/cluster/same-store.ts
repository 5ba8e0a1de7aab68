// Prevents a process from creating a second store for a running cluster. Subjects cross leaf nodes and account imports,
// but each JetStream domain and account has its own buckets, so a process can reach the cluster's hosts without
// reaching their store.
import { decodeReply } from '../../messaging/envelope.ts';
import type { ActorId } from '../../messaging/identity.ts';
import type { Bucket, Message, World } from '../../messaging/ports.ts';
import { bucketsOf, subjectsOf } from '../../messaging/subjects.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { readPlainRecord } from '../runtime/index.ts';

/** The namespace whose UID identifies a cluster. Hosts of every release serve it. */
const IDENTITY: ActorId = { plural: 'namespaces', namespace: '', name: 'kube-system' };
/** Without a host, NATS reports no responders at once, unless a wildcard subscriber or a stream gets the request. */
const REPLY_MS = 1_000;
const REPLY_BEFORE_CREATE_MS = 5_000;
const REMEDY =
  "Name the cluster's JetStream domain with --js-domain (jsDomain), or its API prefix with --js-api-prefix " +
  '(jsApiPrefix). For a separate cluster, use another cluster name';

type Connection = Pick<World, 'bus' | 'store'>;

/** Opens the object bucket of an existing cluster. Errors: those of the store; `SETUP` if the bucket does not exist. */
export async function existingObjects({ store }: Connection, cluster: string): Promise<Bucket> {
  const bucket = await findObjects(store, cluster);
  if (bucket) return bucket;
  const text = `the JetStream of this connection has no bucket "${bucketsOf(cluster).objects}"`;
  throw new TroupeError('SETUP', `cannot use the store of cluster "${cluster}": ${text}. ${REMEDY}`);
}

/** Errors: `SETUP` if a host of this cluster replies and this connection does not reach that host's store. */
export async function checkSameStore(world: Connection, cluster: string): Promise<void> {
  const reply = await askHosts(world, cluster);
  if (!reply) return;
  // A host creates the bucket before it replies, so the check also works for hosts that start at the same time.
  const bucket = await existingObjects(world, cluster);
  const theirs = uidIn(reply);
  if (
    theirs === undefined ||
    theirs === (await readPlainRecord(bucket, IDENTITY))?.record.object.metadata.uid
  )
    return;
  const text = `bucket "${bucket.name}" in the JetStream of this connection is not the one that its hosts use`;
  throw new TroupeError('SETUP', `cluster "${cluster}" is running, but ${text}. ${REMEDY}`);
}

async function askHosts({ bus, store }: Connection, cluster: string): Promise<Message | undefined> {
  const timeoutMs = (await findObjects(store, cluster)) ? REPLY_MS : REPLY_BEFORE_CREATE_MS;
  try {
    return await bus.request(subjectsOf(cluster).api('get', IDENTITY), new Uint8Array(0), { timeoutMs });
  } catch (error) {
    if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) return undefined;
    throw error;
  }
}

export async function findObjects(store: World['store'], cluster: string): Promise<Bucket | undefined> {
  try {
    return await store.bucket(bucketsOf(cluster).objects, { create: false });
  } catch (error) {
    if (hasCode(error, 'NOT_FOUND')) return undefined;
    if (!hasCode(error, 'UNAVAILABLE') || !error.details.noResponders) throw error;
    // The code stays, because nothing responds while JetStream starts either.
    const text = `${error.message}: check that JetStream is enabled, as by "nats-server --jetstream"`;
    throw new TroupeError('UNAVAILABLE', text, { cause: error, details: error.details });
  }
}

/** Undefined if the host replied with an error, as it does before the namespace exists. */
function uidIn(reply: Message): string | undefined {
  try {
    return (decodeReply(reply) as KubeObject).metadata.uid;
  } catch {
    return undefined;
  }
}
