// The latest messages of one host's actors, without their bodies.
import type { ActorMessage } from '../../../messaging/inspection.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { DEADLINE, type Loaded } from '../activation/decide.ts';
import { type Answer, type Mail, usernameOf } from '../activation/mailbox.ts';

/** At this size the older half is discarded. */
const MAX_ENTRIES = 20_000;
const MAX_PER_ACTOR = 200;
/** Senders choose event types and usernames, so these are truncated to bound the size of the log. */
const MAX_TEXT = 128;
const TICK_MS = 0.001;

type Entry = { -readonly [Field in keyof ActorMessage]: ActorMessage[Field] };

export function timerName(deadline: string): string {
  return deadline.replace(/^xstate\.after\./, '');
}

export class MessageLog {
  private readonly clock: Clock;
  private readonly entries: Entry[] = [];
  private sinceMs: number;
  private lastMs = 0;

  constructor(clock: Clock) {
    this.clock = clock;
    this.sinceMs = clock.now();
  }

  /** Logs a message, and returns a copy that also logs its outcome. */
  received(key: string, mail: Mail, held: { readonly now: Loaded | undefined }): Mail {
    const { event, from = key } = mail;
    const isTimer = event.type === DEADLINE;
    const name = isTimer ? timerName(String(event.deadline)) : event.type;
    const entry = this.add(isTimer ? 'timer' : 'message', from, key, name);
    const user = usernameOf(mail);
    if (user) entry.user = bounded(user);
    const answer = (given: Answer): void => {
      if (!given.ok) entry.error = given.error.code;
      else if (held.now?.record.actor.applied === mail.id) {
        entry.revision = held.now.revision;
        entry.state = held.now.record.actor.value;
      }
      mail.answer(given);
    };
    return { ...mail, answer };
  }

  add(type: ActorMessage['type'], from: string, to: string, name: string): Entry {
    if (this.entries.length >= MAX_ENTRIES) {
      this.entries.splice(0, MAX_ENTRIES / 2);
      this.sinceMs = this.entries[0]!.atMs;
    }
    this.lastMs = Math.max(this.clock.now(), this.lastMs + TICK_MS);
    const entry = { atMs: this.lastMs, type, from, to, name: bounded(name) };
    this.entries.push(entry);
    return entry;
  }

  /** The messages that an actor received, and those it sent to nodes and subscribers. */
  of(key: string): { messages: ActorMessage[]; recordedSinceMs: number } {
    const all = this.entries.filter(({ type, from, to }) => (type === 'message' ? to : from) === key);
    const messages = all.slice(-MAX_PER_ACTOR);
    return { messages, recordedSinceMs: all.length > MAX_PER_ACTOR ? messages[0]!.atMs : this.sinceMs };
  }
}

/** Truncates by copying, because a slice would keep the whole string in memory. */
function bounded(text: string): string {
  return text.length <= MAX_TEXT ? text : `${[...text.slice(0, MAX_TEXT)].join('')}…`;
}
