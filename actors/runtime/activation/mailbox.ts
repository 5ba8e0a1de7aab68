// The bounded FIFO queue of one actor's messages. A full mailbox rejects new messages.

import { TroupeError } from '../../../schemas/errors.ts';
import type { ActorMessage } from '../message.ts';

const MAX_MAILBOX_BYTES = 16 * 1024 * 1024;

export class Mailbox {
  private readonly limit: number;
  private queue: ActorMessage[] = [];
  private bytes = 0;

  constructor(limit: number) {
    this.limit = limit;
  }

  get depth(): number {
    return this.queue.length;
  }

  hasRoomFor({ sizeBytes = 0 }: ActorMessage): boolean {
    return this.queue.length < this.limit && this.bytes + sizeBytes <= MAX_MAILBOX_BYTES;
  }

  /** Queues the message, or rejects it with TOO_MANY_REQUESTS. */
  push(message: ActorMessage): boolean {
    if (!this.hasRoomFor(message)) {
      const text = `the mailbox is full (${this.depth} messages queued)`;
      message.answer({ ok: false, error: new TroupeError('TOO_MANY_REQUESTS', text) });
      return false;
    }
    this.queue.push(message);
    this.bytes += message.sizeBytes ?? 0;
    return true;
  }

  peek(): ActorMessage | undefined {
    return this.queue[0];
  }

  /** Returns messages to the queue, by default to its front. They were admitted before, so the limits do not apply. */
  putBack(messages: readonly ActorMessage[], position = 0): void {
    this.queue.splice(position, 0, ...messages);
    for (const { sizeBytes = 0 } of messages) this.bytes += sizeBytes;
  }

  shift(): ActorMessage | undefined {
    const message = this.queue.shift();
    this.bytes -= message?.sizeBytes ?? 0;
    return message;
  }

  /** Removes and returns all queued messages, in order. */
  takeAll(): ActorMessage[] {
    const all = this.queue;
    this.queue = [];
    this.bytes = 0;
    return all;
  }
}
