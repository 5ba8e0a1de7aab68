// The oracle: nats-servers with default settings, and programs that connect straight to the first of them.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { jetstreamManager } from '@nats-io/jetstream';
import { connect, type NatsConnection } from '@nats-io/transport-node';
import type { Program } from '../../../bench/patterns/pods.ts';
import { Records } from '../../../bench/patterns/records.ts';
import { newerServer } from '../newer-server.ts';
import { until } from '../real-cluster.ts';
import type { Side } from './verdict.ts';

/** Each process has its own loopback address, so that all use the same ports. */
const NETWORK = `127.66.${process.pid & 255}`;
const [CLIENT_PORT, ROUTE_PORT] = [14_222, 16_222];

async function kill(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  if (child.kill(signal)) await once(child, 'exit');
}

export class PlainServer {
  readonly name: string;
  readonly url: string;
  readonly #flags: string[];
  #child: ChildProcess | undefined;

  constructor(number: number, count: number, directory: string) {
    this.name = `n${number}`;
    this.url = `nats://${NETWORK}.${number}:${CLIENT_PORT}`;
    const routes = Array.from({ length: count }, (_, i) => `nats://${NETWORK}.${i + 1}:${ROUTE_PORT}`);
    const cluster = ['--cluster_name', 'plain', '--cluster', routes[number - 1]!, '--routes', routes.join()];
    this.#flags = [
      ...['--name', this.name, '--addr', `${NETWORK}.${number}`, '--port', `${CLIENT_PORT}`],
      ...['--jetstream', '--store_dir', join(directory, this.name)],
      ...(count > 1 ? cluster : []),
    ];
  }

  start(): void {
    this.#child = spawn(newerServer.NATS_SERVER, this.#flags, { stdio: 'ignore' });
  }

  stop(signal: NodeJS.Signals): Promise<void> {
    return kill(this.#child!, signal);
  }

  signal(signal: NodeJS.Signals): void {
    this.#child!.kill(signal);
  }
}

export class PlainSide implements Side {
  readonly records: Records;
  readonly servers: readonly PlainServer[];
  readonly #running = new Map<ChildProcess, Program>();
  #started = 0;
  #admin: NatsConnection | undefined;

  constructor(parent: string, servers: number) {
    const directory = mkdtempSync(join(parent, 'plain-'));
    this.records = new Records(directory);
    this.servers = Array.from({ length: servers }, (_, i) => new PlainServer(i + 1, servers, directory));
    for (const server of this.servers) server.start();
  }

  async manager() {
    this.#admin ??= await until('the plain server accepts clients', () =>
      connect({ servers: this.servers[0]!.url, maxReconnectAttempts: -1 }).catch(() => undefined),
    );
    return jetstreamManager(this.#admin);
  }

  async start(program: Program): Promise<void> {
    for (let replica = 0; replica < program.replicas; replica += 1) await this.#startOne(program);
  }

  /** Replaces one process at a time, as a Deployment does. */
  async rollOut(program: Program): Promise<void> {
    for (const child of this.#processesOf(program)) {
      await this.#startOne(program);
      await this.#stopOne(child, 'SIGTERM');
    }
  }

  async stop(program: Program): Promise<void> {
    for (const child of this.#processesOf(program)) await this.#stopOne(child, 'SIGKILL');
  }

  async remove(): Promise<void> {
    for (const child of [...this.#running.keys()]) await this.#stopOne(child, 'SIGKILL');
    await this.#admin?.close();
    for (const server of this.servers) await server.stop('SIGKILL');
  }

  #processesOf(program: Program): ChildProcess[] {
    return [...this.#running].filter(([, { name }]) => name === program.name).map(([child]) => child);
  }

  async #startOne(program: Program): Promise<void> {
    const name = `${program.name}-${this.#started++}`;
    this.#spawn(program, name);
    const isConnected = () => this.records.lines('connected').find(({ process }) => process === name);
    await until(`${name} connects to the plain server`, isConnected);
  }

  /** Starts the program again when it exits, as a pod does. */
  #spawn(program: Program, name: string): void {
    const { directory } = this.records;
    const env = {
      NATS_URL: this.servers[0]!.url,
      NATS_INBOX_PREFIX: '_INBOX',
      HOSTNAME: name,
      RECORDS: directory,
    };
    const output = openSync(join(directory, `${name}.jsonl`), 'a');
    const [file, ...args] = program.command;
    const child = spawn(file!, args, { env, stdio: ['ignore', output, 'ignore'] });
    closeSync(output);
    this.#running.set(child, program);
    child.once('exit', () => this.#running.delete(child) && this.#spawn(program, name));
  }

  #stopOne(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
    this.#running.delete(child);
    return kill(child, signal);
  }
}
