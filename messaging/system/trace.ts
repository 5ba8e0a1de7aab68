// Adapters of the Trace port: one that writes JSON lines to a sink, and one that discards everything.
import type { Clock, Trace, TraceLevel } from '../ports.ts';

const ORDER: Record<TraceLevel, number> = { debug: 0, info: 1, warn: 2, error: 3 };

export interface LineSink {
  write(text: string): unknown;
}

export interface JsonTraceOptions {
  readonly sink: LineSink;
  readonly clock: Clock;
  /** The minimum level to log. Default `info`. */
  readonly level?: TraceLevel;
  readonly fields?: Record<string, unknown>;
}

/**
 * Writes one line per entry: `{"time":"2026-01-01T00:00:00.000Z","level":"info","message":"…", …fields}`. A field
 * named `message` is written as `detail`.
 */
export function jsonTrace(options: JsonTraceOptions): Trace {
  const { sink, clock, level = 'info', fields = {} } = options;
  return {
    log(given, message, more) {
      if (ORDER[given] < ORDER[level]) return;
      const time = new Date(clock.now()).toISOString();
      const { message: detail, ...others } = { ...fields, ...more };
      sink.write(`${lineOf({ time, level: given, message, detail, ...others })}\n`);
    },
    with: (more) => jsonTrace({ ...options, fields: { ...fields, ...more } }),
  };
}

export const silentTrace: Trace = { log() {}, with: () => silentTrace };

/** Serializes errors as text. If the fields cannot be serialized, the line is written without them. */
function lineOf(fields: Record<string, unknown>): string {
  const plain = (_key: string, value: unknown) => {
    if (value instanceof Error) return `${value.name}: ${value.message}`;
    return typeof value === 'bigint' ? value.toString() : value;
  };
  try {
    return JSON.stringify(fields, plain);
  } catch {
    return JSON.stringify({ time: fields.time, level: fields.level, message: fields.message });
  }
}
