// Starts, adopts and removes a node's DNS process, whose program is daemon/dns/main.ts. Its messages are lines of
// JSON on a Unix socket. Only a process with the same program is adopted, so they need no version.
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, open, readFile, rm, writeFile } from 'node:fs/promises';
import { createConnection, type Socket } from 'node:net';
import { setPriority } from 'node:os';
import { basename, dirname, join } from 'node:path';
import type {
  DnsConnection,
  DnsStatus,
  DnsTarget,
} from '../../actors/node/agent/network/dns/supervised-server.ts';
import type { ZoneUpdate } from '../../actors/node/agent/network/dns/zone-updates.ts';
import { DNS_LIMITS } from '../../actors/node/ports/dns-limits.ts';
import type { Clock } from '../../messaging/ports.ts';
import { poll } from '../../messaging/retry.ts';
import { packageFile } from '../../messaging/system/index.ts';
import { isOtherDirectoryFor } from '../../messaging/system/process-paths.ts';
import { isRunning } from '../../messaging/system/process-state.ts';
import { allProcesses, commandLine, killAndWait, processPolling } from '../../messaging/system/processes.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { linesOf } from '../dns/real-framing.ts';
import { protectFromOomKiller } from '../runtime/oom-score.ts';

/** An agent finds another release's process as `node dns-standby.js BRIDGE`, so the name must not change. */
const PROGRAM = 'dns-standby.js';
/** A query leaves little garbage, so a small young generation is enough. */
const NODE_OPTIONS = '--max-semi-space-size=1 --v8-pool-size=1';
/** Queries go ahead of starting containers, yet a flood of them leaves a quarter of its core to another process. */
export const NICENESS = -5;
const EXIT_MS = 5_000;
const TICK_MS = 250;

export interface DnsProcessOptions {
  /** The node's bridge, whose name is unique on a computer. */
  readonly bridge: string;
  /** The node's directory. */
  readonly directory: string;
  readonly clock: Clock;
}

interface Connected {
  readonly pid: number;
  readonly socket: Socket;
}

function pathsOf({ directory }: DnsProcessOptions) {
  const folder = join(directory, 'agent/dns');
  return { folder, socket: join(folder, 'control.sock'), log: join(folder, 'crash.log') };
}

export function dnsProcesses(bridge: string): number[] {
  return allProcesses().filter((pid) => isDnsProcess(pid, bridge));
}

function isDnsProcess(pid: number, bridge: string): boolean {
  const [, program = '', first, , , socket = '/'] = commandLine(pid);
  return basename(program) === PROGRAM && first === bridge && !isOtherDirectoryFor(pid, dirname(socket));
}

/** The agent must not be running, or it starts another. */
export async function removeDnsProcess(options: DnsProcessOptions): Promise<void> {
  await kill(dnsProcesses(options.bridge), options);
  await rm(pathsOf(options).folder, { recursive: true, force: true });
}

/** A process of another version or address keeps serving until its replacement has the records. */
export async function connectDnsProcess(
  options: DnsProcessOptions,
  target: DnsTarget,
): Promise<DnsConnection> {
  const paths = pathsOf(options);
  const program = packageFile(`dist/bin/${PROGRAM}`);
  const hash = createHash('sha256').update(await readFile(program));
  const version = `${process.version}-${hash.digest('hex').slice(0, 12)}`;
  const args = [options.bridge, target.address, target.domain, paths.socket, version];
  const running = dnsProcesses(options.bridge);
  const { pid, socket } =
    (await adopt(running, args, paths.socket)) ?? (await start([program, ...args], options, target.signal));
  socket.on('close', target.onClose);
  const outdated = running.filter((other) => other !== pid);
  const replies = linesOf(socket);
  const send = async (update: ZoneUpdate): Promise<DnsStatus> => {
    socket.write(`${JSON.stringify(update)}\n`);
    const reply = await unlessSilent(replies.next(), options.clock);
    if (!reply) {
      await kill([pid], options);
      throw new TroupeError('TIMEOUT', 'the DNS process was not responding, and was killed');
    }
    if (reply.done) throw await exitError('exited', paths.log);
    if (outdated.length === 0) return JSON.parse(reply.value);
    // Only a single predecessor is kept, so that an agent that keeps restarting piles up no processes.
    if (outdated.length === 1 && !update.isComplete) return {};
    await kill(outdated.splice(0), options);
    return send({ services: {}, isComplete: false });
  };
  return { send, close: () => socket.destroy() };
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
  argv: readonly string[],
  options: DnsProcessOptions,
  signal: AbortSignal,
): Promise<Connected> {
  const paths = pathsOf(options);
  await mkdir(paths.folder, { recursive: true, mode: 0o700 });
  await rm(paths.socket, { force: true });
  const pid = await spawnDetached(argv, paths.log);
  await Promise.all([protectFromOomKiller(pid), raisePriority(pid)]);
  const policy = processPolling(options.clock, DNS_LIMITS.process.startMs);
  const socket = await poll<Socket | 'exited'>(policy, signal, () =>
    isRunning(pid) ? connect(paths.socket) : 'exited',
  );
  if (socket && socket !== 'exited') return { pid, socket };
  await kill([pid], options);
  throw await exitError('did not start', paths.log);
}

async function spawnDetached(argv: readonly string[], logPath: string): Promise<number> {
  const log = await open(logPath, 'w', 0o600);
  try {
    const env = { ...process.env, NODE_OPTIONS, NODE_EXTRA_CA_CERTS: undefined };
    const child = spawn(process.execPath, argv, {
      detached: true,
      cwd: '/',
      env,
      stdio: ['ignore', 'ignore', log.fd],
    });
    await once(child, 'spawn');
    child.unref();
    return child.pid!;
  } finally {
    await log.close();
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
async function unlessSilent<T>(reply: Promise<T>, clock: Clock): Promise<T | false> {
  const replied = new AbortController();
  const ticks = { clock, delayMs: TICK_MS, maxAttempts: DNS_LIMITS.process.silenceMs / TICK_MS };
  try {
    return await Promise.race([reply, poll<never>(ticks, replied.signal, () => false)]);
  } finally {
    replied.abort();
  }
}

/** Checks each process again, because PIDs are reused. */
async function kill(pids: readonly number[], { bridge, clock }: DnsProcessOptions): Promise<void> {
  const current = pids.filter((pid) => isDnsProcess(pid, bridge));
  await killAndWait(current, clock, EXIT_MS);
}

async function exitError(what: string, logPath: string): Promise<TroupeError> {
  const cause = /^(\w*Error|FATAL)\b.{0,300}/m.exec(await readFile(logPath, 'utf8').catch(() => ''))?.[0];
  return new TroupeError('UNAVAILABLE', `the DNS process ${what}${cause ? `: ${cause}` : ''}`);
}
