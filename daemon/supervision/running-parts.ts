// The loops with which a supervisor keeps each part of a plan running. A loop can be released and started again on its
// own, with another plan.
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { announceServers } from '../../drivers/computer/nats-proxy-process.ts';
import { poll } from '../../messaging/retry.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { saveContext } from '../context.ts';
import { MemberSupervision } from '../members/supervision.ts';
import { prepareTrust, serverPaths } from '../nats-server/index.ts';
import { askControl } from '../state/control-socket.ts';
import { logTail } from '../state/log-tail.ts';
import { isLocalAgentReady } from '../state/ready-marker.ts';
import type { ClusterPlan, StateDirectory } from '../state/state-directory.ts';
import { DEFAULT_BACKUPS_PID } from '../state/state-files.ts';
import {
  backUpInChildProcess,
  backupSeries,
  contentFlags,
  runBackupSchedule,
} from '../store/backup-schedule.ts';
import { runUploads } from '../store/repository/scheduled-uploads.ts';
import { untilAborted } from '../waits.ts';
import { localMembers, PART_NAMES, type Part } from './plan-steps.ts';
import { keepRunning, type RestartOptions } from './restart-loop.ts';
import { isAlive } from './roles.ts';
import { SupervisedNatsServer, SupervisedRole } from './supervised-process.ts';

const POLL_MS = 25;
const RETRY_MS = 1_000;

export interface PartsOptions extends RestartOptions {
  readonly paths: StateDirectory;
  /** Ends the supervision: with an error if a loop has failed, and without one if this member was removed. */
  readonly end: (error?: unknown) => void;
}

/** Processes that have loaded their code. Disposal kills those that were not started. */
export interface PreparedRoles extends AsyncDisposable {
  readonly pids: readonly (number | undefined)[];
  /** Resolves when all are ready. Their loops run in any case. Errors: `SETUP`. */
  start(withinMs: number): Promise<void>;
}

export class RunningParts implements AsyncDisposable {
  readonly #options: PartsOptions;
  readonly #loops = new Map<Part, { readonly stop: AbortController; readonly done: Promise<void> }>();
  #member: MemberSupervision | undefined;

  constructor(options: PartsOptions) {
    this.#options = options;
  }

  /** Ends the part's loop. Its process keeps running. */
  async release(part: Part): Promise<void> {
    const loop = this.#loops.get(part);
    this.#loops.delete(part);
    loop?.stop.abort();
    await loop?.done;
    if (part === 'nats-server') this.#member = undefined;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#loops.keys()].map((part) => this.release(part)));
  }

  #run(part: Part, loop: (options: PartsOptions) => Promise<void>): void {
    const stop = new AbortController();
    const signal = AbortSignal.any([this.#options.signal, stop.signal]);
    this.#loops.set(part, { stop, done: loop({ ...this.#options, signal }).catch(this.#options.end) });
  }

  /** For servers on other computers. With passwords, the context file exists already. */
  async useServers(plan: ClusterPlan): Promise<void> {
    if (!plan.servers) return;
    await prepareTrust(serverPaths(this.#options.paths.nats), plan.cluster, localMembers(plan));
    await saveContexts(this.#options.paths, plan, plan.servers);
  }

  /**
   * Resolves when the server runs. With `withinMs`, its store must also be ready by then. Errors: those of the first
   * start, after which the loop keeps trying.
   */
  async startServer(plan: ClusterPlan, withinMs?: number): Promise<void> {
    const started = new Promise<void>((resolve) =>
      this.#run('nats-server', (options) => this.#superviseServer(plan, options, resolve)),
    );
    if (withinMs === undefined) return started;
    await this.#within(withinMs, 'nats-server', async (signal) => {
      await Promise.race([started, untilAborted(signal)]);
      await this.#member!.untilStoreIsReady(signal);
    });
  }

  async #superviseServer(plan: ClusterPlan, options: PartsOptions, onStart: (start: Promise<void>) => void) {
    const { paths, clock, log, end } = options;
    const save = async (servers: ServerAddress) => {
      await saveContexts(paths, plan, servers);
      await announceServers(paths.node, { servers: servers.url.split(','), ca: servers.ca });
    };
    const member = new MemberSupervision({ ...options, plan, saveContexts: save });
    this.#member = member;
    const child = new SupervisedNatsServer(paths, plan, clock, log, member);
    const start = child.start().then(() => {
      const { version, adopted } = child.server!;
      log(`nats-server ${version} ${adopted ? 'is already running' : 'started'} as process ${child.pid}`);
    });
    onStart(start);
    member.removed.addEventListener('abort', () => end());
    const isStarted = await start.then(
      () => true,
      () => false,
    );
    // The caller may give up this plan.
    if (!isStarted) await clock.sleep(RETRY_MS, options.signal);
    await keepRunning(child, options, isStarted).finally(() => member.finish());
  }

  roles(plan: ClusterPlan): SupervisedRole[] {
    const { paths, clock } = this.#options;
    const replicaArgs = plan.replicas === undefined ? [] : ['--replicas', String(plan.replicas)];
    return localMembers(plan).map(({ role, name }) => {
      const context = plan.privateServer || plan.servers ? paths.contextOf(role) : paths.context;
      const args = ['--name', name, ...(role === 'host' ? replicaArgs : []), '--context-file', context];
      return new SupervisedRole(role as 'host' | 'node', args, paths, clock);
    });
  }

  /** The process starts, or is adopted, as soon as the store allows it. */
  keepRole(child: SupervisedRole): void {
    this.#run(child.name as Part, (options) =>
      keepRunning(child, options, false, async () => this.#member?.untilStoreIsReady(options.signal)),
    );
  }

  /** The processes that they replace can keep running meanwhile. */
  async prepareRoles(plan: ClusterPlan, parts: readonly Part[]): Promise<PreparedRoles> {
    const roles = this.roles(plan).filter(({ name }) => parts.includes(name as Part));
    const standby = roles.map((child) => child.prepareSuccessor());
    await Promise.race([Promise.all(standby.map((one) => one?.loaded)), untilAborted(this.#options.signal)]);
    return {
      pids: standby.map((one) => one?.pid),
      start: async (withinMs) => {
        for (const child of roles) this.keepRole(child);
        await Promise.all(roles.map((child) => this.#untilReady(child, withinMs)));
      },
      async [Symbol.asyncDispose]() {
        for (const one of standby) await one?.[Symbol.asyncDispose]();
      },
    };
  }

  #untilReady(child: SupervisedRole, withinMs: number): Promise<void> {
    const { paths, clock } = this.#options;
    const part = child.name as Part;
    let pid: number | undefined;
    const isReady = async (signal: AbortSignal) => {
      pid ??= child.pid;
      if (pid === undefined) return false;
      if (!isAlive(pid)) throw new TroupeError('SETUP', `${PART_NAMES[part]} exited${logTail(paths, part)}`);
      return part === 'host' ? this.#askHost(signal) : isLocalAgentReady(paths);
    };
    return this.#within(withinMs, part, async (signal) => {
      await poll({ clock, delayMs: POLL_MS }, signal, () => isReady(signal));
    });
  }

  /** Resolves to false if no host listens, such as one of an earlier release. Errors: `SETUP`. */
  reloadHost(withinMs: number): Promise<boolean> {
    return this.#within(withinMs, 'host', (signal) => this.#askHost(signal));
  }

  /** The host replies when it serves with the settings in up.json. */
  #askHost(signal: AbortSignal): Promise<boolean> {
    return askControl(this.#options.paths.control('host'), {}, signal).catch((error: unknown) => {
      if (hasCode(error, 'UNAVAILABLE')) return false;
      throw error;
    });
  }

  async #within<T>(withinMs: number, part: Part, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { paths, clock, signal } = this.#options;
    const late = new AbortController();
    const timer = clock.after(withinMs, () => late.abort());
    const result = await work(AbortSignal.any([signal, late.signal])).finally(() => timer.cancel());
    if (!late.signal.aborted) return result;
    const tail = logTail(paths, part === 'nats-server' ? 'up' : part);
    throw new TroupeError('SETUP', `${PART_NAMES[part]} was not ready within ${withinMs / 1_000} s${tail}`);
  }

  startBackups(plan: ClusterPlan): void {
    const { paths, log } = this.#options;
    const series = backupSeries(paths, plan);
    if (!series) return;
    // COMPAT(0.11.0): its supervisor takes no default backups, and `troupe doctor` must tell the two apart.
    const mark = join(paths.directory, DEFAULT_BACKUPS_PID);
    this.#run('backups', async (options) => {
      if (series.isDefault)
        await writeFile(mark, `${process.pid}\n`, { mode: 0o600 }).catch((error: Error) =>
          log(error.message),
        );
      await this.#member?.untilStoreIsReady(options.signal);
      const backUp = backUpInChildProcess(paths, contentFlags(series), options);
      const upload = backUpInChildProcess(paths, ['--upload-scheduled'], options);
      await Promise.all([
        runBackupSchedule(series, { ...options, backUp }),
        series.repositoryConfig && runUploads(series, { ...options, upload }),
      ]).finally(() => rm(mark, { force: true }));
    });
  }
}

interface ServerAddress {
  readonly url: string;
  /** Absent on loopback. */
  readonly ca?: string;
}

/** Writes the context files: one per process with its own credential, and the administrator's for users. */
async function saveContexts(
  paths: StateDirectory,
  plan: ClusterPlan,
  { url, ca }: ServerAddress,
): Promise<void> {
  const shared = { cluster: plan.cluster, server: url, ca };
  const { creds } = serverPaths(paths.nats);
  for (const { role, name } of localMembers(plan)) {
    await saveContext(paths.contextOf(role), { ...shared, creds: creds(`${role}-${name}`) });
  }
  // Written last, because other commands wait for this file.
  await saveContext(paths.context, { ...shared, creds: creds('admin') });
}
