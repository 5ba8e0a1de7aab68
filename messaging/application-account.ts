// The application account: the NATS account of pods and other programs, and of their streams.
//
// NATS checks neither the reply subject of a request nor the deliver subject of a consumer. Whoever may send one
// JetStream request can therefore make the server publish to any subject of the account, with a body and headers that
// they stored before. So no permission protects a store in the same account, and these users get an account without it.
import { GRANT_PARTS, type NatsGrant } from '../schemas/access/nats-grant.ts';
import { hasCode } from '../schemas/errors.ts';
import type { Permissions } from './permissions.ts';
import type { Bus, Headers, Subscription } from './ports.ts';
import { subjectsOf } from './subjects.ts';

/** The prefix under which the cluster's account imports the JetStream API of the application account. */
export const APPLICATION_API = '$JS.troupe-apps.API';
/** What the application account sends to this inbox also reaches the cluster's account. Only `nats` contexts use it. */
export const ADMINISTRATOR_INBOX = '_INBOX.troupe-admin';
const OWN_API = '$JS.API';

/**
 * A client sends its JWT in one protocol line, of which servers accept 4,096 bytes by default. This is what remains for
 * the permissions after base64, the other claims and the client's options.
 */
const MAX_PERMISSION_BYTES = 2_000;

/**
 * Whether the cluster's account imports the JetStream API of an application account. Errors: `UNAVAILABLE` and
 * `TIMEOUT` while that cannot be told.
 */
export async function importsApplicationApi(bus: Pick<Bus, 'request'>, timeoutMs: number): Promise<boolean> {
  const isServed = (api: string) =>
    bus.request(`${api}.INFO`, new Uint8Array(), { timeoutMs }).then(
      () => true,
      (error) => {
        if (hasCode(error, 'FORBIDDEN') || (hasCode(error, 'UNAVAILABLE') && error.details.noResponders))
          return false;
        throw error;
      },
    );
  if (await isServed(APPLICATION_API)) return true;
  // Nothing responds while JetStream starts either, so only a failure after a reply shows that there is no import.
  await bus.request(`${OWN_API}.INFO`, new Uint8Array(), { timeoutMs });
  return isServed(APPLICATION_API);
}

/** A message that a host has taken in place of a pod. */
export interface TakenRequest {
  readonly subject: string;
  readonly reply: string | undefined;
  readonly data: Uint8Array;
  /** The first value of each header. */
  readonly headers: Headers;
  /** All headers, as they arrived. */
  readonly headerBytes: Uint8Array | undefined;
}

/** A host's connection to the application account. Closing `bus` ends it. */
export interface ApplicationLink {
  readonly bus: Bus;
  take(group: { subject: string; queue: string }, onRequest: (request: TakenRequest) => void): Subscription;
  /**
   * Publishes the message again. It may have come through another link. It keeps its reply subject, unless that is one
   * of an import, whose replies this link passes on for as long as it is open.
   */
  republish(request: TakenRequest): void;
}

export interface LinkRequest {
  /** The server shows this name in its list of connections. */
  readonly name: string;
  readonly grant: NatsGrant;
  readonly lifetimeMs: number;
}

/** The prefix of the reply subjects of one pod or credential. */
export function applicationInbox(id: string): string {
  return `_INBOX.${id}`;
}

/** The permissions for a valid grant. `id` is the UID of a pod or the ID of a credential. */
export function applicationPermissions(grant: NatsGrant, cluster: string, id: string): Permissions {
  const inbox = `${applicationInbox(id)}.>`;
  const buckets = [...grant.buckets, ...grant.readOnlyBuckets];
  const objectStores = [...grant.objectStores, ...grant.readOnlyObjectStores];
  const usesJetStream = grant.streams.length + buckets.length + objectStores.length > 0;
  const publish = [
    // NATS allows everything if the list is empty.
    inbox,
    ...grant.publish,
    // The names of inboxes are unguessable. `allow_responses` would be unsafe: a user could send itself a request with
    // any reply subject, and then publish there.
    ...(grant.subscribe.length > 0 ? ['_INBOX.>', '_R_.>'] : []),
    ...(usesJetStream ? [`${OWN_API}.INFO`, `${OWN_API}.STREAM.NAMES`, '$JS.FC.>'] : []),
    ...grant.streams.flatMap(streamSubjects),
    ...buckets.flatMap((bucket) => readSubjects(`KV_${bucket}`)),
    // Clients purge a key to compact a bucket, and the chunks of an object to replace or delete it. See purges.ts.
    ...grant.buckets.flatMap((bucket) => [`$KV.${bucket}.>`, `${OWN_API}.STREAM.PURGE.KV_${bucket}`]),
    ...objectStores.flatMap((store) => readSubjects(`OBJ_${store}`)),
    ...grant.objectStores.flatMap((store) => [`$O.${store}.>`, `${OWN_API}.STREAM.PURGE.OBJ_${store}`]),
    ...grant.services.flatMap((service) => {
      const subject = subjectsOf(cluster).service(...(service.split('/') as [string, string]));
      return [subject, `${subject}.>`];
    }),
  ];
  const subscribe = [inbox, ...grant.subscribe, ...grant.advisories.flatMap(advisorySubjects)];
  return { publish: [...new Set(publish)], subscribe };
}

/** Says why the grant does not fit in a credential, if it does not. */
export function grantSizeProblem(grant: NatsGrant, cluster: string): string | undefined {
  const longestId = '0'.repeat(36);
  const bytes = Buffer.byteLength(JSON.stringify(applicationPermissions(grant, cluster, longestId)));
  if (bytes <= MAX_PERMISSION_BYTES) return undefined;
  const count = GRANT_PARTS.reduce((sum, part) => sum + grant[part].length, 0);
  const fix = 'use wildcards, or name consumers in place of whole streams';
  return `${count} values need ${bytes} bytes of NATS permissions, and the limit is ${MAX_PERMISSION_BYTES}: ${fix}`;
}

function streamSubjects(value: string): string[] {
  const [stream, consumer] = value.split('/') as [string, string?];
  const one = `${stream}.${consumer ?? '*'}`;
  const pull = [
    `${OWN_API}.STREAM.INFO.${stream}`,
    `${OWN_API}.CONSUMER.MSG.NEXT.${one}`,
    // The two forms of an acknowledgement: nine tokens, and more with a domain and an account.
    `$JS.ACK.${one}.*.*.*.*.*`,
    `$JS.ACK.*.*.${one}.*.*.*.>`,
  ];
  if (consumer) return [...pull, `${OWN_API}.CONSUMER.INFO.${one}`];
  return [...pull, ...readSubjects(stream), `${OWN_API}.CONSUMER.DURABLE.CREATE.${one}`];
}

/** The token before the name of the stream is the event, such as `MAX_DELIVERIES`. */
function advisorySubjects(value: string): string[] {
  const [stream, consumer] = value.split('/') as [string, string?];
  const ofConsumers = `$JS.EVENT.ADVISORY.CONSUMER.*.${stream}.${consumer ?? '*'}`;
  return consumer ? [ofConsumers] : [ofConsumers, `$JS.EVENT.ADVISORY.STREAM.*.${stream}`];
}

/**
 * Reading single messages, and through consumers that need no acknowledgements. A direct get is left out: it returns a
 * stored body unchanged, so its reply subject would let a user send any JetStream request, such as one that creates a
 * stream on all inboxes and republishes them to its own.
 */
function readSubjects(stream: string): string[] {
  return [
    `STREAM.INFO.${stream}`,
    `STREAM.MSG.GET.${stream}`,
    // CREATE, NAMES and LIST. Wildcards keep the JWT short.
    `CONSUMER.*.${stream}`,
    // INFO and DELETE, and what does less harm than DELETE.
    `CONSUMER.*.${stream}.*`,
    `CONSUMER.CREATE.${stream}.>`,
    `CONSUMER.MSG.NEXT.${stream}.*`,
  ].map((verb) => `${OWN_API}.${verb}`);
}
