// Turns tracing on for a host or node process, if its environment configures an exporter.
import type { ProcessTracing, TracedProcess } from './sdk.ts';
import { tracingSettings } from './settings.ts';

/** Time that an exiting process gives the exporter. */
export const FLUSH_MS = 2_000;

export async function startTracing(owner: TracedProcess): Promise<ProcessTracing | undefined> {
  const { exporter, warnings } = tracingSettings(process.env);
  for (const warning of warnings) owner.trace.log('warn', warning);
  if (!exporter) return undefined;
  owner.trace.log('info', 'tracing is on', { exporter });
  return (await import('./sdk.ts')).startSdk(exporter, owner);
}
