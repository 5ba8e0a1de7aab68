// Collects the Events and logs of a run on machines, and the Secrets whose values its report must not contain.
import { sharedAbortController } from '../../../messaging/shared-abort.ts';
import type { Event } from '../../../schemas/event.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { labelOf } from '../../engine/objects.ts';
import { lastLines } from '../../engine/output-tail.ts';
import type { RunEvent, RunResult } from '../../engine/result.ts';
import { type Redactor, redacted, redactorOf } from '../../reports/redaction.ts';
import { type LogOutput, presentLogs } from './log-files.ts';
import { type ObservedWorld, PodLogs } from './pod-logs.ts';

const MAX_EVENTS = 1_000;
const MAX_MESSAGE_LENGTH = 2_000;
const RETRY_MS = 1_000;
/** Timestamps of Events are rounded down to this. */
const PRECISION_MS = 1_000;

export class EvidenceCollector {
  readonly #world: ObservedWorld;
  readonly #stopping = sharedAbortController();
  readonly #secrets: Set<KubeObject>;
  readonly #logs: PodLogs | undefined;
  /** By the Event's UID, with `atMs` on the wall clock. They are watched, because a restart of NATS loses them. */
  readonly #events = new Map<string, RunEvent>();
  #zeroMs: number | undefined;
  /** It is kept until a Secret changes, because the cost of building it grows with their size. */
  #redactor: Redactor | undefined;

  /** Call it before the manifests are applied. */
  constructor(world: ObservedWorld, { keepsLogs } = { keepsLogs: true }) {
    const { signal } = this.#stopping;
    this.#world = world;
    this.#secrets = new Set(world.objects.list('Secret'));
    this.#logs = keepsLogs ? new PodLogs(world, signal) : undefined;
    const unsubscribe = world.objects.onChange(({ object }) => {
      if (object.kind !== 'Secret') return;
      this.#secrets.add(object);
      this.#redactor = undefined;
    });
    signal.addEventListener('abort', unsubscribe);
    void this.#watchEvents(world.clock.now() - PRECISION_MS);
  }

  /** Call it at time 0 of the timeline. */
  markStart(): void {
    this.#zeroMs ??= this.#world.clock.now();
  }

  /** Adds the Events and logs so far, and removes the values of Secrets. It writes whole logs to `directory`. */
  async addTo(result: RunResult, directory?: string, onWritten?: LogOutput['onWritten']): Promise<RunResult> {
    const zeroMs = this.#zeroMs ?? this.#world.clock.now();
    const kept = (await this.#logs?.read()) ?? [];
    const logs = await presentLogs(kept, result, { zeroMs, redact: this.redactor(), directory, onWritten });
    const events = [...this.#events.values()]
      .map((event) => ({ ...event, atMs: Math.round(event.atMs - zeroMs) }))
      .sort((left, right) => left.atMs - right.atMs);
    return redacted({ ...result, events, ...logs }, this.redactor());
  }

  redactor(): Redactor {
    this.#redactor ??= redactorOf([...this.#secrets]);
    return this.#redactor;
  }

  stop(): void {
    this.#stopping.abort();
  }

  async #watchEvents(sinceMs: number): Promise<void> {
    const { client, clock } = this.#world;
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      try {
        for await (const { type, object } of client.watch('events', { signal })) {
          if (type === 'ADDED' || type === 'MODIFIED') this.#note(object as Event, sinceMs);
        }
      } catch {
        // A fault can take the API down. The next watch starts with the Events that exist then.
      }
      await clock.sleep(RETRY_MS, signal);
    }
  }

  #note(event: Event, sinceMs: number): void {
    const { metadata, type = 'Normal', reason = '', message = '', count = 1 } = event;
    const { kind = '', namespace, name = '' } = event.involvedObject;
    const atMs = Date.parse(event.lastTimestamp ?? event.eventTime ?? metadata.creationTimestamp!);
    if (atMs < sinceMs) return;
    const key = metadata.uid ?? labelOf(event);
    const object = labelOf({ kind, metadata: { namespace, name } });
    this.#events.delete(key);
    this.#events.set(key, {
      atMs,
      type,
      reason,
      object,
      message: lastLines(message, MAX_MESSAGE_LENGTH),
      count,
    });
    if (this.#events.size > MAX_EVENTS) this.#events.delete(this.#events.keys().next().value!);
  }
}
