// Messages that wait outside their actor's mailbox, so that they block no other sender. Nothing about them is stored:
// a sender repeats its request, also to the next owner.
//
// This class has the bound, the timeout and the closing. Its user decides what a message waits for. Messages are kept
// in their order of arrival, and are answered in that order when several end at once.

import type { Clock, Timer } from '../../messaging/ports.ts';
import type { TroupeError } from '../../schemas/errors.ts';
import type { ActorMessage, ActorReply } from './message.ts';

/** The time for a reply to reach its sender before that stops waiting. */
export const REPLY_MS = 250;
const MAX_BYTES = 16 * 1024 * 1024;

export interface HoldOptions<Message, Note> {
  readonly clock: Clock;
  readonly limits: { readonly messages: number; readonly bytes?: number };
  /** Answers a message whose time is up, which is no longer held. */
  readonly onTimeout?: (message: Message, note: Note) => void;
}

/** A note is what the user keeps with each message. */
export class HeldMessages<Message extends ActorMessage = ActorMessage, Note = void> {
  private readonly options: HoldOptions<Message, Note>;
  private readonly held = new Map<Message, { readonly note: Note; readonly timer: Timer | undefined }>();
  private bytes = 0;

  constructor(options: HoldOptions<Message, Note>) {
    this.options = options;
  }

  get size(): number {
    return this.held.size;
  }

  hasRoomFor({ sizeBytes = 0 }: Message): boolean {
    const { messages, bytes = MAX_BYTES } = this.options.limits;
    return this.held.size < messages && this.bytes + sizeBytes <= bytes;
  }

  /** Check {@link hasRoomFor} first. Without `forMs`, the message stays until it is taken. */
  hold(message: Message, note: Note, forMs?: number): void {
    const { clock, onTimeout } = this.options;
    if (this.held.has(message)) this.take(message);
    const timer =
      forMs === undefined
        ? undefined
        : clock.after(forMs, () => {
            this.take(message);
            onTimeout?.(message, note);
          });
    this.held.set(message, { note, timer });
    this.bytes += message.sizeBytes ?? 0;
  }

  /** Stops holding the message, without a reply. */
  take(message: Message): void {
    this.held.get(message)?.timer?.cancel();
    if (this.held.delete(message)) this.bytes -= message.sizeBytes ?? 0;
  }

  answer(message: Message, reply: ActorReply): void {
    this.take(message);
    message.answer(reply);
  }

  /** Oldest first. A message may be taken during the iteration. */
  visit(visitor: (message: Message, note: Note) => void): void {
    for (const [message, { note }] of this.held) visitor(message, note);
  }

  /** Like {@link visit}, without the notes. */
  messages(): Iterable<Message> {
    return this.held.keys();
  }

  /** Answers every message with this error. */
  close(error: () => TroupeError): void {
    for (const message of this.held.keys()) this.answer(message, { ok: false, error: error() });
  }
}
