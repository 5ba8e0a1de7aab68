// A local cluster as a user runs it: `up` of the compiled command, with its processes, a real nats-server and, unless
// simulated, a real containerd that pulls from a registry on loopback. `remove` tears it down and reports any
// leftovers.
import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import path from 'node:path';
import { type Client, clientOf } from '../../client/index.ts';
import { loadContext } from '../../daemon/context.ts';
import { nodeResourceNames, statePaths } from '../../daemon/state/state-directory.ts';
import { type Role, roleProcesses, serverProcesses } from '../../daemon/supervision/roles.ts';
import { cgroupFolders } from '../../drivers/runtime/cgroups/cgroups.ts';
import { pushImage } from '../../lab/registry/image.ts';
import { buildBusybox, buildPause } from '../../lab/registry/images.ts';
import { startRegistry } from '../../lab/registry/registry.ts';
import { connectNats, type NatsWorld } from '../../messaging/nats/index.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { slowdown } from './load.ts';
import { PACKAGE } from './tested-package.ts';

export const MAIN = path.join(PACKAGE, 'dist', 'bin', 'main.js');
const MIN_POLL_MS = 50;
const MAX_POLL_MS = 1_000;

export interface CommandResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs the compiled `troupe` until it exits. `onStart` receives a function that sends it signals. */
export function troupe(
  args: readonly string[],
  onStart: (kill: (signal: NodeJS.Signals) => void) => void = () => {},
  more: Readonly<Record<string, string>> = {},
  launcher: readonly string[] = [],
): Promise<CommandResult> {
  if (!existsSync(MAIN)) throw new Error(`${MAIN} is missing: npm run build`);
  return new Promise((resolve) => {
    const env = {
      ...process.env,
      TROUPE_SERVER: undefined,
      TROUPE_CLUSTER: undefined,
      // With this variable, Node.js parses all root certificates at each start, which costs a tenth of a command's time.
      NODE_EXTRA_CA_CERTS: undefined,
      TMPDIR: '/tmp',
      ...more,
    };
    const [program, ...rest] = [...launcher, process.execPath, MAIN, ...args];
    const child = spawn(program!, rest, { env, stdio: ['ignore', 'pipe', 'pipe'] });
    let stdout = '';
    let stderr = '';
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      stdout += text;
    });
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      stderr += text;
    });
    child.once('exit', (code, signal) => resolve({ code: signal ? 128 : (code ?? 0), stdout, stderr }));
    onStart((signal) => child.kill(signal));
  });
}

export interface RealCluster {
  readonly directory: string;
  /** The output of `up`. */
  readonly upOutput: string;
  readonly client: Client;
  readonly nats: NatsWorld;
  /** The URL of the registry mirror. Absent with the simulated runtime. */
  readonly mirror: string | undefined;
  troupe(...args: string[]): Promise<CommandResult>;
  pidOf(role: Role | 'nats-server' | 'containerd'): Promise<number>;
  /** Sends SIGKILL to the process, and resolves to its PID. */
  kill(role: Role | 'nats-server' | 'containerd'): Promise<number>;
  /** Resolves when a process other than `former` has this role. */
  restarted(role: Role | 'nats-server' | 'containerd', former: number): Promise<number>;
  up(): Promise<CommandResult>;
  /** Tears the cluster down. Resolves to a description of each leftover. */
  remove(): Promise<string[]>;
}

export interface RealClusterOptions {
  readonly runtime: 'containerd' | 'simulated';
  /** Called with the cluster's directory before anything is started in it. */
  readonly prepare?: (directory: string) => Promise<void>;
  /** Extra flags for `up`. */
  readonly flags?: readonly string[];
  /** Extra environment variables for `up`. */
  readonly env?: Readonly<Record<string, string>>;
  /** A command that runs `up` and `down`, such as `nsenter` with its arguments. */
  readonly launcher?: readonly string[];
  /** Replaces the default registry mirror, and is stopped with the cluster. */
  readonly mirror?: Awaited<ReturnType<typeof startMirror>>;
  /** Default `spec`. */
  readonly cluster?: string;
}

export async function startRealCluster(options: RealClusterOptions): Promise<RealCluster> {
  const directory = await mkdtemp('/tmp/troupe-spec-');
  await options.prepare?.(directory);
  const mirror = options.runtime === 'containerd' ? (options.mirror ?? (await startMirror())) : undefined;
  const { cluster = 'spec' } = options;
  const flags = ['--detach', '--directory', directory, '--cluster', cluster, '--node', 'n1'];
  flags.push('--runtime', options.runtime, ...(options.flags ?? []));
  if (mirror) flags.push('--registry-mirror', mirror.url);
  const up = () => troupe(['up', ...flags], () => {}, options.env, options.launcher);
  const remove = async () => {
    const { code, stderr } = await troupe(
      ['down', '--yes', '--directory', directory],
      () => {},
      {},
      options.launcher,
    );
    await mirror?.stop();
    const left = await leftovers(directory);
    await rm(directory, { recursive: true, force: true });
    return code === 0 ? left : [`down ended with ${code}: ${stderr}`, ...left];
  };
  const started = await up();
  if (started.code !== 0) {
    await remove();
    throw new Error(`up ended with ${started.code}:\n${started.stdout}${started.stderr}`);
  }
  const clock = systemClock();
  const random = systemRandom();
  const context = (await loadContext(statePaths(directory).context))!;
  const { server, user, pass, creds, ca } = context;
  const servers = server.split(',');
  const target = { servers, user, pass, creds, ca, name: 'spec', clock, random, trace: silentTrace };
  const nats = await connectNats(target);
  const client = clientOf({ bus: nats.bus, clock, random, cluster });
  const pidOf = (role: Role | 'nats-server' | 'containerd') =>
    until(`${role} runs`, () => currentPid(directory, role));
  return {
    directory,
    upOutput: started.stdout,
    client,
    nats,
    mirror: mirror?.url,
    troupe: (...args) => troupe(['--context-file', statePaths(directory).context, ...args]),
    pidOf,
    async kill(role) {
      const pid = await pidOf(role);
      process.kill(pid, 'SIGKILL');
      return pid;
    },
    restarted: (role, former) =>
      until(`${role} is not process ${former} any more`, async () => {
        const pid = await currentPid(directory, role);
        return pid === former ? undefined : pid;
      }),
    up,
    async remove() {
      await client.close();
      await nats.close();
      return remove();
    },
  };
}

export async function startMirror(): Promise<{ url: string; stop(): Promise<void> }> {
  const directory = await mkdtemp('/tmp/troupe-mirror-');
  const registry = await startRegistry({ directory });
  await pushImage(registry.url, 'library/busybox', 'latest', await buildBusybox(directory));
  await pushImage(registry.url, 'pause', '3.6', await buildPause(directory));
  const stop = async () => {
    await registry.stop();
    await rm(directory, { recursive: true, force: true });
  };
  return { url: registry.url, stop };
}

async function currentPid(
  directory: string,
  role: Role | 'nats-server' | 'containerd',
): Promise<number | undefined> {
  if (role === 'nats-server') return serverProcesses(statePaths(directory).nats)[0];
  if (role !== 'containerd') return roleProcesses(directory).find((one) => one.role === role)?.pid;
  const config = path.join(directory, 'node', 'containerd', 'config.toml');
  for (const name of await readdir('/proc')) {
    if (!/^\d+$/.test(name)) continue;
    const commandLine = (await readFile(`/proc/${name}/cmdline`, 'utf8').catch(() => '')).split('\0');
    if (path.basename(commandLine[0] ?? '') === 'containerd' && commandLine.includes(config))
      return Number(name);
  }
  return undefined;
}

/**
 * Polls until the function returns a value, for state that cannot be watched. `what` appears in the timeout error.
 * `withinMs` is the limit on an idle machine. On a busy one, time counts proportionally less.
 */
export async function until<T>(
  what: string,
  poll: () => Promise<T | undefined> | T | undefined,
  withinMs = 30_000,
): Promise<T> {
  let countedMs = 0;
  for (;;) {
    const startedAt = performance.now();
    const found = await poll();
    if (found !== undefined) return found;
    if (countedMs >= withinMs) throw new Error(`not within ${withinMs} ms: ${what}`);
    // A slow poll starts a program. Repeating it at once would take a whole core from what it waits for.
    await systemClock().sleep(Math.min(Math.max(MIN_POLL_MS, performance.now() - startedAt), MAX_POLL_MS));
    countedMs += (performance.now() - startedAt) / slowdown();
  }
}

/** Lists the processes, mounts, network resources, cgroups and files of the cluster that still exist. */
export async function leftovers(directory: string): Promise<string[]> {
  const { bridge, cgroupRoot } = nodeResourceNames(directory);
  const found: string[] = [];
  for (const name of await readdir('/proc')) {
    if (!/^\d+$/.test(name)) continue;
    const line = await readFile(`/proc/${name}/cmdline`, 'utf8').catch(() => '');
    if (line.includes(directory)) found.push(`process ${name}: ${line.replaceAll('\0', ' ')}`);
  }
  const has = (text: string, word: string) => text.split('\n').filter((line) => line.includes(word));
  found.push(...has(await readFile('/proc/self/mountinfo', 'utf8'), directory));
  found.push(...has((await runProgram('ip', ['-o', 'link'])).stdout, bridge));
  found.push(...has((await runProgram('nft', ['list', 'ruleset'])).stdout, bridge));
  found.push(...(await cgroupFolders(cgroupRoot)));
  const cached = await readdir('/var/lib/cni/results').catch(() => [] as string[]);
  found.push(...cached.filter((name) => name.startsWith(bridge)));
  const users = await readdir('/run/troupe/forwarding/users').catch(() => [] as string[]);
  found.push(...users.filter((name) => name === bridge));
  if (existsSync(directory)) found.push(`directory ${directory}`);
  return found;
}

/** A pod with one busybox container. */
export function busybox(name: string, command: readonly string[], more: object = {}): KubeObject {
  const container = { name: 'main', image: 'busybox', imagePullPolicy: 'IfNotPresent', command };
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace: 'default' },
    spec: { terminationGracePeriodSeconds: 1, ...more, containers: [container] },
  } as KubeObject;
}

/** Reads the PIDs of a pod's containers from its cgroups. The sandbox's own process is excluded. */
export async function containerPids(directory: string, uid: string): Promise<number[]> {
  const { cgroupRoot } = nodeResourceNames(directory);
  const pids = new Set<number>();
  for (const folder of await cgroupFolders(`${cgroupRoot}/pod${uid}`)) {
    for (const child of await readdir(folder, { withFileTypes: true })) {
      if (!child.isDirectory()) continue;
      const text = await readFile(path.join(folder, child.name, 'cgroup.procs'), 'utf8').catch(() => '');
      for (const pid of text.split('\n').filter(Boolean)) pids.add(Number(pid));
    }
  }
  return [...pids].sort((left, right) => left - right);
}
