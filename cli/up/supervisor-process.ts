// Runs `troupe up --directory PATH --supervise` without loading the argument parser or the other commands.
import { keepHeapMinimal } from '../../daemon/heap.ts';
import { untilReleased } from '../../daemon/supervision/standby.ts';
import { runSupervisor } from '../../daemon/supervision/supervisor.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { errorText } from '../errors.ts';

/** Resolves to the exit code. Never throws. */
export async function superviseInThisProcess(directory: string): Promise<number> {
  keepHeapMinimal();
  const stop = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => stop.abort());
  const out = process.stderr.on('error', () => stop.abort());
  try {
    if (!(await untilReleased(stop.signal))) return 0;
    return await runSupervisor({ directory, clock: systemClock(), signal: stop.signal, out });
  } catch (error) {
    out.write(`${errorText(error)}\n`);
    return 1;
  }
}
