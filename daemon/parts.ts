// The parts a supervisor keeps alive, each behind the same three words: is it alive, start it, wait for its
// end. A part that already runs, left by a supervisor that was killed, is taken over rather than started twice.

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
/** How often it is looked whether the server's certificate ends soon. */
const RENEW_MS = 86_400_000;

export interface Part {
  readonly name: string;
  readonly pid: number | undefined;
  /** Starts it, or takes over the one that runs. */
  start(): Promise<void>;
  /** Resolves when it is not alive, to what became of it; or when `signal` is aborted. */
  ended(signal: AbortSignal): Promise<string>;
}

const UNASKED = 'exited unexpectedly';

/** One of our own programs as a process of its own, in a group of its own, writing to its log. */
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
  /** This process may end before the other does. */
  release(): void;
}

/** Given to a command, which keeps what is needed of them in private files: not for the processes that stay. */
const SECRETS = ['TROUPE_PASSWORD', 'TROUPE_SYSTEM_PASSWORD', 'TROUPE_TOKEN'];

/** Starts one of our programs, detached, its output in its log file. */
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

/** What runs on a machine: of the first one a host and a node, of one that has joined what it joined as. */
export function membersOf({ node, joined }: Plan): readonly Member[] {
  if (joined) return [joined];
  return [
    { role: 'host', name: `${node}-host` },
    { role: 'node', name: node },
  ];
}

/** The private nats-server; started again with the same port, credentials and store. */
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

  /** A server whose disk was full lives on with a store that is dead until it is started again: then it is ended. */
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

/** Opens for appending; a log that has grown large is put aside first. */
function openLog(path: string): number {
  try {
    if (statSync(path).size > MAX_LOG_BYTES) renameSync(path, `${path}.1`);
  } catch {
    // There is none yet.
  }
  return openSync(path, 'a', 0o600);
}

/** Resolves with `work` or when `signal` is aborted, whichever comes first. */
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
