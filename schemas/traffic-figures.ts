// The figures that `troupe top` and the dashboard show of pods' NATS traffic. Pure.
import { LATENCY_BOUNDS_MS, type WorkCounts } from './protocols/nats-traffic.ts';

/** The counts of a pod, a subscription or a consumer. */
type Counts = Partial<WorkCounts>;

interface Figure {
  readonly title: string;
  /** The text for the sum of the counts. Undefined if they do not have the figure. */
  readonly of: (all: readonly Counts[]) => string | undefined;
}

export const TRAFFIC_FIGURES: readonly Figure[] = [
  { title: 'Requests', of: sumOf('requests') },
  { title: 'Errors', of: sumOf('errors', 'unanswered') },
  { title: 'P50', of: quantileOf(0.5) },
  { title: 'P99', of: quantileOf(0.99) },
  { title: 'Deliveries', of: sumOf('deliveries') },
  { title: 'Redeliveries', of: sumOf('redeliveries') },
];

function total(numbers: readonly number[]): number {
  return numbers.reduce((sum, one) => sum + one, 0);
}

function sumOf(...fields: Exclude<keyof WorkCounts, 'latency'>[]): Figure['of'] {
  return (all) => {
    const values = all.flatMap((counts) => fields.flatMap((field) => counts[field] ?? []));
    return values.length > 0 ? String(total(values)) : undefined;
  };
}

/** The text is the bound of the bucket that has the quantile, such as `<25ms`. */
function quantileOf(quantile: number): Figure['of'] {
  const duration = (ms: number) => (ms < 1_000 ? `${ms}ms` : `${ms / 1_000}s`);
  return (all) => {
    const histograms = all.map(({ latency }) => latency?.buckets ?? []);
    const replies = total(histograms.flat());
    if (replies === 0) return undefined;
    const bound = LATENCY_BOUNDS_MS.find(
      (_, index) => total(histograms.flatMap((one) => one.slice(0, index + 1))) >= quantile * replies,
    );
    return bound === undefined ? `>${duration(LATENCY_BOUNDS_MS.at(-1)!)}` : `<${duration(bound)}`;
  };
}
