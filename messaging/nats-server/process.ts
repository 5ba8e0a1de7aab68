// Helpers for a nats-server process: finding its pid, probing its port, signalling it, and polling with a timeout.
import { randomInt } from 'node:crypto';
import { readFileSync, readlinkSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { TroupeError } from '../../schemas/errors.ts';
import type { Clock } from '../ports.ts';
import type { PollPolicy } from '../retry.ts';
import { isOtherDirectoryFor } from '../system/process-paths.ts';
import { isExiting } from '../system/process-state.ts';
import type { ServerPaths } from './configuration.ts';
import { HAS_PROC, trackedPids } from './tracked-process.ts';

const POLL_MS = 10;
const PROBE_MS = 500;

/** Returns the pid in the pid file, if that process runs `program` with this directory's configuration. */
export function runningServerPid(paths: ServerPaths, program: string): number | undefined {
  let pid: number;
  try {
    pid = Number(readFileSync(paths.pid, 'utf8').trim());
  } catch {
    return undefined;
  }
  return Number.isInteger(pid) && pid > 1 && isOwnServer(pid, paths, program) ? pid : undefined;
}

/** The pid may have been reused, so the program and its arguments must match too. */
function isOwnServer(pid: number, paths: ServerPaths, program: string): boolean {
  if (!HAS_PROC) return trackedPids(paths.directory, 'nats-server').includes(pid);
  try {
    const executable = readlinkSync(`/proc/${pid}/exe`).replace(/ \(deleted\)$/, '');
    const argv = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0');
    const isServer = executable === program || executable.endsWith('/nats-server');
    return isServer && argv.includes(paths.configuration) && !isOtherDirectoryFor(pid, paths.directory);
  } catch {
    return false;
  }
}

/** An exiting server has no command line, but its port is not free yet. */
export function hasExited(pid: number, paths: ServerPaths, program: string): boolean {
  return !isOwnServer(pid, paths, program) && !isExiting(pid);
}

export interface NatsServerInfo {
  readonly version?: string;
  readonly jetstream?: boolean;
  /** The client addresses of the servers in the NATS cluster. */
  readonly connect_urls?: readonly string[];
}

/** Resolves to the INFO message that a server sends on connect, or to undefined if no NATS server listens there. */
export function fetchServerInfo(host: string, port: number): Promise<NatsServerInfo | undefined> {
  return new Promise((resolve) => {
    let text = '';
    const socket = connect({ host, port });
    const end = (info: NatsServerInfo | undefined) => {
      socket.destroy();
      resolve(info);
    };
    socket.setTimeout(PROBE_MS, () => end(undefined));
    socket.on('error', () => end(undefined));
    socket.on('close', () => resolve(undefined));
    socket.on('data', (chunk) => {
      text += chunk.toString('latin1');
      const line = /^INFO (.*)\r\n/.exec(text)?.[1];
      if (line) end(parseInfo(line));
      else if (text.length > 65_536 || !'INFO '.startsWith(text.slice(0, 5))) end(undefined);
    });
  });
}

function parseInfo(line: string): NatsServerInfo | undefined {
  try {
    return JSON.parse(line) as NatsServerInfo;
  } catch {
    return undefined;
  }
}

/** The policy for waiting until a server has started or exited. */
export function polling(clock: Clock, withinMs: number): PollPolicy {
  return { clock, delayMs: POLL_MS, withinMs };
}

export function sendSignal(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}

/** Below node ports and below the ephemeral range, where any outgoing connection could take a stopped server's port. */
const FIRST_PORT = 16_000;
const PORTS = 14_000;
const MAX_PROBES = 100;
let nextPort = randomInt(PORTS);

/** A port that is unused now. Consecutive calls return different ports. */
export async function freePort(host: string): Promise<number> {
  for (let probes = 1; ; probes += 1) {
    nextPort = (nextPort + 1) % PORTS;
    const port = FIRST_PORT + nextPort;
    const cause = await tryListen(host, port);
    if (!cause) return port;
    if (cause.code !== 'EADDRINUSE' || probes >= MAX_PROBES)
      throw new TroupeError('SETUP', `no port is free on ${host}`, { cause });
  }
}

/** False too if this computer does not have the address. */
export async function isPortFree(host: string, port: number): Promise<boolean> {
  return (await tryListen(host, port)) === undefined;
}

function tryListen(host: string, port: number): Promise<NodeJS.ErrnoException | undefined> {
  return new Promise((resolve) => {
    const probe = createServer().on('error', resolve);
    // In a worker of node:cluster, the primary would otherwise hold the port and release it later.
    probe.listen({ port, host, exclusive: true }, () => probe.close(() => resolve(undefined)));
  });
}

/** Returns the failure reason from the server's log. */
export function loggedFailure({ log }: ServerPaths): string {
  try {
    const lines = readFileSync(log, 'utf8').trim().split('\n');
    const fatal = lines.findLast((line) => /\[(FTL|ERR)\]/.test(line)) ?? lines.at(-1);
    return fatal?.replace(/^\[\d+\]\s+\S+\s+\S+\s+/, '') || `see ${log}`;
  } catch {
    return 'it left no log';
  }
}
