// The processes that commands run by `exec` become, so that they can be ended: a CRI runtime lets a command go on when
// its streams are closed, and has no call that ends it. A command's process is a new one in the container's control
// group whose parent is the container's own parent, the shim. It is looked for from before the command starts, one
// command of a container after the other, since two of them may look alike.

import { readFileSync } from 'node:fs';
import path from 'node:path';
import { sharedEnding } from '../../../../messaging/ending.ts';
import type { Clock } from '../../../../messaging/ports.ts';
import { statOf } from '../../../../messaging/system/process-state.ts';
import type { Process } from '../../ports/runtime.ts';
import { CGROUP_ROOT } from './cgroups.ts';
import { commandLine, holdsWithin, signalProcess, withDescendants } from './processes.ts';

/** A command appears in less than 0.1 s, on a loaded machine in a few seconds. */
const FOUND_WITHIN_MS = 10_000;
/** What looks like the command although it is called otherwise is taken for it when it stays so long. */
const LIKELY_MS = 200;
/** From the hang-up, which a shell passes on, to the end. */
const HANG_UP_MS = 500;

interface ProcessMark {
  readonly pid: number;
  /** Tells a process from a later one of the same id. */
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
   * Starts a command with `start`; closing what it returns ends the command with all it has started. `initPid`: the
   * container's first process.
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

  /** `over` settles when there is nothing more to find. */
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
      // A shell may have become another program already.
      const only = others.length === 1 ? others[0] : undefined;
      if (only?.pid !== likely?.pid) likelySince = this.clock.monotonic();
      likely = only;
      if (likely && this.clock.monotonic() - likelySince >= LIKELY_MS) found ??= likely;
      return found !== undefined || isOver;
    });
    return found ?? (isOver ? undefined : likely);
  }

  /** While `work` is under way, what runs this command is not one of those that are watched. */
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

/** The runtime itself, on its way to becoming the command. */
function isRuntime(line: readonly string[]): boolean {
  const program = path.basename(line[0] ?? '');
  return line.length === 0 || line.includes('--process') || /^(crun|runc)\b/.test(program);
}

/** Resolves when the command has ended by itself, and never when only its streams were closed. */
async function endOf(process: Process, closing: AbortSignal): Promise<void> {
  try {
    await process.exited;
  } catch {
    if (closing.aborted) await new Promise(() => {});
  }
}

/** True when this command line is the command, also when a script's interpreter stands before it. */
function runs(line: readonly string[], command: readonly string[]): boolean {
  if (line.length < command.length) return false;
  const tail = line.slice(line.length - command.length);
  const [program = '', ...rest] = command;
  if (!rest.every((word, at) => tail[at + 1] === word)) return false;
  return tail[0] === program || path.basename(tail[0] ?? '') === path.basename(program);
}

/** What the shim has started in the container's control group, the first process included. */
function rootsOf(initPid: number): ProcessMark[] {
  const shim = statOf(initPid)?.parent;
  if (shim === undefined) return [];
  return groupOf(initPid).flatMap((pid) => {
    const stat = statOf(pid);
    return stat?.parent === shim ? [{ pid, startedAt: stat.startedAt }] : [];
  });
}

/** The processes in the control group of a process; the same in every tree, so that one is enough. */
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
