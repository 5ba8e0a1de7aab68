// Starts, adopts and removes the small processes that serve a node's pods and outlive its agent. A process' arguments
// are BRIDGE, two of its own, SOCKET and VERSION. It replies to each line of JSON on that Unix socket with one line, in
// order. Only a process with the same program is adopted, so the messages need no version.
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync, rmSync } from 'node:fs';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { createConnection, type Socket } from 'node:net';
import { setPriority } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { addAbortSignal } from 'node:stream';
import type { Clock } from '../../messaging/ports.ts';
import { poll } from '../../messaging/retry.ts';
import { packageFile } from '../../messaging/system/index.ts';
import { isOtherDirectoryFor } from '../../messaging/system/process-paths.ts';
import { isRunning } from '../../messaging/system/process-state.ts';
import {
  allProcesses,
  commandLine,
  killAndWait,
  processPolling,
  signalProcess,
} from '../../messaging/system/processes.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { linesOf } from '../dns/real-framing.ts';
import { protectFromOomKiller } from '../runtime/oom-score.ts';

/** Their work goes ahead of starting containers, yet a flood of it leaves a quarter of its core to another process. */
export const NICENESS = -5;
const EXIT_MS = 5_000;
const TICK_MS = 250;

export interface DetachedProgram {
  /** As errors name it. */
  readonly title: string;
  /** In dist/bin. An agent finds another release's process by this name, so it must not change. */
  readonly file: string;
  /** For the socket and the log, in the node's directory. */
  readonly folder: string;
  readonly environment: () => NodeJS.ProcessEnv;
  readonly limits: { readonly startMs: number; readonly silenceMs: number };
  /** If set, an outdated process gets SIGTERM, and this long to exit before it is killed. */
  readonly graceMs?: number;
}

export interface DetachedOptions {
  /** The node's bridge, whose name is unique on a computer. */
  readonly bridge: string;
  /** The node's directory. */
  readonly directory: string;
  readonly clock: Clock;
}

interface Target {
  readonly args: readonly [string, string];
  /** Ends the attempt to connect. */
  readonly signal: AbortSignal;
  readonly onClose: () => void;
  /** Gets the lines that start with `!`, which are no replies, without that mark. */
  readonly onNotice?: (text: string) => void;
}

export interface DetachedConnection {
  /** Rejects if the process has exited, or hangs. One that hangs is killed. */
  send<Reply>(message: unknown): Promise<Reply>;
  /** The processes of other versions or arguments. They keep serving until `killOutdated`. */
  readonly outdated: readonly number[];
  killOutdated(): Promise<void>;
  /** Leaves the process running. */
  close(): void;
}

interface Connected {
  readonly pid: number;
  readonly socket: Socket;
}

function pathsOf(program: DetachedProgram, { directory }: Pick<DetachedOptions, 'directory'>) {
  const folder = join(directory, program.folder);
  return { folder, socket: join(folder, 'control.sock'), log: join(folder, 'crash.log') };
}

export function processesOf(program: DetachedProgram, bridge: string): number[] {
  return allProcesses().filter((pid) => isProcessOf(program, pid, bridge));
}

function isProcessOf({ file }: DetachedProgram, pid: number, bridge: string): boolean {
  const [, program = '', first, , , socket = '/'] = commandLine(pid);
  return basename(program) === file && first === bridge && !isOtherDirectoryFor(pid, dirname(socket));
}

/** The agent must not be running, or it starts another. */
export async function removeDetached(program: DetachedProgram, options: DetachedOptions): Promise<void> {
  await kill(program, processesOf(program, options.bridge), options);
  await rm(pathsOf(program, options).folder, { recursive: true, force: true });
}

/** Starts the process, unless one with this version and these arguments runs. */
export async function connectDetached(
  program: DetachedProgram,
  options: DetachedOptions,
  target: Target,
): Promise<DetachedConnection> {
  const paths = pathsOf(program, options);
  const file = packageFile(`dist/bin/${program.file}`);
  const hash = createHash('sha256').update(await readFile(file));
  const version = `${process.version}-${hash.digest('hex').slice(0, 12)}`;
  const args = [options.bridge, ...target.args, paths.socket, version];
  const running = processesOf(program, options.bridge);
  const { pid, socket } =
    (await adopt(running, args, paths.socket)) ??
    (await start(program, [file, ...args], options, target.signal));
  socket.on('close', target.onClose);
  const outdated = running.filter((other) => other !== pid);
  const nextReply = repliesOf(socket, target.onNotice);
  return {
    async send(message) {
      socket.write(`${JSON.stringify(message)}\n`);
      const reply = await unlessSilent(nextReply(), options.clock, program.limits.silenceMs);
      if (reply === undefined) throw await exitError(program, 'exited', paths.log);
      if (reply) return JSON.parse(reply);
      await kill(program, [pid], options);
      throw new TroupeError('TIMEOUT', `${program.title} was not responding, and was killed`);
    },
    outdated,
    killOutdated: () => kill(program, outdated.splice(0), options, program.graceMs),
    close: () => socket.destroy(),
  };
}

/** Sends a message to the process, if one runs, and waits for no reply. */
export async function notifyDetached(
  program: DetachedProgram,
  options: Pick<DetachedOptions, 'directory'>,
  message: unknown,
): Promise<void> {
  const socket = await connect(pathsOf(program, options).socket);
  socket
    ?.resume()
    .unref()
    .end(`${JSON.stringify(message)}\n`);
}

/**
 * Sends a message that takes long on a connection of its own, so that the health check does not wait behind it.
 * Resolves when the process has replied or exited, or when `signal` is aborted.
 */
export async function awaitDetached(
  program: DetachedProgram,
  options: Pick<DetachedOptions, 'directory'>,
  message: unknown,
  signal: AbortSignal,
): Promise<void> {
  const socket = await connect(pathsOf(program, options).socket);
  if (!socket) return;
  addAbortSignal(signal, socket).write(`${JSON.stringify(message)}\n`);
  await repliesOf(socket, undefined)();
  socket.destroy();
}

/** Returns a function that waits for one more reply. That is undefined once the socket has closed. */
function repliesOf(socket: Socket, onNotice: Target['onNotice']): () => Promise<string | undefined> {
  const waiting: ((reply: string | undefined) => void)[] = [];
  let hasEnded = false;
  const read = async () => {
    for await (const line of linesOf(socket)) {
      if (line.startsWith('!')) onNotice?.(line.slice(1));
      else waiting.shift()?.(line);
    }
  };
  void read().finally(() => {
    hasEnded = true;
    for (const resolve of waiting.splice(0)) resolve(undefined);
  });
  return () => new Promise((resolve) => (hasEnded ? resolve(undefined) : waiting.push(resolve)));
}

/** Several processes remain from an interrupted replacement. None is adopted then, since any may have the socket. */
async function adopt(
  [pid, ...others]: readonly number[],
  args: readonly string[],
  path: string,
): Promise<Connected | undefined> {
  if (pid === undefined || others.length > 0 || commandLine(pid).slice(2).join() !== args.join())
    return undefined;
  const socket = await connect(path);
  return socket && { pid, socket };
}

async function start(
  program: DetachedProgram,
  argv: readonly string[],
  options: DetachedOptions,
  signal: AbortSignal,
): Promise<Connected> {
  const paths = pathsOf(program, options);
  // Nothing is awaited until the process exists, so that a removal that follows the signal finds it and its files.
  signal.throwIfAborted();
  mkdirSync(paths.folder, { recursive: true, mode: 0o700 });
  rmSync(paths.socket, { force: true });
  const pid = await spawnDetached(argv, program.environment(), paths.log);
  await Promise.all([protectFromOomKiller(pid), raisePriority(pid)]);
  const policy = processPolling(options.clock, program.limits.startMs);
  const socket = await poll<Socket | 'exited'>(policy, signal, () =>
    isRunning(pid) ? connect(paths.socket) : 'exited',
  );
  if (socket && socket !== 'exited') return { pid, socket };
  await kill(program, [pid], options);
  throw await exitError(program, 'did not start', paths.log);
}

async function spawnDetached(
  argv: readonly string[],
  env: NodeJS.ProcessEnv,
  logPath: string,
): Promise<number> {
  const log = openSync(logPath, 'w', 0o600);
  try {
    const child = spawn(process.execPath, argv, {
      detached: true,
      cwd: '/',
      env,
      stdio: ['ignore', 'ignore', log],
    });
    await once(child, 'spawn');
    child.unref();
    return child.pid!;
  } finally {
    closeSync(log);
  }
}

async function raisePriority(pid: number): Promise<void> {
  try {
    setPriority(pid, NICENESS);
    // With autogroups, a process' own value counts only within its session.
    await writeFile(`/proc/${pid}/autogroup`, String(NICENESS), { flag: 'r+' });
  } catch {
    // CAP_SYS_NICE is missing, or the kernel has no autogroups.
  }
}

function connect(path: string): Promise<Socket | undefined> {
  return new Promise((resolve) => {
    const socket = createConnection(path, () => resolve(socket));
    socket.on('error', () => resolve(undefined));
  });
}

/** Counts short ticks instead of time, so that a pause of the agent itself is not taken for the process' silence. */
async function unlessSilent<T>(reply: Promise<T>, clock: Clock, silenceMs: number): Promise<T | false> {
  const replied = new AbortController();
  const ticks = { clock, delayMs: TICK_MS, maxAttempts: silenceMs / TICK_MS };
  try {
    return await Promise.race([reply, poll<never>(ticks, replied.signal, () => false)]);
  } finally {
    replied.abort();
  }
}

/** Checks each process again, because PIDs are reused. */
async function kill(
  program: DetachedProgram,
  pids: readonly number[],
  { bridge, clock }: DetachedOptions,
  graceMs?: number,
): Promise<void> {
  const current = () => pids.filter((pid) => isProcessOf(program, pid, bridge));
  if (graceMs !== undefined) {
    for (const pid of current()) signalProcess(pid, 'SIGTERM');
    await poll(processPolling(clock, graceMs), undefined, () => !pids.some(isRunning));
  }
  await killAndWait(current(), clock, EXIT_MS);
}

async function exitError({ title }: DetachedProgram, what: string, logPath: string): Promise<TroupeError> {
  const cause = /^(\w*Error|FATAL)\b.{0,300}/m.exec(await readFile(logPath, 'utf8').catch(() => ''))?.[0];
  return new TroupeError('UNAVAILABLE', `${title} ${what}${cause ? `: ${cause}` : ''}`);
}
