// Collects the sends of one run of a handler or a mutation. A result that its commit refuses would leave the actor
// stuck, so the limits are checked here, where they fail only the call. Pure.

import { type ActorId, idOfKey } from '../../../messaging/identity.ts';
import { taggedJson, withValues } from '../../../schemas/custom/tagged-values.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { ActorRecord } from '../../runtime/index.ts';
import type { HandlerSend, TimerChange } from '../record/stored-call.ts';
import { bytesOf, SendBudget } from '../record/stored-outbox.ts';
import { toJson } from '../xstate/json.ts';
import { type EarlierCalls, withoutEarlierCalls } from './earlier-calls.ts';
import { eventMessage } from './targets.ts';

/** Each commit stores all timers and delayed sends of its actor. */
const MAX_DELAYED_BYTES = 128 * 1024;
/** What a stored timer has besides its ID and its event. */
const TIMER_BYTES = 64;

export class CallSends {
  /** Set once the run has reached a limit: the error of each further send. */
  sendLimit: unknown;
  private readonly sender: ActorId;
  private readonly sends: HandlerSend[] = [];
  private readonly budget = new SendBudget();
  private delayedBytes = 0;

  constructor(sender: ActorId) {
    this.sender = sender;
  }

  /** Errors: `TOO_LARGE`, which `end` repeats. */
  send({ to, event, delayMs }: HandlerSend): void {
    const message = eventMessage(to, event, this.sender);
    const { namespace, name } = idOfKey(message.to);
    const copy = withValues(message.event);
    toJson(copy, 'the event', () => {});
    const send = { to: { ...to, address: { namespace, name } }, event: copy, delayMs };
    try {
      this.budget.add(message);
      if (delayMs !== undefined) this.delayedBytes += bytesOf(taggedJson(send)) + 1;
      checkDelayedBytes(this.delayedBytes);
    } catch (error) {
      this.sendLimit = error;
      throw error;
    }
    this.sends.push(send);
  }

  /** A timer that is due counts until its call starts. Errors: `TOO_LARGE`. */
  checkTimers(record: ActorRecord | undefined, changes: readonly TimerChange[]): void {
    if (!changes.some(({ event }) => event)) return;
    const { machine, deferred = [] } = record?.actor ?? {};
    const events = new Map<string, unknown>();
    for (const [deadline, { id = deadline, event }] of Object.entries(machine?.timers ?? {}))
      events.set(id, event);
    for (const { timer, event } of deferred) if (timer) events.set(timer, event);
    for (const { id, event } of changes) {
      if (event) events.set(id, taggedJson(event));
      else events.delete(id);
    }
    checkDelayedBytes(this.delayedBytes + bytesOf([...events]) + events.size * TIMER_BYTES);
  }

  /** Returns the sends, if there are any. Errors: `TOO_LARGE`, `CONFLICT`. */
  end(record: ActorRecord | undefined, earlier?: EarlierCalls): readonly HandlerSend[] | undefined {
    // A function that has caught the error must not commit only a part of its sends.
    if (this.sendLimit) throw this.sendLimit;
    // The last send has no comma after it.
    if (this.delayedBytes > 0)
      checkDelayedBytes(bytesOf([record?.actor.machine?.timers, []]) + this.delayedBytes - 1);
    if (this.sends.length === 0) return undefined;
    return earlier ? withoutEarlierCalls(this.sends, this.sender, earlier) : this.sends;
  }
}

function checkDelayedBytes(bytes: number): void {
  if (bytes <= MAX_DELAYED_BYTES) return;
  const text = `the delayed sends of one actor may have at most ${MAX_DELAYED_BYTES} bytes, with its timers`;
  throw new TroupeError('TOO_LARGE', text);
}
