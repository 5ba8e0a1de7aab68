// The test environment of a benchmark: a private nats-server, connections, and cluster components as child processes.
import { type ChildProcess, fork } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type NatsServer, startNatsCluster, startNatsServer } from '../daemon/nats-server/index.ts';
import { connectNats, type NatsOptions } from '../messaging/nats/index.ts';
import type { World } from '../messaging/ports.ts';
import { silentTrace, systemClock, systemRandom } from '../messaging/system/index.ts';
import type { Reading, ReplicaOptions } from './replica.ts';

export const CLUSTER = 'bench';

/** Timeout for a child's first message, so that a benchmark cannot hang. */
const MESSAGE_TIMEOUT_MS = 120_000;

export type Target = Pick<NatsOptions, 'servers' | 'user' | 'pass' | 'creds' | 'system'>;

export interface ServerGroup extends ProcessGroup {
  readonly servers: readonly NatsServer[];
}

export interface Testbed extends ServerGroup {
  readonly server: NatsServer;
}

/** The child processes and connections that use one NATS server or cluster. */
export interface ProcessGroup extends AsyncDisposable {
  readonly target: Target;
  readonly directory: string;
  /** Runs a cluster component in a child process, and resolves when it reports ready. */
  spawn(part: string, ...args: string[]): Promise<ChildProcess>;
  /** Runs a replica of `serve()` in a child process, and resolves when it holds its share of the actors. */
  serve(options: ReplicaOptions): Promise<ChildProcess>;
  connect(name: string): Promise<World & { close(): Promise<void> }>;
}

/** An environment with the nats-server that the setup installs, since Debian 12's has no sync_interval. */
export function withNewerServer(): NodeJS.ProcessEnv {
  const server = join(import.meta.dirname, '../../node_modules/.cache/nats-server');
  return { NATS_SERVER: existsSync(server) ? server : undefined, ...process.env };
}

/** `startMs` is the time that a child process may take to start. */
export async function openTestbed({
  startMs = MESSAGE_TIMEOUT_MS,
  syncAlways = false,
  newerServer = false,
} = {}): Promise<Testbed> {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-bench-'));
  const environment = syncAlways || newerServer ? withNewerServer() : undefined;
  const server = await startNatsServer({ directory: join(directory, 'nats'), syncAlways, environment });
  return { ...groupOn([server], directory, startMs), server };
}

/** A cluster of nats-servers that sync every write. */
export async function openReplicatedTestbed(count: number): Promise<ServerGroup> {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-bench-'));
  const options = { directory, servers: count, syncAlways: true, environment: withNewerServer() };
  return groupOn((await startNatsCluster(options)).servers, directory);
}

/** The group stops the servers and removes the directory. */
function groupOn(servers: readonly NatsServer[], directory: string, startMs?: number): ServerGroup {
  const urls = servers.map(({ url }) => url);
  const target = { servers: urls.length > 1 ? urls : urls[0]!, ...servers[0]!.credentials };
  const group = createProcessGroup(target, directory, startMs);
  const remove = () => rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  // The other child processes notice that their parent has exited, but nats-server does not.
  const onExit = () => {
    for (const { pid } of servers) if (existsSync(`/proc/${pid}`)) process.kill(pid, 'SIGKILL');
    remove();
  };
  process.once('exit', onExit);
  const dispose = async () => {
    await group[Symbol.asyncDispose]();
    process.off('exit', onExit);
    await Promise.all(servers.map((server) => server.stop()));
    remove();
  };
  return { ...group, servers, [Symbol.asyncDispose]: dispose };
}

export function createProcessGroup(target: Target, directory: string, startMs?: number): ProcessGroup {
  const children: ChildProcess[] = [];
  const closers: (() => Promise<void>)[] = [];
  const start = async (program: string, name: string, args: string[]) => {
    const env = { ...process.env, BENCH_TARGET: JSON.stringify(target) };
    const child = fork(join(import.meta.dirname, program), args, { env });
    children.push(child);
    await nextChildMessage(child, name, startMs);
    return child;
  };
  const spawn = (part: string, ...args: string[]) => start('part.js', part, [part, ...args]);
  const serve = (options: ReplicaOptions) =>
    start('replica.js', options.name, [JSON.stringify({ ...options, cluster: CLUSTER })]);
  const connect = async (name: string) => {
    const world = await connectTo(target, name);
    closers.push(world.close);
    return world;
  };
  const dispose = async () => {
    for (const close of closers) await close().catch(() => {});
    await Promise.all(children.map(terminateChild));
  };
  return { target, directory, spawn, serve, connect, [Symbol.asyncDispose]: dispose };
}

export async function connectTo(target: Target, name: string): Promise<World & { close(): Promise<void> }> {
  const clock = systemClock();
  const random = systemRandom();
  const trace = silentTrace;
  const { bus, store, close } = await connectNats({ ...target, name, clock, random, trace });
  return { clock, random, trace, bus, store, close };
}

/** Resolves to the next IPC message from a child process. */
export function nextChildMessage(
  child: ChildProcess,
  part: string,
  withinMs = MESSAGE_TIMEOUT_MS,
): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(
      () => reject(new Error(`${part} sent no message within ${withinMs} ms`)),
      withinMs,
    );
    const onExit = (code: number | null): void => {
      clearTimeout(timer);
      reject(new Error(`${part} exited with ${code} before it sent a message`));
    };
    child.once('error', reject).once('exit', onExit);
    child.once('message', (message) => {
      clearTimeout(timer);
      child.off('error', reject).off('exit', onExit);
      resolve(message);
    });
  });
}

export function readReplica(replica: ChildProcess, reading: Reading): Promise<number> {
  replica.send(reading);
  return nextChildMessage(replica, 'a replica') as Promise<number>;
}

/** Terminates a child process with SIGTERM, and with SIGKILL after 5 seconds. */
export function terminateChild(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return Promise.resolve();
  return new Promise((resolve) => {
    child.once('exit', () => resolve());
    child.kill('SIGTERM');
    const kill = setTimeout(() => child.kill('SIGKILL'), 5_000);
    child.once('exit', () => clearTimeout(kill));
  });
}
