// Tracks the processes of `exec` commands so that they can be terminated. A CRI runtime leaves a command running when
// its streams close, and has no call to stop it. The command's process is the new one in the container's cgroup whose
// parent is the shim. The processes are listed before the command starts, and the lookups for one container run in
// sequence, because two commands can be identical.

import { readFileSync } from 'node:fs';
import path from 'node:path';
import { sharedEnding } from '../../../../messaging/ending.ts';
import type { Clock } from '../../../../messaging/ports.ts';
import { statOf } from '../../../../messaging/system/process-state.ts';
import type { Process } from '../../ports/runtime.ts';
import { CGROUP_ROOT } from './cgroups.ts';
import { commandLine, holdsWithin, signalProcess, withDescendants } from './processes.ts';

/** A command's process appears within 0.1 s, or within a few seconds on a loaded machine. */
const FOUND_WITHIN_MS = 10_000;
/** A single new process with a different command line counts as the command after it has existed this long. */
const LIKELY_MS = 200;
/** Delay between SIGHUP, which a shell forwards to its children, and SIGKILL. */
const HANG_UP_MS = 500;

interface ProcessMark {
  readonly pid: number;
  /** Distinguishes the process from a later one with the same PID. */
  readonly startedAt: string;
}

export class ExecProcesses {
  private readonly clock: Clock;
  private readonly before = new Map<string, Promise<unknown>>();
  private readonly asides = new Map<string, Set<readonly string[]>>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /**
   * Starts a command with `start`. Closing the returned process terminates the command and its descendants. `initPid`
   * is the container's init process.
   */
  async run(
    container: { readonly id: string; readonly initPid: number },
    command: readonly string[],
    start: () => Promise<Process>,
  ): Promise<Process> {
    const { id, initPid } = container;
    const closing = sharedEnding();
    const turn = (this.before.get(id) ?? Promise.resolve()).then(async () => {
      const known = new Set(rootsOf(initPid).map(({ pid }) => pid));
      const process = await start();
      return { process, found: this.find(container, known, command, endOf(process, closing.signal)) };
    });
    const done = turn.then(({ found }) => found).catch(() => {});
    this.before.set(id, done);
    void done.then(() => {
      if (this.before.get(id) === done) this.before.delete(id);
    });
    const { process, found } = await turn;
    const close = () => {
      if (closing.signal.aborted) return;
      closing.abort();
      process.close();
      found.then((root) => this.end(root)).catch(() => {});
    };
    return { ...process, close };
  }

  /** Finds the command's process. `exited` resolves when the command has exited. */
  private async find(
    { id, initPid }: { readonly id: string; readonly initPid: number },
    known: ReadonlySet<number>,
    command: readonly string[],
    over: Promise<void>,
  ): Promise<ProcessMark | undefined> {
    let isOver = false;
    void over.then(() => {
      isOver = true;
    });
    let found: ProcessMark | undefined;
    let likely: ProcessMark | undefined;
    let likelySince = 0;
    await holdsWithin(this.clock, FOUND_WITHIN_MS, () => {
      const fresh = rootsOf(initPid).filter(({ pid }) => !known.has(pid) && !isRuntime(commandLine(pid)));
      found = fresh.find(({ pid }) => runs(commandLine(pid), command));
      const others = fresh.filter(({ pid }) => !this.isAside(id, commandLine(pid)));
      // A shell may already have replaced itself with another program.
      const only = others.length === 1 ? others[0] : undefined;
      if (only?.pid !== likely?.pid) likelySince = this.clock.monotonic();
      likely = only;
      if (likely && this.clock.monotonic() - likelySince >= LIKELY_MS) found ??= likely;
      return found !== undefined || isOver;
    });
    return found ?? (isOver ? undefined : likely);
  }

  /** Runs `work`, and meanwhile excludes processes with this command from the candidates for tracking. */
  async aside<T>(id: string, command: readonly string[], work: () => Promise<T>): Promise<T> {
    const commands = this.asides.get(id) ?? new Set();
    this.asides.set(id, commands.add(command));
    try {
      return await work();
    } finally {
      commands.delete(command);
      if (commands.size === 0 && this.asides.get(id) === commands) this.asides.delete(id);
    }
  }

  private isAside(id: string, line: readonly string[]): boolean {
    return [...(this.asides.get(id) ?? [])].some((command) => runs(line, command));
  }

  private async end(root: ProcessMark | undefined): Promise<void> {
    if (!root || !lives(root)) return;
    const all = withDescendants([root.pid]).flatMap((pid) => markOf(pid) ?? []);
    for (const { pid } of all) signalProcess(pid, 'SIGHUP');
    await holdsWithin(this.clock, HANG_UP_MS, () => !all.some(lives));
    for (const one of all) if (lives(one)) signalProcess(one.pid, 'SIGKILL');
  }
}

/** Whether the process is the OCI runtime, before it executes the command. */
function isRuntime(line: readonly string[]): boolean {
  const program = path.basename(line[0] ?? '');
  return line.length === 0 || line.includes('--process') || /^(crun|runc)\b/.test(program);
}

/** Resolves when the command exits. Never resolves if only its streams were closed. */
async function endOf(process: Process, closing: AbortSignal): Promise<void> {
  try {
    await process.exited;
  } catch {
    if (closing.aborted) await new Promise(() => {});
  }
}

/** Whether the command line runs this command, possibly through a script interpreter. */
function runs(line: readonly string[], command: readonly string[]): boolean {
  if (line.length < command.length) return false;
  const tail = line.slice(line.length - command.length);
  const [program = '', ...rest] = command;
  if (!rest.every((word, at) => tail[at + 1] === word)) return false;
  return tail[0] === program || path.basename(tail[0] ?? '') === path.basename(program);
}

/** Returns the shim's children in the container's cgroup, including the init process. */
function rootsOf(initPid: number): ProcessMark[] {
  const shim = statOf(initPid)?.parent;
  if (shim === undefined) return [];
  return groupOf(initPid).flatMap((pid) => {
    const stat = statOf(pid);
    return stat?.parent === shim ? [{ pid, startedAt: stat.startedAt }] : [];
  });
}

/** Returns the PIDs in a process's cgroup. They are the same in every hierarchy, so one is read. */
function groupOf(pid: number): number[] {
  for (const line of read(`/proc/${pid}/cgroup`).split('\n')) {
    const [, controllers, group] = /^\d+:([^:]*):(\/.*)$/.exec(line) ?? [];
    if (group === undefined || group === '/') continue;
    if (controllers !== '' && controllers !== 'pids' && controllers !== 'memory') continue;
    const folder = path.join(CGROUP_ROOT, controllers ?? '', group);
    const pids = read(path.join(folder, 'cgroup.procs')).split('\n').filter(Boolean).map(Number);
    if (pids.length > 0) return pids;
  }
  return [];
}

function markOf(pid: number): ProcessMark | undefined {
  const stat = statOf(pid);
  return stat && { pid, startedAt: stat.startedAt };
}

function lives({ pid, startedAt }: ProcessMark): boolean {
  const stat = statOf(pid);
  return stat?.startedAt === startedAt && stat.state !== 'Z';
}

function read(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch {
    return '';
  }
}
