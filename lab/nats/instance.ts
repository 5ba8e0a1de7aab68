// One process of a run. It has its own proxy and HTTP stand-in, so that its traffic is known to be its own.
import { type Launch, ProgramProcess } from '../programs/process.ts';
import { type HttpCall, httpStandIn } from './real/http-stand-in.ts';
import { freePort, listen } from './real/ports.ts';
import { type Link, NatsProxy, type ProxyHandlers } from './real/proxy.ts';
import type { TestServer } from './real/server.ts';

export type Placeholders = Record<'nats' | 'http' | 'dir' | 'port' | 'run-name', string>;
export type InstanceHandlers = ProxyHandlers & { onHttp(call: HttpCall): void };

export class Instance {
  readonly name: string;
  process: ProgramProcess | undefined;
  placeholders: Placeholders | undefined;
  /** Whether it has connected since it was last started. */
  hasConnected = false;
  /** Whether a fault has failed its first connection since it was last started. */
  wasRefused = false;
  /** Present from SIGTERM until it is started again. */
  shutdown: { hasUnsubscribed: boolean } | undefined;
  /** Its pull requests and ephemeral consumers since it was last started, as `CALL STREAM`. */
  readonly streams = new Set<string>();
  readonly #command: readonly string[];
  readonly #proxy: NatsProxy;
  readonly #http: ReturnType<typeof httpStandIn>;

  constructor(
    name: string,
    command: string | readonly string[],
    handlersOf: (instance: Instance) => InstanceHandlers,
  ) {
    const handlers = handlersOf(this);
    this.name = name;
    this.#command = typeof command === 'string' ? ['sh', '-c', command] : command;
    this.#proxy = new NatsProxy(handlers);
    this.#http = httpStandIn(handlers.onHttp);
  }

  get links(): Link[] {
    return [...this.#proxy.links];
  }

  get natsPorts(): number[] {
    return this.#proxy.ports;
  }

  get isRunning(): boolean {
    return this.process !== undefined && this.process.ending === undefined && !this.process.wasKilled;
  }

  get isConnected(): boolean {
    return this.links.some(({ hasConnected, isCut }) => hasConnected && !isCut);
  }

  async listen({ stateDirectory, runName }: TestServer, port?: string): Promise<void> {
    const nats = await this.#proxy.start();
    this.placeholders = {
      nats,
      http: `http://${await listen(this.#http)}`,
      dir: stateDirectory,
      'run-name': runName,
      port: port ?? `${await freePort()}`,
    };
  }

  launch({ cwd, env, stdoutBytes }: Omit<Launch, 'command'>): void {
    const fill = (text: string): string =>
      text.replace(
        /(?<!\$)\{(nats|http|dir|port|run-name)\}/g,
        (_, name: keyof Placeholders) => this.placeholders![name],
      );
    // TROUPE_SERVER takes precedence over NATS_URL, and would send a Troupe program to another server.
    const variables = {
      TROUPE_SERVER: undefined,
      HTTP_URL: '{http}',
      STATE_DIR: '{dir}',
      PORT: '{port}',
      TROUPE_RUN_NAME: '{run-name}',
      NATS_URL: '{nats}',
      ...env,
    };
    this.hasConnected = false;
    this.wasRefused = false;
    this.streams.clear();
    this.shutdown = undefined;
    this.process = new ProgramProcess({
      command: this.#command.map(fill),
      cwd,
      stdoutBytes,
      env: Object.fromEntries(Object.entries(variables).map(([name, value]) => [name, value && fill(value)])),
    });
  }

  /** Nothing that the process has sent since takes effect. */
  async kill(): Promise<void> {
    const ended = this.process?.kill();
    for (const link of this.links) link.cut();
    this.#http.closeAllConnections();
    await ended;
  }

  async close(): Promise<void> {
    await this.kill();
    this.#proxy.close();
    this.#http.close();
  }
}
