// Tracks the deadlines of all actors in this host's shards, whether active or not. It reads them from the view and from
// local commits, and sends each to its actor as a message when it is due. The records are the source of truth.

import { type ActorId, idOfKey } from '../../../messaging/identity.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { type ActorEvent, type ActorReply, DEADLINE } from '../message.ts';
import { type ActorRecord, type ActorState, isPending } from '../store/record/record.ts';
import type { WaitingActor } from '../store/view/idle-records.ts';
import { BacklogDelay } from './backlog-delay.ts';
import { ClockSteps } from './clock-steps.ts';
import { Timers } from './timers.ts';

/** The pseudo-deadline by which the owner of a shard finds the actors that have something to deliver. */
export const OUTBOX_DUE = 'kernel.outbox.due';

/** After a transient error. It limits how late a deadline fires once the store has recovered. */
const MAX_OUTAGE_RETRY_MS = 5_000;

/** The parts of the host that this class uses. */
export interface DeadlinesHost {
  /** True while this host holds the actor's shard, even if it is paused. */
  hasLease(id: ActorId): boolean;
  /** True if new work may start for the actor on this host. */
  accepts(id: ActorId): boolean;
  deliver(id: ActorId, event: ActorEvent, answer: (answer: ActorReply) => void): void;
}

export class Deadlines {
  readonly backlog: BacklogDelay;
  /** @internal */
  readonly clockSteps: ClockSteps;
  private readonly host: DeadlinesHost;
  private readonly timers: Timers;

  constructor(clock: Clock, host: DeadlinesHost) {
    this.host = host;
    this.backlog = new BacklogDelay(clock);
    this.timers = new Timers(
      clock,
      (key, deadline, at) => this.fire(key, deadline, at),
      () => this.backlog.ms,
    );
    this.clockSteps = new ClockSteps(clock);
    this.clockSteps.onStep(() => this.timers.followClock());
  }

  /** Indexes the deadlines of the record at `revision`; `record` is undefined if it was deleted. */
  set(key: string, record: ActorRecord | undefined, revision: number): void {
    if (record) this.timers.set(key, deadlinesOf(record), revision, record.actor.storedAt);
    else this.timers.forget(key);
  }

  /** Like {@link set}, for a shard that was just acquired: deadlines that fired under an earlier lease fire again. */
  reset(key: string, record: ActorRecord, revision: number): void {
    if (isPending(record.actor.outgoing)) this.timers.forget(key);
    this.set(key, record, revision);
  }

  /** Like {@link reset}, for an actor whose record the view has omitted. */
  setWaiting(key: string, { deadlines, revision, storedAt }: WaitingActor): void {
    this.timers.set(key, deadlines, revision, storedAt);
  }

  revisionOf(key: string): number {
    return this.timers.revisionOf(key);
  }

  stop(): void {
    this.timers.stop();
  }

  private fire(key: string, deadline: string, at: number): void {
    const { host } = this;
    const id = idOfKey(key);
    if (!host.accepts(id)) {
      // Retry if the shard is still held: this host is handing it over, which can fail.
      if (host.hasLease(id)) this.timers.retry(key, deadline);
      else this.timers.forget(key);
      return;
    }
    host.deliver(id, { type: DEADLINE, deadline }, (answer) => {
      if (!answer.ok && answer.error.code === 'NOT_FOUND') this.timers.forget(key);
      else if (!answer.ok || !isAccepted(answer.value))
        this.timers.retry(key, deadline, !answer.ok && answer.error.retry ? MAX_OUTAGE_RETRY_MS : undefined);
      // The outbox stays due until it is empty, and delivers on its own once it has been woken.
      else if (deadline !== OUTBOX_DUE) this.timers.repeatIfKept(key, deadline, at);
    });
  }
}

/** An outbox with messages is due at once. Its time changes with each new message, so that it fires again. */
function deadlinesOf({ actor: { deadlines, outgoing } }: ActorRecord): ActorState['deadlines'] {
  return outgoing && isPending(outgoing) ? { ...deadlines, [OUTBOX_DUE]: outgoing.sequence } : deadlines;
}

function isAccepted(value: unknown): boolean {
  return (value as { accepted?: boolean } | undefined)?.accepted === true;
}
