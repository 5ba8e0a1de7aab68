// The test environment of a benchmark: a private nats-server, connections, and cluster components as child processes.
import { type ChildProcess, fork } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type NatsServer, startNatsServer } from '../daemon/nats-server/index.ts';
import { connectNats, type NatsOptions } from '../messaging/nats/index.ts';
import type { World } from '../messaging/ports.ts';
import { silentTrace, systemClock, systemRandom } from '../messaging/system/index.ts';

export const CLUSTER = 'bench';

/** Timeout for a child's first message, so that a benchmark cannot hang. */
const ANSWER_MS = 120_000;

export type Target = Pick<NatsOptions, 'servers' | 'user' | 'pass' | 'creds' | 'system'>;

export interface Stage extends Troop {
  readonly server: NatsServer;
}

/** The child processes and connections that use one NATS server or cluster. */
export interface Troop extends AsyncDisposable {
  readonly target: Target;
  readonly directory: string;
  /** Runs a cluster component in a child process, and resolves when it reports ready. */
  spawn(part: string, ...words: string[]): Promise<ChildProcess>;
  connect(name: string): Promise<World & { close(): Promise<void> }>;
}

export async function openStage(): Promise<Stage> {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-bench-'));
  const server = await startNatsServer({ directory: join(directory, 'nats') });
  const target = { servers: server.url, ...server.credentials };
  const troop = troopOn(target, directory);
  const dispose = async () => {
    await troop[Symbol.asyncDispose]();
    await server.stop();
    rmSync(directory, { recursive: true, force: true });
  };
  return { ...troop, server, [Symbol.asyncDispose]: dispose };
}

export function troopOn(target: Target, directory: string): Troop {
  const children: ChildProcess[] = [];
  const closers: (() => Promise<void>)[] = [];
  const spawn = async (part: string, ...words: string[]) => {
    const env = { ...process.env, BENCH_TARGET: JSON.stringify(target) };
    const child = fork(join(import.meta.dirname, 'part.js'), [part, ...words], { env });
    children.push(child);
    await answerOf(child, part);
    return child;
  };
  const connect = async (name: string) => {
    const world = await connectTo(target, name);
    closers.push(world.close);
    return world;
  };
  const dispose = async () => {
    for (const close of closers) await close().catch(() => {});
    await Promise.all(children.map(end));
  };
  return { target, directory, spawn, connect, [Symbol.asyncDispose]: dispose };
}

export async function connectTo(target: Target, name: string): Promise<World & { close(): Promise<void> }> {
  const clock = systemClock();
  const random = systemRandom();
  const trace = silentTrace;
  const { bus, store, close } = await connectNats({ ...target, name, clock, random, trace });
  return { clock, random, trace, bus, store, close };
}

/** Resolves to the next IPC message from a child process. */
export function answerOf(child: ChildProcess, part: string, withinMs = ANSWER_MS): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const late = setTimeout(() => reject(new Error(`${part} says nothing within ${withinMs} ms`)), withinMs);
    child.once('message', resolve);
    child.once('error', reject);
    child.once('exit', (code) => reject(new Error(`${part} ended with ${code} before it said anything`)));
    child.once('message', () => clearTimeout(late));
    child.once('exit', () => clearTimeout(late));
  });
}

/** Terminates a child process with SIGTERM, and with SIGKILL after 5 seconds. */
export function end(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return Promise.resolve();
  return new Promise((resolve) => {
    child.once('exit', () => resolve());
    child.kill('SIGTERM');
    const kill = setTimeout(() => child.kill('SIGKILL'), 5_000);
    child.once('exit', () => clearTimeout(kill));
  });
}
