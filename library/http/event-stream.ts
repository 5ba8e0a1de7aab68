// The body of a response with server-sent events, which carries one channel or, for a page, several. It asks a channel
// for a message only when the reader has taken the last one, so each channel decides what waits for a slow reader.
import type { Clock, Timer } from '../../messaging/ports.ts';
import { ABORTED } from '../../messaging/shared-abort.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { KEEP_ALIVE_MS } from '../../schemas/custom/public-snapshot.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { HEADERS } from './responses.ts';

/** A comment. The delay applies to `EventSource`, whose default is several seconds. */
const KEEP_ALIVE = ':\nretry: 500\n\n';
/** A stream takes no channel while this many have ended without their last messages being read. */
const MAX_UNREAD_CHANNELS = 100;

export const READER_LIMITS = {
  /** The time that a reader has for the rest of a stream that has ended. */
  lastReadMs: 20_000,
};

/** A reader does not follow virtual time, and the wait for it must not keep the process alive. */
export function afterLastRead(drop: () => void): Timer {
  return systemClock({ background: true }).after(READER_LIMITS.lastReadMs, drop);
}

/** The bodies of all event streams. */
export const eventBodies = new WeakSet<ReadableStream>();

const encoder = new TextEncoder();

/** What a channel uses of its stream. */
export interface Outlet {
  /** Aborted when the channel ends. */
  readonly signal: AbortSignal;
  /** Says that the channel may have a message. */
  wake(): void;
  /** The messages that the channel still has are delivered. */
  end(): void;
}

export interface Channel {
  /** The next messages, each with its empty line. */
  take(): readonly string[];
}

interface Slot {
  readonly ended: AbortController;
  /** Undefined while it opens. */
  channel?: Channel;
  hasStarted?: boolean;
}

export interface StreamOptions {
  readonly clock: Clock;
  /** Set if the stream is shared. */
  readonly address: string | undefined;
  /** Rejects if this replica would miss changes. */
  readonly confirm: () => Promise<void>;
  /** Called once, when the last channel has ended. */
  readonly onEnd: () => void;
  /** The stream is in this set from its end until its reader has taken the rest, or is dropped. */
  readonly unread: Set<EventStream>;
}

export class EventStream {
  readonly #options: StreamOptions;
  readonly #slots = new Map<number, Slot>();
  /** The channels that may have a message, in the order of their turns. */
  readonly #due = new Set<number>();
  #running = 0;
  #isEnded = false;
  /** A message of the stream itself. */
  #own = '';
  #wake = () => {};
  #timer: Timer | undefined;
  /** Set from the first read until the body is closed. */
  #body: ReadableStreamDefaultController<Uint8Array> | undefined;

  constructor(options: StreamOptions) {
    this.#options = options;
    if (options.address) this.#own = `event: open\ndata: "${options.address}"\n\n`;
  }

  accepts(id: number): boolean {
    return !this.#isEnded && !this.#slots.has(id) && this.#slots.size - this.#running < MAX_UNREAD_CHANNELS;
  }

  /** Rejects as `open` does, and the reader then gets nothing of the channel. */
  async add(id: number, open: (outlet: Outlet) => Promise<Channel>): Promise<void> {
    const slot: Slot = { ended: new AbortController() };
    const { signal } = slot.ended;
    const end = () => slot.ended.abort(ABORTED);
    const wake = () => {
      if (slot.channel && this.#slots.get(id) === slot) this.#due.add(id);
      this.#wake();
    };
    this.#slots.set(id, slot);
    this.#running += 1;
    signal.addEventListener('abort', () => {
      if (--this.#running === 0) this.#finish();
      wake();
    });
    try {
      slot.channel = await open({ signal, wake, end });
      wake();
    } catch (error) {
      this.#slots.delete(id);
      end();
      throw error;
    }
  }

  leave(id: number): void {
    this.#slots.get(id)?.ended.abort(ABORTED);
  }

  end(): void {
    for (const id of [...this.#slots.keys()]) this.leave(id);
  }

  /** Fails the body of a stream that has ended. A server then closes its connection, also while a write waits. */
  dropReader(): void {
    this.#body?.error(new TroupeError('TIMEOUT', 'the reader of an event stream has stalled'));
    this.#release();
  }

  /** Call it once, after the first channel has opened. */
  response(): Response {
    this.#keepAlive();
    const cancel = () => {
      this.#release();
      this.end();
    };
    const body = new ReadableStream<Uint8Array>(
      { pull: this.#pull.bind(this), cancel },
      { highWaterMark: 0 },
    );
    eventBodies.add(body);
    // The last two keep compressing middleware and nginx from holding messages back.
    const headers = {
      ...HEADERS,
      'content-type': 'text/event-stream',
      'cache-control': 'no-store, no-transform',
      'x-accel-buffering': 'no',
    };
    return new Response(body, { headers });
  }

  #finish(): void {
    this.#isEnded = true;
    this.#timer?.cancel();
    this.#options.onEnd();
    this.#limitLastRead();
  }

  #limitLastRead(): void {
    const { unread } = this.#options;
    if (!this.#isEnded || !this.#body || unread.has(this)) return;
    unread.add(this);
    this.#timer = afterLastRead(() => this.dropReader());
  }

  #release(): void {
    this.#body = undefined;
    this.#timer?.cancel();
    this.#options.unread.delete(this);
  }

  async #pull(controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> {
    this.#body = controller;
    this.#limitLastRead();
    let text = this.#next();
    while (!text && !this.#isEnded) {
      await new Promise<void>((wake) => (this.#wake = wake));
      text = this.#next();
    }
    // After a cancellation, the stream ignores the error that these calls throw.
    if (text) return controller.enqueue(encoder.encode(text));
    this.#release();
    controller.close();
  }

  #next(): string {
    const own = this.#own;
    this.#own = '';
    if (own) return own;
    for (const id of this.#due) {
      this.#due.delete(id);
      const messages = this.#messagesOf(id, this.#slots.get(id)!);
      const label = this.#options.address ? `channel: ${id}\n` : '';
      if (messages.length > 0) return label + messages.join(label);
    }
    return '';
  }

  #messagesOf(id: number, slot: Slot): readonly string[] {
    const messages = slot.channel!.take();
    if (messages.length > 0 || !slot.hasStarted) {
      slot.hasStarted = true;
      this.#due.add(id);
      // A reader that resumes learns that it has missed nothing.
      return messages.length > 0 ? messages : [KEEP_ALIVE];
    }
    if (!slot.ended.signal.aborted) return [];
    this.#slots.delete(id);
    this.#due.delete(id);
    return this.#options.address ? ['event: end\n\n'] : [];
  }

  #keepAlive(): void {
    if (this.#isEnded) return;
    const confirmed = () => {
      if (!this.#isEnded && this.#due.size === 0) this.#own ||= KEEP_ALIVE;
      this.#wake();
      this.#keepAlive();
    };
    const { clock, confirm } = this.#options;
    this.#timer = clock.after(KEEP_ALIVE_MS, () => void confirm().then(confirmed, () => this.end()));
  }
}
