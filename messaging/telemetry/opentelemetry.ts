// The tracer port on @opentelemetry/api. Loaded only when tracing is on.
import * as api from '@opentelemetry/api';
import { TroupeError } from '../../schemas/errors.ts';
import { VERSION } from '../../schemas/version.ts';
import { isTraceparent, NOT_SAMPLED, type SpanAttributes, type Tracer } from './tracer.ts';

const KINDS = { server: api.SpanKind.SERVER, client: api.SpanKind.CLIENT };
/** Span names can contain a user's event type. */
const MAX_NAME = 128;

/** `shared` is added to every span. */
export function tracerOf(provider: api.TracerProvider, shared: SpanAttributes): Tracer {
  const tracer = provider.getTracer('troupe', VERSION);
  return {
    start(name, { parent, kind, attributes, links, keepsUnsampled }) {
      if (parent === NOT_SAMPLED) return undefined;
      const context = isTraceparent(parent)
        ? api.trace.setSpanContext(api.ROOT_CONTEXT, contextOf(parent))
        : api.ROOT_CONTEXT;
      const options = {
        kind: kind && KINDS[kind],
        attributes: Object.assign({}, shared, attributes),
        links: links?.map((link) => ({ context: contextOf(link) })),
      };
      const span = tracer.startSpan(name.slice(0, MAX_NAME), options, context);
      if (!span.isRecording() && !keepsUnsampled) return undefined;
      return {
        traceparent: traceparentOf(span.spanContext()),
        set: (more) => void span.setAttributes(more),
        fail(error) {
          span.setAttribute('error.type', error instanceof TroupeError ? error.code : 'INTERNAL');
          span.setStatus({ code: api.SpanStatusCode.ERROR });
        },
        recordException: (exception) => span.recordException(exception),
        end: () => span.end(),
        run: (work) => api.context.with(api.trace.setSpan(api.ROOT_CONTEXT, span), work),
      };
    },
  };
}

export function globalProvider(): api.TracerProvider {
  return api.trace.getTracerProvider();
}

/** The traceparent of the application's active span. */
export function activeTraceparent(): string | undefined {
  const context = api.trace.getSpanContext(api.context.active());
  return context && api.isSpanContextValid(context) ? traceparentOf(context) : undefined;
}

/** Runs `work` below a remote span, unless the application has an active one. */
export function withRemoteParent<T>(traceparent: unknown, work: () => T): T {
  if (!isTraceparent(traceparent) || activeTraceparent()) return work();
  return api.context.with(api.trace.setSpanContext(api.context.active(), contextOf(traceparent)), work);
}

function contextOf(traceparent: string): api.SpanContext {
  const [, traceId, spanId, flags] = traceparent.split('-');
  return { traceId: traceId!, spanId: spanId!, traceFlags: Number.parseInt(flags!, 16), isRemote: true };
}

function traceparentOf({ traceId, spanId, traceFlags }: api.SpanContext): string {
  return `00-${traceId}-${spanId}-0${traceFlags & api.TraceFlags.SAMPLED}`;
}
