// The spans of an actor's messages and effects. They only continue traces: a message without a traceparent has no span.
import type { ActorId } from '../../../messaging/identity.ts';
import type { World } from '../../../messaging/ports.ts';
import { isTraceparent, type Span, type SpanAttributes } from '../../../messaging/telemetry/tracer.ts';
import type { ActorMessage } from '../activation/mailbox.ts';
import type { ActorRecord } from '../store/record.ts';

export function objectAttributes({ plural, namespace, name }: ActorId): SpanAttributes {
  return {
    'troupe.resource': plural,
    'k8s.namespace.name': namespace || undefined,
    'troupe.object.name': name || undefined,
  };
}

export function messageSpan(
  { tracer }: World,
  id: ActorId,
  { traceparent, event }: ActorMessage,
): Span | undefined {
  if (!tracer || !isTraceparent(traceparent)) return undefined;
  return tracer.start(`${id.plural} ${event.type}`, {
    parent: traceparent,
    attributes: objectAttributes(id),
  });
}

export function effectSpan({ tracer }: World, id: ActorId, effect: string, parent: Span): Span | undefined {
  const attributes = objectAttributes(id);
  return tracer?.start(`${id.plural} effect ${effect}`, { parent: parent.traceparent, attributes });
}

/** Stores the commit's traceparent in the record, so that the dispatcher of any host can continue the trace. */
export function withTrace(record: ActorRecord, span: Span | undefined): ActorRecord {
  const traceparent = span?.traceparent;
  if (record.actor.traceparent === traceparent) return record;
  return { object: record.object, actor: Object.assign({}, record.actor, { traceparent }) };
}

export function commitAttributes(record: ActorRecord | undefined, revision: number): SpanAttributes {
  return { 'troupe.revision': revision, 'troupe.state': record && stateName(record.actor.value) };
}

/** `running`, `placing.waiting`, or `a.x,b.y` for parallel states. */
export function stateName(value: unknown): string {
  if (typeof value !== 'object' || value === null) return String(value);
  return Object.entries(value)
    .map(([name, inner]) => [name, stateName(inner)].filter(Boolean).join('.'))
    .join(',');
}
