// The trace of a simulation: its messages, commits and user effects as numbered steps, and a running hash of their
// times and contents. Heartbeats count towards the hash, but are not steps.
import type { ActorRecord } from '../../actors/runtime/index.ts';
import { HEADER } from '../../messaging/envelope.ts';
import type { Entry, Message } from '../../messaging/ports.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { labelOf } from '../engine/objects.ts';
import type { TraceEvent } from '../engine/result.ts';
import { withoutSecretValues } from '../engine/secrets.ts';
import type { Timeline } from './timeline.ts';

export const CLUSTER = 'sim';
const PREFIX = `${subjectsOf(CLUSTER).root}.`;
const HEARTBEATS = `${PREFIX}beat.`;

/** Beyond either bound, the older half of the events is discarded. */
const MAX_EVENTS = 100_000;
const MAX_OBJECT_BYTES = 64 * 2 ** 20;
/** Later steps count only towards the final hash. */
const MAX_STEP_HASHES = 1_000_000;
const EVENT_TYPE = /^\{"type":"([^"]+)"/;
const EVENT_TYPE_BYTES = 64;
const { imul } = Math;

export function isHeartbeat(subject: string): boolean {
  return subject.startsWith(HEARTBEATS);
}

export function shortSubject(subject: string): string {
  return subject.startsWith(PREFIX) ? subject.slice(PREFIX.length) : subject;
}

export class SimTrace {
  messages = 0;
  commits = 0;
  /** The latest steps, with times since the start of the simulation. */
  readonly events: TraceEvent[] = [];
  /** 16 bits of the hash after each step. */
  readonly stepHashes: number[] = [];
  readonly #timeline: Timeline;
  readonly #recordsEvents: boolean;
  readonly #digest = new Int32Array([0x811c9dc5, 0x01234567]);
  /** The steps of messages to actors, by message id. */
  readonly #causes = new Map<string, number>();
  #steps = 0;
  #objectBytes = 0;

  constructor(timeline: Timeline, recordsEvents: boolean) {
    this.#timeline = timeline;
    this.#recordsEvents = recordsEvents;
  }

  /** 64 bits in hexadecimal. */
  get hash(): string {
    return [...this.#digest].map((half) => (half >>> 0).toString(16).padStart(8, '0')).join('');
  }

  /** Undefined if it was discarded or never happened. */
  eventAt(step: number): TraceEvent | undefined {
    return this.events[step - (this.events[0]?.step ?? 0)];
  }

  message(
    from: string,
    to: string,
    message: Message,
    fate: 'delivered' | 'dropped' | 'duplicated',
    delayMs: number,
  ): void {
    const { subject, data, headers } = message;
    this.messages += 1;
    this.#mixBytes(data);
    if (isHeartbeat(subject)) return;
    this.#mixText(to);
    this.#mixText(subject);
    if (!this.#recordsEvents) return;
    const [step, atMs] = [this.#nextStep(), this.#timeline.elapsedMs];
    const id = headers[HEADER.id];
    const event = subject.includes('.mail.') ? eventTypeOf(data) : undefined;
    if (id !== undefined && fate !== 'dropped') this.#causes.set(id, step);
    const sender = headers[HEADER.from];
    this.events.push({ step, atMs, type: 'message', from, to, subject, sender, event, fate, delayMs });
  }

  commit({ key, value, revision }: Entry, record: ActorRecord | undefined, label: string): void {
    this.commits += 1;
    this.#mixBytes(value);
    this.#mixText(key);
    if (!this.#recordsEvents) return;
    this.#objectBytes += value.length;
    const [step, atMs] = [this.#nextStep(), this.#timeline.elapsedMs];
    const object = record && withoutSecretValues([record.object])[0];
    const cause = record && this.#causes.get(record.actor.applied);
    this.events.push({
      step,
      atMs,
      type: 'change',
      key,
      label,
      revision,
      state: record?.actor.value,
      object,
      cause,
    });
  }

  /** `outcome` has the effect's parameters and result, or its error. Only its hash is kept. */
  effect(host: string, object: ActorRecord['object'], effect: string, outcome: string): void {
    this.#mixText(`${host} ${effect} ${outcome}`);
    const [step, atMs] = [this.#nextStep(), this.#timeline.elapsedMs];
    this.events.push({ step, atMs, type: 'effect', label: labelOf(object), effect, host });
  }

  #nextStep(): number {
    if (this.events.length >= MAX_EVENTS || this.#objectBytes > MAX_OBJECT_BYTES) {
      this.events.splice(0, this.events.length >> 1);
      this.#objectBytes /= 2;
      this.#causes.clear();
    }
    if (this.#steps < MAX_STEP_HASHES) this.stepHashes.push(this.#digest[1]! >>> 16);
    return ++this.#steps;
  }

  #mixText(text: string): void {
    const digest = this.#digest;
    let low = digest[0]!;
    let high = digest[1]!;
    for (let index = 0; index < text.length; index += 1) {
      low = imul(low ^ text.charCodeAt(index), 0x01000193);
      high = imul(high ^ low, 0x85ebca6b);
    }
    digest[0] = low;
    digest[1] = high;
  }

  /** Also mixes in the time. */
  #mixBytes(bytes: Uint8Array): void {
    const digest = this.#digest;
    let low = digest[0]! ^ (this.#timeline.elapsedMs * 1_000);
    let high = digest[1]!;
    let index = 0;
    for (; index + 4 <= bytes.length; index += 4) {
      const word =
        bytes[index]! | (bytes[index + 1]! << 8) | (bytes[index + 2]! << 16) | (bytes[index + 3]! << 24);
      low = imul(low ^ word, 0x01000193);
      // Multiplication propagates a difference only to higher bits, so the high bits are folded back down.
      low ^= low >>> 15;
      high = imul(high ^ low, 0x85ebca6b);
    }
    for (; index < bytes.length; index += 1) {
      low = imul(low ^ bytes[index]!, 0x01000193);
      high = imul(high ^ low, 0x85ebca6b);
    }
    digest[0] = low;
    digest[1] = high;
  }
}

/** Reads the type without parsing the whole message. */
function eventTypeOf(data: Uint8Array): string | undefined {
  return EVENT_TYPE.exec(Reflect.apply(String.fromCharCode, null, data.subarray(0, EVENT_TYPE_BYTES)))?.[1];
}
