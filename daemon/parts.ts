// The processes that a supervisor keeps running, behind one interface: start it, and wait for it to exit. A process
// left running by a killed supervisor is adopted instead of started again.

import { spawn } from 'node:child_process';
import { closeSync, openSync, renameSync, statSync } from 'node:fs';
import type { Member } from '../messaging/permissions.ts';
import type { Clock } from '../messaging/ports.ts';
import { MAX_LOG_BYTES } from './log-rotation.ts';
import { type NatsServer, startNatsServer } from './nats-server/index.ts';
import { spawnTracked } from './nats-server/tracked-process.ts';
import type { Place, Plan } from './place.ts';
import { isAlive, type Role, roleArguments, roleProcesses } from './roles.ts';
import type { PrivateStore } from './store/maintenance.ts';
import { ensurePrepared } from './store/private-store.ts';
import { CheckpointRecorder } from './store/recorder.ts';
import { StoreWatch } from './store-watch.ts';

const LOOK_MS = 200;
/** How often the server's certificate is checked for renewal. */
const RENEW_MS = 86_400_000;

export interface Part {
  readonly name: string;
  readonly pid: number | undefined;
  /** Starts the process, or adopts the running one. */
  start(): Promise<void>;
  /** Resolves to the reason when the process exits, or earlier if `signal` is aborted. */
  ended(signal: AbortSignal): Promise<string>;
}

const UNASKED = 'exited unexpectedly';

/** A Troupe host or agent, in its own process group and with its own log file. */
export class RolePart implements Part {
  readonly name: Role;
  pid: number | undefined;
  readonly #place: Place;
  readonly #clock: Clock;
  readonly #words: readonly string[];
  #spawned: Spawned | undefined;

  constructor(name: Role, words: readonly string[], place: Place, clock: Clock) {
    this.name = name;
    this.#words = words;
    this.#place = place;
    this.#clock = clock;
  }

  async start(): Promise<void> {
    const { directory } = this.#place;
    this.#spawned = undefined;
    this.pid = roleProcesses(directory).find(({ role }) => role === this.name)?.pid;
    if (this.pid !== undefined) return;
    this.#spawned = spawnRole(this.name, this.#words, this.#place);
    this.pid = this.#spawned.pid;
  }

  async ended(signal: AbortSignal): Promise<string> {
    if (this.#spawned) {
      await unlessAborted(this.#spawned.exit, signal);
      this.#spawned.release();
      return UNASKED;
    }
    while (!signal.aborted && this.pid !== undefined && isAlive(this.pid)) {
      await this.#clock.sleep(LOOK_MS, signal);
    }
    return UNASKED;
  }
}

export interface Spawned {
  readonly pid: number | undefined;
  readonly exit: Promise<void>;
  /** Lets this process exit while the child keeps running. */
  release(): void;
}

/** A command saves what it needs of these variables in private files. They are not passed to long-running processes. */
const SECRETS = ['TROUPE_PASSWORD', 'TROUPE_SYSTEM_PASSWORD', 'TROUPE_TOKEN'];

/** Starts a detached Troupe process, with its output in its log file. */
export function spawnRole(role: Role, words: readonly string[], place: Place): Spawned {
  const log = openLog(place.log(role));
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !SECRETS.includes(name)));
  const child = spawnTracked(place.directory, role, (stdin) =>
    spawn(process.execPath, roleArguments(role, place.directory, words), {
      detached: true,
      cwd: '/',
      stdio: [stdin, log, log],
      // With its default of one arena per thread, glibc keeps much of the freed memory.
      env: { MALLOC_ARENA_MAX: '2', ...env },
    }),
  );
  closeSync(log);
  const exit = new Promise<void>((resolve) => {
    child.once('exit', () => resolve());
    child.once('error', () => resolve());
  });
  return { pid: child.pid, exit, release: () => child.unref() };
}

/** Returns the members that run on this machine: a host and a node on the first machine, otherwise the joined role. */
export function membersOf({ node, joined }: Plan): readonly Member[] {
  if (joined) return [joined];
  return [
    { role: 'host', name: `${node}-host` },
    { role: 'node', name: node },
  ];
}

/** The private nats-server. It is restarted with the same port, credentials and store. */
export class ServerPart implements Part {
  readonly name = 'nats-server';
  readonly #place: Place;
  readonly #plan: Plan;
  readonly #clock: Clock;
  readonly #store: PrivateStore;
  readonly #log: (line: string) => void;
  #server: NatsServer | undefined;

  constructor(place: Place, plan: Plan, clock: Clock, log: (line: string) => void) {
    this.#store = { directory: place.nats, cluster: plan.cluster, clock };
    this.#log = log;
    this.#place = place;
    this.#plan = plan;
    this.#clock = clock;
  }

  get pid(): number | undefined {
    return this.#server?.pid;
  }

  get server(): NatsServer | undefined {
    return this.#server;
  }

  async start(): Promise<void> {
    for (const warning of await ensurePrepared(this.#store)) this.#log(`WARNING: ${warning}`);
    this.#server = await startNatsServer({
      directory: this.#place.nats,
      name: `troupe-${this.#plan.cluster}`,
      detached: true,
      host: this.#plan.listen?.address,
      port: this.#plan.listen?.port,
      trust: { cluster: this.#plan.cluster, members: membersOf(this.#plan) },
      syncAlways: this.#plan.syncAlways,
      clock: this.#clock,
    });
  }

  async ended(signal: AbortSignal): Promise<string> {
    const recorder = new CheckpointRecorder(this.#store, this.#server!, this.#log);
    return this.#monitor(signal).finally(() => recorder.stop(signal.aborted));
  }

  /** After a full disk the server keeps running with an unresponsive store, so it is terminated and then restarted. */
  async #monitor(signal: AbortSignal): Promise<string> {
    const store = new StoreWatch(this.#clock);
    let renewAtMs = this.#clock.monotonic() + RENEW_MS;
    while (!signal.aborted && this.pid !== undefined && isAlive(this.pid)) {
      await this.#clock.sleep(LOOK_MS, signal);
      if (this.#clock.monotonic() >= renewAtMs) {
        renewAtMs += RENEW_MS;
        await this.#server!.renew();
      }
      if (signal.aborted || !(await store.isDead(this.#server!))) continue;
      await this.#server!.stop();
      return 'was terminated: its store stopped working, possibly after a full disk';
    }
    return UNASKED;
  }
}

/** Opens a log for appending. A log that has grown too large is rotated first. */
function openLog(path: string): number {
  try {
    if (statSync(path).size > MAX_LOG_BYTES) renameSync(path, `${path}.1`);
  } catch {
    // The log does not exist yet.
  }
  return openSync(path, 'a', 0o600);
}

/** Resolves when `work` does or when `signal` is aborted, whichever comes first. */
function unlessAborted(work: Promise<void>, signal: AbortSignal): Promise<void> {
  if (signal.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const end = () => {
      signal.removeEventListener('abort', end);
      resolve();
    };
    signal.addEventListener('abort', end);
    void work.then(end);
  });
}
