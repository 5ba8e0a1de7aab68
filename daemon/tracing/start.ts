// Turns tracing on for a host or node process, if its environment configures an exporter.
import type { ProcessTracing, TracedProcess } from './sdk.ts';
import { tracingSettings } from './settings.ts';

/** The time that an exiting process waits for the exporter to flush. */
const FLUSH_MS = 2_000;
const EXIT_MS = 500;

/** Call `stop` last, when the process is about to exit. It never rejects. */
export async function startTracing(owner: TracedProcess): Promise<ProcessTracing | undefined> {
  const { exporter, warnings } = tracingSettings(process.env);
  for (const warning of warnings) owner.trace.log('warn', warning);
  if (!exporter) return undefined;
  owner.trace.log('info', 'tracing is on', { exporter });
  const sdk = (await import('./sdk.ts')).startSdk(exporter, owner);
  const stop = async () => {
    const flushed = new AbortController();
    void sdk
      .stop()
      .catch(() => {})
      .finally(() => flushed.abort());
    await owner.clock.sleep(FLUSH_MS, flushed.signal);
    // The exporter's retries cannot be cancelled, and would keep the process alive.
    setTimeout(() => process.exit(), EXIT_MS).unref();
  };
  return { tracer: sdk.tracer, stop };
}
