// A control plane of local processes: a nats-server cluster, hosts run by the compiled command, and simulated nodes in
// the spec's own process. Each part can be killed, paused and restarted.

import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { startAgent } from '../../actors/node/agent/agent.ts';
import { type Client, clientOf } from '../../client/index.ts';
import { saveContext } from '../../daemon/context.ts';
import { type NatsCluster, type NatsServer, startNatsCluster } from '../../daemon/nats-server/index.ts';
import {
  createSimulatedComputer,
  type SimulatedNode,
  simulatedDrivers,
} from '../../library/simulated-node.ts';
import { connectNats, type NatsWorld } from '../../messaging/nats/index.ts';
import type { World } from '../../messaging/ports.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { hasCode } from '../../schemas/errors.ts';
import { newerServer } from './newer-server.ts';
import { MAIN, until } from './real-cluster.ts';

export const SHARDS = 64;
const EXIT_TIMEOUT_MS = 20_000;

export interface HostProcess {
  readonly name: string;
  pid: number;
  /** What the host has logged since its last start. */
  readonly log: string;
  kill(signal: NodeJS.Signals): void;
  /** Stops the host gracefully, and kills it after a timeout. */
  stop(): Promise<void>;
  /** Starts the host again after it has exited. */
  restart(): Promise<void>;
  /** Stops the host gracefully and replaces it with a newer Troupe version. See newer-pods.mjs. */
  upgrade(): Promise<void>;
}

export interface StreamState {
  /** The stream leader. */
  readonly leader: NatsServer;
  readonly consumers: number;
}

export interface ControlPlane {
  readonly directory: string;
  readonly cluster: string;
  readonly servers: NatsCluster;
  readonly hosts: readonly HostProcess[];
  readonly nodes: readonly SimulatedNode[];
  readonly client: Client;
  readonly nats: NatsWorld;
  connect(name: string): Promise<NatsWorld>;
  /** The state of the objects stream, or undefined while it has no leader. */
  stream(): Promise<StreamState | undefined>;
  remove(): Promise<void>;
}

export interface ControlPlaneOptions {
  readonly hosts?: number;
  readonly nodes?: number;
  readonly servers?: number;
  /** Returns the address through which the hosts reach the servers. */
  readonly relay?: (urls: readonly string[]) => Promise<string>;
  /** Called with the servers' directory before they start. */
  readonly prepare?: (directory: string) => Promise<void>;
}

export async function startControlPlane(options: ControlPlaneOptions = {}): Promise<ControlPlane> {
  if (!existsSync(MAIN)) throw new Error(`${MAIN} is missing: npm run build`);
  const directory = mkdtempSync('/tmp/troupe-spec-');
  const cluster = 'spec';
  const closers: (() => Promise<unknown>)[] = [];
  const remove = async () => {
    for (let closer = closers.pop(); closer; closer = closers.pop()) await closer();
    rmSync(directory, { recursive: true, force: true });
  };
  try {
    const nats = join(directory, 'nats');
    await options.prepare?.(nats);
    const servers = await startNatsCluster({
      directory: nats,
      servers: options.servers,
      environment: newerServer,
    });
    closers.push(() => servers.stop());
    const context = join(directory, 'context.json');
    const { user = '', pass = '' } = servers.system;
    const server = servers.urls.join(',');
    await saveContext(context, { cluster, server, ...servers.credentials, system: { user, pass } });
    const hostContext = options.relay ? join(directory, 'relayed.json') : context;
    if (options.relay) {
      const relayed = await options.relay(servers.urls);
      await saveContext(hostContext, {
        cluster,
        server: relayed,
        ...servers.credentials,
        system: { user, pass },
      });
    }
    const hosts: HostProcess[] = [];
    for (let index = 1; index <= (options.hosts ?? 3); index += 1) {
      const host = new Process(`h${index}`, hostContext);
      closers.push(() => host.stop());
      await host.restart();
      hosts.push(host);
    }
    const connect = async (name: string) => {
      const world = await connectTo(servers, name);
      closers.push(() => world.close());
      return world;
    };
    const nodes: SimulatedNode[] = [];
    for (let index = 1; index <= (options.nodes ?? 2); index += 1) {
      const node = `n${index}`;
      const options = { world: await connect(node), cluster, node, shards: SHARDS };
      const machine = createSimulatedComputer(options);
      // A host that is killed after a forced deletion sends no stop request. The node's next report removes the pod.
      const limits = { confirmMs: 10_000 };
      const drivers = simulatedDrivers({ ...options, machine });
      const started = { agent: await startAgent({ ...drivers, ...options, limits }), machine };
      closers.push(() => started.agent.stop({ leavePods: true }));
      nodes.push(started);
    }
    await Promise.all(nodes.map(({ agent }) => agent.ready));
    const world = await connect('spec');
    const client = clientOf({ ...world, cluster, requestTimeoutMs: 60_000 });
    closers.push(() => client.close());
    const stream = () => streamOf(world, bucketsOf(cluster).objects, servers);
    return { directory, cluster, servers, hosts, nodes, client, nats: world, connect, stream, remove };
  } catch (error) {
    await remove();
    throw error;
  }
}

async function connectTo(servers: NatsCluster, name: string): Promise<NatsWorld & World> {
  const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace };
  const nats = await connectNats({ servers: servers.urls, ...servers.credentials, name, ...ports });
  return { ...ports, ...nats };
}

async function streamOf(
  { bus }: NatsWorld,
  bucket: string,
  { servers }: NatsCluster,
): Promise<StreamState | undefined> {
  try {
    const subject = `$JS.API.STREAM.INFO.KV_${bucket}`;
    const { data } = await bus.request(subject, new Uint8Array(0), { timeoutMs: 1_000 });
    const { state, cluster: group } = JSON.parse(new TextDecoder().decode(data));
    if (!state || !group?.leader) return undefined;
    const leader = servers[Number(group.leader.split('-').at(-1)) - 1]!;
    return { leader, consumers: state.consumer_count };
  } catch (error) {
    if (hasCode(error, 'TIMEOUT', 'UNAVAILABLE')) return undefined;
    throw error;
  }
}

class Process implements HostProcess {
  readonly name: string;
  pid = 0;
  readonly #context: string;
  #program: readonly string[] = [MAIN];
  #child: ChildProcess | undefined;
  #stderr = '';

  constructor(name: string, context: string) {
    this.name = name;
    this.#context = context;
  }

  get log(): string {
    return this.#stderr;
  }

  kill(signal: NodeJS.Signals): void {
    this.#child?.kill(signal);
  }

  async stop(): Promise<void> {
    if (!this.#isAlive()) return;
    this.kill('SIGCONT');
    this.kill('SIGTERM');
    const hasExited = () => (this.#isAlive() ? undefined : true);
    await until(`${this.name} ends`, hasExited, EXIT_TIMEOUT_MS).catch(() => this.kill('SIGKILL'));
    await until(`${this.name} is gone`, hasExited, EXIT_TIMEOUT_MS);
  }

  /** Resolves when the host logs that it is ready. */
  async restart(): Promise<void> {
    await until(`${this.name} has ended`, () => (this.#isAlive() ? undefined : true), EXIT_TIMEOUT_MS);
    const words = [...this.#program, 'host', '--name', this.name, '--context-file', this.#context];
    const child = spawn(process.execPath, words, { stdio: ['ignore', 'ignore', 'pipe'] });
    this.#child = child;
    this.#stderr = '';
    this.pid = child.pid ?? 0;
    child.stderr!.setEncoding('utf8').on('data', (text: string) => {
      this.#stderr += text;
    });
    const isReady = () => {
      if (this.#stderr.includes('host is ready')) return true;
      if (!this.#isAlive()) throw new Error(`${this.name} ended: ${this.#stderr}`);
      return undefined;
    };
    await until(`${this.name} is ready`, isReady, 60_000);
  }

  async upgrade(): Promise<void> {
    await this.stop();
    const [preloaded, program] = ['specs/support/newer-pods.mjs', 'dist/cli/main.js'];
    this.#program = ['--import', join(process.cwd(), preloaded), join(process.cwd(), program)];
    await this.restart();
  }

  #isAlive(): boolean {
    const child = this.#child;
    return child !== undefined && child.exitCode === null && child.signalCode === null;
  }
}
