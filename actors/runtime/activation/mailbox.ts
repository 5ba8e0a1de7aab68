// The bounded FIFO queue of one actor's messages. A full mailbox rejects new messages.

import type { AnyEventObject } from 'xstate';
import type { Headers } from '../../../messaging/ports.ts';
import type { Identity } from '../../../messaging/session.ts';
import { RESERVED_EVENT } from '../../../messaging/user-event.ts';
import { ADMINISTRATOR, type UserInfo } from '../../../schemas/access/user.ts';
import { TroupeError } from '../../../schemas/errors.ts';

/** The reply to the sender. It is sent once, after the commit. */
export type ActorReply =
  | { readonly ok: true; readonly value: unknown; readonly headers?: Headers }
  | { readonly ok: false; readonly error: TroupeError };

export interface ActorMessage {
  readonly event: AnyEventObject;
  /** Identifies the message. A retry has the same ID. */
  readonly id: string;
  /** Set for a request that must be applied at most once, however many copies arrive. */
  readonly identity?: Identity;
  readonly from?: string;
  /** The requesting user. Absent for controllers, nodes and unrestricted NATS clients. */
  readonly user?: UserInfo;
  /** The sender's revision. A lower one than already seen from this sender is rejected. */
  readonly fence?: number;
  readonly traceparent?: string;
  /** Restricts the message to the object with this uid. Default: any object with the name. */
  readonly uid?: string;
  /** For the result of an entry effect: aborted when its state is left, so that the result is ignored. */
  readonly signal?: AbortSignal;
  /** The time at which the sender stops waiting for the reply, on this host's monotonic clock. */
  readonly untilMs?: number;
  readonly options?: Readonly<Record<string, unknown>>;
  /** The size on the bus. Absent for messages from this host, which limits the bytes of API requests itself. */
  readonly sizeBytes?: number;
  /** The event comes from the kind's own `observe`, not from the wire. */
  readonly isObserved?: boolean;
  answer(answer: ActorReply): void;
}

/** The user who sent this API request. Undefined for controllers and nodes. */
export function usernameOf({ user, from }: ActorMessage): string | undefined {
  return user?.username ?? (from === 'api' ? ADMINISTRATOR.username : undefined);
}

/** True for an event that a client, another actor or a subscription sent to the machine. */
export function isUserEvent({ event, uid, isObserved }: ActorMessage): boolean {
  return uid === undefined && !isObserved && !RESERVED_EVENT.test(event.type);
}

const MAX_BYTES = 16 * 1024 * 1024;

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

  /** Queues the message, or rejects it with TOO_MANY_REQUESTS. */
  push(message: ActorMessage): boolean {
    if (this.queue.length >= this.limit || this.bytes + (message.sizeBytes ?? 0) > MAX_BYTES) {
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

  /** Returns messages to the front of the queue. They were admitted before, so the limits do not apply. */
  putBack(messages: readonly ActorMessage[]): void {
    this.queue.unshift(...messages);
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
