// Finds and closes the connections of one pod to the NATS servers. The node closes those that it relays, and aborts
// the others in the pod's network namespace. Either way, the client sees a lost connection and no error of the server.
import { lookup } from 'node:dns/promises';
import { readdir, readlink } from 'node:fs/promises';
import { isIPv6, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { runProgram } from '../../messaging/system/programs.ts';
import { TroupeError } from '../../schemas/errors.ts';

export const LOOPBACK = /^(localhost|::1?|0\.0\.0\.0|127(\.\d+){3})$/;
const NATS_PORT = 4_222;
const DEFAULT_PORTS: Readonly<Record<string, number>> = { 'ws:': 80, 'wss:': 443 };
/** A connection without traffic for this long probably has no request in flight. */
const QUIET_MS = 50;
const MAX_QUIET_WAIT_MS = 500;
/** The kernel limits the size of a socket filter. */
const SOCKETS_AT_ONCE = 50;
/** Captures both queues, the local port, the peer's address and port, and the details. */
const SOCKET_LINE = /^(\d+)\s+(\d+)\s+\S+:(\d+)\s+\[?(?:::ffff:(?=\d+\.))?([^\s\]]+)\]?:(\d+)\s(.*)$/gm;

export interface ServerAddress {
  readonly host: string;
  readonly port: number;
}

export interface PodSocket {
  readonly inode: string;
  readonly localPort: number;
  readonly peer: ServerAddress;
  readonly isQuiet: boolean;
}

export const parseUrl = (text: string): URL => new URL(text.includes('://') ? text : `nats://${text}`);

export function addressOf(url: URL): ServerAddress {
  const port = Number(url.port) || (DEFAULT_PORTS[url.protocol] ?? NATS_PORT);
  return { host: url.hostname.replace(/^\[|\]$/g, ''), port };
}

/** Closes connections that the node has accepted, at a quiet moment if one comes soon. */
export async function closeAccepted(sockets: readonly Socket[]): Promise<void> {
  await untilPause(() => sockets.reduce((sum, one) => sum + one.bytesRead + one.bytesWritten, 0), sleep);
  for (const socket of sockets) socket.destroySoon();
}

/** Resolves in a pause of the traffic, if one comes soon. The pod's own requests then likely have their replies. */
export function untilPause(
  carriedBytes: () => number,
  wait: (ms: number) => Promise<unknown>,
): Promise<void> {
  return untilQuiet(async () => {
    const before = carriedBytes();
    await wait(QUIET_MS);
    return carriedBytes() === before;
  });
}

/** The connections to the servers in the network namespace of a process. Errors: `SETUP`. */
export async function socketsTo(servers: readonly ServerAddress[], pid: number): Promise<PodSocket[]> {
  const resolve = async ({ host, port }: ServerAddress) => {
    // A name may have other addresses in the pod.
    if (port === NATS_PORT) return [`dport = :${port}`];
    const found = await lookup(host, { all: true });
    return found.map(({ address }) => peerFilter({ host: address, port }));
  };
  const results = await Promise.allSettled(servers.map(resolve));
  const filters = new Set(results.flatMap((one) => (one.status === 'fulfilled' ? one.value : [])));
  if (filters.size === 0) throw new TroupeError('SETUP', `the node cannot resolve ${servers[0]?.host}`);
  return listSockets(pid, [...filters]);
}

/** The inodes of the sockets that these processes have open. */
export async function socketInodes(pids: readonly number[]): Promise<Set<string>> {
  const inodes = new Set<string>();
  for (const pid of pids)
    for (const descriptor of await readdir(`/proc/${pid}/fd`).catch(() => [])) {
      const target = await readlink(`/proc/${pid}/fd/${descriptor}`).catch(() => '');
      if (target.startsWith('socket:[')) inodes.add(target.slice('socket:['.length, -1));
    }
  return inodes;
}

/** Aborts those of the sockets that are still open, at a quiet moment if one comes soon. Errors: `SETUP`. */
export async function abortSockets(sockets: readonly PodSocket[], pid: number): Promise<void> {
  if (sockets.length === 0) return;
  const inodes = new Set(sockets.map(({ inode }) => inode));
  const peers = [...new Set(sockets.map(({ peer }) => peerFilter(peer)))];
  const stillOpen = async () => (await listSockets(pid, peers)).filter(({ inode }) => inodes.has(inode));
  let open = sockets;
  await untilQuiet(async () => {
    await sleep(QUIET_MS);
    open = await stillOpen();
    return open.every(({ isQuiet }) => isQuiet);
  });
  const filters = open.map(({ localPort, peer }) => `( sport = :${localPort} and ${peerFilter(peer)} )`);
  for (let at = 0; at < filters.length; at += SOCKETS_AT_ONCE)
    await runSs(pid, '--kill', filters.slice(at, at + SOCKETS_AT_ONCE));
  // `ss` reports no error if the kernel cannot abort sockets.
  if ((await stillOpen()).length > 0)
    throw new TroupeError(
      'SETUP',
      "the node's kernel cannot abort sockets: it needs CONFIG_INET_DIAG_DESTROY",
    );
}

/** Reads the output of `ss --info --extended` for established sockets. */
export function parseSockets(output: string): PodSocket[] {
  const lines = output.replace(/\n[ \t]+/g, ' ').matchAll(SOCKET_LINE);
  return [...lines].map(([, unread, unsent, localPort, host, port, details]) => {
    // A field with the value zero is left out.
    const field = (name: string) => new RegExp(`\\b${name}:(\\d+)`).exec(details!)?.[1] ?? '0';
    const idleMs = Math.min(Number(field('lastsnd')), Number(field('lastrcv')));
    return {
      inode: field('ino'),
      localPort: Number(localPort),
      peer: { host: host!, port: Number(port) },
      isQuiet: unread === '0' && unsent === '0' && idleMs >= QUIET_MS,
    };
  });
}

async function untilQuiet(isQuiet: () => Promise<boolean>): Promise<void> {
  const deadline = performance.now() + MAX_QUIET_WAIT_MS;
  while (!(await isQuiet()) && performance.now() < deadline);
}

const peerFilter = ({ host, port }: ServerAddress) => `dst ${isIPv6(host) ? `[${host}]` : host}:${port}`;

async function listSockets(pid: number, filters: readonly string[]): Promise<PodSocket[]> {
  return parseSockets(await runSs(pid, '--info', filters));
}

async function runSs(pid: number, flag: string, filters: readonly string[]): Promise<string> {
  const flags = [flag, '--extended', '--tcp', '--numeric', '--no-header'];
  const command = ['ss', ...flags, 'state', 'established', `( ${filters.join(' or ')} )`];
  const { exitCode, stdout, stderr } = await runProgram('nsenter', ['-t', String(pid), '-n', ...command]);
  if (exitCode !== 0) throw new TroupeError('SETUP', `ss: ${stderr.trim()}`);
  return stdout;
}
