// Reads what one server stores of a bucket. No request addresses a replica, but a consumer with one replica reads from
// the server that it is placed on, which NATS picks at random. So consumers are created until each server has had one.
//
// The server verifies the checksum of each message, and skips a damaged one without an error. Only headers are sent.
import { hasCode } from '../../schemas/errors.ts';
import { hashOf } from '../identity.ts';
import { isNoLeaderError } from './jetstream-errors.ts';
import type { Link } from './link.ts';
import {
  createEphemeral,
  dropEphemeral,
  HEADER_BATCH,
  incompleteRead,
  PullConsumer,
} from './pull-consumer.ts';
import { RemovalList, RemovalRecords } from './removal-list.ts';
import { isDeleteMarker } from './stored-message.ts';
import { type ConsumerInfo, StreamApi } from './stream-api.ts';
import { fromWire } from './wire.ts';

const CREATE_MS = 5_000;
const PULL_MS = 30_000;
/** One of three servers is missed with a probability of 1e-7. */
const MAX_CONSUMERS = 40;
/** A consumer that is placed on a lost server gets no response, so the next one does not wait for it. */
const NEXT_CONSUMER_MS = 250;
const INACTIVE_MS = 60_000;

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
    if (names.delete(name)) dropEphemeral(link, stream, name);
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
  const { cluster } = await createEphemeral(new StreamApi(link, CREATE_MS), stream, {
    name,
    filters: [`${prefixOf(stream)}>`],
    config: { headers_only: true },
    inactiveMs: INACTIVE_MS,
    withinMs: CREATE_MS,
  });
  return cluster?.leader ?? '';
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
  using consumer = new PullConsumer(link, { stream, consumer: name, isEphemeral: true });
  for (;;) {
    const { messages, end } = await consumer.fetch(
      { batch: HEADER_BATCH, no_wait: true },
      { withinMs: PULL_MS },
    );
    for (const { message, position } of messages) {
      const headers = fromWire(message);
      const key = message.subject.slice(prefixLength);
      last = position.revision;
      writtenAt = position.createdAt;
      revisions.set(last, hashOf(`${key} ${headers['Nats-Msg-Size']} ${writtenAt}`));
      const isDeletion = isDeleteMarker(headers);
      if (!removed.has(position)) newest.set(key, { revision: last, isDeletion });
    }
    if (end === 'drained') break;
    if (end !== 'filled') throw incompleteRead(stream, end);
  }
  // The consumer has moved past any trailing revisions that are removed or unreadable.
  const info = (await new StreamApi(link, PULL_MS).call(`CONSUMER.INFO.${stream}.${name}`)) as ConsumerInfo;
  return { last: Math.max(last, info.delivered.stream_seq), revisions, newest, writtenAt };
}
