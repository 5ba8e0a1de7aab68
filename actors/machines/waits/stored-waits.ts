// Names what a user's actor waits for, as far as its record shows it. It needs no machine, so any host can tell. Pure.

import type { InspectedWait } from '../../../messaging/inspection.ts';
import { EDITED } from '../../../schemas/custom/failures.ts';
import { workName } from '../../../schemas/custom/work-names.ts';
import type { ActorRecord, StoredMachine } from '../../runtime/index.ts';
import { ATTEMPT_TIMEOUT } from '../invocations/retry.ts';
import { authorsNameOf } from '../invocations/work.ts';
import { isExpiry } from '../lifecycle/kernel-timers.ts';
import { runningCallOf } from '../record/stored-call.ts';
import { RECALL } from '../record/stored-deferred.ts';
import { MAX_WAITING_BYTES } from '../record/stored-log.ts';
import { digestIfIdle, outboxOf, timerEventType } from '../record/stored-machine.ts';
import { isFull, OUTBOX_LIMITS } from '../record/stored-outbox.ts';
import { RETRY_MACHINE } from '../xstate/invoke-identity.ts';

const BACK_OFF = `xstate.after.backOff.${RETRY_MACHINE}.waiting`;

/** `release` is the digest of the release that owns the actor, if that is known. */
export function storedWaits(record: ActorRecord, release: string | undefined): InspectedWait[] {
  const { isPaused, deferred = [], release: stored, deadlines } = record.actor;
  if (isPaused)
    return [{ reason: 'Paused', text: 'an operator has paused it; "troupe actor resume" continues it' }];
  const outbox = outboxOf(record);
  const waits: InspectedWait[] = [];
  const isOfOther =
    release !== undefined &&
    release !== stored?.digest &&
    !outbox?.isDeleted &&
    digestIfIdle(record) === undefined;
  if (isOfOther || EDITED in deadlines) {
    const cause = isOfOther ? 'another release has stored it' : 'it was edited';
    waits.push({ reason: 'Upgrade', text: `${cause}, and its work waits until a replica has upgraded it` });
  }
  if (outbox && isFull(outbox))
    waits.push({
      reason: 'OutboxFull',
      text: `its outbox is full (${OUTBOX_LIMITS}), so steps that send wait`,
    });
  const logBytes = outbox?.log?.tail.reduce((sum, { bytes }) => sum + bytes, 0) ?? 0;
  if (logBytes > MAX_WAITING_BYTES)
    waits.push({
      reason: 'LogFull',
      text: `its log has ${logBytes} bytes to write, so steps that append wait`,
    });
  if (deferred.length > 0) {
    const { type } = deferred[0]!.event;
    const text = `its state defers ${counted(deferred.length, 'event')}, of which "${type}" is first`;
    waits.push({ reason: 'Deferred', text });
  }
  const timers = Object.entries(deadlines).sort(([, left], [, right]) => left - right);
  return [...waits, ...timers.flatMap(([deadline, dueMs]) => waitOfTimer(record, deadline, dueMs))];
}

export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}

/** A timeout or an expiry only ends another wait. */
function waitOfTimer(record: ActorRecord, deadline: string, dueMs: number): InspectedWait[] {
  const { machine } = record.actor;
  const type = timerEventType(machine, deadline);
  if (type === ATTEMPT_TIMEOUT || type === RECALL || type === EDITED || isExpiry(type)) return [];
  if (type !== BACK_OFF) return [{ reason: 'Timer', text: `the timer "${workName(type)}"`, dueMs }];
  const retry = retryOf(machine!, deadline);
  const name = runningCallOf(record)?.type ?? authorsNameOf(retry);
  const { attempt } = retry.context as { attempt: number };
  return [{ reason: 'RetryDelay', text: `"${name}" has failed, and its attempt ${attempt + 1}`, dueMs }];
}

function retryOf({ actors, timers }: StoredMachine, deadline: string) {
  return actors![timers![deadline]!.from]!;
}
