// Reads the entries of a bucket between two revisions without their values, from one server that NATS picks.
import type { Msg } from '@nats-io/transport-node';
import type { Link } from './link.ts';
import {
  createEphemeral,
  HEADER_BATCH,
  incompleteRead,
  NANOS_PER_MS,
  PullConsumer,
} from './pull-consumer.ts';
import { isDeleteMarker } from './stored-message.ts';
import { type ConsumerInfo, EXPECTED_HEADER, type StreamApi, type StreamConfig } from './stream-api.ts';
import { fromWire } from './wire.ts';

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
    return isDeleteMarker(fromWire(this.#message));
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
  try {
    const consumer = await createEphemeral(api, stream, {
      name,
      filters: range.isUnfiltered ? [] : [`${prefix}>`],
      config: { deliver_policy: 'by_start_sequence', opt_start_seq: range.from, headers_only: true },
      inactiveMs: INACTIVE_MS,
      maxInactiveNanos: source.config.consumer_limits?.inactive_threshold,
      withinMs: CREATE_MS,
    });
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
  using consumer = new PullConsumer(link, { stream, consumer: name, isEphemeral: true });
  for (let next = from; ; ) {
    const batch = Math.min(HEADER_BATCH, Number(config.max_batch) || HEADER_BATCH, to - next + 1);
    const withinMs = PULL_MS + link.storeAllowanceMs;
    const { messages, end } = await consumer.fetch(
      { batch, expires: Math.round(withinMs) * NANOS_PER_MS },
      { withinMs, isLast: ({ revision }) => revision >= to },
    );
    for (const { message, position } of messages) {
      const { revision, createdAt } = position;
      onEntry(new EntryHeader(message.subject.slice(prefix.length), revision, createdAt, message));
      if (revision >= to) return;
      next = revision + 1;
    }
    if (end !== 'filled') throw incompleteRead(stream, end);
  }
}
