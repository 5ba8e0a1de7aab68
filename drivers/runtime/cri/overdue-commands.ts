// Kills what a probe or hook leaves at its timeout. containerd kills only the command's own process, and does not
// answer `ExecSync` while a child keeps an output open. A probe of a hung server would leave processes, and end late.
//
// `ExecSync` can give a command no mark, and does not report its PID. So this takes each command of the container that
// has neither a mark nor a terminal, and kills its session once its own process is gone. A command that ends within
// half of its timeout costs only a timer.
import { readlinkSync } from 'node:fs';
import { runtimeErrorKind } from '../../../actors/node/ports/runtime.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { statOf } from '../../../messaging/system/process-state.ts';
import { orElse } from '../../../schemas/errors.ts';
import { canMark, killProcesses } from './command-kill.ts';
import { commandPids } from './exec-processes.ts';

const POLL_MS = 200;

/** `result` is that of an `ExecSync` that has just been called. */
export async function killAtTimeout(
  result: Promise<unknown>,
  timeoutMs: number,
  initPidOf: () => Promise<number>,
  clock: Clock,
): Promise<void> {
  const dueAt = clock.monotonic() + timeoutMs;
  const ended = new AbortController();
  let hasTimedOut = false;
  void result
    .catch((error: unknown) => {
      hasTimedOut = runtimeErrorKind(error) === 'timeout';
    })
    .then(() => ended.abort());
  await clock.sleep(timeoutMs / 2, ended.signal);
  const initPid = ended.signal.aborted ? 0 : await initPidOf();
  if (initPid === 0) return;
  const sessions = new Set<number>();
  const killOrphans = async () => {
    for (const session of sessions) {
      if (statOf(session)) continue;
      sessions.delete(session);
      await killProcesses({ initPid, root: undefined, session }, clock);
    }
  };
  while (!ended.signal.aborted) {
    for (const pid of commandPids(initPid)) if (canMark(pid) && !hasTerminal(pid)) sessions.add(pid);
    if (clock.monotonic() >= dueAt) await killOrphans();
    await clock.sleep(POLL_MS, ended.signal);
  }
  if (hasTimedOut) await killOrphans();
}

function hasTerminal(pid: number): boolean {
  return orElse('', () => readlinkSync(`/proc/${pid}/fd/0`)).startsWith('/dev/pts/');
}
