// The spans of an actor's messages. They only continue traces: a message without a traceparent has no span.
import type { ActorId } from '../../../messaging/identity.ts';
import { summaryOf, workLabel } from '../../../messaging/telemetry/summary.ts';
import {
  isTraceparent,
  type Span,
  type SpanAttributes,
  type Tracer,
} from '../../../messaging/telemetry/tracer.ts';
import type { ActorMessage } from '../message.ts';
import type { ActorRecord } from '../store/record/record.ts';

export function objectAttributes({ plural, namespace, name }: ActorId): SpanAttributes {
  return {
    'troupe.resource': plural,
    'k8s.namespace.name': namespace || undefined,
    'troupe.object.name': name || undefined,
  };
}

/** For a user's kind, these also name the actor and its work in the user's terms. */
export function actorAttributes(kind: string, id: ActorId, work: string): SpanAttributes {
  const summary = summaryOf(kind, id, work);
  const attributes = objectAttributes(id);
  return summary ? { ...attributes, 'troupe.kind': kind, 'troupe.summary': summary } : attributes;
}

export function labelOf({ origin, event, work }: ActorMessage): string {
  return workLabel(origin.type === 'timer' ? origin.deadline : event.type, work);
}

export function messageSpan(
  tracer: Tracer,
  kind: string,
  id: ActorId,
  message: ActorMessage,
): Span | undefined {
  if (!isTraceparent(message.traceparent)) return undefined;
  return tracer.start(`${id.plural} ${message.event.type}`, {
    parent: message.traceparent,
    attributes: actorAttributes(kind, id, labelOf(message)),
  });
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
