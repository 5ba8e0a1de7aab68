// The latest messages of one host's actors, without their bodies.
import type { LoggedMessage } from '../../../messaging/inspection.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { usernameOf } from '../../../messaging/user-header.ts';
import type { ActorMessage, ActorReply } from '../message.ts';
import type { LoadedRecord } from '../store/record/record.ts';

/** At this size the older half is discarded. */
const MAX_ENTRIES = 20_000;
const MAX_PER_ACTOR = 200;
/** Senders choose event types and usernames, so these are truncated to bound the size of the log. */
const MAX_TEXT = 128;
const TICK_MS = 0.001;

type Entry = { -readonly [Field in keyof LoggedMessage]: LoggedMessage[Field] };

export class MessageLog {
  private readonly clock: Clock;
  private readonly timerName: (deadline: string) => string;
  private entries: Entry[] = [];
  private sinceMs: number;
  private lastMs = 0;

  /** `timerName` shortens the ID of a deadline for display. */
  constructor(clock: Clock, timerName: (deadline: string) => string) {
    this.timerName = timerName;
    this.clock = clock;
    this.sinceMs = clock.now();
  }

  /** Logs a message, and returns a copy that also logs its outcome. */
  received(
    key: string,
    message: ActorMessage,
    cache: { readonly current: LoadedRecord | undefined },
  ): ActorMessage {
    const { origin, event, from = key } = message;
    const isTimer = origin.type === 'timer';
    const name = isTimer ? this.timerName(origin.deadline) : event.type;
    const entry = this.add(isTimer ? 'timer' : 'message', from, key, name);
    const user = usernameOf(message);
    if (user) entry.user = truncate(user);
    const answer = (given: ActorReply): void => {
      if (!given.ok) entry.error = given.error.code;
      else if (cache.current?.record.actor.applied === message.id) {
        entry.revision = cache.current.revision;
        entry.state = cache.current.record.actor.value;
      }
      message.answer(given);
    };
    return { ...message, answer };
  }

  add(type: LoggedMessage['type'], from: string, to: string, name: string): Entry {
    if (this.entries.length >= MAX_ENTRIES) {
      this.entries.splice(0, MAX_ENTRIES / 2);
      this.sinceMs = this.entries[0]!.atMs;
    }
    this.lastMs = Math.max(this.clock.now(), this.lastMs + TICK_MS);
    const entry = { atMs: this.lastMs, type, from, to, name: truncate(name) };
    this.entries.push(entry);
    return entry;
  }

  /** Drops the messages to and from an actor. */
  forget(key: string): void {
    this.entries = this.entries.filter(({ from, to }) => from !== key && to !== key);
  }

  /** The messages that an actor received, and those it sent to nodes and subscribers. */
  of(key: string): { messages: LoggedMessage[]; recordedSinceMs: number } {
    const all = this.entries.filter(({ type, from, to }) => (type === 'message' ? to : from) === key);
    const messages = all.slice(-MAX_PER_ACTOR);
    return { messages, recordedSinceMs: all.length > MAX_PER_ACTOR ? messages[0]!.atMs : this.sinceMs };
  }
}

/** Truncates by copying, because a slice would keep the whole string in memory. */
function truncate(text: string): string {
  return text.length <= MAX_TEXT ? text : `${[...text.slice(0, MAX_TEXT)].join('')}…`;
}
