// Reads what one server stores of a bucket. No request addresses a replica, but a consumer with one replica reads from
// the server that it is placed on, which NATS picks at random. So consumers are created until each server has had one.
//
// The server verifies the checksum of each message, and skips a damaged one without an error. Only headers are sent.
import type { Msg } from '@nats-io/transport-node';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { encode } from '../envelope.ts';
import { hashOf } from '../identity.ts';
import { isNoLeaderError } from './jetstream-errors.ts';
import type { Link } from './link.ts';
import { RemovalList, RemovalRecords } from './removal-list.ts';
import { StreamApi } from './stream-api.ts';
import { positionOf } from './watch-cursor.ts';
import { controlStatusOf } from './wire.ts';

/** A delete marker has up to 60 KiB of headers, and a server drops a client that is 64 MiB behind. */
const BATCH = 500;
const CREATE_MS = 5_000;
const PULL_MS = 30_000;
/** One of three servers is missed with a probability of 1e-7. */
const MAX_CONSUMERS = 40;
/** A consumer that is placed on a lost server gets no response, so the next one does not wait for it. */
const NEXT_CONSUMER_MS = 250;
const INACTIVE_NANOS = 60_000_000_000;

export interface Replica {
  /** Empty for a standalone server. */
  readonly server: string;
  /** The last revision that the server had applied. */
  readonly last: number;
  /** A hash of the key, size and time of each readable revision. */
  readonly revisions: ReadonlyMap<number, number>;
  /** The newest readable entry of each key, unless that was removed and a crash has brought it back. */
  readonly newest: ReadonlyMap<string, { readonly revision: number; readonly isDeletion: boolean }>;
  /** The time of the newest readable entry, in epoch milliseconds. */
  readonly writtenAt: number | undefined;
}

interface ConsumerInfo {
  readonly cluster?: { readonly leader?: string };
  readonly delivered: { readonly stream_seq: number };
}

/** Omits the servers that do not respond. Without `servers`, it reads any one replica. */
export async function readReplicas(
  link: Link,
  stream: string,
  servers?: readonly string[],
): Promise<Replica[]> {
  const replicas = new Map<string, Replica>();
  const names = new Set<string>();
  let count = 0;
  const errors: unknown[] = [];
  const pending = new Set<Promise<void>>();
  /** One consumer is read at a time. */
  let reading = Promise.resolve();
  const isDone = () => errors.length > 0 || replicas.size >= (servers?.length ?? 1);
  const unlessLost = (error: unknown) => {
    if (!hasCode(error, 'TIMEOUT') && !isNoLeaderError(error)) errors.push(error);
  };
  const remove = (name: string) => {
    if (names.delete(name) && link.status === 'connected')
      link.connection.publish(link.route(`$JS.API.CONSUMER.DELETE.${stream}.${name}`));
  };
  const read = async (name: string, server: string) => {
    if (isDone() || replicas.has(server) || servers?.includes(server) === false) return;
    replicas.set(server, { server, ...(await readConsumer(link, stream, name)) });
  };
  while (!isDone() && (count < MAX_CONSUMERS || pending.size > 0)) {
    const settled = new AbortController();
    if (count < MAX_CONSUMERS) {
      const name = `troupe_check_${link.random.token(16)}`;
      names.add(name);
      count += 1;
      const created: Promise<void> = createConsumer(link, stream, name)
        .then((server) => {
          const use = () => read(name, servers ? server : '').catch(unlessLost);
          reading = reading.then(use).then(() => remove(name));
        }, unlessLost)
        .finally(() => {
          pending.delete(created);
          settled.abort();
        });
      pending.add(created);
    }
    await link.clock.sleep(NEXT_CONSUMER_MS, settled.signal);
    await reading;
  }
  await reading;
  for (const name of names) remove(name);
  if (errors.length > 0) throw errors[0];
  return [...replicas.values()];
}

const prefixOf = (stream: string): string => `$KV.${stream.slice('KV_'.length)}.`;

/** Resolves to the server that it was placed on. */
async function createConsumer(link: Link, stream: string, name: string): Promise<string> {
  const filter = `${prefixOf(stream)}>`;
  const config = {
    name,
    filter_subject: filter,
    ack_policy: 'none',
    headers_only: true,
    inactive_threshold: INACTIVE_NANOS,
    mem_storage: true,
    num_replicas: 1,
  };
  const verb = `CONSUMER.CREATE.${stream}.${name}.${filter}`;
  const info = await new StreamApi(link, CREATE_MS).call(verb, { stream_name: stream, config });
  return (info as ConsumerInfo).cluster?.leader ?? '';
}

/**
 * Reads until the server has no more. An entry is removed only after its key has a newer one, so the newest entries are
 * those as of `last`, even while the bucket is written and compacted.
 */
async function readConsumer(link: Link, stream: string, name: string): Promise<Omit<Replica, 'server'>> {
  const revisions = new Map<number, number>();
  const newest = new Map<string, { revision: number; isDeletion: boolean }>();
  const prefixLength = prefixOf(stream).length;
  // A damaged or leaderless stream must still be read.
  const { list: removed } = await new RemovalRecords(
    link,
    new StreamApi(link, CREATE_MS),
    stream.slice('KV_'.length),
  )
    .read()
    .catch(() => ({ list: RemovalList.EMPTY }));
  let last = 0;
  let writtenAt: number | undefined;
  const add = ({ subject, reply, headers }: Msg): boolean => {
    const { revision, delivered, createdAt } = positionOf(reply!)!;
    const key = subject.slice(prefixLength);
    last = revision;
    writtenAt = createdAt;
    revisions.set(last, hashOf(`${key} ${headers?.get('Nats-Msg-Size')} ${createdAt}`));
    if (!removed.has({ revision, createdAt }))
      newest.set(key, {
        revision: last,
        isDeletion: /^(DEL|PURGE)$/.test(headers?.get('KV-Operation') ?? ''),
      });
    return delivered === revisions.size;
  };
  const inbox = link.newInbox();
  const messages = link.connection.subscribe(inbox);
  const pull = () => {
    const subject = link.route(`$JS.API.CONSUMER.MSG.NEXT.${stream}.${name}`);
    link.connection.publish(subject, encode({ batch: BATCH, no_wait: true }), { reply: inbox });
    return link.clock.after(PULL_MS, () => messages.unsubscribe());
  };
  let timer = pull();
  try {
    for await (const message of messages) {
      const status = controlStatusOf(message);
      if (status === 404 || status === 408) {
        // The consumer has moved past any trailing revisions that are removed or unreadable.
        const info = await new StreamApi(link, PULL_MS).call(`CONSUMER.INFO.${stream}.${name}`);
        const { stream_seq: position } = (info as ConsumerInfo).delivered;
        return { last: Math.max(last, position), revisions, newest, writtenAt };
      }
      // A message that was lost on the way must not count as missing from the replica.
      if (status !== 0 || !add(message)) break;
      if (revisions.size % BATCH !== 0) continue;
      timer.cancel();
      timer = pull();
    }
  } finally {
    timer.cancel();
    messages.unsubscribe();
  }
  throw new TroupeError('TIMEOUT', `NATS stopped delivering the messages of stream ${stream}`);
}
