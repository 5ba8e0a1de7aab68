// The context that every command receives: standard streams, global options and the cluster connection. A session opens
// at most one connection, and closes it.

import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import { type Client, DEFAULT_NAMESPACE } from '../client/index.ts';
import {
  type Context,
  type ContextChoice,
  chooseContext,
  DEFAULT_CLUSTER,
  withoutNatsCredential,
} from '../daemon/context.ts';
import type { LocalStore } from '../messaging/nats-server/local-store.ts';
import type { Bus, Clock, Store } from '../messaging/ports.ts';
import { silentTrace } from '../messaging/system/index.ts';
import { hasCode, orElse, TroupeError } from '../schemas/errors.ts';
import type { EmbeddedCluster } from './embedded-cluster.ts';
import { UsageError } from './errors.ts';
import type { Io } from './io.ts';
import { defaultKubeconfig, kubeconfigPaths } from './kubeconfig-choice.ts';
import { chooseLocalStore } from './local-store.ts';
import { printableLine } from './print/printable.ts';
import { parseDuration } from './print/time.ts';

/** An open connection to a cluster. */
export interface Connection {
  readonly client: Client;
  readonly bus: Bus;
  readonly store?: Store;
  close(): Promise<void>;
}

export interface ConnectOptions {
  readonly requestTimeoutMs: number | undefined;
  readonly onWarning: (warning: string) => void;
  readonly onRetry: (reason: TroupeError) => void;
}

/** The CLI's dependencies, supplied by main.ts or by a spec. */
export interface CliWorld {
  readonly io: Io;
  readonly clock: Clock;
  readonly version: string;
  readonly connect: (context: Context, options: ConnectOptions) => Promise<Connection>;
}

/** The global options, as parsed by commander. */
export interface GlobalOptions extends ContextChoice {
  readonly namespace?: string;
  readonly requestTimeout?: string;
}

/** A script is not told of a shorter wait, such as for a host that reconnects. */
const QUIET_WAIT_MS = 1_000;
const MEANING_OF_USER =
  "it is the NATS username. A command in a container runs as the pod's securityContext.runAsUser, " +
  'and --kubeconfig selects a user of the cluster';

export class Session {
  readonly io: Io;
  readonly clock: Clock;
  readonly version: string;
  readonly globals: GlobalOptions;
  readonly #world: CliWorld;
  readonly #directory: string | undefined;
  #context: Context | undefined;
  /** The context that `prepareClient` has read. */
  #chosen: Context | undefined;
  #isClient = false;
  #connection: Promise<Connection> | undefined;
  #localStore: LocalStore | undefined;
  #embedded: EmbeddedCluster | undefined;
  #closed: Promise<void> | undefined;
  #hasWarnedWaiting = false;
  #unansweredSince: number | undefined;

  /** `directory` is that of a command that only connects to its cluster. */
  constructor(world: CliWorld, globals: GlobalOptions, directory?: string) {
    if (directory === '') throw new UsageError('--directory is empty');
    if (globals.contextFile === '') throw new UsageError('--kubeconfig or --context-file is empty');
    if (directory && globals.contextFile)
      throw new UsageError('--directory cannot be used with --context-file');
    this.#directory = directory;
    this.io = world.io;
    this.clock = world.clock;
    this.version = world.version;
    this.globals = globals;
    this.#world = world;
  }

  /**
   * Call before a command that is only a client of the API. It reads the file that names the cluster, since a
   * kubeconfig also has the namespace. Errors: `SETUP`, a UsageError.
   */
  async prepareClient(directory?: string): Promise<void> {
    const { globals } = this;
    const { env } = this.io;
    if (
      globals.user !== undefined &&
      env.TROUPE_PASSWORD === undefined &&
      !globals.context &&
      !globals.tlscert
    )
      throw new UsageError(`--user needs a password in TROUPE_PASSWORD: ${MEANING_OF_USER}`);
    if (directory !== undefined) return;
    this.#isClient = true;
    const isFile = orElse(false, () => !statSync(globals.contextFile!).isDirectory());
    this.#chosen = await (isFile ? chooseContext(globals, env, true) : defaultKubeconfig(globals, env));
  }

  /** Set if the command uses a kubeconfig. */
  get kubeconfig(): Context | undefined {
    return this.#chosen?.kubeconfig && this.#chosen;
  }

  get namespace(): string {
    return this.globals.namespace || this.#chosen?.namespace || DEFAULT_NAMESPACE;
  }

  /** The cluster's name for messages. Before connecting, it is taken from the flags and the environment. */
  get cluster(): string {
    return (
      (this.#context ?? this.#chosen)?.cluster ??
      this.globals.cluster ??
      this.io.env.TROUPE_CLUSTER ??
      DEFAULT_CLUSTER
    );
  }

  get server(): string | undefined {
    return this.#context?.server;
  }

  /** Prints one line on stdout. A line feed in it is escaped. */
  print(line: string): void {
    this.io.stdout.write(`${printableLine(line)}\n`);
  }

  /** Prints indented JSON on stdout. */
  printJson(value: unknown): void {
    this.io.stdout.write(`${JSON.stringify(value, null, 2)}\n`);
  }

  /** Prints a diagnostic line on stderr. */
  warn(line: string): void {
    this.io.stderr.write(`${printableLine(line)}\n`);
  }

  /** Set once `context` has chosen a local store. */
  get localStore(): LocalStore | undefined {
    return this.#localStore;
  }

  /** Set once `context` has chosen an embedded cluster. */
  get embedded(): EmbeddedCluster | undefined {
    return this.#embedded;
  }

  /**
   * The servers that the command addresses, given its `--directory`. The server of a local store is started if
   * necessary, and runs at least until `leaveStore`.
   */
  async context(directory: string | undefined = this.#directory): Promise<Context> {
    const { globals, clock } = this;
    const { env } = this.io;
    if (this.#chosen) return this.#chosen;
    const chosen = chooseLocalStore(globals, env, directory);
    if (!chosen) {
      const contextFile = globals.contextFile ?? (directory && resolve(directory, 'context.json'));
      if (contextFile && !orElse(false, () => statSync(contextFile).isFile())) {
        const embedded = (await import('./embedded-cluster.ts')).embeddedContext(contextFile, globals);
        this.#embedded = embedded;
        if (embedded) return embedded.context;
        if (!globals.contextFile && orElse(false, () => !statSync(contextFile, { throwIfNoEntry: false })))
          throw new TroupeError('SETUP', `no cluster runs in ${resolve(directory!)}: check --directory`);
      }
      return chooseContext({ ...globals, contextFile }, env).catch((error) => {
        const [path] = this.#isClient && !globals.cluster && !env.TROUPE_CLUSTER ? kubeconfigPaths(env) : [];
        if (!path || !hasCode(error, 'UNAVAILABLE')) throw error;
        const message = `${error.message}\nNote: ${withoutNatsCredential(path)}`;
        throw new TroupeError(error.code, message, { details: error.details });
      });
    }
    const { openLocalStore } = await import('../messaging/nats-server/local-store.ts');
    const opened = await openLocalStore({
      directory: chosen.directory,
      clock,
      trace: silentTrace,
      environment: env,
    });
    const earlier = this.#localStore;
    this.#localStore = opened;
    await earlier?.close();
    // Ctrl-C during the start has closed the session, so nothing would cancel or close a new connection.
    if (this.io.signal.aborted) throw this.interrupted();
    return { cluster: chosen.cluster, server: opened.url, ...opened.credentials };
  }

  /** Call when the command has ended. It is not part of `close`, since a command can use the store after Ctrl-C. */
  async leaveStore(): Promise<void> {
    await this.#localStore?.close();
  }

  /** Connects on the first call. Errors: `SETUP`, `UNAVAILABLE`, `UNAUTHORIZED`. */
  async client(): Promise<Client> {
    return (await this.connection()).client;
  }

  /** The first call decides the cluster. `directory` is as for {@link context}. */
  async connection(directory?: string): Promise<Connection> {
    if (!this.#connection) {
      const requestTimeoutMs = this.#requestTimeoutMs();
      this.#context = await this.context(directory);
      this.#connection = this.#connect(this.#context, requestTimeoutMs);
    }
    return this.#connection;
  }

  async #connect(context: Context, requestTimeoutMs: number | undefined): Promise<Connection> {
    try {
      return await this.#world.connect(context, {
        requestTimeoutMs,
        onWarning: (warning) => this.warn(`Warning: ${warning}`),
        onRetry: (reason) => this.#warnWaiting(reason),
      });
    } catch (error) {
      if (this.globals.user === undefined || !hasCode(error, 'UNAUTHORIZED')) throw error;
      const message = `${error.message}. Check --user: ${MEANING_OF_USER}`;
      throw new TroupeError(error.code, message, { details: error.details, cause: error });
    }
  }

  async isConnected(): Promise<boolean> {
    return (await this.#connection?.catch(() => undefined))?.bus.status === 'connected';
  }

  /** Cancels requests in flight and closes the connection. Idempotent. */
  close(): Promise<void> {
    this.#closed ??= (async () => {
      const connection = await this.#connection?.catch(() => undefined);
      await connection?.close();
    })();
    return this.#closed;
  }

  /**
   * Called when the client retries a request. Prints once that the command is waiting for the cluster: on a terminal
   * at once, and otherwise if no process receives its requests.
   */
  #warnWaiting(reason: TroupeError): void {
    if (this.io.signal.aborted) return;
    const { isTty } = this.io.stderr;
    const now = this.clock.monotonic();
    this.#unansweredSince = reason.details?.noResponders ? (this.#unansweredSince ?? now) : undefined;
    if (this.#hasWarnedWaiting || (!isTty && now - (this.#unansweredSince ?? now) < QUIET_WAIT_MS)) return;
    this.#hasWarnedWaiting = true;
    if (this.#localStore) {
      this.warn(`Waiting for a program to serve the actors in ${this.#localStore.directory}`);
      return;
    }
    const more = isTty ? 'press Ctrl-C to cancel' : 'NATS is up, but no Troupe process serves the cluster';
    this.warn(`Waiting for the cluster "${this.cluster}" to respond; ${more}`);
  }

  /** Returns the error for a command that Ctrl-C interrupted. */
  interrupted(): TroupeError {
    return new TroupeError('TIMEOUT', 'interrupted');
  }

  #requestTimeoutMs(): number | undefined {
    const text = this.globals.requestTimeout;
    if (text === undefined || text === '0') return undefined;
    const ms = parseDuration(text);
    if (ms === undefined || ms <= 0) {
      const form = 'expected a duration such as 1s, 2m, 3h, or a number of seconds';
      throw new UsageError(`Invalid timeout value "${text}": ${form}`);
    }
    return ms;
  }
}
