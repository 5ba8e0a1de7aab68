// The processes that a supervisor keeps running, behind one interface: start it, and wait for it to exit. A process
// left running by a killed supervisor is adopted instead of started again.

import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, openSync, renameSync, statSync } from 'node:fs';
import { diskSpace } from '../../messaging/nats-server/disk-space.ts';
import { StoreProbe } from '../../messaging/nats-server/store-probe.ts';
import { spawnTracked } from '../../messaging/nats-server/tracked-process.ts';
import type { Clock } from '../../messaging/ports.ts';
import { dueOnEitherClock } from '../../messaging/wall-clock.ts';
import { orElse } from '../../schemas/errors.ts';
import { readMembership } from '../members/list.ts';
import type { MemberSupervision } from '../members/supervision.ts';
import { type NatsServer, serverPaths, startNatsServer } from '../nats-server/index.ts';
import { checkCanOpen } from '../nats-server/nats-server.ts';
import { type ClusterPlan, type StateDirectory, wantsSync } from '../state/state-directory.ts';
import { DiskGuard } from '../store/disk-guard.ts';
import type { PrivateStore } from '../store/maintenance.ts';
import { ensurePrepared } from '../store/private-store.ts';
import { CheckpointRecorder } from '../store/recorder.ts';
import { MAX_LOG_BYTES } from './log-rotation.ts';
import { localMembers } from './plan-steps.ts';
import { type SupervisedProcess, UNEXPECTED_EXIT } from './restart-loop.ts';
import { isAlive, type Role, roleArguments, roleProcesses, signalProcess } from './roles.ts';
import { release, STANDBY_VARIABLE, untilLoaded } from './standby.ts';
import { KEEP_STOPPED, untilHung, WATCHDOG_LIMITS, watchdogEnvironment, watchedProcess } from './watchdog.ts';

const POLL_MS = 200;
/** How often the server's certificate is checked for renewal. */
const RENEW_MS = 86_400_000;

/** A Troupe host or agent, in its own process group and with its own log file. It is killed if it hangs. */
export class SupervisedRole implements SupervisedProcess {
  readonly name: Role;
  pid: number | undefined;
  readonly #paths: StateDirectory;
  readonly #clock: Clock;
  readonly #args: readonly string[];
  #spawned: SpawnedProcess | undefined;
  #standby: StandbyProcess | undefined;

  constructor(name: Role, args: readonly string[], paths: StateDirectory, clock: Clock) {
    this.name = name;
    this.#args = args;
    this.#paths = paths;
    this.#clock = clock;
  }

  /** Lets the process load its code. It does nothing else until {@link start}, which reports a failure to spawn. */
  prepare(): AsyncDisposable | undefined {
    return this.#runningPid() === undefined ? this.prepareSuccessor() : undefined;
  }

  /** Like {@link prepare}, beside a running process that the caller terminates before {@link start}. */
  prepareSuccessor(): StandbyProcess | undefined {
    this.#standby = orElse(undefined, () => spawnOnStandby(this.name, this.#args, this.#paths));
    return this.#standby;
  }

  async start(): Promise<void> {
    this.#spawned = this.#standby?.release();
    this.#standby = undefined;
    this.pid = this.#spawned?.pid ?? this.#runningPid();
    if (this.pid !== undefined) return;
    this.#spawned = spawnRole(this.name, this.#args, this.#paths);
    this.pid = this.#spawned.pid;
  }

  #runningPid(): number | undefined {
    return roleProcesses(this.#paths.directory).find(({ role }) => role === this.name)?.pid;
  }

  async waitForExit(signal: AbortSignal): Promise<string> {
    const exited = new AbortController();
    const [wasHung] = await Promise.all([
      this.#killIfHung(exited.signal),
      this.#untilExit(signal).finally(() => exited.abort()),
    ]);
    return wasHung
      ? `was not responding for ${WATCHDOG_LIMITS.hungMs / 1_000} s, and was killed`
      : UNEXPECTED_EXIT;
  }

  async #untilExit(signal: AbortSignal): Promise<void> {
    if (this.#spawned) {
      await unlessAborted(this.#spawned.exit, signal);
      return this.#spawned.unref();
    }
    while (!signal.aborted && this.pid !== undefined && isAlive(this.pid)) {
      await this.#clock.sleep(POLL_MS, signal);
    }
  }

  /** A hung process would not handle SIGTERM. */
  async #killIfHung(signal: AbortSignal): Promise<boolean> {
    const { pid } = this;
    if (pid === undefined) return false;
    const options = { clock: this.#clock, signal, keepsStopped: KEEP_STOPPED in process.env };
    const isHung = await untilHung(watchedProcess(pid, signal), options);
    if (isHung) signalProcess(pid, 'SIGKILL');
    return isHung;
  }
}

export interface SpawnedProcess {
  readonly pid: number | undefined;
  readonly exit: Promise<void>;
  /** Lets this process exit while the child keeps running. */
  unref(): void;
}

/** Disposal kills a process that was not released, and waits for its exit. */
export interface StandbyProcess extends AsyncDisposable {
  readonly pid: number | undefined;
  /** Resolves when it has loaded its code, or has exited. */
  readonly loaded: Promise<void>;
  release(): SpawnedProcess;
}

/** A command saves what it needs of these variables in private files. They are not passed to long-running processes. */
const SECRETS = ['TROUPE_PASSWORD', 'TROUPE_SYSTEM_PASSWORD', 'TROUPE_TOKEN'];

/** Starts a detached Troupe process, with its output in its log file. */
export function spawnRole(role: Role, args: readonly string[], paths: StateDirectory): SpawnedProcess {
  return spawnedProcess(spawnChild(role, args, paths, false));
}

/** Like {@link spawnRole}, but the process only loads its code until it is released. */
export function spawnOnStandby(role: Role, args: readonly string[], paths: StateDirectory): StandbyProcess {
  const child = spawnChild(role, args, paths, true);
  const spawned = spawnedProcess(child);
  let isReleased = false;
  return {
    pid: child.pid,
    loaded: Promise.race([untilLoaded(child), spawned.exit]),
    release() {
      isReleased = true;
      release(child);
      return spawned;
    },
    async [Symbol.asyncDispose]() {
      if (!isReleased && child.pid !== undefined && child.kill('SIGKILL')) await spawned.exit;
    },
  };
}

function spawnChild(
  role: Role,
  args: readonly string[],
  paths: StateDirectory,
  isOnStandby: boolean,
): ChildProcess {
  const log = openLog(paths.log(role));
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !SECRETS.includes(name)));
  if (role === 'host' || role === 'node') Object.assign(env, watchdogEnvironment());
  if (isOnStandby) env[STANDBY_VARIABLE] = '1';
  const child = spawnTracked(paths.directory, role, (stdin) =>
    spawn(process.execPath, roleArguments(role, paths.directory, args), {
      detached: true,
      cwd: '/',
      stdio: [stdin, log, log, ...(isOnStandby ? ['pipe' as const] : [])],
      // With its default of one arena per thread, glibc keeps much of the freed memory.
      env: { MALLOC_ARENA_MAX: '2', ...env },
    }),
  );
  closeSync(log);
  return child;
}

function spawnedProcess(child: ChildProcess): SpawnedProcess {
  const exit = new Promise<void>((resolve) => {
    child.once('exit', () => resolve());
    child.once('error', () => resolve());
  });
  return { pid: child.pid, exit, unref: () => child.unref() };
}

/** The private nats-server. It is restarted with the same port, credentials and store. */
export class SupervisedNatsServer implements SupervisedProcess {
  readonly name = 'nats-server';
  readonly #paths: StateDirectory;
  readonly #plan: ClusterPlan;
  readonly #clock: Clock;
  readonly #store: PrivateStore;
  readonly #log: (line: string) => void;
  readonly #member: MemberSupervision;
  #server: NatsServer | undefined;

  constructor(
    paths: StateDirectory,
    plan: ClusterPlan,
    clock: Clock,
    log: (line: string) => void,
    member: MemberSupervision,
  ) {
    this.#member = member;
    this.#store = { directory: paths.nats, cluster: plan.cluster, clock };
    this.#log = log;
    this.#paths = paths;
    this.#plan = plan;
    this.#clock = clock;
  }

  get pid(): number | undefined {
    return this.#server?.pid;
  }

  get server(): NatsServer | undefined {
    return this.#server;
  }

  get #standaloneName(): string {
    return `troupe-${this.#plan.cluster}`;
  }

  async start(): Promise<void> {
    // Under systemd, this process can find another program than the command that has checked the store.
    await checkCanOpen(this.#paths.nats);
    const memberOptions = await this.#member.beforeStart();
    for (const warning of await ensurePrepared(this.#store)) this.#log(`WARNING: ${warning}`);
    const options = {
      directory: this.#paths.nats,
      name: this.#standaloneName,
      detached: true,
      trust: { cluster: this.#plan.cluster, members: localMembers(this.#plan) },
      syncAlways: wantsSync(this.#plan),
      leafnodePort: this.#plan.leafnodePort,
      websocket: this.#plan.websocketListen,
      clock: this.#clock,
      ...memberOptions,
    };
    this.#server = await this.#member.startChecked(() => startNatsServer(options));
    await this.#member.afterStart(this.#server);
  }

  async waitForExit(signal: AbortSignal): Promise<string> {
    const { replicated, self } = readMembership(this.#paths.nats) ?? {};
    const recorder = new CheckpointRecorder(this.#store, this.#server!, this.#log);
    return this.#monitor(signal, replicated ? self : undefined).finally(() => recorder.stop(signal.aborted));
  }

  /** After a full disk the server keeps running with an unresponsive store, so it is terminated and then restarted. */
  async #monitor(signal: AbortSignal, replica?: string): Promise<string> {
    const store = new StoreProbe(this.#clock);
    await using _guard = new DiskGuard({
      store: this.#store,
      server: { name: replica ?? this.#standaloneName, url: this.#server!.url },
      measure: () => diskSpace(serverPaths(this.#paths.nats).store),
      log: this.#log,
    });
    let isRenewalDue = dueOnEitherClock(this.#clock, RENEW_MS);
    while (!signal.aborted && this.pid !== undefined && isAlive(this.pid)) {
      await this.#clock.sleep(POLL_MS, signal);
      if (isRenewalDue()) {
        isRenewalDue = dueOnEitherClock(this.#clock, RENEW_MS);
        await this.#server!.renew();
      }
      const restart = signal.aborted ? undefined : await this.#member.poll(this.#server!);
      if (restart !== undefined) return restart;
      const { url, credentials } = this.#server!;
      const system = { creds: this.#server!.creds('system') };
      if (signal.aborted || !(await store.isDead({ url, credentials, system }, replica))) continue;
      await this.#server!.stop();
      return 'was terminated: its store stopped working, possibly after a full disk';
    }
    return UNEXPECTED_EXIT;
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
