// The deadlines of the actors whose shards this host holds, asleep or awake: taken from what the view shows and from
// what is committed here, and sent to their actors as messages when they are due. What is true stands in the records.
import type { AnyEventObject } from 'xstate';
import { type ActorId, idOfKey } from '../../../messaging/identity.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { DEADLINE } from '../activation/decide.ts';
import type { Answer } from '../activation/mailbox.ts';
import type { ActorRecord } from '../store/record.ts';
import { BacklogDelay } from './backlog-delay.ts';
import { Timers } from './timers.ts';

/** What is needed of the host. */
export interface DeadlinesHost {
  /** True while the actor's shard is held, even when this host may not act for the moment. */
  keeps(id: ActorId): boolean;
  /** True when something new may be begun for the actor here. */
  accepts(id: ActorId): boolean;
  deliver(id: ActorId, event: AnyEventObject, answer: (answer: Answer) => void): void;
}

export class Deadlines {
  readonly backlog: BacklogDelay;
  private readonly host: DeadlinesHost;
  private readonly timers: Timers;

  constructor(clock: Clock, host: DeadlinesHost) {
    this.host = host;
    this.backlog = new BacklogDelay(clock);
    this.timers = new Timers(
      clock,
      (key, deadline) => this.fire(key, deadline),
      () => this.backlog.ms,
    );
  }

  /** The record as it stands at `revision`; undefined when there is none. */
  set(key: string, record: ActorRecord | undefined, revision: number): void {
    if (record) this.timers.set(key, record.actor.deadlines, revision, record.actor.storedAt);
    else this.timers.forget(key);
  }

  stop(): void {
    this.timers.stop();
  }

  private fire(key: string, deadline: string): void {
    const { host } = this;
    const id = idOfKey(key);
    if (!host.accepts(id)) {
      // Kept but not to be acted on: this host was paused or cut off, or hands the shard over.
      if (host.keeps(id)) this.timers.retry(key, deadline);
      else this.timers.forget(key);
      return;
    }
    host.deliver(id, { type: DEADLINE, deadline }, (answer) => {
      if (!answer.ok && answer.error.code === 'NOT_FOUND') this.timers.forget(key);
      else if (!answer.ok || !isAccepted(answer.value)) this.timers.retry(key, deadline);
    });
  }
}

function isAccepted(value: unknown): boolean {
  return (value as { accepted?: boolean } | undefined)?.accepted === true;
}
