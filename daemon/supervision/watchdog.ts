// Tells a hung host or agent from a slow one. The process closes each connection to a socket of its own, which takes
// one turn of its event loop, and needs neither NATS nor a disk. The time without such an answer counts only as far as
// the process could have answered in it:
//
// - All of it counts while every thread is asleep or stopped, since a waiting connection wakes a healthy process.
// - Otherwise a thread runs, or waits for a CPU or a disk, and only the CPU time of the main thread counts.
//
// Time is measured in checks, so a pause of the supervisor or of the whole computer adds at most one interval.
//
// The socket is abstract, so it leaves no file. Its name is random, so that no other user can take it first, and is in
// the environment of the process, where a supervisor that adopts the process finds it.
import { readdirSync, readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import type { Clock } from '../../messaging/ports.ts';
import { statOf } from '../../messaging/system/process-state.ts';
import { systemRandom } from '../../messaging/system/random.ts';

const SOCKET_VARIABLE = 'TROUPE_WATCHDOG_SOCKET';
/** In the environment of a lab's supervisor, because a process that the lab has paused must stay paused. */
export const KEEP_STOPPED = 'TROUPE_WATCHDOG_KEEPS_STOPPED';
export const WATCHDOG_LIMITS = {
  checkMs: 5_000,
  /** As for containerd. By then the node is NotReady, or other hosts have taken the shards. */
  hungMs: 60_000,
};
/** Linux counts CPU time in hundredths of a second on every architecture that Node.js supports. */
const TICK_MS = 10;
/** The functions of the kernel in which a thread looks asleep, although it waits for FUSE or is frozen. */
const HELD_IN = /fuse|request_wait_answer|freezer|get_signal/;

/** The variables with which a new process answers its supervisor. */
export function watchdogEnvironment(): Record<string, string> {
  return process.platform === 'linux' ? { [SOCKET_VARIABLE]: `troupe-${systemRandom().uuid()}` } : {};
}

/** Answers the supervisor, if one has started this process. Does not keep the process alive. */
export function answerWatchdog(): void {
  const name = process.env[SOCKET_VARIABLE];
  if (!name) return;
  delete process.env[SOCKET_VARIABLE];
  // A process that cannot listen is not watched.
  createServer((socket) => socket.destroy())
    .on('error', () => {})
    .listen(`\0${name}`)
    .unref();
}

export interface Activity {
  /** `busy`: a thread runs, or waits for a CPU, a disk or a debugger. */
  readonly state: 'asleep' | 'stopped' | 'busy';
  /** The time that the main thread has run outside the kernel, where a lack of memory adds nothing. */
  readonly cpuMs: number;
}

export interface WatchedProcess {
  /** Resolves when the process has answered, or turns out not to listen. */
  ask(): Promise<void>;
  /** Undefined after the process has exited. */
  activity(): Activity | undefined;
}

export interface WatchdogOptions {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly keepsStopped: boolean;
}

/** Resolves to true when the process is hung, and to false when `signal` is aborted. */
export async function untilHung(
  watched: WatchedProcess,
  { clock, signal, keepsStopped }: WatchdogOptions,
): Promise<boolean> {
  const { checkMs, hungMs: limitMs } = WATCHDOG_LIMITS;
  let isAsking = false;
  let hungMs = 0;
  let cpuMs: number | undefined;
  // Not retry(): a check does not wait for the answer.
  while (hungMs < limitMs) {
    if (!isAsking) {
      isAsking = true;
      hungMs = 0;
      cpuMs = undefined;
      void watched.ask().then(() => (isAsking = false));
    }
    await clock.sleep(checkMs, signal);
    if (signal.aborted) return false;
    const now = isAsking ? watched.activity() : undefined;
    if (!now) continue;
    const isIdle = now.state === 'asleep' || (now.state === 'stopped' && !keepsStopped);
    hungMs += isIdle ? checkMs : Math.min(checkMs, now.cpuMs - (cpuMs ?? now.cpuMs));
    cpuMs = now.cpuMs;
  }
  return true;
}

/** A process that has no socket, such as one of an earlier release, never counts as hung. `signal` ends a question. */
export function watchedProcess(pid: number, signal: AbortSignal): WatchedProcess {
  let name: string | undefined;
  return {
    async ask() {
      // The environment is empty until a new process has finished its exec.
      name ??= await socketNameOf(pid);
      if (name === undefined || signal.aborted) return;
      const socket = connect(`\0${name}`).on('error', () => {});
      const close = () => socket.destroy();
      signal.addEventListener('abort', close);
      await new Promise((resolve) => socket.resume().on('close', resolve));
      signal.removeEventListener('abort', close);
    },
    activity: () => activityOf(pid),
  };
}

async function socketNameOf(pid: number): Promise<string | undefined> {
  const variables = (await readFile(`/proc/${pid}/environ`, 'utf8').catch(() => '')).split('\0');
  return variables.find((one) => one.startsWith(`${SOCKET_VARIABLE}=`))?.slice(SOCKET_VARIABLE.length + 1);
}

function activityOf(pid: number): Activity | undefined {
  const main = statOf(pid, pid);
  if (!main) return undefined;
  const states = threadsOf(pid).map((thread) => {
    const state = statOf(pid, thread)?.state ?? 'S';
    return state === 'S' && HELD_IN.test(waitChannelOf(pid, thread)) ? 'D' : state;
  });
  const isBusy = states.some((state) => state !== 'S' && state !== 'T');
  const state = isBusy ? 'busy' : main.state === 'T' ? 'stopped' : 'asleep';
  return { state, cpuMs: main.userTicks * TICK_MS };
}

function threadsOf(pid: number): number[] {
  try {
    return readdirSync(`/proc/${pid}/task`).map(Number);
  } catch {
    return [];
  }
}

function waitChannelOf(pid: number, thread: number): string {
  try {
    return readFileSync(`/proc/${pid}/task/${thread}/wchan`, 'utf8');
  } catch {
    return '';
  }
}
