// Runs a program in its own process group, and tells whether any of its threads is running or waiting for a CPU.
import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { killAtEnd } from './real/watchdog.ts';

const OUTPUT_CHARACTERS = 4_000;
/** Running or runnable, waiting for a disk, and stopped by a signal or a debugger. */
const BUSY_STATES = ['R', 'D', 'T', 't'];

export const canSeeThreads = (): boolean => existsSync('/proc/self/task');

/** One listener ends all groups, because Node.js warns about more than ten. */
const running = new Set<() => void>();

function killAll(): void {
  for (const kill of running) kill();
}

export interface Launch {
  readonly command: readonly string[];
  readonly cwd?: string;
  readonly env?: Readonly<Record<string, string | undefined>>;
  /** How much of its standard output `stdout` holds. Default: none. */
  readonly stdoutBytes?: number;
}

export class ProgramProcess {
  /** How the process ended, once it has. */
  ending: string | undefined;
  wasKilled = false;
  /** The end of its standard output and standard error. */
  output = '';
  readonly #child: ChildProcess;
  readonly #ended: Promise<void>;
  /** Whether each process of the computer belongs to the group, by PID. */
  #membership = new Map<string, boolean>();
  #stdout: Buffer[] | undefined = [];
  #isTerminating = false;

  constructor({ command: [program, ...args], cwd, env, stdoutBytes = 0 }: Launch) {
    this.#child = spawn(program!, args, {
      cwd,
      env: { ...process.env, ...env },
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      stream?.setEncoding('utf8').on('data', (text: string) => {
        this.output = (this.output + text).slice(-OUTPUT_CHARACTERS);
      });
    }
    let sizeBytes = 0;
    this.#child.stdout?.on('data', (text: string) => {
      sizeBytes += Buffer.byteLength(text);
      if (sizeBytes > stdoutBytes) this.#stdout = undefined;
      this.#stdout?.push(Buffer.from(text));
    });
    if (running.add(this.#killGroup).size === 1) process.once('exit', killAll);
    const cancelKill = this.pid === undefined ? undefined : killAtEnd(this.pid);
    this.#ended = new Promise<string>((resolve) => {
      this.#child.once('error', ({ message }) => resolve(`could not be started: ${message}`));
      this.#child.once('exit', (code, signal) => resolve(`exited with ${signal ?? `code ${code}`}`));
    }).then(async (ending) => {
      // A shell ends on SIGTERM before the program that it has started.
      while (this.#isTerminating && !this.wasKilled && this.isAlive()) await sleep(20);
      this.#killGroup();
      cancelKill?.();
      running.delete(this.#killGroup);
      if (running.size === 0) process.off('exit', killAll);
      // Its last output may still be in the pipes, which a daemon that it started can keep open. The event loop reads
      // them between these two turns.
      await nextTurn();
      await nextTurn();
      this.ending = ending;
    });
  }

  get hasSucceeded(): boolean {
    return this.#child.exitCode === 0;
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  /** Whether its standard output has exceeded `stdoutBytes`. `stdout` is then empty. */
  get hasOverflowed(): boolean {
    return !this.#stdout;
  }

  get stdout(): Buffer {
    return Buffer.concat(this.#stdout ?? []);
  }

  /** The PIDs of the process group. Empty where there is no /proc. */
  get members(): number[] {
    const known = this.#membership;
    const isMember = (pid: string): boolean =>
      known.get(pid) ?? statOf(`/proc/${pid}`)[2] === `${this.#child.pid}`;
    const pids = entriesOf('/proc').filter((name) => /^\d+$/.test(name));
    this.#membership = new Map(pids.map((pid) => [pid, isMember(pid)]));
    return pids.filter((pid) => this.#membership.get(pid)).map(Number);
  }

  /** Always false where there is no /proc. */
  get isBusy(): boolean {
    return this.#threads.some((thread) => BUSY_STATES.includes(statOf(thread)[0] ?? ''));
  }

  /** How long its threads have waited for a CPU in all. Always 0 where there is no /proc. */
  get cpuWaitMs(): number {
    return this.#threads.reduce(
      (sum, thread) => sum + Number(procText(`${thread}/schedstat`).split(' ')[1] ?? 0) / 1e6,
      0,
    );
  }

  get #threads(): string[] {
    return this.members.flatMap((pid) =>
      entriesOf(`/proc/${pid}/task`).map((thread) => `/proc/${pid}/task/${thread}`),
    );
  }

  /** Whether one of `pids` still runs, or without any, a process of the group. */
  isAlive(pids: readonly number[] = []): boolean {
    if (this.ending !== undefined) return false;
    if (!canSeeThreads()) return signal(-this.pid!, 0);
    return (pids.length > 0 ? pids : this.members).some((pid) => (statOf(`/proc/${pid}`)[0] ?? 'Z') !== 'Z');
  }

  /** Sends SIGTERM to those of `pids` whose parent is not among them, or without any, to the group. */
  terminate(pids: readonly number[] = []): void {
    if (this.ending !== undefined) return;
    this.#isTerminating = true;
    for (const pid of pids.filter((one) => !pids.includes(Number(statOf(`/proc/${one}`)[1]))))
      signal(pid, 'SIGTERM');
    if (pids.length === 0 && !signal(-this.pid!, 'SIGTERM')) this.#child.kill('SIGTERM');
  }

  /** Asks the process to shut down. */
  interrupt(): void {
    this.#child.kill('SIGINT');
  }

  /** Sends SIGKILL at once, and resolves when the process has ended. */
  kill(): Promise<void> {
    this.wasKilled = true;
    this.#killGroup();
    return this.#ended;
  }

  readonly #killGroup = (): void => {
    if (this.ending !== undefined || this.#child.pid === undefined) return;
    if (!signal(-this.#child.pid, 'SIGKILL')) this.#child.kill('SIGKILL');
  };
}

/** Returns false if there is no such process or group, or the platform has no process groups. */
function signal(pid: number, name: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(pid, name);
  } catch {
    return false;
  }
}

/** The fields after the command name: state, parent, process group and so on. Empty if the process has ended. */
function statOf(directory: string): string[] {
  const text = procText(`${directory}/stat`);
  return text ? text.slice(text.lastIndexOf(')') + 2).split(' ', 3) : [];
}

/** Empty if the process has ended. */
export function procText(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}

export function entriesOf(directory: string): string[] {
  try {
    return readdirSync(directory);
  } catch {
    return [];
  }
}
