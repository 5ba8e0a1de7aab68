// One end of a stream: bytes in named channels, in both directions, over two NATS subjects (see handshake.ts). NATS can
// lose messages, so each direction has sequence numbers: a duplicate is dropped, and a gap ends the stream with
// STREAM_BROKEN. Each channel has credit-based flow control, so a slow reader costs one window and blocks no other
// stream. Both sides send keepalives, so a stream's resources are released soon after its peer dies.

import { fromStatus, isStatus, TroupeError } from '../../schemas/errors.ts';
import { asTroupeError, statusOf } from '../envelope.ts';
import type { Bus, Clock, Headers, Message, Timer } from '../ports.ts';
import { ABORTED } from '../shared-abort.ts';
import { type Frame, toFrame, toMessage } from './frame.ts';
import { IncomingChannel } from './incoming.ts';
import type { StreamLimits } from './limits.ts';
import { OutgoingChannel } from './outgoing.ts';
import { streamTraffic } from './traffic.ts';

export interface StreamSettings {
  readonly bus: Bus;
  readonly clock: Clock;
  readonly limits: StreamLimits;
  /** The peer's subject, until {@link ByteStream.switchTarget} sets another. */
  readonly target: string;
  /** Headers added to each message until the rendezvous. If they are set, sequenced frames wait for it. */
  readonly handshakeHeaders?: Headers;
  /** The channels on which the peer sends, and those on which this side sends. */
  readonly incoming: readonly string[];
  readonly outgoing: readonly string[];
  /** The peer's flow-control window, if it is already known. */
  readonly windowBytes?: number;
  /** The name of the peer in error messages. */
  readonly peer: string;
}

/** A generous allowance for a message's headers. */
const HEADER_BYTES = 1_024;

export class ByteStream {
  readonly #settings: StreamSettings;
  readonly #incoming = new Map<string, IncomingChannel>();
  readonly #outgoing = new Map<string, OutgoingChannel>();
  readonly #closed = new AbortController();
  readonly #timer: { current: Timer | undefined } = { current: undefined };
  /** Resolves with the peer's result, or rejects with the error that ended the stream. */
  readonly done: Promise<unknown>;
  /** Resolves when the accepting side is ready. */
  readonly opened: Promise<void>;
  #resolve!: (result: unknown) => void;
  #reject!: (error: TroupeError) => void;
  #onOpen!: () => void;
  #isOpen = false;
  #sent = 0;
  #received = 0;
  #lastReceivedAt: number;
  readonly #rendezvous: Promise<void>;
  #onRendezvous!: () => void;
  #hasRendezvous: boolean;
  #isAccepted = false;
  #target: string;
  #handshakeHeaders: Headers | undefined;

  constructor(settings: StreamSettings) {
    this.#settings = settings;
    this.#target = settings.target;
    this.#handshakeHeaders = settings.handshakeHeaders;
    const { clock, incoming, outgoing, limits, bus } = settings;
    this.#lastReceivedAt = clock.monotonic();
    this.done = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    this.opened = new Promise((resolve, reject) => {
      this.#onOpen = resolve;
      this.done.then(
        () => this.#isOpen || reject(new TroupeError('UNAVAILABLE', 'the stream closed before it opened')),
        reject,
      );
    });
    for (const waited of [this.done, this.opened]) waited.catch(() => {});
    for (const name of incoming) {
      const credit = (readBytes: number) =>
        this.#publish({ type: 'credit', last: this.#sent, channel: name, readBytes });
      this.#incoming.set(name, new IncomingChannel(limits.windowBytes, credit));
    }
    const chunkBytes = Math.max(1, Math.min(limits.chunkBytes, bus.maxPayloadBytes - HEADER_BYTES));
    for (const name of outgoing) {
      const send = (bytes: Uint8Array, isLast: boolean) =>
        this.#sendSequenced({ type: 'bytes', sequence: 0, channel: name, bytes, isLast });
      this.#outgoing.set(name, new OutgoingChannel({ chunkBytes, send }));
    }
    this.#hasRendezvous = settings.handshakeHeaders === undefined;
    this.#rendezvous = new Promise((resolve) => {
      this.#onRendezvous = resolve;
    });
    if (this.#hasRendezvous) this.#onRendezvous();
    if (this.#hasRendezvous && settings.windowBytes !== undefined) this.#begin(settings.windowBytes);
    this.#scheduleKeepAlive();
  }

  /** Aborted when the stream ends for any reason. */
  get signal(): AbortSignal {
    return this.#closed.signal;
  }

  /** Completes the rendezvous: all further messages go to this subject. */
  switchTarget(target: string): void {
    if (this.#hasRendezvous && this.#target === target) return;
    this.#target = target;
    this.#handshakeHeaders = undefined;
    const { windowBytes } = this.#settings;
    if (this.#hasRendezvous || windowBytes === undefined) return;
    this.#hasRendezvous = true;
    if (this.#isAccepted) this.accept();
    this.#begin(windowBytes);
    this.#onRendezvous();
  }

  /** Sends a keepalive frame immediately. */
  sendKeepAlive(): void {
    this.#publish({ type: 'alive', last: this.#sent });
  }

  /** True once the accepting side is ready. */
  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** Signals that this side is ready. It is the first sequenced frame of the accepting side. */
  accept(): void {
    this.#isAccepted = true;
    if (!this.#hasRendezvous) return;
    this.#sendSequenced({ type: 'accept', sequence: 0, windowBytes: this.#settings.limits.windowBytes });
  }

  /** Resolves when the window has accepted all the bytes. Errors: the error that ended the stream, if any. */
  write(channel: string, bytes: Uint8Array): Promise<void> {
    return this.#outgoing.get(channel)!.write(bytes);
  }

  /** Half-closes a channel, after its pending writes. */
  closeChannel(channel: string): Promise<void> {
    return this.#outgoing.get(channel)!.close();
  }

  /** Yields a channel's data until it closes. Can be read once. Errors: the error that ended the stream before that. */
  read(channel: string): AsyncGenerator<Uint8Array> {
    return this.#incoming.get(channel)!.read();
  }

  /** Ends the stream successfully, after all pending writes. */
  async end(result?: unknown): Promise<void> {
    await Promise.race([this.#rendezvous, this.done]);
    await Promise.all([...this.#outgoing.values()].map((each) => each.settled()));
    if (this.signal.aborted) return;
    this.#sendSequenced({ type: 'end', sequence: 0, end: 'ok', result });
    this.#finish(undefined, undefined);
  }

  /** Ends the stream immediately, without an error. */
  cancel(): void {
    if (this.signal.aborted) return;
    this.#sendSequenced({ type: 'end', sequence: 0, end: 'ok', result: undefined });
    this.#finish(undefined, undefined);
  }

  /** Ends the stream immediately, and sends the error to the peer. */
  fail(reason: unknown): void {
    if (this.signal.aborted) return;
    const error = asTroupeError(reason);
    this.#sendSequenced({
      type: 'end',
      sequence: 0,
      end: JSON.stringify(statusOf(error)),
      result: undefined,
    });
    this.#finish(error, undefined);
  }

  /** Ends the stream because the peer is unreachable. */
  onUnreachable(error: TroupeError): void {
    const text = this.#isOpen ? 'the connection to NATS was lost in the middle of the stream' : error.message;
    this.#finish(this.#isOpen ? broken(text) : error, undefined);
  }

  receive(message: Message): void {
    if (this.signal.aborted) return;
    this.#lastReceivedAt = this.#settings.clock.monotonic();
    streamTraffic.publish(message.data.length);
    try {
      this.#read(toFrame(message));
    } catch (error) {
      this.fail(error);
    }
  }

  #read(frame: Frame): void {
    if (frame.type === 'alive' || frame.type === 'credit') {
      if (frame.last > this.#received) throw this.#gap(frame.last);
      if (frame.type === 'credit') this.#outgoing.get(frame.channel)?.grant(frame.readBytes);
      return;
    }
    const isRefusal = frame.type === 'end' && frame.sequence === 0 && !this.#isOpen;
    if (!isRefusal) {
      if (frame.sequence <= this.#received) return;
      if (frame.sequence > this.#received + 1) throw this.#gap(frame.sequence - 1);
      this.#received = frame.sequence;
    }
    if (frame.type === 'accept') this.#begin(frame.windowBytes);
    else if (frame.type === 'end') this.#onPeerEnd(frame.end, frame.result);
    else this.#add(frame);
  }

  #add(frame: Extract<Frame, { type: 'bytes' }>): void {
    const channel = this.#incoming.get(frame.channel);
    if (!channel)
      throw new TroupeError('BAD_REQUEST', `this stream does not accept data on channel ${frame.channel}`);
    channel.add(frame.bytes, frame.isLast);
  }

  #gap(upTo: number): TroupeError {
    const missing = `${this.#received + 1} to ${upTo}`;
    return broken(`messages ${missing} from ${this.#settings.peer} did not arrive`);
  }

  #begin(windowBytes: number): void {
    if (this.#isOpen) return;
    this.#isOpen = true;
    for (const channel of this.#outgoing.values()) channel.open(windowBytes);
    this.#onOpen();
  }

  #onPeerEnd(end: string, result: unknown): void {
    this.#finish(end === 'ok' ? undefined : failureOf(end), result);
  }

  #finish(failure: TroupeError | undefined, result: unknown): void {
    if (this.signal.aborted) return;
    this.#timer.current?.cancel();
    for (const channel of this.#incoming.values()) channel.finish(failure);
    for (const channel of this.#outgoing.values()) channel.finish(failure);
    if (failure) this.#reject(failure);
    else this.#resolve(result);
    this.#closed.abort(ABORTED);
  }

  /** Periodically sends a keepalive, and fails the stream if the peer has been silent for too long. */
  #scheduleKeepAlive(): void {
    const { clock, limits, peer } = this.#settings;
    this.#timer.current = clock.after(limits.keepAliveMs, () => {
      const silentMs = clock.monotonic() - this.#lastReceivedAt;
      const timeoutMs = this.#isOpen ? limits.silenceMs : limits.openMs;
      if (silentMs >= timeoutMs) {
        const text = `${peer} stopped responding: no message for ${Math.round(silentMs)} ms`;
        this.fail(this.#isOpen ? broken(text) : new TroupeError('TIMEOUT', text));
      } else {
        this.#publish({ type: 'alive', last: this.#sent });
        this.#scheduleKeepAlive();
      }
    });
  }

  #sendSequenced(frame: Extract<Frame, { sequence: number }>): void {
    if (this.signal.aborted) return;
    // Before the rendezvous, the only such frame is a rejection, which has no sequence number.
    if (this.#hasRendezvous) this.#sent += 1;
    this.#publish({ ...frame, sequence: this.#sent });
  }

  #publish(frame: Frame): void {
    if (this.signal.aborted) return;
    const { data, headers } = toMessage(frame);
    streamTraffic.publish(data.length);
    this.#settings.bus.publish(
      this.#target,
      data,
      this.#handshakeHeaders ? { ...headers, ...this.#handshakeHeaders } : headers,
    );
  }
}

/** Parses the error with which the peer ended the stream. */
function failureOf(end: string): TroupeError {
  let status: unknown;
  try {
    status = JSON.parse(end);
  } catch {
    // Not JSON: the text itself is the reason.
  }
  return isStatus(status) ? fromStatus(status) : new TroupeError('INTERNAL', end);
}

function broken(text: string): TroupeError {
  return new TroupeError('STREAM_BROKEN', text);
}
