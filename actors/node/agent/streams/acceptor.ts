// Accepts stream requests: limits the open streams of each kind, ignores duplicate requests, and ends each stream with
// its handler's result or error.
import type { Bus, Clock, Message, Random } from '../../../../messaging/ports.ts';
import {
  acceptStream,
  type ByteStream,
  FORWARD_LIMITS,
  STREAM_CHANNELS,
  type StreamLimits,
  type StreamVerb,
} from '../../../../messaging/stream/index.ts';
import { TroupeError } from '../../../../schemas/errors.ts';

export interface StreamAcceptorOptions {
  readonly bus: Bus;
  readonly clock: Clock;
  readonly random: Random;
  readonly node: string;
  /** Aborted when the agent stops. */
  readonly signal: AbortSignal;
  readonly limits: { readonly stream: Partial<StreamLimits> };
}

export interface StreamQuota {
  /** Names the kind of stream in errors, such as `log streams`. */
  readonly what: string;
  /** Maximum open streams of this kind. */
  readonly maxOpen: number;
  readonly verb: StreamVerb;
  /** The UID of the pod whose share the stream may use. */
  readonly pod?: string;
}

/** A pod can have this many streams of a kind even if the node is at its maximum, so that no pod locks out another. */
const POD_SHARE = 4;
/** Number of recent requests that are kept to detect duplicates. */
const MAX_RECENT_REQUESTS = 4_096;

export class StreamAcceptor {
  private readonly options: StreamAcceptorOptions;
  private readonly openCounts = new Map<string, number>();
  private readonly recent = new Set<string>();

  constructor(options: StreamAcceptorOptions) {
    this.options = options;
  }

  /** Serves a request. `serve` must call `accept`, and its result becomes the stream's result. Never throws. */
  serve(message: Message, quota: StreamQuota, serve: (stream: ByteStream) => Promise<unknown>): void {
    const { bus, clock, random, node, signal, limits } = this.options;
    const { what, maxOpen, verb, pod } = quota;
    const { up: incoming, down: outgoing } = STREAM_CHANNELS[verb];
    if (!message.reply || this.isDuplicate(message.reply)) return;
    const rendezvous = { node, token: random.token(22) };
    const settings = {
      bus,
      clock,
      peer: 'the client',
      incoming,
      outgoing,
      limits: verb === 'portforward' ? { ...FORWARD_LIMITS, ...limits.stream } : limits.stream,
      signal,
      rendezvous,
    };
    const stream = acceptStream(message, settings);
    if (!stream) return;
    const limitsByKey = new Map([[what, maxOpen]]);
    if (pod !== undefined) limitsByKey.set(`${what}/${pod}`, Math.min(POD_SHARE, maxOpen));
    if ([...limitsByKey].every(([key, max]) => (this.openCounts.get(key) ?? 0) >= max)) {
      stream.fail(new TroupeError('TOO_MANY_REQUESTS', `node "${node}" has too many ${what} open`));
      return;
    }
    this.count(limitsByKey.keys(), 1);
    serve(stream)
      .then((result) => stream.end(result))
      .catch((error: unknown) => stream.fail(error))
      .finally(() => this.count(limitsByKey.keys(), -1));
  }

  private count(keys: Iterable<string>, change: number): void {
    for (const key of keys) {
      const open = (this.openCounts.get(key) ?? 0) + change;
      if (open > 0) this.openCounts.set(key, open);
      else this.openCounts.delete(key);
    }
  }

  private isDuplicate(reply: string): boolean {
    if (this.recent.has(reply)) return true;
    this.recent.add(reply);
    if (this.recent.size > MAX_RECENT_REQUESTS) {
      const [oldest] = this.recent;
      this.recent.delete(oldest!);
    }
    return false;
  }
}
