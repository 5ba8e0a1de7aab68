// Lets clients compact a bucket, and replace and delete the objects of an object store, on Troupe's own servers.
//
// Clients do that by purging one subject of the stream. The application account drops every purge on `$JS.API` (see
// application-api.ts), and a mapping cannot select streams by a prefix. So while anyone may write a bucket or an object
// store, hosts subscribe to the purges in that account, and forward those that name one key or object.
//
// They also forward restores, which only an unlimited credential may request. The chunks must be sent in this account.
import { CREDENTIALS, credentialFromRecord } from '../../actors/access/credentials.ts';
import { ViewIndex } from '../../actors/resources/index.ts';
import type { View } from '../../actors/runtime/index.ts';
import { decode, encode } from '../../messaging/envelope.ts';
import { connectNats, type NatsWorld } from '../../messaging/nats/index.ts';
import {
  applicationJwt,
  applicationSigner,
  newUser,
  privateApplicationApi,
  type Seeds,
} from '../../messaging/nats/trust.ts';
import type { Bus, Message, World } from '../../messaging/ports.ts';
import { declaredGrant, type NatsGrant } from '../../schemas/access/nats-grant.ts';
import { orElse } from '../../schemas/errors.ts';

const PURGE = '$JS.API.STREAM.PURGE.';
const RESTORE = '$JS.API.STREAM.RESTORE.';
const CHECK_MS = 2_000;
const WRITES = 'writes';
/** In the form of JetStream's own errors, so that clients report the description. */
const REFUSAL = {
  error: {
    code: 403,
    description:
      "in the application account, a purge must name one key or object: use the administrator's context",
  },
};

const KEY = /^\$KV\.([-\w]+)(?:\.(?![*>](?:\.|$))[^\s.]+)+$/;
const OBJECT = /^\$O\.([-\w]+)\.[CM]\.[^\s.*>]+$/;

/** The credentials of 0.10.0 lack `objectStores`. */
const writes = (grant: Partial<NatsGrant> | undefined) =>
  grant?.buckets?.length || grant?.objectStores?.length;

const WRITERS = [
  new ViewIndex('serviceaccounts', ({ record }) => (writes(declaredGrant(record.object)) ? [WRITES] : [])),
  new ViewIndex(CREDENTIALS, ({ record }) => {
    const { grant, isUnlimited, isRevoked } = credentialFromRecord(record);
    return !isRevoked && (isUnlimited || writes(grant)) ? [WRITES] : [];
  }),
];

/** What a purge of this stream may be forwarded with. A compaction keeps the marker of a recent deletion. */
function allowedPurge(stream: string, data: Uint8Array): object | undefined {
  const { filter, keep, ...rest } = orElse({}, () => decode(data) ?? {}) as Record<string, unknown>;
  if (typeof filter !== 'string' || Object.values(rest).some(Boolean)) return undefined;
  const [bucket, store] = [KEY.exec(filter)?.[1], OBJECT.exec(filter)?.[1]];
  if (bucket && stream === `KV_${bucket}`) return { filter, keep };
  return store && stream === `OBJ_${store}` && !keep ? { filter } : undefined;
}

/** The server adds this header to an administrator's request, which reaches JetStream by its own import. */
const isImported = ({ headers }: Message) => 'Nats-Request-Info' in headers;

/** `bus` is a connection to the application account. */
export function servePurges(bus: Bus, privateApi: string): void {
  const serve = (message: Message) => {
    const { subject, data, reply } = message;
    if (isImported(message)) return;
    const stream = subject.slice(PURGE.length);
    const purge = allowedPurge(stream, data);
    if (!purge) return message.respond(encode(REFUSAL));
    bus.publish(`${privateApi}.STREAM.PURGE.${stream}`, encode(purge), undefined, reply);
  };
  bus.subscribe(`${PURGE}*`, serve, { queue: 'troupe' });
  const restore = (message: Message) => {
    const { subject, data, reply } = message;
    // A user can have JetStream send a message here, but not one whose reply subject is an inbox.
    if (isImported(message) || !reply?.startsWith('_INBOX')) return;
    bus.publish(`${privateApi}.STREAM.RESTORE.${subject.slice(RESTORE.length)}`, data, undefined, reply);
  };
  bus.subscribe(`${RESTORE}*`, restore, { queue: 'troupe' });
}

interface PurgeOptions {
  readonly world: World;
  readonly view: View;
  /** Both are called at each check, because a rotation replaces the keys and the CA. */
  readonly seeds: () => Seeds;
  readonly connection: () => { readonly servers: readonly string[]; readonly ca?: string };
}

export function keepServingPurges(options: PurgeOptions): { stop(): void } {
  const { world, view, seeds, connection } = options;
  let current: { readonly settings: string; readonly nats: NatsWorld } | undefined;
  let isStopped = false;
  let wake = new AbortController();
  let lastFailure: string | undefined;
  const isNeeded = () => !isStopped && WRITERS.some((index) => index.get(view, WRITES).size > 0);
  const update = async () => {
    const settings = isNeeded() ? JSON.stringify([seeds().signer, connection()]) : undefined;
    const before = current;
    if (settings === before?.settings && before?.nats.bus.status !== 'closed') return;
    current = settings === undefined ? undefined : { settings, nats: await connect(options) };
    lastFailure = undefined;
    await before?.nats.close();
  };
  const warn = (error: unknown) => {
    if (String(error) === lastFailure) return;
    lastFailure = String(error);
    world.trace.log('warn', 'cannot serve the purges of buckets and object stores', { error: lastFailure });
  };
  const run = async () => {
    while (!isStopped) {
      wake = new AbortController();
      await update().catch(warn);
      await world.clock.sleep(CHECK_MS, wake.signal);
    }
    await update().catch(warn);
  };
  const unwatch = view.onChange(() => wake.abort(), ['serviceaccounts', CREDENTIALS]);
  void run();
  const stop = () => {
    isStopped = true;
    unwatch();
    wake.abort();
  };
  return { stop };
}

async function connect({ world, seeds, connection }: PurgeOptions): Promise<NatsWorld> {
  const privateApi = privateApplicationApi(seeds());
  // The user's key exists only in this process, so there is no file to rotate or revoke.
  const { publicKey, seed } = newUser();
  const name = 'host (purges)';
  const permissions = {
    publish: [`${privateApi}.STREAM.PURGE.*`, `${privateApi}.STREAM.RESTORE.*`, '_INBOX.>'],
    subscribe: [`${PURGE}*`, `${RESTORE}*`, '_INBOX.>'],
  };
  const jwt = await applicationJwt(applicationSigner(seeds()), { name, publicKey, permissions });
  const nats = await connectNats({ ...world, ...connection(), name, signedUser: { jwt, seed } });
  servePurges(nats.bus, privateApi);
  return nats;
}
