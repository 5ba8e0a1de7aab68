// Runs a private nats-server with JetStream, for users who have no NATS of their own. It has its own directory and
// credentials, and listens on loopback, or with TLS on an address that other computers can reach. A server that is
// already running from the same directory is adopted instead of started again.

import { closeSync, existsSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { bindAddress } from '../../drivers/network/in-docker.ts';
import { findServer, natsServerVersion } from '../../messaging/nats-server/binary.ts';
import {
  type ClusterSettings,
  type ConfigurationInput,
  type Credentials,
  hostPort,
  isLoopback,
  isMaintenance,
  newCredentials,
  type Password,
  prepareDirectory,
  readSavedSettings,
  type SavedServerSettings,
  type ServerPaths,
  serverPaths,
  syncsEachWrite,
  writeConfiguration,
} from '../../messaging/nats-server/configuration.ts';
import { syncTree } from '../../messaging/nats-server/durable-file.ts';
import {
  fetchServerInfo,
  freePort,
  hasExited,
  polling,
  runningServerPid,
  sendSignal,
} from '../../messaging/nats-server/process.ts';
import { becomesReady, type SpawnedServer, spawnServer } from '../../messaging/nats-server/spawn.ts';
import { checkServerVersion, recordServerVersion } from '../../messaging/nats-server/store-version.ts';
import { prepareSync } from '../../messaging/nats-server/sync-attribute.ts';
import type { Member } from '../../messaging/permissions.ts';
import type { Clock } from '../../messaging/ports.ts';
import { poll, retry } from '../../messaging/retry.ts';
import { systemClock } from '../../messaging/system/clock.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { checkNoHiddenServer, lockStore, removeClosedLocks } from '../state/store-lock.ts';
import { storeKeyEnvironment } from './encryption.ts';
import { stepDown } from './lame-duck.ts';
import { prepareTls, prepareTrust, readIssued } from './trust-files.ts';

const TERM_MS = 5_000;
const KILL_MS = 5_000;
const PORT_ATTEMPTS = 5;

export interface NatsServerOptions {
  /** The server keeps its files in this directory, which no other may use. It is created if it is missing. */
  readonly directory: string;
  /** The server listens on this address. The default is loopback, and any other address uses TLS and needs `trust`. */
  readonly host?: string;
  /** The server's certificate also names these addresses. Default: none. */
  readonly aliases?: readonly string[];
  /**
   * Enables signed users with individual permissions, whose credentials and keys are stored in the server's
   * directory. Pass `issued` if the holder of the keys has already written the trust settings there. By default,
   * clients use a password.
   */
  readonly trust?: { readonly cluster: string; readonly members: readonly Member[] } | 'issued';
  /** The server listens on this port. The default, `free`, takes any free port and reuses it after a restart. */
  readonly port?: number | 'free';
  /** No two servers of a NATS cluster may share this name. Default: `troupe`. */
  readonly name?: string;
  /** Clients log in with these credentials. By default they are generated, and reused after a restart. */
  readonly credentials?: Password;
  /** The user of the system account, for password authentication. Default: none. */
  readonly system?: Password;
  /** The server joins this JetStream cluster. By default, it runs alone. */
  readonly cluster?: ClusterSettings;
  /**
   * If true, the server syncs each write to disk before it acknowledges it, so that the write survives a power cut.
   * Default: true, except with `maintenance`.
   */
  readonly syncAlways?: boolean;
  /** The server accepts leaf nodes on this port. By default, it accepts none. */
  readonly leafnodePort?: ConfigurationInput['leafnodePort'];
  /** @internal The server accepts WebSocket clients at this address, over TLS. It needs the keys of `trust`. */
  readonly websocket?: { readonly address: string; readonly port: number };
  /** If true, the server outlives this process, even if the whole process group is signalled. Default: false. */
  readonly detached?: boolean;
  /**
   * If true, the server listens on a temporary port that the usual clients do not know, and no later start adopts it.
   * Default: false.
   */
  readonly maintenance?: boolean;
  /** Troupe finds nats-server through these variables. Default: those of this process. */
  readonly environment?: NodeJS.ProcessEnv;
  /** Waits for the server use this clock. Default: the system clock. */
  readonly clock?: Clock;
}

export interface NatsServer {
  readonly url: string;
  readonly port: number;
  readonly pid: number;
  readonly version: string;
  readonly credentials: Credentials;
  readonly syncAlways: boolean;
  /** True if the server was already running. */
  readonly adopted: boolean;
  /** Stops the server gracefully, and kills it after a timeout. */
  stop(): Promise<void>;
  /** Kills the server immediately; its store is kept. */
  kill(): Promise<void>;
  /** Returns the path of a local user's credentials. */
  creds(user: 'admin' | 'system' | Member): string;
  /** Renews the certificate if it expires soon; true if it was renewed. */
  renew(): Promise<boolean>;
  /** Stops the server if it is running and starts it again, with the same port, credentials and store. */
  restart(): Promise<void>;
}

/**
 * Starts a private nats-server. Errors: `SETUP` if it is not installed, is too old for the store or cannot sync, the
 * port is in use or startup fails.
 */
export async function startNatsServer(options: NatsServerOptions): Promise<NatsServer> {
  const program = findServer(options.environment ?? process.env);
  const version = await natsServerVersion(program);
  const server = new PrivateServer(options, program, version);
  await server.start();
  return server;
}

/** True if a server other than a maintenance server runs from this directory. */
export function isServing(directory: string, environment: NodeJS.ProcessEnv = process.env): boolean {
  const paths = serverPaths(resolve(directory));
  return runningServerPid(paths, findServer(environment)) !== undefined && !isMaintenance(paths);
}

/**
 * Call before work that would change a stopped store, or open a copy of it. Errors: `SETUP` if this computer's
 * nats-server is missing or too old for it.
 */
export async function checkCanOpen(
  directory: string,
  environment: NodeJS.ProcessEnv = process.env,
): Promise<void> {
  const paths = serverPaths(resolve(directory));
  if (!existsSync(paths.store) || isServing(directory, environment)) return;
  const program = findServer(environment);
  checkServerVersion(paths, program, await natsServerVersion(program));
}

type Access = Pick<ConfigurationInput, 'credentials' | 'trust' | 'tls' | 'websocket'>;

const LOOPBACK = '127.0.0.1';

class PrivateServer implements NatsServer {
  readonly syncAlways: boolean;
  version: string;
  port = 0;
  pid = 0;
  credentials: Credentials = {};
  adopted = false;
  readonly #options: NatsServerOptions;
  readonly #program: string;
  readonly #paths: ServerPaths;
  readonly #host: string;
  readonly #clock: Clock;
  /** Undefined for an adopted process. */
  #child: SpawnedServer | undefined;
  #access: Access = {};

  constructor(options: NatsServerOptions, program: string, version: string) {
    this.#options = options;
    this.#program = program;
    this.#paths = serverPaths(resolve(options.directory));
    this.#host = options.host ?? LOOPBACK;
    this.#clock = options.clock ?? systemClock();
    this.version = version;
    // A maintenance server has no other clients, and its caller syncs the files once, when the work is complete.
    this.syncAlways = options.syncAlways ?? !options.maintenance;
    if (!isLoopback(this.#host) && !options.trust) {
      throw new TroupeError('SETUP', `a nats-server at ${this.#host} needs signed credentials and TLS`);
    }
  }

  get url(): string {
    const isSecure = this.#options.trust !== undefined && !isLoopback(this.#host);
    return `${isSecure ? 'tls' : 'nats'}://${hostPort(this.#host, this.port)}`;
  }

  get #names(): string[] {
    const { aliases = [], websocket } = this.#options;
    return [...new Set([this.#host, ...aliases, ...(websocket ? [websocket.address] : [])])];
  }

  get #hasCertificate(): boolean {
    return !isLoopback(this.#host) || this.#options.websocket !== undefined;
  }

  creds(user: 'admin' | 'system' | Member): string {
    return this.#paths.creds(typeof user === 'string' ? user : `${user.role}-${user.name}`);
  }

  async renew(): Promise<boolean> {
    const { trust } = this.#options;
    if (!trust || trust === 'issued' || !this.#hasCertificate) return false;
    if (!(await prepareTls(this.#paths, trust.cluster, this.#names, this.#clock.now())).isNew) return false;
    sendSignal(this.pid, 'SIGHUP');
    return true;
  }

  async start(): Promise<void> {
    if (runningServerPid(this.#paths, this.#program) === undefined) {
      await checkNoHiddenServer(this.#paths);
      checkServerVersion(this.#paths, this.#program, this.version);
    }
    prepareDirectory(this.#paths);
    const saved = this.#options.maintenance ? undefined : readSavedSettings(this.#paths);
    await this.#stopIncompatible(saved);
    if (this.syncAlways || !this.#options.maintenance)
      await prepareSync(this.#paths.store, this.version, this.syncAlways);
    this.#access = await this.#prepare(saved);
    if (await this.#adopt()) return;
    const wanted = this.#options.port ?? 'free';
    const fixed = wanted !== 'free' ? wanted : saved?.port;
    // The server of a copy of the directory has the same port and credentials, and would be taken for this one.
    if (fixed !== undefined && fixed === saved?.port && (await fetchServerInfo(this.#host, fixed)))
      throw new TroupeError(
        'SETUP',
        `nats-server failed to start: ${hostPort(this.#host, fixed)}: address already in use by another nats-server, ` +
          'such as that of a copy of this directory or of its original: stop it first',
        { details: { isPortTaken: true } },
      );
    // Another process can take a free port first.
    const retryIf = (error: unknown) =>
      fixed === undefined && hasCode(error, 'SETUP') && error.details.isPortTaken === true;
    await retry({ maxAttempts: PORT_ATTEMPTS, retryIf }, undefined, async () => {
      this.port = fixed ?? (await freePort(this.#host));
      await this.#spawn();
    });
    // The server does not sync the account JWTs that it has stored, and the next start fails on an empty one.
    if (existsSync(this.#paths.accounts)) await syncTree(this.#paths.accounts);
  }

  async stop(): Promise<void> {
    await stepDown(this.#paths, this.pid, () => this.#isAlive(), this.#clock);
    await this.#terminate('SIGTERM', TERM_MS);
    removeClosedLocks(this.#paths.directory);
  }

  async kill(): Promise<void> {
    await this.#terminate('SIGKILL', KILL_MS);
    removeClosedLocks(this.#paths.directory);
  }

  async restart(): Promise<void> {
    if (this.#isAlive()) await this.stop();
    // A package manager may have replaced the program.
    this.version = await natsServerVersion(this.#program);
    await this.start();
  }

  /** Prepares the server's authentication and TLS settings, and sets the credentials for local clients. */
  async #prepare(saved: SavedServerSettings | undefined): Promise<Access> {
    const { trust } = this.#options;
    if (!trust) {
      const credentials = this.#options.credentials ?? saved?.credentials ?? newCredentials();
      this.credentials = credentials;
      return { credentials };
    }
    if (trust === 'issued') {
      const { trustConfig, tls } = readIssued(this.#paths, this.#host);
      this.credentials = { ca: tls?.ca };
      return { trust: trustConfig, tls };
    }
    const { cluster, members } = trust;
    const { trustConfig, admin } = await prepareTrust(this.#paths, cluster, members);
    const files = this.#hasCertificate
      ? await prepareTls(this.#paths, cluster, this.#names, this.#clock.now())
      : undefined;
    const tls = isLoopback(this.#host) ? undefined : files;
    const { websocket } = this.#options;
    this.credentials = {
      creds: admin,
      // A rotation changes the file while the server runs.
      get ca() {
        return tls && readFileSync(tls.authority, 'utf8');
      },
    };
    return { trust: trustConfig, tls, websocket: websocket && { ...websocket, tls: files! } };
  }

  /**
   * Stops a running server that cannot be adopted, because its address or authentication mode differs, it does not sync
   * as required, or it is a maintenance server.
   */
  async #stopIncompatible(saved: SavedServerSettings | undefined): Promise<void> {
    const pid = runningServerPid(this.#paths, this.#program);
    if (pid === undefined) return;
    const usesTrust = saved?.credentials === undefined;
    const wantsTrust = this.#options.trust !== undefined;
    const fits = !saved || (saved.host === this.#host && usesTrust === wantsTrust);
    const syncs = !this.syncAlways || syncsEachWrite(this.#paths);
    if (fits && syncs && !isMaintenance(this.#paths)) return;
    checkServerVersion(this.#paths, this.#program, this.version);
    this.pid = pid;
    this.#child = undefined;
    await this.stop();
  }

  async #adopt(): Promise<boolean> {
    const pid = runningServerPid(this.#paths, this.#program);
    const saved = pid === undefined ? undefined : readSavedSettings(this.#paths);
    if (pid === undefined || !saved) return false;
    if (this.#options.maintenance)
      throw new TroupeError('SETUP', `nats-server (pid ${pid}) is using the store`);
    this.pid = pid;
    this.#child = undefined;
    this.port = saved.port;
    this.adopted = true;
    if (await this.#isReady()) return true;
    throw new TroupeError(
      'SETUP',
      `nats-server (pid ${pid}) is running from ${this.#paths.directory} but is not responding`,
    );
  }

  /** Starts the process. Errors: `SETUP` if it fails to become ready. */
  async #spawn(): Promise<void> {
    const descriptors = await lockStore(this.#paths);
    try {
      this.#child = this.#configureAndSpawn(descriptors);
    } finally {
      for (const descriptor of descriptors) closeSync(descriptor);
    }
    const child = this.#child;
    this.pid = child.pid;
    if (await this.#isReady()) return;
    const failure = child.failure();
    await this.kill();
    throw failure;
  }

  #configureAndSpawn(descriptors: readonly number[]): SpawnedServer {
    const keys = storeKeyEnvironment(this.#paths.directory);
    recordServerVersion(this.#paths, this.#program, this.version);
    writeConfiguration(this.#paths, {
      encrypted: 'TROUPE_STORE_KEY' in keys,
      maintenance: this.#options.maintenance,
      name: this.#options.name ?? 'troupe',
      host: this.#host,
      bindAddress: isLoopback(this.#host) ? undefined : bindAddress(),
      port: this.port,
      syncAlways: this.syncAlways,
      version: this.version,
      cluster: this.#options.cluster,
      system: this.#options.system,
      leafnodePort: this.#options.leafnodePort,
      ...this.#access,
    });
    this.adopted = false;
    const detached = this.#options.detached ?? false;
    return spawnServer(this.#paths, { command: [this.#program], detached, environment: keys, descriptors });
  }

  #isReady(): Promise<boolean> {
    return becomesReady({ host: this.#host, port: this.port }, () => this.#isAlive(), this.#clock);
  }

  #isAlive(): boolean {
    if (this.#child) return this.#child.isAlive();
    return this.pid > 1 && !hasExited(this.pid, this.#paths, this.#program);
  }

  async #terminate(signal: 'SIGTERM' | 'SIGKILL', withinMs: number): Promise<void> {
    if (!this.#isAlive()) return;
    sendSignal(this.pid, signal);
    if (await poll(polling(this.#clock, withinMs), undefined, () => !this.#isAlive())) return;
    sendSignal(this.pid, 'SIGKILL');
    if (await poll(polling(this.#clock, KILL_MS), undefined, () => !this.#isAlive())) return;
    throw new TroupeError('INTERNAL', `nats-server (pid ${this.pid}) did not exit`);
  }
}
