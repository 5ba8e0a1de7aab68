// How the two ends of a stream come to be: one opens it with a request, the other accepts that request. Whoever
// stands between them, such as the door, passes the request on with its reply subject and hears nothing more.
//
// A node may answer only a little, and only soon, on the reply subject of a request, and may not listen to anybody's
// inbox. So the two sides meet: the accepting side greets with a name, below which it has a subject to be spoken to
// on and one to speak on; the opening side listens to the one, speaks on the other, and only then comes what must
// arrive in order. Each repeats itself until it hears the other. Whoever asks without Troupe's client, such as `nats
// req`, gets everything on the reply subject, for as long as its node may answer there.
import { TroupeError } from '../../schemas/errors.ts';
import { HEADER } from '../envelope.ts';
import type { Bus, Clock, Headers, Message, Subscription } from '../ports.ts';
import { meetingOf, meetingText } from '../subjects.ts';
import { toMessage } from './frame.ts';
import { STREAM_LIMITS, type StreamLimits } from './limits.ts';
import { ByteStream } from './stream.ts';

/** In an opening: this side will come to a meeting. */
export const WANTED = 'meet';

export interface OpenOptions {
  readonly bus: Bus;
  readonly clock: Clock;
  readonly subject: string;
  readonly data: Uint8Array;
  readonly headers?: Headers;
  /** Channels the other side sends in, and those this side does. */
  readonly incoming: readonly string[];
  readonly outgoing: readonly string[];
  /** How the other side is called in errors. */
  readonly peer: string;
  readonly limits?: Partial<StreamLimits>;
  /** Leaves the stream. */
  readonly signal?: AbortSignal;
}

/**
 * Opens a stream; resolves when the other side is ready. Errors: what it refuses with; `UNAVAILABLE` when nobody
 * listens, `TIMEOUT` when nobody answers.
 */
export async function openStream(options: OpenOptions): Promise<ByteStream> {
  const { bus, clock, subject, data, peer, incoming, outgoing, signal } = options;
  if (signal?.aborted) throw new TroupeError('UNAVAILABLE', 'the stream was abandoned before it opened');
  if (bus.status !== 'connected') throw new TroupeError('UNAVAILABLE', 'there is no connection to NATS');
  const limits = { ...STREAM_LIMITS, ...options.limits };
  const headers = {
    ...options.headers,
    [HEADER.window]: String(limits.windowBytes),
    [HEADER.meeting]: WANTED,
  };
  let opposite: Subscription | undefined;
  const hear = (message: Message) => {
    const meeting = meetingOf(subject, message.headers[HEADER.meeting]);
    if (meeting && stream.signal.aborted) return turnAway(bus, meeting.up, close);
    if (meeting) {
      opposite ??= bus.subscribe(meeting.down, (frame) => stream.take(frame));
      stream.meet(meeting.up);
      stream.greet();
    }
    stream.take(message);
  };
  const channel = bus.channel(subject, data, headers, hear, (error) => stream.lost(error));
  const stream = new ByteStream({
    bus,
    clock,
    limits,
    target: `${channel.reply}.in`,
    incoming,
    outgoing,
    peer,
  });
  let stopWaiting = () => {};
  const close = () => {
    stopWaiting();
    channel.close();
  };
  let isLeft = false;
  const leave = () => {
    isLeft = true;
    stream.leave();
  };
  signal?.addEventListener('abort', leave);
  stream.signal.addEventListener('abort', () => {
    signal?.removeEventListener('abort', leave);
    opposite?.unsubscribe();
    if (!isLeft || opposite || stream.isOpen || bus.status !== 'connected') return close();
    // Left before the other side was met: it is told when it greets, should it ever.
    const timer = clock.after(limits.openMs, close);
    const stopStatus = bus.onStatus(close);
    stopWaiting = () => {
      timer.cancel();
      stopStatus();
    };
  });
  channel.send();
  await stream.opened;
  return stream;
}

/** The other side has come when nobody waits for it any more. */
function turnAway(bus: Bus, up: string, close: () => void): void {
  const { data, headers } = toMessage({ type: 'end', sequence: 1, end: 'ok', result: undefined });
  bus.publish(up, data, headers);
  close();
}

export interface AcceptOptions extends Omit<OpenOptions, 'subject' | 'data' | 'headers'> {
  /** Names a place where this side may be spoken to and speak; absent: `<reply>.in` and the reply subject. */
  readonly meeting?: { readonly node: string; readonly token: string };
}

/**
 * The other end, for a request that wants a stream. Call {@link ByteStream.accept} when ready, or
 * {@link ByteStream.fail} to refuse. Undefined when the request has no reply subject.
 */
export function acceptStream(message: Message, options: AcceptOptions): ByteStream | undefined {
  const { bus, clock, incoming, outgoing, peer, signal, meeting: own } = options;
  const { reply, headers } = message;
  if (reply === undefined) return undefined;
  const text = own && meetingText(own.node, own.token);
  const meeting = meetingOf(message.subject, text);
  const limits = { ...STREAM_LIMITS, ...options.limits };
  const asked = Number(headers[HEADER.window] ?? Number.NaN);
  // What is under way costs this side too, whatever the other one says that it can take.
  const mostBytes = Math.max(limits.windowBytes, STREAM_LIMITS.windowBytes);
  const windowBytes = Number.isSafeInteger(asked) && asked > 0 ? Math.min(asked, mostBytes) : mostBytes;
  const isWanted = meeting !== undefined && headers[HEADER.meeting] === WANTED;
  const greeting = isWanted ? { [HEADER.meeting]: text! } : undefined;
  const settings = { bus, clock, limits, target: reply, greeting, incoming, outgoing, peer, windowBytes };
  const stream = new ByteStream(settings);
  const inbox = bus.subscribe(meeting?.up ?? `${reply}.in`, (frame) => {
    if (isWanted) stream.meet(meeting.down);
    stream.take(frame);
  });
  if (isWanted) stream.greet();
  const stopStatus = bus.onStatus((status) => {
    if (status !== 'connected') stream.lost(new TroupeError('UNAVAILABLE', 'there is no connection to NATS'));
  });
  const stop = () => stream.fail(new TroupeError('UNAVAILABLE', 'the peer is shutting down'));
  signal?.addEventListener('abort', stop);
  stream.signal.addEventListener('abort', () => {
    inbox.unsubscribe();
    stopStatus();
    signal?.removeEventListener('abort', stop);
  });
  return stream;
}
