// Records what happens in one run: its events, and the results that no stream stores.
import { labelOf, type Place } from './places.ts';
import type { NatsEvent } from './result.ts';

export const RUN_LIMITS = { operations: 20_000, bytes: 64 * 1024 * 1024 };
const MAX_REPORTED_EVENTS = 30;

/** One result of the program. */
export interface Entry {
  readonly place: Place;
  /** Absent for a deleted key. */
  readonly data?: Buffer;
  /** The step in which it was written. */
  readonly step?: number;
  /** Entries of one place with the same idempotency key count once. */
  readonly key?: string;
  /** Further fields: the query of a URL, or the error of a service. */
  readonly extra?: Readonly<Record<string, string | undefined>>;
  /** The reply to a repeated request, which may say that it is a duplicate. */
  readonly isRetried?: boolean;
}

export interface JournalEvent extends NatsEvent {
  readonly step: number;
  /** The label of the place that it reads or writes. */
  readonly label?: string;
  text: string;
}

export class Journal {
  /** 0 for the program's start, then the number of the input message. The driver is the last step. */
  step = 0;
  /** Counts all frames, including polls and heartbeats. */
  frames = 0;
  /** Counts the frames that are work. */
  activity = 0;
  readonly entries: Entry[] = [];
  /** The number of writes by label. */
  readonly writes = new Map<string, number>();
  readonly #events: JournalEvent[] = [];
  #sizeBytes = 0;

  get isFull(): boolean {
    return (
      Math.max(this.entries.length, this.writes.size) > RUN_LIMITS.operations ||
      this.#sizeBytes > RUN_LIMITS.bytes
    );
  }

  event(event: NatsEvent, place?: Place): JournalEvent {
    const recorded = { ...event, text: event.text.trim(), step: this.step, label: place && labelOf(place) };
    if (this.#events.length < RUN_LIMITS.operations) this.#events.push(recorded);
    return recorded;
  }

  countWrite(place: Place): void {
    if (!this.isFull) this.writes.set(labelOf(place), (this.writes.get(labelOf(place)) ?? 0) + 1);
  }

  add(entry: Entry): void {
    if (this.isFull) return;
    this.#sizeBytes += entry.data?.length ?? 0;
    this.entries.push({ ...entry, step: this.step, data: entry.data && Buffer.from(entry.data) });
  }

  /** The events of the steps that have a fault, and the later events at `labels`. Without a fault, the last step. */
  excerpt(labels: readonly string[]): NatsEvent[] {
    const steps = new Set(this.#events.filter(({ isFault }) => isFault).map(({ step }) => step));
    if (steps.size === 0) steps.add(this.step);
    const first = Math.min(...steps);
    const all = this.#events
      .filter(({ step, label = '' }) => steps.has(step) || (step > first && labels.includes(label)))
      .map(({ step: _step, label: _label, ...event }) => event);
    const start = Math.max(0, all.findIndex(({ isFault }) => isFault) - MAX_REPORTED_EVENTS / 3);
    const omitted = all.length - start - MAX_REPORTED_EVENTS;
    if (omitted > 1)
      all.splice(start + (2 * MAX_REPORTED_EVENTS) / 3, omitted, {
        actor: 'NATS',
        text: `(${omitted} more events)`,
      });
    return all.slice(start);
  }
}
