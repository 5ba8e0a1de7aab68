// The port for distributed traces. A span's parent is always passed as a W3C `traceparent`, in a message header or a
// record, so no asynchronous context is needed. When tracing is off there is no tracer and no span is created.

export type SpanAttributes = Record<string, string | number | undefined>;

export interface SpanOptions {
  /** A missing or invalid parent starts a new trace. */
  readonly parent: string | undefined;
  readonly kind?: 'server' | 'client';
  /** Names and codes only. Bodies and error messages can quote a Secret. */
  readonly attributes: SpanAttributes;
  /** Traceparents of other causes. */
  readonly links?: readonly string[];
  /** @internal Also returns a span that is not sampled, so that users' code can pass that decision on. */
  readonly keepsUnsampled?: boolean;
}

export interface Span {
  readonly traceparent: string;
  set(attributes: SpanAttributes): void;
  /** Marks the span as failed, with the error's code. */
  fail(error: unknown): void;
  /** @internal Adds the exception of a user's code, which is the only text that a span holds. */
  recordException?(exception: { name: string; message: string; stack?: string }): void;
  end(): void;
  /** @internal Runs `work` with this as the application's active span. */
  run?<T>(work: () => T): T;
}

export interface Tracer {
  /** Undefined when the parent or the sampler rejects the trace. */
  start(name: string, options: SpanOptions): Span | undefined;
}

/** Tells the next hop not to start a trace of its own. */
export const NOT_SAMPLED = '00-00000000000000000000000000000001-0000000000000001-00';

const TRACEPARENT = /^00-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}$/;

export function isTraceparent(value: unknown): value is string {
  return typeof value === 'string' && TRACEPARENT.test(value);
}

/** Ends the span when `work` settles. */
export function endWith<T>(span: Span | undefined, work: Promise<T>): Promise<T> {
  if (span) void work.catch((error: unknown) => span.fail(error)).finally(() => span.end());
  return work;
}
