// Accepts stream requests: limits the open streams of each kind, ignores duplicate requests, and ends each stream with
// its handler's result or error.
import type { Bus, Clock, Message, Random } from '../../../../messaging/ports.ts';
import {
  acceptStream,
  type ByteStream,
  STREAM_CHANNELS,
  type StreamLimits,
  type StreamVerb,
} from '../../../../messaging/stream/index.ts';
import { TroupeError } from '../../../../schemas/errors.ts';

export interface DeskOptions {
  readonly bus: Bus;
  readonly clock: Clock;
  readonly random: Random;
  readonly node: string;
  /** Aborted when the agent stops. */
  readonly signal: AbortSignal;
  readonly limits: { readonly stream: Partial<StreamLimits> };
}

export interface Counter {
  /** Names the kind of stream in errors, such as `log streams`. */
  readonly what: string;
  /** Maximum open streams of this kind. */
  readonly most: number;
  readonly verb: StreamVerb;
}

/** Number of recent requests that are kept to detect duplicates. */
const REMEMBERED = 4_096;

export class StreamDesk {
  private readonly options: DeskOptions;
  private readonly open = new Map<string, number>();
  private readonly known = new Set<string>();

  constructor(options: DeskOptions) {
    this.options = options;
  }

  /** Serves a request. `serve` must call `accept`, and its result becomes the stream's result. Never throws. */
  serve(message: Message, counter: Counter, serve: (stream: ByteStream) => Promise<unknown>): void {
    const { bus, clock, random, node, signal, limits } = this.options;
    const { what, most, verb } = counter;
    const { up: incoming, down: outgoing } = STREAM_CHANNELS[verb];
    if (!message.reply || this.isKnown(message.reply)) return;
    const meeting = { node, token: random.token(22) };
    const settings = {
      bus,
      clock,
      peer: 'the client',
      incoming,
      outgoing,
      limits: limits.stream,
      signal,
      meeting,
    };
    const stream = acceptStream(message, settings);
    if (!stream) return;
    const open = this.open.get(what) ?? 0;
    if (open >= most) {
      stream.fail(new TroupeError('TOO_MANY_REQUESTS', `node "${node}" has too many ${what} open`));
      return;
    }
    this.open.set(what, open + 1);
    serve(stream)
      .then((result) => stream.end(result))
      .catch((error: unknown) => stream.fail(error))
      .finally(() => this.open.set(what, this.open.get(what)! - 1));
  }

  private isKnown(reply: string): boolean {
    if (this.known.has(reply)) return true;
    this.known.add(reply);
    if (this.known.size > REMEMBERED) {
      const [oldest] = this.known;
      this.known.delete(oldest!);
    }
    return false;
  }
}
