// The agent's side of a node's NATS proxy. It starts the process for the first isolated pod, and starts it again if it
// exits or hangs. Each connection to it begins with the credentials of all pods.
import { exponential, keepRunning } from '../../messaging/retry.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { PodCredential } from '../../schemas/protocols/nats-identity.ts';
import type { PodDrain, PodTraffic } from '../../schemas/protocols/nats-traffic.ts';
import type { Servers } from '../network/nats-isolation/upstream.ts';
import {
  EXIT_DRAIN_MS,
  PROXY_PORT,
  type ProxyCalls,
  type ProxyReply,
} from '../network/nats-proxy-protocol.ts';
import type { NodeProxy, ProxyTarget } from '../network/nats-relay.ts';
import {
  awaitDetached,
  connectDetached,
  type DetachedConnection,
  type DetachedOptions,
  type DetachedProgram,
  notifyDetached,
  processesOf,
  removeDetached,
} from './detached-process.ts';

const CHECK_MS = 2_000;
const RESTART_DELAY = exponential(50, 10_000);
/** A new agent has admitted the running pods by then. Any others ended while no agent ran. */
const ADOPTION_MS = 60_000;
/** A message leaves little garbage besides its buffer, so a small young generation is enough. */
export const PROXY_NODE_OPTIONS = '--max-semi-space-size=1 --v8-pool-size=1';
/** The agent's other variables can have credentials. */
const INHERITED = /^(NODE_EXTRA_CA_CERTS|SSL_CERT_(FILE|DIR)|OPENSSL_CONF|LD_LIBRARY_PATH)$/;

const PROXY: DetachedProgram = {
  title: 'the NATS proxy',
  file: 'nats-proxy.js',
  folder: 'agent/nats',
  environment: () => ({
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => INHERITED.test(name))),
    NODE_OPTIONS: PROXY_NODE_OPTIONS,
  }),
  limits: { startMs: 30_000, silenceMs: 10_000 },
  graceMs: EXIT_DRAIN_MS + 1_000,
};

export function natsProxyProcesses(bridge: string): number[] {
  return processesOf(PROXY, bridge);
}

export function removeNatsProxyProcess(options: DetachedOptions): Promise<void> {
  return removeDetached(PROXY, options);
}

/** Tells the proxy in this node's directory, if one runs, where the servers have moved. */
export function announceServers(directory: string, ...args: Parameters<ProxyCalls['expect']>): Promise<void> {
  return notifyDetached(PROXY, { directory }, { name: 'expect', args });
}

export interface ProxyProcessOptions extends DetachedOptions, ProxyTarget {
  /** Ends the supervision, and leaves the process running. */
  readonly signal: AbortSignal;
}

export class NatsProxyProcess implements NodeProxy {
  servers: Servers | undefined;
  private readonly options: ProxyProcessOptions;
  private readonly pods = new Map<string, PodCredential>();
  /** Undefined after a failure, until the next attempt. */
  private connecting: Promise<DetachedConnection> | undefined;
  private isSupervised = false;
  private idle = new AbortController();

  constructor(options: ProxyProcessOptions) {
    this.options = options;
    options.signal.addEventListener('abort', () => this.disconnect());
  }

  has(uid: string): boolean {
    return this.pods.has(uid);
  }

  async admit(uid: string, credential: PodCredential): Promise<Omit<PodCredential, 'servers'>> {
    this.pods.set(uid, credential);
    const connecting = this.connect();
    if (!this.isSupervised) void this.supervise();
    const connection = await connecting;
    if (!this.pods.has(uid)) throw new TroupeError('UNAVAILABLE', 'the pod has terminated');
    return call(connection, 'admit', uid, { ...credential, ...this.servers });
  }

  release(uid: string): void {
    // A process that has failed has no pods, so there is nothing to repeat.
    if (this.pods.delete(uid))
      this.connecting?.then((connection) => call(connection, 'release', uid)).catch(() => {});
  }

  closeConnections(uid: string, openAt: number): Promise<void> {
    return this.waitFor('closeConnections', uid, openAt);
  }

  drain(uid: string, options: PodDrain): Promise<void> {
    return this.waitFor('drain', uid, options);
  }

  async traffic(): Promise<ReadonlyMap<string, PodTraffic>> {
    if (this.pods.size === 0) return new Map();
    if (!this.connecting) throw new TroupeError('UNAVAILABLE', `${PROXY.title} is not running`);
    return new Map(await call(await this.connecting, 'traffic'));
  }

  /** A process that hangs is killed by the health check, which ends the wait. */
  private async waitFor<Name extends keyof ProxyCalls>(
    name: Name,
    ...args: Parameters<ProxyCalls[Name]>
  ): Promise<void> {
    await this.connecting?.catch(() => {});
    await awaitDetached(PROXY, this.options, { name, args }, this.options.signal);
  }

  private connect(): Promise<DetachedConnection> {
    this.connecting ??= this.open();
    return this.connecting;
  }

  private disconnect(): void {
    this.connecting?.then(
      (connection) => connection.close(),
      () => {},
    );
    this.connecting = undefined;
    this.idle.abort();
  }

  /** A process of another version serves until this one has the credentials. */
  private async open(): Promise<DetachedConnection> {
    const { signal, onSubscribed, onRefusal } = this.options;
    const args = [await this.options.podCIDR, String(PROXY_PORT)] as const;
    signal.throwIfAborted();
    const onNotice = (text: string) => {
      const [first, ...words] = text.split(' ');
      if (words.length === 0) onSubscribed(text);
      else onRefusal({ source: first!, reason: words.join(' ') });
    };
    const target = { args, signal, onNotice, onClose: () => this.idle.abort() };
    const connection = await connectDetached(PROXY, this.options, target);
    try {
      // One pod's invalid credential fails only its own admission.
      for (const [uid, credential] of this.pods)
        await connection.send({ name: 'admit', args: [uid, { ...credential, ...this.servers }] });
      await connection.killOutdated();
      await call(connection, 'listen');
    } catch (error) {
      connection.close();
      throw error;
    }
    for (const uid of this.pods.keys()) onSubscribed(uid);
    return connection;
  }

  private supervise(): Promise<void> {
    const { clock, signal, onFailure } = this.options;
    this.isSupervised = true;
    const adoptedAt = clock.monotonic() + ADOPTION_MS;
    let failure: string | undefined;
    const onError = (error: unknown) => {
      this.disconnect();
      const { message } = error as Error;
      if (message !== failure) onFailure(message);
      failure = message;
    };
    return keepRunning({ clock, delayMs: RESTART_DELAY, onError }, signal, async (progressed) => {
      const connection = await this.connect();
      const stableAt = clock.monotonic() + CHECK_MS;
      // Not retry(): this is the health check, and its first failure ends it.
      while (!signal.aborted) {
        this.idle = new AbortController();
        const now = clock.monotonic();
        await (now < adoptedAt
          ? call(connection, 'listen')
          : call(connection, 'retain', [...this.pods.keys()]));
        if (now >= stableAt) {
          failure = undefined;
          progressed();
        }
        await clock.sleep(CHECK_MS, this.idle.signal);
      }
    });
  }
}

async function call<Name extends keyof ProxyCalls>(
  connection: DetachedConnection,
  name: Name,
  ...args: Parameters<ProxyCalls[Name]>
): Promise<Awaited<ReturnType<ProxyCalls[Name]>>> {
  type Result = Awaited<ReturnType<ProxyCalls[Name]>>;
  const { result, error } = await connection.send<ProxyReply<Result>>({ name, args });
  if (error !== undefined) throw new TroupeError('SETUP', `${PROXY.title} has failed: ${error}`);
  return result as Result;
}
