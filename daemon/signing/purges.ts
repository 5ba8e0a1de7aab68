// Lets clients compact a bucket, and replace and delete the objects of an object store, on Troupe's own servers.
//
// Clients do that by purging one subject of the stream. The application account drops every purge on `$JS.API` (see
// application-api.ts), and a mapping cannot select streams by a prefix. So while anyone may write a bucket or an object
// store, hosts subscribe to the purges in that account, and forward those that name one key or object.
//
// They also forward restores, which only an unlimited credential may request. The chunks must be sent in this account.
// A request that needs the other context of the `nats` command gets an error that names it.
import { CREDENTIALS, credentialFromRecord } from '../../actors/access/credentials.ts';
import { ViewIndex } from '../../actors/resources/index.ts';
import type { View } from '../../actors/runtime/index.ts';
import { APPLICATION_API } from '../../messaging/application-account.ts';
import { decode, encode } from '../../messaging/envelope.ts';
import { MANAGEMENT } from '../../messaging/nats/application-api.ts';
import { connectNats, type NatsWorld } from '../../messaging/nats/index.ts';
import {
  applicationJwt,
  applicationSigner,
  newUser,
  privateApplicationApi,
  type Seeds,
} from '../../messaging/nats/trust.ts';
import type { Bus, Message, Subscription, World } from '../../messaging/ports.ts';
import { declaredGrant, type NatsGrant } from '../../schemas/access/nats-grant.ts';
import { orElse } from '../../schemas/errors.ts';

const API = '$JS.API.';
const PURGE = 'STREAM.PURGE.';
const RESTORE = 'STREAM.RESTORE.';
const CHECK_MS = 2_000;
const WRITES = 'writes';
const USE_ADMINISTRATOR = "use the administrator's context, with --js-domain troupe-apps";
const USE_APPLICATION = 'use the context from "troupe nats context --account application"';

/** In the form of JetStream's own errors, so that clients report the description. */
const refuse = (message: Message, description: string) =>
  message.respond(encode({ error: { code: 403, description } }));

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

/**
 * The server adds the header to an administrator's request, which reaches JetStream by its own import. A user can have
 * JetStream or a service send a message here, but that has no reply subject, or one of JetStream's.
 */
const isUsersRequest = ({ headers, reply }: Message) =>
  !('Nats-Request-Info' in headers) && reply && !reply.startsWith('$JS.');

/** `bus` is a connection to the application account. */
export function servePurges(bus: Bus, privateApi: string): void {
  const serve = (message: Message) => {
    if (!isUsersRequest(message)) return;
    const verb = message.subject.slice(API.length);
    const forward = (data: Uint8Array) =>
      bus.publish(`${privateApi}.${verb}`, data, undefined, message.reply);
    if (verb.startsWith(RESTORE)) return forward(message.data);
    if (!verb.startsWith(PURGE))
      return refuse(message, `the application account cannot manage streams: ${USE_ADMINISTRATOR}`);
    const purge = allowedPurge(verb.slice(PURGE.length), message.data);
    if (purge) forward(encode(purge));
    else
      refuse(
        message,
        `in the application account, a purge must name one key or object: ${USE_ADMINISTRATOR}`,
      );
  };
  for (const verb of MANAGEMENT) bus.subscribe(API + verb, serve, { queue: 'troupe' });
}

/** Tells an administrator what the cluster's account cannot carry. `bus` is a connection to that account. */
export function refuseAdministrators(bus: Bus): Subscription[] {
  const tasks = { '$KV.>': 'write to a bucket', [`${RESTORE}*`]: 'restore a stream' };
  return Object.entries(tasks).map(([verb, task]) =>
    bus.subscribe(
      `${APPLICATION_API}.${verb}`,
      (message) => refuse(message, `the administrator's context cannot ${task}: ${USE_APPLICATION}`),
      { queue: 'troupe' },
    ),
  );
}

interface PurgeOptions {
  readonly world: World;
  readonly view: View;
  /** Both are called at each check, because a rotation replaces the keys and the CA. */
  readonly seeds: () => Seeds;
  readonly connection: () => { readonly servers: readonly string[]; readonly ca?: string };
}

export function keepServingPurges(options: PurgeOptions, connect = connectToAccount): { stop(): void } {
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
  const refusals = refuseAdministrators(world.bus);
  void run();
  const stop = () => {
    isStopped = true;
    unwatch();
    for (const one of refusals) one.unsubscribe();
    wake.abort();
  };
  return { stop };
}

async function connectToAccount({ world, seeds, connection }: PurgeOptions): Promise<NatsWorld> {
  const privateApi = privateApplicationApi(seeds());
  // The user's key exists only in this process, so there is no file to rotate or revoke.
  const { publicKey, seed } = newUser();
  const name = 'host (purges)';
  const permissions = {
    publish: [`${privateApi}.${PURGE}*`, `${privateApi}.${RESTORE}*`, '_INBOX.>'],
    subscribe: [...MANAGEMENT.map((verb) => API + verb), '_INBOX.>'],
  };
  const jwt = await applicationJwt(applicationSigner(seeds()), { name, publicKey, permissions });
  const nats = await connectNats({ ...world, ...connection(), name, signedUser: { jwt, seed } });
  servePurges(nats.bus, privateApi);
  return nats;
}
