// Tracks the processes of `exec` commands so that they can be terminated. A CRI runtime leaves a command running when
// its streams close, and has no call to stop it. The command's process is the new one in the container's cgroup whose
// parent is the shim. The processes are listed before the command starts, and the lookups for one container run in
// sequence, because two commands can be identical.

import { readlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { Process } from '../../../actors/node/ports/runtime.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { poll } from '../../../messaging/retry.ts';
import { sharedAbortController } from '../../../messaging/shared-abort.ts';
import { statOf } from '../../../messaging/system/process-state.ts';
import { commandLine, processPolling } from '../../../messaging/system/processes.ts';
import { orElse } from '../../../schemas/errors.ts';
import { killProcesses } from './command-kill.ts';
import { containerPids, type ProcessIdentity, readOrEmpty } from './container-processes.ts';

/** A command's process appears within 0.1 s, or within a few seconds on a loaded computer. */
const FIND_TIMEOUT_MS = 10_000;
/** A single new process with a different command line counts as the command after it has existed this long. */
const CANDIDATE_SETTLE_MS = 200;
/** Bounds the search for the processes of a command that keeps forking. */
const MAX_ROUNDS = 5;

export class ExecProcesses {
  private readonly clock: Clock;
  private readonly lookups = new Map<string, Promise<unknown>>();
  private readonly untrackedCommands = new Map<string, Set<readonly string[]>>();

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
    const closing = sharedAbortController();
    const started = (this.lookups.get(id) ?? Promise.resolve()).then(async () => {
      const known = new Set(shimChildren(initPid).map(({ pid }) => pid));
      const process = await start();
      return { process, found: this.find(container, known, command, waitForExit(process, closing.signal)) };
    });
    const done = started.then(({ found }) => found).catch(() => {});
    this.lookups.set(id, done);
    void done.then(() => {
      if (this.lookups.get(id) === done) this.lookups.delete(id);
    });
    const { process, found } = await started;
    const close = () => {
      if (closing.signal.aborted) return;
      closing.abort();
      process.close();
      found.then((root) => killProcesses({ initPid, root }, this.clock)).catch(() => {});
    };
    return { ...process, close };
  }

  /** Finds the command's process. `exited` resolves when the command has exited. */
  private async find(
    { id, initPid }: { readonly id: string; readonly initPid: number },
    known: ReadonlySet<number>,
    command: readonly string[],
    exited: Promise<void>,
  ): Promise<ProcessIdentity | undefined> {
    let hasExited = false;
    void exited.then(() => {
      hasExited = true;
    });
    let found: ProcessIdentity | undefined;
    let candidate: ProcessIdentity | undefined;
    let candidateSince = 0;
    await poll(processPolling(this.clock, FIND_TIMEOUT_MS), undefined, () => {
      const fresh = shimChildren(initPid).filter(
        ({ pid }) => !known.has(pid) && !isRuntime(commandLine(pid)),
      );
      found = fresh.find(({ pid }) => matchesCommand(commandLine(pid), command));
      const others = fresh.filter(({ pid }) => !this.isUntracked(id, commandLine(pid)));
      // A shell may already have replaced itself with another program.
      const only = others.length === 1 ? others[0] : undefined;
      if (only?.pid !== candidate?.pid) candidateSince = this.clock.monotonic();
      candidate = only;
      if (candidate && this.clock.monotonic() - candidateSince >= CANDIDATE_SETTLE_MS) found ??= candidate;
      return found !== undefined || hasExited;
    });
    return found ?? (hasExited ? undefined : candidate);
  }

  /** Runs `work`, and meanwhile excludes processes with this command from the candidates for tracking. */
  async runUntracked<T>(id: string, command: readonly string[], work: () => Promise<T>): Promise<T> {
    const commands = this.untrackedCommands.get(id) ?? new Set();
    this.untrackedCommands.set(id, commands.add(command));
    try {
      return await work();
    } finally {
      commands.delete(command);
      if (commands.size === 0 && this.untrackedCommands.get(id) === commands)
        this.untrackedCommands.delete(id);
    }
  }

  private isUntracked(id: string, line: readonly string[]): boolean {
    return [...(this.untrackedCommands.get(id) ?? [])].some((command) => matchesCommand(line, command));
  }
}

/** The process with this PID, if it is a command in the container of `initPid`. */
export function commandProcess(initPid: number, pid: number): ProcessIdentity | undefined {
  if (pid === initPid || sharesMountsWithParent(pid)) return undefined;
  return shimChildren(initPid).find((child) => child.pid === pid);
}

/** The commands that run in the container of `initPid`. */
export function commandPids(initPid: number): number[] {
  return shimChildren(initPid)
    .map(({ pid }) => pid)
    .filter((pid) => pid !== initPid && !sharesMountsWithParent(pid) && !isRuntime(commandLine(pid)));
}

/** True for a helper of the shim, such as `runsc exec`, which only stands for the command. */
function sharesMountsWithParent(pid: number): boolean {
  return shareMounts(pid, statOf(pid)?.parent);
}

function shareMounts(pid: number, other: number | undefined): boolean {
  try {
    return readlinkSync(`/proc/${pid}/ns/mnt`) === readlinkSync(`/proc/${other}/ns/mnt`);
  } catch {
    return false;
  }
}

/**
 * Gives the command `pid`, and what it has started so far, the container's `oom_score_adj`. crun 1.8 leaves it that of
 * the shim, so the kernel would kill the main processes of this and other pods in its place.
 */
export function raiseOomScore(initPid: number, pid: number, score: number): void {
  const fileOf = (one: number | undefined) => `/proc/${one}/oom_score_adj`;
  const scoreOf = (one: number | undefined) => Number.parseInt(readOrEmpty(fileOf(one)), 10);
  if (scoreOf(pid) === score || scoreOf(initPid) !== score) return;
  const inherited = scoreOf(statOf(initPid)?.parent);
  if (!(inherited < score)) return;
  // The cgroup also has the processes whose parent has already exited.
  for (let round = 0; round < MAX_ROUNDS; round += 1) {
    const found = containerPids(initPid).filter(
      (one) => scoreOf(one) === inherited && shareMounts(one, initPid),
    );
    if (found.length === 0) return;
    for (const one of found)
      orElse(undefined, () => writeFileSync(fileOf(one), String(score), { flag: 'r+' }));
  }
}

/** Whether the process is the OCI runtime, before it executes the command. */
function isRuntime(line: readonly string[]): boolean {
  const program = path.basename(line[0] ?? '');
  return line.length === 0 || line.includes('--process') || /^(crun|runc)\b/.test(program);
}

/** Resolves when the command exits. Never resolves if only its streams were closed. */
async function waitForExit(process: Process, closing: AbortSignal): Promise<void> {
  try {
    await process.exited;
  } catch {
    if (closing.aborted) await new Promise(() => {});
  }
}

/** Whether the command line runs this command, possibly through a script interpreter. */
function matchesCommand(line: readonly string[], command: readonly string[]): boolean {
  if (line.length < command.length) return false;
  const tail = line.slice(line.length - command.length);
  const [program = '', ...rest] = command;
  if (!rest.every((word, at) => tail[at + 1] === word)) return false;
  return tail[0] === program || path.basename(tail[0] ?? '') === path.basename(program);
}

/** Returns the shim's children in the container's cgroup, including the init process. */
function shimChildren(initPid: number): ProcessIdentity[] {
  const shim = statOf(initPid)?.parent;
  if (shim === undefined) return [];
  return containerPids(initPid).flatMap((pid) => {
    const stat = statOf(pid);
    return stat?.parent === shim ? [{ pid, startedAt: stat.startedAt }] : [];
  });
}
