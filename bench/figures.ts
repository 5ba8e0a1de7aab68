// Benchmark results: named figures, each with a baseline measured in the same run. Each figure is printed as one
// tab-separated line: name, value, unit, baseline, ratio.

export interface Figure {
  readonly name: string;
  readonly value: number;
  readonly unit: string;
  /** The same work done directly on the underlying component, in the same run and unit. */
  readonly baseline?: number;
}

export function formatFigure({ name, value, unit, baseline }: Figure): string {
  const ratio = baseline ? rounded(value / baseline) : '';
  return [name, rounded(value), unit, baseline === undefined ? '' : rounded(baseline), ratio].join('\t');
}

/** Three significant digits, without an exponent. */
export function rounded(value: number): string {
  if (!Number.isFinite(value)) return String(value);
  if (Math.abs(value) >= 100) return String(Math.round(value));
  return String(Number(value.toPrecision(3)));
}

/** The value below which `share` of the samples lie. */
export function quantile(samples: readonly number[], share: number): number {
  const sorted = [...samples].sort((left, right) => left - right);
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? Number.NaN;
}

/** A count or duration times `BENCH_SCALE`. A scale below 1 checks quickly that a benchmark runs. */
export function scaled(size: number): number {
  const scale = Number(process.env.BENCH_SCALE ?? 1);
  if (!(scale > 0 && scale <= 1)) throw new Error('BENCH_SCALE must be above 0 and at most 1');
  return Math.max(1, Math.round(size * scale));
}

/** The names that an environment variable lists, or all. */
export function selected(variable: string, all: readonly string[]): readonly string[] {
  const names = process.env[variable]?.split(',') ?? all;
  if (names.every((name) => all.includes(name))) return names;
  throw new Error(`${variable} must list some of ${all.join(',')}`);
}
