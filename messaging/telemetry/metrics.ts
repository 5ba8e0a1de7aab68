// Counters and histograms as plain numbers, so that counting costs little. Each gateway, host and agent owns its
// instances: nothing is registered globally, and no timer runs.
import { VERSION } from '../../schemas/version.ts';

export const METRICS_TYPE = 'text/plain; version=0.0.4; charset=utf-8';

export type Labels = Readonly<Record<string, string>>;

export interface Sample {
  readonly labels: Labels;
  readonly value: number;
  /** Set for the `_bucket`, `_sum` and `_count` series of a histogram. */
  readonly metricName?: string;
}

/** All series of one metric. */
export interface Family {
  readonly name: string;
  readonly help: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly values: readonly Sample[];
}

/** The maximum number of label sets per family. Further ones are summed in a series whose labels are all `other`. */
export const MAX_SERIES = 2_000;

const REQUEST_BUCKETS = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10];

export function family(type: Family['type'], name: string, help: string, values: readonly Sample[]): Family {
  return { name: `troupe_${name}`, help, type, values };
}

export function single(type: Family['type'], name: string, help: string, value: number): Family {
  return family(type, name, help, [{ labels: {}, value }]);
}

/** A counter with one series per combination of label values. */
export class LabeledCounter {
  private readonly names: readonly string[];
  private readonly series = new Map<string, { labels: Labels; value: number }>();

  constructor(...names: string[]) {
    this.names = names;
  }

  add(values: readonly string[], amount = 1): void {
    const key = values.join('\n');
    const known = this.series.get(key);
    if (known) known.value += amount;
    else if (this.series.size < MAX_SERIES || values.every((value) => value === 'other')) {
      const labels = Object.fromEntries(this.names.map((name, index) => [name, values[index]!]));
      this.series.set(key, { labels, value: amount });
    } else this.add(Array(values.length).fill('other'), amount);
  }

  get samples(): Sample[] {
    return [...this.series.values()].map((sample) => ({ ...sample }));
  }
}

/** One series of durations. */
export class Histogram {
  private readonly bounds: readonly number[];
  private readonly counts: number[];
  private sum = 0;

  /** `bounds`: upper bounds in seconds, ascending. */
  constructor(bounds: readonly number[]) {
    this.bounds = bounds;
    this.counts = Array(bounds.length + 1).fill(0);
  }

  observe(seconds: number): void {
    let index = 0;
    while (index < this.bounds.length && seconds > this.bounds[index]!) index += 1;
    this.counts[index]! += 1;
    this.sum += seconds;
  }

  samples(name: string, labels: Labels = {}): Sample[] {
    return histogramSamples(name, labels, { bounds: this.bounds, counts: this.counts, sum: this.sum });
  }
}

/** `counts` are not cumulative, and there is one more than there are `bounds`. */
export function histogramSamples(
  name: string,
  labels: Labels,
  { bounds, counts, sum }: { bounds: readonly number[]; counts: readonly number[]; sum: number },
): Sample[] {
  let count = 0;
  const buckets = counts.map((own, index) => {
    count += own;
    const le = String(bounds[index] ?? '+Inf');
    return { metricName: `troupe_${name}_bucket`, labels: { ...labels, le }, value: count };
  });
  return [
    ...buckets,
    { metricName: `troupe_${name}_sum`, labels, value: sum },
    { metricName: `troupe_${name}_count`, labels, value: count },
  ];
}

/** Request counts and latency of an API. Callers pass only verbs from a fixed list. */
export class RequestMetrics {
  private readonly requests = new LabeledCounter('verb', 'resource', 'code');
  private readonly durations = new Map<string, Histogram>();

  /** Streams have no duration. */
  count(verb: string, resource: string, code: number, durationMs: number | undefined): void {
    this.requests.add([verb, resource, String(code)]);
    if (durationMs === undefined) return;
    let histogram = this.durations.get(verb);
    if (!histogram) {
      histogram = new Histogram(REQUEST_BUCKETS);
      this.durations.set(verb, histogram);
    }
    histogram.observe(durationMs / 1_000);
  }

  families(prefix: string, api: string): Family[] {
    const name = `${prefix}_request_duration_seconds`;
    const durations = [...this.durations].flatMap(([verb, histogram]) => histogram.samples(name, { verb }));
    return [
      family('counter', `${prefix}_requests_total`, `Finished requests to ${api}.`, this.requests.samples),
      family('histogram', name, `Latency of requests to ${api}, without watches and streams.`, durations),
    ];
  }
}

export function processFamilies(): Family[] {
  const { user, system } = process.cpuUsage();
  return [
    family('gauge', 'build_info', 'The version of Troupe.', [{ labels: { version: VERSION }, value: 1 }]),
    single('counter', 'process_cpu_seconds_total', 'CPU time of the process.', (user + system) / 1e6),
    single('gauge', 'process_resident_memory_bytes', 'Memory of the process.', process.memoryUsage.rss()),
    single(
      'gauge',
      'process_start_time_seconds',
      'When the process started.',
      performance.timeOrigin / 1_000,
    ),
  ];
}
