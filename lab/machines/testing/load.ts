// Measures the failures, outages and latency of a history of writes, and applies a test's limits to them. Pure.
import { shortDuration } from '../../../schemas/time.ts';
import type { LoadMeasurement, Span } from '../../engine/result.ts';
import type { LoadOptions, WriteRecord } from './types.ts';

const LATENCY_SPANS = 60;

export interface Breach {
  readonly text: string;
  readonly sinceMs: number;
  /** When the limit was exceeded. */
  readonly atMs: number;
}

/** A reply after the timeout is too late for the caller, although the write must then be stored. */
export function hasFailed({ startMs, endMs, outcome }: WriteRecord, timeoutMs: number): boolean {
  return endMs !== undefined && (outcome === 'unknown' || endMs - startMs >= timeoutMs);
}

/**
 * The periods in which a write was waiting or had failed, and none was acknowledged. The last is open if no
 * acknowledgement has ended it.
 */
export function outagesOf(history: readonly WriteRecord[]): (Span & { readonly isOpen?: true })[] {
  const ended = history.filter(({ endMs }) => endMs !== undefined) as (WriteRecord & Span)[];
  const acknowledgements = ended
    .filter(({ outcome }) => outcome === 'acknowledged')
    .map(({ endMs }) => endMs);
  const outages: Span[] = [];
  let lastMs = Number.NEGATIVE_INFINITY;
  let first = 0;
  for (const endMs of acknowledgements.sort((left, right) => left - right)) {
    if (endMs === lastMs) continue;
    outages.push({ startMs: Math.max(lastMs, ended[first]!.startMs), endMs });
    lastMs = endMs;
    while (first < ended.length && ended[first]!.endMs <= lastMs) first += 1;
  }
  if (first === ended.length) return outages;
  const endMs = ended.reduce((latest, one) => Math.max(latest, one.endMs), lastMs);
  return [...outages, { startMs: Math.max(lastMs, ended[first]!.startMs), endMs, isOpen: true }];
}

const lengthOf = ({ startMs, endMs }: Span): number => endMs - startMs;
const longestOf = (spans: readonly Span[]): number =>
  spans.reduce((longest, span) => Math.max(longest, lengthOf(span)), 0);

export function measureLoad(history: readonly WriteRecord[], timeoutMs: number): LoadMeasurement {
  const served = history.filter(({ outcome }) => outcome === 'acknowledged') as (WriteRecord & Span)[];
  const latencies = served.map(lengthOf).sort((left, right) => left - right);
  const percentile = (share: number): number => latencies[Math.ceil(share * latencies.length) - 1] ?? 0;
  const widthMs = Math.max(1, (history.at(-1)?.startMs ?? 0) / LATENCY_SPANS);
  const periods = new Map<number, Span[]>();
  for (const record of served) {
    const period = Math.floor(record.startMs / widthMs);
    if (!periods.has(period)) periods.set(period, []);
    periods.get(period)!.push(record);
  }
  return {
    requests: history.length,
    failed: history.filter((record) => hasFailed(record, timeoutMs)).length,
    longestOutageMs: longestOf(outagesOf(history)),
    medianMs: percentile(0.5),
    p99Ms: percentile(0.99),
    maxMs: percentile(1),
    latency: [...periods.values()].map((records) => ({
      startMs: records[0]!.startMs,
      endMs: records.reduce((latest, { endMs }) => Math.max(latest, endMs), 0),
      maxMs: longestOf(records),
    })),
  };
}

/** The earliest comes first. */
export function breachesOf(
  history: readonly WriteRecord[],
  options: LoadOptions,
  timeoutMs: number,
): Breach[] {
  const { maxFailed = Number.POSITIVE_INFINITY, maxOutageMs = Number.POSITIVE_INFINITY } = options;
  const breaches: Breach[] = [];
  const failed = history.filter((record) => hasFailed(record, timeoutMs));
  if (failed.length > maxFailed) {
    const { startMs, error = `no reply within ${shortDuration(timeoutMs)}` } = failed[0]!;
    const count = `${failed.length} of ${history.length}`;
    breaches.push({
      text: `${count} requests failed, and maxFailed is ${maxFailed}; first error: ${error}`,
      sinceMs: startMs,
      atMs: failed[maxFailed]!.endMs!,
    });
  }
  const long = outagesOf(history).filter((outage) => lengthOf(outage) > maxOutageMs);
  if (long.length > 0) {
    const { startMs } = long[0]!;
    breaches.push({
      text: `no request was acknowledged for ${shortDuration(longestOf(long))}, and maxOutageMs is ${maxOutageMs}`,
      sinceMs: startMs,
      atMs: startMs + maxOutageMs,
    });
  }
  return breaches.sort((left, right) => left.atMs - right.atMs);
}
