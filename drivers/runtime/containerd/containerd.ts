// Starts, adopts and stops a node's private containerd, without touching the computer's own containerd. It has its own
// root, state directory, socket and mount namespace, so its mounts are invisible on the computer and disappear with its
// last process. Only the pods' volume directory propagates mounts in both directions.
//
// containerd outlives the agent, and a restarted agent adopts it. If containerd dies, it is restarted in the mount
// namespace of its surviving shims, so that containers keep running.

import { spawn } from 'node:child_process';
import { mkdir, open, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { writeDurably } from '../../../messaging/nats-server/durable-file.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { poll } from '../../../messaging/retry.ts';
import { sharedMounts } from '../../../messaging/system/mounts.ts';
import { isExiting, statOf } from '../../../messaging/system/process-state.ts';
import {
  findProgram,
  processPolling,
  signalProcess,
  systemPath,
} from '../../../messaging/system/processes.ts';
import { runProgram } from '../../../messaging/system/programs.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { HIDE_UNIFIED_SCRIPT } from '../cgroups/hybrid-cgroups.ts';
import { connectCri } from '../cri/cri.ts';
import { protectFromOomKiller } from '../oom-score.ts';
import {
  type ContainerdPaths,
  containerdConfig,
  containerdPaths,
  hasUserSettings,
  type RuntimeDefaults,
  type UserSettings,
} from './containerd-config.ts';
import { findContainerd, isContainerd, shimsOf } from './containerd-processes.ts';
import { describeDamage, LAUNCH_LINE } from './damaged-database.ts';
import { selectOciRuntimes } from './oci-runtimes.ts';
import { NO_REGISTRIES } from './registries-file.ts';
import { hostsFiles, writeHostsFiles } from './registry-hosts.ts';
import { recordExits } from './unrecorded-exits.ts';
import { recordInterruptedStarts } from './unrecorded-starts.ts';

/** A starting containerd is stopped if for this long it logs nothing, and uses less CPU time than `PROGRESS_TICKS`. */
const STALL_MS = 60_000;
/** One second. At the level `warn`, only its CPU time shows that it recovers containers. */
const PROGRESS_TICKS = 100;
/** One that only repeats an error is stopped too. */
const MAX_START_MS = 600_000;
/** Grace period between SIGTERM and SIGKILL. */
const STOP_TIMEOUT_MS = 5_000;
/** Polling interval for an adopted containerd, which is not a child of this process. */
const POLL_MS = 500;
/** containerd refuses a longer socket path, although Linux allows 107 bytes. */
const SOCKET_PATH_BYTES = 104;
const MAX_LOG_BYTES = 16 * 1024 * 1024;
export const CNI_BIN_DIRS = ['/usr/lib/cni', '/opt/cni/bin', '/usr/libexec/cni'];

/**
 * The first program in the new mount namespace. $1 is containerd, $2 is its configuration, and the remaining arguments
 * are the mounts that must not propagate back to the computer.
 * - Each mount is made a slave separately: `--make-rslave /` would include the volume directory, and a slave cannot
 *   become a peer again. The step fails for a mount that was removed or hidden since it was listed. A hidden mount
 *   stays a peer, which is harmless because no path leads to it. Without the privilege, the next step fails too.
 * - `rshared` enables bidirectional propagation inside the namespace.
 * - Shims always put their sockets below /run/containerd, so it gets its own tmpfs. The directory can be removed
 *   between mkdir and mount, so the step is retried.
 */
const ENTER_SCRIPT = `set -e
program=$1 config=$2
shift 2
for point; do mount --no-canonicalize --make-slave "$point" || true; done
mount --make-rshared /
mkdir -p /run/containerd
mount -t tmpfs -o mode=0711 tmpfs /run/containerd || {
  mkdir -p /run/containerd
  mount -t tmpfs -o mode=0711 tmpfs /run/containerd
}
${HIDE_UNIFIED_SCRIPT}
exec "$program" -c "$config"
`;

/** Containers inherit containerd's limit. Without CAP_SYS_RESOURCE, it cannot exceed the current hard limit. */
const OPEN_FILES_SCRIPT = 'ulimit -n "$1" 2>/dev/null || ulimit -n "$(ulimit -Hn)"; shift; exec "$@"';

export interface ContainerdOptions extends UserSettings {
  readonly defaults?: RuntimeDefaults;
  /** The private directory, created if missing. Keep it short: a socket path is limited to 104 bytes. */
  readonly directory: string;
  /** Where the agent writes the CNI configuration. */
  readonly cniConfDir: string;
  /** The real path of a shared mount. Mounts that containers create below it propagate to the computer. */
  readonly volumesDirectory?: string;
  /** Mirror URLs by registry name, such as `docker.io`, or `_default` for all registries. */
  readonly registryMirrors?: Readonly<Record<string, string>>;
  readonly clock: Clock;
  /** Receives progress messages. */
  readonly log?: (line: string) => void;
}

export interface Containerd {
  readonly socket: string;
  readonly pid: number;
  /** True if containerd was already running. */
  readonly adopted: boolean;
  /** The arguments that run `command` in containerd's mount namespace, where volumes must be mounted. */
  enter(command: readonly string[]): string[];
  /** Stops containerd. Containers keep running. */
  stop(): Promise<void>;
  /** Sends SIGKILL. Unlike `stop`, it cannot make containerd record the starts in progress as failed. */
  kill(): void;
  /** Stops monitoring containerd and leaves it running. `exited` may then never resolve. */
  release(): void;
  /** Resolves when containerd exits, for any reason. */
  readonly exited: Promise<void>;
}

/**
 * Ensures that the private containerd of `directory` is running and responding. Fails with `SETUP` if a program is
 * missing, the user is not root, a path is too long or containerd does not respond.
 */
export async function startContainerd(options: ContainerdOptions): Promise<Containerd> {
  const paths = containerdPaths(path.resolve(options.directory));
  checkComputer(paths);
  await mkdir(paths.directory, { recursive: true, mode: 0o700 });
  const { registryMirrors = {}, registries = NO_REGISTRIES } = options;
  await writeHostsFiles(paths.mirrors, hostsFiles(registryMirrors, registries));
  const running = await runningContainerd(paths);
  if (running !== undefined) {
    const config = await readFile(paths.config, 'utf8').catch(() => '');
    const isCurrent = hasUserSettings(config, paths, options);
    if (
      isCurrent &&
      (await waitUntilReady(paths, running, options.clock, () => isContainerd(running, paths.config)))
    ) {
      options.log?.(`adopted the running containerd (process ${running})`);
      await protectFromOomKiller(running);
      return adoptContainerd(paths, running, options.clock);
    }
    const reason = isCurrent ? 'is not responding' : 'has other settings';
    options.log?.(`containerd (process ${running}) ${reason}: restarting it`);
    await terminateContainerd(paths, running, options.clock);
  }
  await writeConfig(paths, options);
  return launchContainerd(paths, options);
}

/**
 * Starts containerd with the existing configuration in its directory. The caller must ensure that it is not running.
 */
export async function launchContainerd(
  paths: ContainerdPaths,
  {
    clock,
    log,
    volumesDirectory,
    defaults,
  }: Pick<ContainerdOptions, 'defaults' | 'clock' | 'log' | 'volumesDirectory'>,
): Promise<Containerd> {
  const program = await requiredProgram('containerd', 'containerd');
  const shim = shimsOf(paths.socket)[0];
  if (shim !== undefined) {
    await recordInterruptedStarts(paths, clock).catch((error: Error) =>
      log?.(`cannot record the interrupted starts of containers: ${error.message}`),
    );
    await recordExits(paths, shim, clock).catch((error: Error) =>
      log?.(`cannot record the exit codes of containers: ${error.message}`),
    );
  }
  const unshare = ['unshare', '-m', '--propagation', 'unchanged', 'sh', '-c', ENTER_SCRIPT, 'sh'];
  const argv =
    shim === undefined
      ? [...unshare, program, paths.config, ...(await sharedMounts(volumesDirectory))]
      : ['nsenter', '-t', String(shim), '-m', program, '-c', paths.config];
  if (defaults?.openFiles) argv.unshift('sh', '-c', OPEN_FILES_SCRIPT, 'sh', String(defaults.openFiles));
  await rm(paths.socket, { force: true });
  await rotate(paths.log);
  const output = await open(paths.log, 'a', 0o600);
  // containerd must also start on a full disk.
  await output.write(LAUNCH_LINE).catch(() => {});
  // With NOTIFY_SOCKET, containerd would report its own state to systemd as that of the enclosing service.
  const env = { ...process.env, PATH: systemPath(), NOTIFY_SOCKET: undefined };
  const stdio = ['ignore', output.fd, output.fd] as const;
  const child = spawn(argv[0]!, argv.slice(1), { detached: true, cwd: '/', env, stdio: [...stdio] });
  const exited = new Promise<void>((resolve) => {
    child.once('exit', () => resolve());
    child.once('error', () => resolve());
  });
  await output.close();
  const { pid } = child;
  if (pid === undefined) throw setupError(`${argv[0]} cannot be run`, 'Install util-linux.');
  child.unref();
  // containerd gives no container a lower score than its own.
  await protectFromOomKiller(pid);
  await writeFile(paths.pid, `${pid}\n`, { mode: 0o600 });
  let isAlive = true;
  void exited.then(() => {
    isAlive = false;
  });
  if (!(await waitUntilReady(paths, pid, clock, () => isAlive))) {
    const text = await lastLines(paths.log);
    if (isAlive) await terminateContainerd(paths, pid, clock);
    const damage = await describeDamage(paths, defaults?.snapshotter);
    if (damage) throw setupError('containerd cannot start', damage);
    throw setupError(
      `containerd ${isAlive ? 'did not become ready' : 'exited immediately'}`,
      `Last lines of ${paths.log}:\n${text}`,
    );
  }
  log?.(
    `started containerd as process ${pid}${shim === undefined ? '' : ' with its containers still running'}`,
  );
  return handleOf(paths, pid, clock, { adopted: false, exited, release: () => {} });
}

/**
 * Returns the PID of this directory's containerd, if it is running. Falls back to the process table, because a killed
 * agent can leave the PID file missing or stale.
 */
export async function runningContainerd(paths: ContainerdPaths): Promise<number | undefined> {
  const text = await readFile(paths.pid, 'utf8').catch(() => '');
  const pid = Number(text.trim());
  return pid > 0 && isContainerd(pid, paths.config) ? pid : findContainerd(paths.config);
}

/** Terminates a private containerd with SIGTERM, and with SIGKILL after the grace period. */
export async function terminateContainerd(paths: ContainerdPaths, pid: number, clock: Clock): Promise<void> {
  const isGone = () => hasExited(paths, pid);
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    if (isGone()) break;
    signalProcess(pid, signal);
    if (await poll(processPolling(clock, STOP_TIMEOUT_MS), undefined, isGone)) break;
  }
  await rm(paths.pid, { force: true });
}

/** An exiting containerd has no command line, but still locks its database. */
function hasExited(paths: ContainerdPaths, pid: number): boolean {
  return !isContainerd(pid, paths.config) && !isExiting(pid);
}

function adoptContainerd(paths: ContainerdPaths, pid: number, clock: Clock): Containerd {
  const released = new AbortController();
  const exited = new Promise<void>((resolve) => {
    void (async () => {
      // Not retry(): it watches for as long as containerd runs.
      while (!released.signal.aborted) {
        try {
          if (hasExited(paths, pid)) return resolve();
        } catch {
          // The check needs a file descriptor, and is repeated.
        }
        await clock.sleep(POLL_MS, released.signal);
      }
    })();
  });
  return handleOf(paths, pid, clock, { adopted: true, exited, release: () => released.abort() });
}

function handleOf(
  paths: ContainerdPaths,
  pid: number,
  clock: Clock,
  rest: Pick<Containerd, 'adopted' | 'exited' | 'release'>,
): Containerd {
  return {
    socket: paths.socket,
    pid,
    ...rest,
    enter: (command) => ['nsenter', '-t', String(pid), '-m', '--', ...command],
    kill() {
      if (isContainerd(pid, paths.config)) signalProcess(pid, 'SIGKILL');
    },
    async stop() {
      await terminateContainerd(paths, pid, clock);
      await rest.exited;
    },
  };
}

function checkComputer(paths: ContainerdPaths): void {
  if (process.getuid?.() !== 0)
    throw setupError('running containers needs root', 'Run as root, or with sudo.');
  const longest = Buffer.byteLength(`${paths.socket}.ttrpc`);
  if (longest > SOCKET_PATH_BYTES) {
    throw setupError(
      `${paths.directory}: the path is too long for containerd's sockets by ${longest - SOCKET_PATH_BYTES} bytes`,
      'Choose a shorter directory.',
    );
  }
}

async function writeConfig(paths: ContainerdPaths, options: ContainerdOptions): Promise<void> {
  const { ociRuntimes, summary } = await selectOciRuntimes(
    { program: findProgram, run: runProgram },
    options.defaults?.ociRuntime,
  );
  options.log?.(`using ${summary}`);
  const text = containerdConfig(paths, {
    cniConfDir: options.cniConfDir,
    cniBinDir: await cniBinDir(),
    sandboxImage: options.sandboxImage,
    registries: options.registries,
    additions: options.additions,
    defaults: options.defaults,
    ociRuntimes,
  });
  // `troupe stop` starts containerd with this file, also after a power cut.
  await writeDurably(paths.config, text);
}

async function cniBinDir(): Promise<string> {
  for (const folder of CNI_BIN_DIRS) {
    const exists = await stat(path.join(folder, 'bridge')).then(
      () => true,
      () => false,
    );
    if (exists) return folder;
  }
  throw missingProgramError('the CNI plugins', 'containernetworking-plugins');
}

async function waitUntilReady(
  paths: ContainerdPaths,
  pid: number,
  clock: Clock,
  isAlive: () => boolean,
): Promise<boolean> {
  const runtime = connectCri({ socket: paths.socket, clock });
  let isReady = false;
  let last = { size: 0, ticks: 0, atMs: clock.monotonic() };
  try {
    await poll(processPolling(clock, MAX_START_MS), undefined, async () => {
      isReady = await runtime.status().then(
        (status) => status.ready,
        () => false,
      );
      const { size = 0 } = await stat(paths.log).catch(() => ({ size: undefined }));
      const ticks = statOf(pid)?.userTicks ?? 0;
      if (size !== last.size || ticks - last.ticks >= PROGRESS_TICKS)
        last = { size, ticks, atMs: clock.monotonic() };
      return isReady || !isAlive() || clock.monotonic() - last.atMs >= STALL_MS;
    });
  } finally {
    runtime.close();
  }
  return isReady;
}

async function requiredProgram(name: string, debianPackage: string): Promise<string> {
  const found = await findProgram(name);
  if (found === undefined) throw missingProgramError(name, debianPackage);
  return found;
}

async function rotate(file: string): Promise<void> {
  const size = await stat(file).then(
    (found) => found.size,
    () => 0,
  );
  if (size > MAX_LOG_BYTES) await rename(file, `${file}.1`);
}

async function lastLines(file: string): Promise<string> {
  const text = await readFile(file, 'utf8').catch(() => '');
  return text.trimEnd().split('\n').slice(-8).join('\n');
}

function missingProgramError(what: string, debianPackage: string): TroupeError {
  return setupError(`${what}: not found on this machine`, `Install it: apt-get install ${debianPackage}`);
}

function setupError(what: string, fix: string): TroupeError {
  return new TroupeError('SETUP', `${what}. ${fix}`);
}
