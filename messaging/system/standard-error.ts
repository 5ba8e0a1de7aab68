// The log of a program that embeds Troupe and names no logger.
import type { Clock, Trace } from '../ports.ts';
import { jsonTrace } from './trace.ts';

/** Writes warnings and errors to standard error, one JSON object per line. */
export function standardErrorTrace(clock: Clock): Trace {
  return jsonTrace({ sink: process.stderr, clock, level: 'warn' });
}
