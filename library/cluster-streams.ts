// Creates and feeds JetStream streams for an embedded cluster, in memory or on its NATS server.

import { consumerOf, isCatchingUp, isDurable } from '../actors/machines/index.ts';
import type { ActorDefinition } from '../actors/resources/index.ts';
import { diskBytesFor, diskFull, MIN_DISK_BYTES } from '../messaging/buckets.ts';
import { checkPattern } from '../messaging/checks.ts';
import { encode } from '../messaging/envelope.ts';
import { checkStreamName, type JetStream } from '../messaging/jetstream.ts';
import { publishToStream } from '../messaging/nats/stream-publish.ts';
import type { Bus, Clock } from '../messaging/ports.ts';
import { TroupeError } from '../schemas/errors.ts';
import { atLeast, checkArgument, fields, mapOf, ofType } from '../schemas/options.ts';
import { subjectsOverlap } from '../schemas/subject-overlap.ts';

const POLL_MS = 50;

interface StreamsOptions {
  readonly cluster: string;
  readonly jetStream: JetStream;
  readonly bus: Bus;
  readonly clock: Clock;
  readonly definitions?: readonly ActorDefinition[];
  readonly replicas?: number;
  /** @internal */
  readonly freeDiskBytes?: () => number;
}

/** Errors: `BAD_REQUEST`, `CONFLICT`. */
export async function createStreams(
  jetStream: JetStream,
  streams: Readonly<Record<string, readonly string[]>>,
  replicas?: number,
): Promise<void> {
  for (const [name, subjects] of Object.entries(streams))
    await createStream(jetStream, name, subjects, replicas);
}

async function createStream(
  jetStream: JetStream,
  name: string,
  subjects: readonly string[],
  replicas?: number,
): Promise<void> {
  checkStreamName(name);
  const refuse = (text: string) => new TroupeError('BAD_REQUEST', `stream "${name}": ${text}`);
  if (!Array.isArray(subjects) || subjects.length === 0 || subjects.some((one) => typeof one !== 'string'))
    throw refuse('the subjects must be an array of one or more strings');
  for (const [index, subject] of subjects.entries()) {
    checkPattern(subject);
    if (/^[*>]/.test(subject)) throw refuse(`${subject} would capture the cluster's own messages`);
    if (subjects.slice(0, index).some((other) => subjectsOverlap(subject, other)))
      throw refuse(`${subject} overlaps another of its subjects`);
  }
  await jetStream.createStream(name, subjects, replicas);
}

export class ClusterStreams {
  readonly #options: StreamsOptions;

  constructor(options: StreamsOptions) {
    this.#options = options;
  }

  /** Creates a stream with NATS' default settings, or adds subjects to one that exists. Errors: `CONFLICT`. */
  create(name: string, subjects: readonly string[]): Promise<void> {
    return createStream(this.#options.jetStream, name, subjects, this.#options.replicas);
  }

  /** Deletes a stream with its messages and consumers. */
  async delete(name: string): Promise<void> {
    checkStreamName(name);
    await this.#options.jetStream.deleteStream(name);
  }

  /**
   * Resolves when a stream has stored the message. A string or bytes are published as they are, and any other value as
   * JSON. While the stream is busy or elects a leader, it retries for 12 seconds.
   *
   * Errors: `NOT_FOUND` if no stream has the subject; `UNAVAILABLE` if the stream stays busy or has no leader, or the
   * disk of `directory` is full; `TIMEOUT` if the message may have been stored. With a `Nats-Msg-Id` header, a timeout
   * in a NATS cluster is retried too.
   */
  async publish(
    subject: string,
    data: unknown,
    options: { readonly headers?: Readonly<Record<string, string>> } = {},
  ): Promise<{ readonly stream: string; readonly sequence: number }> {
    checkArgument(fields({ headers: mapOf(ofType('string')) }), options, 'options');
    const body =
      typeof data === 'string' ? Buffer.from(data) : ArrayBuffer.isView(data) ? bytesOf(data) : encode(data);
    const freeBytes = this.#options.freeDiskBytes?.() ?? Number.POSITIVE_INFINITY;
    // Messages are refused before commits are, so that actors can still process those that are stored.
    if (freeBytes < MIN_DISK_BYTES + diskBytesFor(body.length)) throw diskFull(freeBytes);
    return publishToStream(this.#options, { subject, data: body, headers: options.headers });
  }

  /** Resolves when the cluster's kinds have acknowledged every message. Errors: `TIMEOUT`, by default after 30 s. */
  async drained(options: { readonly withinMs?: number } = {}): Promise<void> {
    checkArgument(fields({ withinMs: atLeast(0) }), options, 'options');
    const { cluster, jetStream, clock, definitions = [] } = this.#options;
    const untilMs = clock.monotonic() + (options.withinMs ?? 30_000);
    const all = definitions
      .filter(isDurable)
      .flatMap(({ kind, subscribes = [] }) => subscribes.map((one) => consumerOf(cluster, kind, one)));
    for (const consumer of all) {
      const ref = await jetStream.open(consumer);
      for (let at = await jetStream.position(ref); at.pending > 0; at = await jetStream.position(ref)) {
        if (clock.monotonic() >= untilMs)
          throw new TroupeError(
            'TIMEOUT',
            `stream "${ref.stream}" has ${at.pending} unacknowledged messages`,
          );
        await clock.sleep(POLL_MS);
      }
    }
    while (isCatchingUp(jetStream)) {
      if (clock.monotonic() >= untilMs)
        throw new TroupeError('TIMEOUT', 'acknowledged messages are still being read again');
      await clock.sleep(POLL_MS);
    }
  }
}

function bytesOf({ buffer, byteOffset, byteLength }: ArrayBufferView): Uint8Array {
  return new Uint8Array(buffer, byteOffset, byteLength);
}
