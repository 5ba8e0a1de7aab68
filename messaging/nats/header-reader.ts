// Reads the entries of a bucket between two revisions without their values, from one server that NATS picks.
import type { Msg } from '@nats-io/transport-node';
import { TroupeError } from '../../schemas/errors.ts';
import { encode } from '../envelope.ts';
import type { Link } from './link.ts';
import { type ConsumerInfo, EXPECTED_HEADER, type StreamApi, type StreamConfig } from './stream-api.ts';
import { NANOS_PER_MS, positionOf } from './watch-cursor.ts';
import { fromWire } from './wire.ts';

/** A delete marker has up to 60 KiB of headers, and a server drops a client that is 64 MiB behind. */
const BATCH = 500;
/** A consumer that is placed on a lost server gets no response. */
const CREATE_MS = 2_000;
const PULL_MS = 5_000;
const INACTIVE_MS = 15_000;

export interface HeaderSource {
  readonly link: Link;
  readonly api: StreamApi;
  readonly config: StreamConfig;
  readonly stream: string;
  /** `$KV.<bucket>.` */
  readonly prefix: string;
}

/** Parses the headers only on demand, because that is most of the cost of a read. */
export class EntryHeader {
  readonly key: string;
  readonly revision: number;
  readonly createdAt: number;
  readonly #message: Msg;

  constructor(key: string, revision: number, createdAt: number, message: Msg) {
    this.key = key;
    this.revision = revision;
    this.createdAt = createdAt;
    this.#message = message;
  }

  get isDeletion(): boolean {
    return /^(DEL|PURGE)$/.test(fromWire(this.#message)['KV-Operation'] ?? '');
  }

  /** The revision that a compare-and-set replaced. 0 for the first entry of a key, and for an unconditional write. */
  get replaced(): number {
    return Number(fromWire(this.#message)[EXPECTED_HEADER]) || 0;
  }
}

export interface HeaderRange {
  readonly from: number;
  /** The read ends with the first entry at or after this revision, so one must exist. */
  readonly to: number;
  /** If the consumer is placed on one of these servers, nothing is read. */
  readonly notFrom?: readonly string[];
  /** Bypasses the server's index of subjects. On nats-server 2.9, a purge then makes the read skip entries. */
  readonly isUnfiltered?: boolean;
}

/** Resolves to the name of the server. Errors: those of {@link StreamApi.call}; `TIMEOUT` if the read is incomplete. */
export async function readHeaders(
  source: HeaderSource,
  range: HeaderRange,
  onEntry: (entry: EntryHeader) => void,
): Promise<string> {
  const { link, api, stream, prefix } = source;
  const name = `troupe_${link.random.token(16)}`;
  const maxInactiveNanos = source.config.consumer_limits?.inactive_threshold || Infinity;
  const filter = range.isUnfiltered ? undefined : `${prefix}>`;
  const config = {
    name,
    filter_subject: filter,
    deliver_policy: 'by_start_sequence',
    opt_start_seq: range.from,
    ack_policy: 'none',
    headers_only: true,
    inactive_threshold: Math.min(INACTIVE_MS * NANOS_PER_MS, maxInactiveNanos),
    mem_storage: true,
    num_replicas: 1,
  };
  try {
    const verb = `CONSUMER.CREATE.${stream}.${name}${filter ? `.${filter}` : ''}`;
    const consumer = (await api.call(verb, { stream_name: stream, config }, CREATE_MS)) as ConsumerInfo;
    const server = consumer.cluster?.leader ?? '';
    if (!range.notFrom?.includes(server)) await pullRange(source, consumer, range, onEntry);
    return server;
  } finally {
    // Awaited, so that the next read fits into the account's `max_consumers`.
    await api.call(`CONSUMER.DELETE.${stream}.${name}`, {}, CREATE_MS).catch(() => {});
  }
}

async function pullRange(
  { link, stream, prefix }: HeaderSource,
  { name, config }: ConsumerInfo,
  { from, to }: HeaderRange,
  onEntry: (entry: EntryHeader) => void,
): Promise<void> {
  const reply = link.newInbox();
  const messages = link.connection.subscribe(reply);
  const stop = () => messages.unsubscribe();
  const stopListening = link.onStatus(stop);
  let [requested, received] = [0, 0];
  const pull = (next: number) => {
    const batch = Math.min(BATCH, Number(config.max_batch) || BATCH, to - next + 1);
    const withinMs = PULL_MS + link.storeAllowanceMs;
    const request = encode({ batch, expires: Math.round(withinMs) * NANOS_PER_MS });
    link.connection.publish(link.route(`$JS.API.CONSUMER.MSG.NEXT.${stream}.${name}`), request, { reply });
    requested += batch;
    return link.clock.after(withinMs, stop);
  };
  let timer = pull(from);
  try {
    for await (const message of messages) {
      const position = positionOf(message.reply ?? '');
      received += 1;
      // A status has no position. A message that was lost on the way must not count as removed.
      if (position?.delivered !== received) break;
      const { revision, createdAt } = position;
      onEntry(new EntryHeader(message.subject.slice(prefix.length), revision, createdAt, message));
      if (revision >= to) return;
      if (received < requested) continue;
      timer.cancel();
      timer = pull(revision + 1);
    }
  } finally {
    timer.cancel();
    stopListening();
    stop();
  }
  throw new TroupeError('TIMEOUT', `NATS stopped delivering the messages of stream ${stream}`);
}
