// Restarts a process after each exit, with exponential backoff.
import type { Clock } from '../../messaging/ports.ts';
import { backOff } from '../../schemas/back-off.ts';

const FIRST_DELAY_MS = 100;
const MAX_DELAY_MS = 15_000;
/** A process that ran for this long resets its backoff. */
const STABLE_MS = 10_000;

export interface SupervisedProcess {
  readonly name: string;
  readonly pid: number | undefined;
  /** Starts the process, or adopts the running one. */
  start(): Promise<void>;
  /** Resolves to the reason when the process exits, or earlier if `signal` is aborted. */
  waitForExit(signal: AbortSignal): Promise<string>;
}

export const UNEXPECTED_EXIT = 'exited unexpectedly';

export interface RestartOptions {
  readonly clock: Clock;
  /** Receives a log line for each process start and exit. */
  readonly log: (line: string) => void;
  /** Aborted to stop supervising. The supervised processes keep running. */
  readonly signal: AbortSignal;
}

export async function keepRunning(
  child: SupervisedProcess,
  options: RestartOptions,
  started: boolean,
  untilAllowed?: () => Promise<void>,
): Promise<void> {
  const { clock, signal, log } = options;
  let failures = 0;
  let running = started;
  // Not retry(): it logs each delay, also after an exit without an error.
  while (!signal.aborted) {
    const since = clock.monotonic();
    try {
      if (!running) {
        await untilAllowed?.();
        if (signal.aborted) return;
        await child.start();
        log(`${child.name} runs as process ${child.pid}`);
      }
      running = false;
      const reason = await child.waitForExit(signal);
      if (signal.aborted) return;
      log(`${child.name}, process ${child.pid}, ${reason}`);
    } catch (error) {
      running = false;
      log(`${child.name} cannot be started: ${(error as Error).message}`);
    }
    failures = clock.monotonic() - since >= STABLE_MS ? 1 : failures + 1;
    const delayMs = backOff(failures - 1, FIRST_DELAY_MS, MAX_DELAY_MS);
    log(`restarting ${child.name} in ${delayMs / 1_000} s`);
    await clock.sleep(delayMs, signal);
  }
}
