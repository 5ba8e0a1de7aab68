// Connects the library to the OpenTelemetry provider that the application has registered. Without one, nothing of
// OpenTelemetry is loaded.
import type { Trace } from '../messaging/ports.ts';
import type { Tracer } from '../messaging/telemetry/tracer.ts';

export interface Tracing {
  /** The tracer of one host, node or gateway. */
  tracerOf(instance: string): Tracer;
  /** The traceparent of the application's active span. */
  traceparent(): string | undefined;
  /** Runs `work` below a remote span, unless the application has an active one. */
  withRemoteParent<T>(traceparent: unknown, work: () => T): T;
}

/** Where every copy of @opentelemetry/api 1.x registers its providers. */
const GLOBAL_API = Symbol.for('opentelemetry.js.api.1');

export async function applicationTracing(cluster: string, log: Trace): Promise<Tracing | undefined> {
  const registered = (globalThis as Record<symbol, { trace?: unknown; version?: string }>)[GLOBAL_API];
  if (!registered?.trace) return undefined;
  const { activeTraceparent, globalProvider, tracerOf, withRemoteParent } = await import(
    '../messaging/telemetry/opentelemetry.ts'
  );
  const provider = globalProvider();
  if (provider !== registered.trace) {
    log.log('warn', `tracing is off: it needs @opentelemetry/api 1.9 or later, not ${registered.version}`);
    return undefined;
  }
  return {
    tracerOf: (instance) => tracerOf(provider, { 'troupe.cluster': cluster, 'troupe.instance': instance }),
    traceparent: activeTraceparent,
    withRemoteParent,
  };
}
