// JetStream's snapshots: a stream with its sequence numbers and consumers, as a series of chunks. A transfer cannot
// recover from a lost chunk, so callers start it again.
import type { Msg } from '@nats-io/transport-node';
import { TroupeError } from '../../schemas/errors.ts';
import { decode } from '../envelope.ts';
import { retry } from '../retry.ts';
import { type ApiError, JetStreamError } from './jetstream-errors.ts';
import type { Link } from './link.ts';
import { SnapshotEnding } from './snapshot-ending.ts';
import { StreamApi, type StreamInfo } from './stream-api.ts';

/** A chunk has up to 128 KiB. nats-server 2.9 keeps sending when its window is full. */
const MAX_PENDING_CHUNKS = 1_024;
/** The last chunk is acknowledged only when the whole stream is stored, at this speed or faster. */
const RESTORE_BYTES_PER_MS = 1_000;
/** The subscription for a restore's chunks can reach this server after the reply. The restore waits for 5 s. */
const FIRST_CHUNK = { delayMs: 50, withinMs: 4_000 };
const EMPTY = new Uint8Array(0);

/** A stream at the start of its snapshot. */
export type SnapshotInfo = Pick<StreamInfo, 'config' | 'state'>;

export interface SnapshotOptions {
  /** For each request and chunk. */
  readonly timeoutMs: number;
  /** Default: true. */
  readonly consumers?: boolean;
}

/**
 * Calls `use`, which must read the chunks without a pause of seconds. They end without an error only if the snapshot is
 * complete. Errors: {@link JetStreamError}; `UNAVAILABLE`; `TIMEOUT`.
 */
export async function withSnapshot<T>(
  link: Link,
  stream: string,
  { timeoutMs, consumers = true }: SnapshotOptions,
  use: (info: SnapshotInfo, chunks: AsyncIterable<Uint8Array>) => Promise<T>,
): Promise<T> {
  const inbox = link.newInbox();
  const messages = link.connection.subscribe(inbox);
  const failed = (why: string) => new TroupeError('UNAVAILABLE', `the snapshot failed: ${why}`);
  async function* chunks(): AsyncGenerator<Uint8Array> {
    const ending = new SnapshotEnding();
    const iterator = messages[Symbol.asyncIterator]();
    for (let index = 1; ; index += 1) {
      const timer = link.clock.after(timeoutMs, () => messages.unsubscribe());
      const message: Msg | undefined = (await iterator.next().finally(() => timer.cancel())).value;
      if (!message) throw new TroupeError('TIMEOUT', 'NATS stopped sending the snapshot');
      const { data, reply, headers } = message;
      if (data.length === 0 && !reply) {
        if (headers && headers.code >= 400) throw failed(headers.description);
        if (!ending.isComplete) throw failed('nats-server could not read a message or a consumer');
        return;
      }
      if (reply && !reply.endsWith(`.${index}`)) throw failed('a chunk was lost');
      if (messages.getReceived() - index > MAX_PENDING_CHUNKS)
        throw failed('NATS sends it faster than it can be stored');
      ending.add(data);
      if (data.length > 0) yield data;
      message.respond(EMPTY);
    }
  }
  try {
    const request = { deliver_subject: inbox, no_consumers: !consumers };
    const reply = await new StreamApi(link, timeoutMs).call(`STREAM.SNAPSHOT.${stream}`, request);
    const { config, state } = reply as SnapshotInfo;
    return await use({ config, state }, chunks());
  } finally {
    messages.unsubscribe();
  }
}

/** Creates a stream, and resolves to its first state. A failure can leave a partial stream. Errors: as above. */
export async function restoreSnapshot(
  link: Link,
  { config, state }: SnapshotInfo,
  chunks: AsyncIterable<Uint8Array>,
  timeoutMs: number,
): Promise<StreamInfo['state']> {
  const accepted = await new StreamApi(link, timeoutMs).call(`STREAM.RESTORE.${config.name}`, {
    config,
    state,
  });
  const { deliver_subject: subject } = accepted as { deliver_subject: string };
  let hasBegun = false;
  const retryIf = (error: unknown) =>
    !hasBegun && error instanceof TroupeError && !!error.details.noResponders;
  const send = async (chunk: Uint8Array, withinMs: number) => {
    const { data } = await retry({ ...FIRST_CHUNK, clock: link.clock, retryIf }, undefined, () =>
      link.request(subject, chunk, undefined, withinMs),
    );
    hasBegun = true;
    if (data.length === 0) return undefined;
    // nats-server 2.9 reports a failed chunk as text.
    const text = Buffer.from(data).toString();
    if (text.startsWith('-ERR')) throw new JetStreamError({ code: 500, description: text });
    const response = decode(data) as StreamInfo & { error?: ApiError };
    if (response.error) throw new JetStreamError(response.error);
    return response.state;
  };
  for await (const chunk of chunks)
    for (let at = 0; at < chunk.length; at += link.maxPayloadBytes)
      await send(chunk.subarray(at, at + link.maxPayloadBytes), timeoutMs);
  return (await send(EMPTY, timeoutMs + state.bytes / RESTORE_BYTES_PER_MS))!;
}
