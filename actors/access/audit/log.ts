// The audit log of one process. The gateway and the NATS API begin a RequestAudit for each request, and the log sends
// the resulting events to its sinks.
import type { Clock, Random, Trace, World } from '../../../messaging/ports.ts';
import { type Family, family } from '../../../messaging/telemetry/metrics.ts';
import { ANNOTATION, type AuditEvent } from './event.ts';
import type { AuditPolicy } from './policy.ts';
import { redactText } from './redaction.ts';
import { type AuditDestination, type AuditedRequest, RequestAudit } from './request-audit.ts';
import { type AuditSink, SinkQueue } from './sink-queue.ts';

/** Fits in the default payload limit of NATS, and in the smallest log file. */
export const MAX_EVENT_BYTES = 1000 * 1024;
const MAX_ID_LENGTH = 64;
const CLOSE_MS = 2_000;

export interface AuditLogOptions {
  readonly policy: AuditPolicy;
  readonly sinks: readonly AuditSink[];
  readonly clock: Clock;
  readonly random: Random;
  readonly trace: Trace;
}

export class AuditLog implements AuditDestination {
  policy: AuditPolicy;
  readonly clock: Clock;
  readonly #random: Random;
  readonly #trace: Trace;
  #queues: readonly SinkQueue[] = [];

  constructor({ policy, sinks, clock, random, trace }: AuditLogOptions) {
    this.policy = policy;
    this.clock = clock;
    this.#random = random;
    this.#trace = trace;
    void this.configure({ policy, sinks });
  }

  /** Without a sink, no request is audited. */
  get isEnabled(): boolean {
    return this.#queues.length > 0;
  }

  /** Later events go to these sinks. Waits briefly for those that the previous sinks have queued. Never rejects. */
  async configure({ policy, sinks }: Pick<AuditLogOptions, 'policy' | 'sinks'>): Promise<void> {
    const drained = this.close();
    // Two sinks of one file must not write or rotate it at the same time.
    const inTurn = (sink: AuditSink): AuditSink => ({
      name: sink.name,
      write: (...args) => drained.then(() => sink.write(...args)),
    });
    const next = this.isEnabled ? sinks.map(inTurn) : sinks;
    this.policy = policy;
    this.#queues = next.map((sink) => new SinkQueue(sink, { clock: this.clock, trace: this.#trace }));
    await drained;
  }

  begin(request: AuditedRequest): RequestAudit {
    const given = request.auditID && redactText(request.auditID.slice(0, MAX_ID_LENGTH));
    return new RequestAudit(this, given || this.#random.uuid(), request);
  }

  write(event: AuditEvent): void {
    let text = JSON.stringify(event);
    if (Buffer.byteLength(text) > MAX_EVENT_BYTES) {
      const annotations = { ...event.annotations, [ANNOTATION.truncated]: 'true' };
      text = JSON.stringify({ ...event, requestObject: undefined, responseObject: undefined, annotations });
    }
    // A slice of Node's shared pool would keep the whole pool buffer in memory while it waits.
    const line = Buffer.allocUnsafeSlow(Buffer.byteLength(text));
    line.write(text);
    for (const queue of this.#queues) {
      if (line.length <= MAX_EVENT_BYTES) queue.push(line);
      else queue.dropped += 1;
    }
  }

  families(): Family[] {
    if (!this.isEnabled) return [];
    const samples = (field: 'written' | 'dropped' | 'queuedBytes') =>
      this.#queues.map((queue) => ({ labels: { sink: queue.sink.name }, value: queue[field] }));
    return [
      family('counter', 'audit_events_total', 'Audit events that a sink has accepted.', samples('written')),
      family('counter', 'audit_events_dropped_total', 'Audit events that were dropped.', samples('dropped')),
      family(
        'gauge',
        'audit_queue_bytes',
        'Size of the audit events that wait for a sink.',
        samples('queuedBytes'),
      ),
    ];
  }

  /** Waits briefly for the queued events. Never rejects. */
  async close(): Promise<void> {
    await Promise.all(this.#queues.map((queue) => queue.close(CLOSE_MS)));
  }
}

export function auditLogOf({ audit }: World): AuditLog | undefined {
  return audit instanceof AuditLog && audit.isEnabled ? audit : undefined;
}
