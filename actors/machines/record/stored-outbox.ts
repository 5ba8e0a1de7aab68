// The outbox of an actor: the part of its record that holds the messages that it has committed and not yet delivered.
// Pure.

import type { ActorAddress } from '../../../messaging/actor-address.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';
import type { Call, NewMessage, OutboxMessage, StoredOutbox } from '../../runtime/index.ts';
import { fateOf } from './fate.ts';

/** A reply to another actor is stored in the records of both. */
export const MAX_REPLY_BYTES = 16 * 1024;

/** An actor of a user's kind. An address without a namespace is in that of the sender. */
export interface Target {
  /** Without `hasOpaqueIds`, a release before 0.12 has stored the target, and a string can be `namespace/ID`. */
  readonly kind: Pick<Kind, 'plural' | 'namespaced'> & { readonly hasOpaqueIds?: true };
  readonly address: ActorAddress;
  /** The sender's method that gets a refusal. It is here so that the timer of a delayed send stores it. */
  readonly onRefused?: string;
}

/** The size of an outbox at which events from clients and timers are refused. */
export const MAX_MESSAGES = 1_000;
const MAX_OUTBOX_BYTES = 256 * 1024;
export const OUTBOX_LIMITS = `${MAX_MESSAGES} messages and ${MAX_OUTBOX_BYTES} bytes`;
export const TOO_MANY_MESSAGES = `an actor may send at most ${OUTBOX_LIMITS} at once`;
/** Events from actors are refused at this multiple, so that actors that answer each other can still drain. */
export const ACTOR_HEADROOM = 2;
export const CAUSE_LENGTH = 14;
/** The cause of a message does not count towards the limit. */
const CAUSE_BYTES = ',"cause":""'.length + CAUSE_LENGTH;

/** Messages of one lane are delivered in order: those to one actor, to one stream, or to core NATS subjects. */
export function laneOf(message: NewMessage): string {
  // A dead letter that waits for its caller holds up nothing.
  if ('to' in message && message.failure && fateOf(message.failure) === 'awaited') return message.failure.id;
  return 'to' in message ? message.to : `>${message.stream ?? ''}`;
}

export function callOf(message: NewMessage): Call | undefined {
  return 'to' in message ? message.call : undefined;
}

/** True for a message that is not sent, but becomes a dead letter. */
export function isLetter(message: NewMessage): boolean {
  return 'to' in message && message.failure !== undefined;
}

/** True for an event to an actor that no caller waits for. */
export function isPlainEvent(message: NewMessage): boolean {
  return 'to' in message && !message.call && !message.failure;
}

export function callId({ run, name, index }: Call): string {
  return `${run} ${name} ${index}`;
}

export function withMessages(outbox: StoredOutbox | undefined, added: readonly NewMessage[]): StoredOutbox {
  const { sequence = 0, messages = [] } = outbox ?? {};
  const numbered = added.map((message, index) => ({ ...message, sequence: sequence + index + 1 }));
  return { ...outbox, sequence: sequence + added.length, messages: [...messages, ...numbered] };
}

export function bytesOf(value: unknown): number {
  return Buffer.byteLength(JSON.stringify(value) ?? '');
}

/** Measures an outbox without its calls, as messages are added to it. */
export class OutboxSize {
  bytes: number;
  private count: number;
  private messages: number;
  private causes = 0;

  constructor({ messages = [], unreleased = {} }: Partial<StoredOutbox> = {}) {
    this.messages = messages.length;
    this.count = messages.length + Object.keys(unreleased).length;
    this.bytes = bytesOf([messages, unreleased]);
    for (const message of messages) if ('to' in message && message.cause) this.causes += 1;
  }

  add(message: OutboxMessage): void {
    this.count += 1;
    // The first message has no comma before it.
    this.bytes += bytesOf(message) + Math.sign(this.messages++);
    if ('to' in message && message.cause) this.causes += 1;
  }

  /** True if it is within this multiple of its limits. */
  fits(multiple: number): boolean {
    const bytes = this.bytes - this.causes * CAUSE_BYTES;
    return this.count <= multiple * MAX_MESSAGES && bytes <= multiple * MAX_OUTBOX_BYTES;
  }
}

export function fits(outbox: StoredOutbox, multiple: number): boolean {
  return new OutboxSize(outbox).fits(multiple);
}

/** True if it has no room for a small message from a client's event. */
export function isFull(outbox: StoredOutbox): boolean {
  return !fits(withMessages(outbox, [{ subject: '', data: ' '.repeat(1_024) }]), 1);
}

/** Measures the messages of one step or handler as they come. */
export class SendBudget {
  private readonly size = new OutboxSize();
  private sequence = 0;

  /** Errors: `TOO_LARGE` once the messages would not fit in an empty outbox. */
  add(message: NewMessage): void {
    this.size.add({ ...message, sequence: ++this.sequence });
    if (!this.size.fits(1)) throw new TroupeError('TOO_LARGE', TOO_MANY_MESSAGES);
  }
}

/** Errors: `TOO_LARGE` if the message would not fit in an empty outbox. */
export function checkMessageFits(message: NewMessage): void {
  new SendBudget().add(message);
}
