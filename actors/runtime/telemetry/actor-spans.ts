// The spans of an actor's messages and effects. They only continue traces: a message without a traceparent has no span.
import type { ActorId } from '../../../messaging/identity.ts';
import type { World } from '../../../messaging/ports.ts';
import {
  isTraceparent,
  type Span,
  type SpanAttributes,
  type SpanOptions,
  type Tracer,
} from '../../../messaging/telemetry/tracer.ts';
import type { ActorMessage } from '../message.ts';
import type { ActorRecord } from '../store/record.ts';

export function objectAttributes({ plural, namespace, name }: ActorId): SpanAttributes {
  return {
    'troupe.resource': plural,
    'k8s.namespace.name': namespace || undefined,
    'troupe.object.name': name || undefined,
  };
}

export function messageSpan(
  tracer: Tracer,
  id: ActorId,
  { traceparent, event }: ActorMessage,
): Span | undefined {
  if (!isTraceparent(traceparent)) return undefined;
  return tracer.start(`${id.plural} ${event.type}`, {
    parent: traceparent,
    attributes: objectAttributes(id),
  });
}

export function effectSpan(
  { tracer }: World,
  id: ActorId,
  effect: string,
  options: Omit<SpanOptions, 'attributes'>,
): Span | undefined {
  const attributes = objectAttributes(id);
  return tracer?.start(`${id.plural} effect ${effect}`, { ...options, attributes });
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
