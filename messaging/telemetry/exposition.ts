// Renders metric families in the Prometheus text format, version 0.0.4.
import { groupBy } from '../../schemas/group-by.ts';
import type { Family, Labels } from './metrics.ts';

/** Families with the same name are merged, and series with the same name and labels are added up. */
export function render(families: readonly Family[]): string {
  const byName = groupBy(families, ({ name }) => name);
  return `${[...byName.values()].map(renderFamily).join('\n\n')}\n`;
}

function renderFamily(parts: readonly Family[]): string {
  const { name, help, type } = parts[0]!;
  const series = new Map<string, { readonly text: string; value: number }>();
  for (const { metricName = name, labels, value } of parts.flatMap(({ values }) => values)) {
    const pairs = labelPairs(labels);
    const text = pairs.length > 0 ? `${metricName}{${pairs.join(',')}}` : metricName;
    const key = [metricName, ...pairs.sort()].join('\n');
    const known = series.get(key);
    if (known) known.value += value;
    else series.set(key, { text, value });
  }
  const lines = [...series.values()].map(({ text, value }) => `${text} ${formatValue(value)}`);
  return [`# HELP ${name} ${escapeText(help)}`, `# TYPE ${name} ${type}`, ...lines].join('\n');
}

function labelPairs(labels: Labels): string[] {
  return Object.entries(labels).map(
    ([name, value]) => `${name}="${escapeText(String(value)).replaceAll('"', '\\"')}"`,
  );
}

function escapeText(text: string): string {
  return text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n');
}

function formatValue(value: number): string {
  if (value === Number.POSITIVE_INFINITY) return '+Inf';
  return value === Number.NEGATIVE_INFINITY ? '-Inf' : String(value);
}
