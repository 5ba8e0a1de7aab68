// One installation, as its operator sees it: the machines or the operator's own NATS server, a service, and clients.
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { jetstreamManager } from '@nats-io/jetstream';
import { connect as connectNats, credsAuthenticator } from '@nats-io/transport-node';
import { connect } from '../../../index.ts';
import { freePort } from '../../../messaging/nats-server/process.ts';
import { Machine, WAIT } from '../members/machine.ts';
import { newerServer } from '../newer-server.ts';
import { until } from '../real-cluster.ts';
import { Child, Service } from './child.ts';

export const TODAY = resolve(import.meta.dirname, '../../..');
export const STORE = 'KV_troupe_dev';
const RETENTION = ['--history-retention', '30s', '--fact-retention', '24h'];
/** Only one machine is started with this name, and all must serve it. */
export const API_NAME = 'api.example.com';
/** The first machine gets it at its first start on this release, and must keep it. */
export const MAX_PODS = '77';
export const NEW_FLAGS = ['--tls-san', API_NAME, '--max-pods', MAX_PODS];
const GRANTS = ['--publish', 'orders.>', '--stream', 'ORDERS', '--bucket', 'carts'];
const REQUEST_MS = 30_000;
const LOG_LINES = 15;

/** Repeats `attempt` while it throws, as during an election. Fails with its last error. */
export async function eventually<T>(attempt: () => Promise<T>, withinMs = 60_000): Promise<T> {
  let last: unknown;
  const once = () =>
    attempt().then(
      (value) => ({ value }),
      (error) => {
        last = error;
        return new Promise<undefined>((done) => setTimeout(() => done(undefined), 1_000));
      },
    );
  return (await until('', once, withinMs).catch(() => Promise.reject(last))).value;
}

const readJson = (...path: string[]) => JSON.parse(readFileSync(join(...path), 'utf8'));

function plainClient({ servers, creds, ca, inboxPrefix }: any) {
  const authenticator = creds && credsAuthenticator(readFileSync(creds));
  return connectNats({ servers, authenticator, inboxPrefix, tls: ca && { ca }, maxReconnectAttempts: -1 });
}

export type Clients = Awaited<ReturnType<Site['connect']>>;

export class Site implements AsyncDisposable {
  readonly root = mkdtempSync('/tmp/troupe-data-');
  /** The machines of the cluster. There are none while the service runs alone on the user's own server. */
  machines: Machine[] = [];
  firstMachine: Machine | undefined;
  /** The installed release. */
  checkout: string;
  isEncrypted = false;
  ownUrl: string | undefined;
  ownServer: Child | undefined;
  service: Service | undefined;
  readonly #network: string;
  readonly #created: Machine[] = [];
  #credentials = 0;

  constructor(seed: number, checkout: string) {
    this.#network = `127.${64 + (process.pid % 128)}.${seed % 256}`;
    this.checkout = checkout;
  }

  newMachine(): Machine {
    const number = this.#created.length + 1;
    const machine = new Machine(`m${number}`, `${this.#network}.${number}`, join(this.root, `m${number}`));
    machine.main = join(this.checkout, 'dist/bin/main.js');
    this.#created.push(machine);
    return machine;
  }

  /** The members that a removal or a reset has left behind. */
  get formerMembers(): Machine[] {
    return this.#created.filter((machine) => !this.machines.includes(machine));
  }

  /** Runs a command for the whole installation. */
  troupe(...args: string[]): Promise<string> {
    const words = [...(this.ownUrl ? ['--server', this.ownUrl] : []), ...args];
    return this.machines[0]?.must(words) ?? this.newMachine().must(words, { XDG_STATE_HOME: this.root }, '');
  }

  async startFirstMachine(): Promise<void> {
    const machine = this.newMachine();
    this.machines = [machine];
    this.firstMachine = machine;
    await this.troupe(
      'up',
      '--detach',
      '--runtime',
      'simulated',
      '--node',
      machine.name,
      ...RETENTION,
      ...(this.checkout === TODAY ? NEW_FLAGS : []),
      ...WAIT,
    );
  }

  async start(machines: readonly Machine[], ...flags: string[]): Promise<void> {
    const server = this.ownUrl ? ['--server', this.ownUrl] : [];
    await Promise.all(machines.map((one) => one.must([...server, 'up', '--detach', ...WAIT, ...flags])));
    await this.untilHealthy();
  }

  async stop(machines: readonly Machine[]): Promise<void> {
    await Promise.all(machines.map((one) => one.must(['stop'])));
  }

  async untilHealthy(): Promise<void> {
    if (this.machines.length > 1) await this.machines[0]!.untilHealthy(this.machines.length);
  }

  async startOwnServer(): Promise<void> {
    const address = `${this.#network}.250`;
    this.ownUrl ??= `nats://${address}:${await freePort(address)}`;
    const file = join(this.root, 'nats.conf');
    const jetstream = `jetstream { store_dir: "${this.root}", sync_interval: always }`;
    writeFileSync(file, `listen: ${new URL(this.ownUrl).host}\n${jetstream}\n`);
    this.ownServer = new Child(join(this.root, 'nats.log'), newerServer.NATS_SERVER, ['--config', file]);
    await (await eventually(() => plainClient(this.#target()))).close();
  }

  async startService(): Promise<void> {
    this.service ??= new Service(join(this.root, 'service.log'), this.checkout, this.#target());
    await this.service.started;
  }

  async endService(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    await this.service?.end(signal);
    this.service = undefined;
  }

  /** Troupe's client, and nats.js in the cluster's account and in that of applications. */
  async connect() {
    const open: { close(): Promise<void> }[] = [];
    const close = async () => void (await Promise.all(open.map((one) => one.close())));
    const manager = async (target: object, apiPrefix = '$JS.API') => {
      const connection = await eventually(() => plainClient(target));
      open.push(connection);
      return jetstreamManager(connection, { apiPrefix, checkAPI: false, timeout: REQUEST_MS });
    };
    try {
      const cluster = await manager(this.#target());
      const troupe = await connect(this.#target());
      open.push(troupe);
      const applications = this.ownUrl ? cluster : await manager(this.#target(), '$JS.troupe-apps.API');
      const worker = (this.ownUrl ? cluster : await manager(await this.#workerTarget())).jetstream();
      return { troupe, cluster, applications, worker, [Symbol.asyncDispose]: close };
    } catch (error) {
      await close();
      throw error;
    }
  }

  #target() {
    if (this.ownUrl) return { servers: [this.ownUrl] };
    const { server, creds, ca } = readJson(this.machines[0]!.directory, 'context.json');
    return { servers: server.split(','), creds, ca };
  }

  async #workerTarget() {
    const name = `worker${++this.#credentials}`;
    await this.troupe('credential', 'create', name, ...GRANTS, '--nats', join(this.root, name));
    const { creds, inbox_prefix } = readJson(this.root, name, 'context.json');
    return { ...this.#target(), creds, inboxPrefix: inbox_prefix };
  }

  /** The end of each log, for a failure's message. */
  logs(): string {
    const folders = [this.root, ...this.machines.map(({ directory }) => directory)].filter(existsSync);
    const files = folders.flatMap((folder) => readdirSync(folder).map((name) => join(folder, name)));
    const endOf = (file: string) => readFileSync(file, 'utf8').split('\n').slice(-LOG_LINES).join('\n');
    return files
      .filter((file) => /(up|host|service)\.log$/.test(file))
      .map((file) => `--- ${file}\n${endOf(file)}`)
      .join('\n');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.endService('SIGKILL');
    await Promise.all(this.#created.map((machine) => machine.crash()));
    await this.ownServer?.end('SIGKILL');
    if (!process.env.KEEP) rmSync(this.root, { recursive: true, force: true });
  }
}
