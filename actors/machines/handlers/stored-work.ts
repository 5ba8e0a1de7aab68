// Lists the work in a record that will call a method of a kind from `defineHandlers`. Pure.

import { idOfKey } from '../../../messaging/identity.ts';
import type { ActorRecord } from '../../runtime/index.ts';
import { runningCallOf } from '../record/stored-call.ts';
import { outboxOf, ROOT, timerEventType } from '../record/stored-machine.ts';
import type { Target } from '../record/stored-outbox.ts';

export interface StoredWork {
  readonly method: string;
  /** For an error message, such as "a timer". */
  readonly sort: string;
  /** True if the sender waits for the result, so that a query can take the place of the method. */
  readonly isAwaited?: boolean;
}

const ON_REFUSED = 'the `onRefused` of a send';

/** The record can be of any user's kind. `plural` is that of the kind with the methods. */
export function* storedWorkFor(plural: string, key: string, record: ActorRecord): Iterable<StoredWork> {
  const { machine, deadlines, deferred = [] } = record.actor;
  const isOwn = idOfKey(key).plural === plural;
  for (const message of outboxOf(record)?.messages ?? []) {
    if (!('to' in message) || message.failure) continue;
    if (isOwn && message.onRefused) yield { method: message.onRefused, sort: ON_REFUSED };
    if (idOfKey(message.to).plural === plural)
      yield { method: message.event.type, sort: 'an undelivered message', isAwaited: !!message.wants };
  }
  if (outboxOf(record)?.isDeleted) return;
  for (const [deadline, { to }] of Object.entries(machine?.timers ?? {})) {
    if (!(deadline in deadlines)) continue;
    const method = timerEventType(machine, deadline);
    if (isOwn && to === ROOT) yield { method, sort: 'a timer' };
    const target = typeof to === 'object' ? (to.address as Partial<Target>) : {};
    if (target.kind?.plural === plural) yield { method, sort: 'a delayed send' };
    if (isOwn && target.onRefused) yield { method: target.onRefused, sort: ON_REFUSED };
  }
  const running = runningCallOf(record);
  for (const call of [running, ...deferred]) {
    const named = call?.notes?.onRefused;
    if (named && idOfKey(named.sender).plural === plural) yield { method: named.method, sort: ON_REFUSED };
  }
  if (!isOwn) return;
  for (const { event } of deferred) yield { method: event.type, sort: 'a waiting call' };
  if (running) yield { method: running.type, sort: 'a running call' };
}
