// The requests that wait for the next entry of one activation's log. Each is held for at most `HOLD_MS`.

import { actorUidOf, generationOf, type LogQuery } from '../../../messaging/actor-log.ts';
import { HOLD_MS } from '../../../messaging/state-wait.ts';
import { busyError } from '../../../schemas/errors.ts';
import { type DurableOwner, READ } from '../../machines/index.ts';
import {
  type ActorEvent,
  type ActorMessage,
  type ActorRecord,
  type ActorReply,
  actorMovedError,
  committedLog,
  HeldMessages,
  lastOfPage,
  positionsOf,
  slotIn,
} from '../../runtime/index.ts';

/**
 * Without `uid`, it waits for the actor's creation. The reply has the `uid` and the `log` of
 * the last commit, without the entries that the follower has.
 */
export function followEvent(query: LogQuery): ActorEvent {
  const generation = generationOf(query.uid ?? '') || undefined;
  return { type: READ, followsLog: true, uid: actorUidOf(query), after: query.after ?? 0, generation };
}

/** A service may read the objects that it sends to, but not their logs. */
export function followsLog({ event, from }: ActorMessage): boolean {
  return event.type === READ && event.followsLog === true && from?.startsWith('host/') === true;
}

const LIMITS = { messages: 10_000 };

export class LogFollowers {
  private readonly owner: DurableOwner;
  private readonly held: HeldMessages;
  private record: ActorRecord | undefined;

  constructor(owner: DurableOwner) {
    this.owner = owner;
    this.record = owner.actor.current?.record;
    const { clock } = owner.host.world;
    this.held = new HeldMessages({ clock, limits: LIMITS, onTimeout: (message) => this.answer(message) });
  }

  add(message: ActorMessage): void {
    const { held, owner } = this;
    if (this.hasNews(message)) this.answer(message);
    else if (held.hasRoomFor(message)) held.hold(message, undefined, HOLD_MS);
    else
      message.answer({
        ok: false,
        error: busyError(`the log of "${owner.actor.key}" has ${held.size} followers`),
      });
  }

  observe(record: ActorRecord | undefined): void {
    this.record = record;
    this.held.visit((message) => {
      if (this.hasNews(message)) this.answer(message);
    });
  }

  close(): void {
    this.held.close(() => actorMovedError(this.owner.actor.key));
  }

  private hasNews({ event: { uid, after = 0, generation = 0 } }: ActorMessage): boolean {
    const current = this.record && committedLog(this.owner.actor.id, this.record);
    const end = current ? positionsOf(current.log) : { last: 0, generation: 0 };
    return current?.uid !== uid || end.last !== after || end.generation !== generation;
  }

  private answer(message: ActorMessage): void {
    this.held.answer(message, this.replyTo(message.event as LogQuery));
  }

  private replyTo({ after: position = 0 }: LogQuery): ActorReply {
    if (!this.record) return { ok: true, value: {} };
    const { uid, log } = committedLog(this.owner.actor.id, this.record);
    const newest = positionsOf(log).runs.at(-1)!;
    const after = position + 1 >= newest.position ? slotIn(newest, position) : 0;
    const tail = log.tail.flatMap((page) => {
      const known = Math.max(0, after + 1 - page.first);
      return lastOfPage(page) > after
        ? { first: page.first + known, entries: page.entries.slice(known) }
        : [];
    });
    return { ok: true, value: { uid, log: { ...log, tail } } };
  }
}
