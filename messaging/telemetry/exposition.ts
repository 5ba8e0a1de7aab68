// The only file that loads prom-client. Each scrape builds a registry of its own.
import { AggregatorRegistry } from 'prom-client';

export function exposition(families: readonly object[]): Promise<string> {
  return AggregatorRegistry.aggregate([
    families.map((family) => ({ ...family, aggregator: 'sum' })),
  ]).metrics();
}
