// Stops the server of a local store when its store no longer works, so that its users start a new one.
import { orElse } from '../../schemas/errors.ts';
import type { Clock, Trace } from '../ports.ts';
import { poll } from '../retry.ts';
import type { ServerPaths } from './configuration.ts';
import { hasFreeDiskSpace } from './disk-space.ts';
import { runningServerPid, sendSignal } from './process.ts';
import { type ProbedServer, StoreProbe } from './store-probe.ts';

const CHECK_MS = 1_000;
const STOP_MS = 10_000;

interface Watched {
  readonly directory: string;
  readonly paths: ServerPaths;
  readonly program: string;
  readonly server: ProbedServer;
  readonly clock: Clock;
  readonly trace: Trace;
}

/** Watches the server that is running now. Abort `signal` when it has exited. */
export async function stopWhenDead(watched: Watched, signal: AbortSignal): Promise<void> {
  const { directory, paths, program, server, clock, trace } = watched;
  const pid = runningServerPid(paths, program);
  if (pid === undefined) return;
  const probe = new StoreProbe(clock);
  // A new server could not start on a full disk, and this one may still answer reads.
  const mustStop = () => orElse(false, () => hasFreeDiskSpace(paths.store)) && probe.isDead(server);
  await poll({ clock, delayMs: CHECK_MS }, signal, mustStop);
  // Another user of the store may have replaced the server already.
  const isRunning = () => !signal.aborted && runningServerPid(paths, program) === pid;
  if (!isRunning()) return;
  trace.log('warn', 'the local store has stopped working, possibly after a full disk: restarting it', {
    directory,
  });
  sendSignal(pid, 'SIGTERM');
  await clock.sleep(STOP_MS, signal);
  if (isRunning()) sendSignal(pid, 'SIGKILL');
}
