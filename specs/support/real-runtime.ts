// A private containerd with its own pod network for one spec file. Its images are built locally and served by a
// registry on loopback. `remove` tears it down and reports any leftovers.
import { randomInt } from 'node:crypto';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import path from 'node:path';
import type { Runtime } from '../../actors/node/ports/runtime.ts';
import { bridgeName, removeCni, writeCni } from '../../drivers/network/cni.ts';
import { cgroupFolders } from '../../drivers/runtime/cgroups/cgroups.ts';
import { type Containerd, startContainerd } from '../../drivers/runtime/containerd/containerd.ts';
import { containerdPaths } from '../../drivers/runtime/containerd/containerd-config.ts';
import { removeContainerd } from '../../drivers/runtime/containerd/containerd-removal.ts';
import { connectCri } from '../../drivers/runtime/cri/cri.ts';
import { openVolumes, removeVolumes } from '../../drivers/volumes/real.ts';
import { pushImage } from '../../lab/registry/image.ts';
import { buildBusybox, buildPause } from '../../lab/registry/images.ts';
import { type Registry, startRegistry } from '../../lab/registry/registry.ts';
import type { Clock } from '../../messaging/ports.ts';
import { systemClock } from '../../messaging/system/clock.ts';
import { commandLine } from '../../messaging/system/processes.ts';
import { runProgram } from '../../messaging/system/programs.ts';

const PREFIX = '/tmp/troupe-rt-';
/** The file that holds the spec's PID. */
const OWNER = 'owner';

export interface RealRuntime {
  readonly runtime: Runtime;
  readonly containerd: Containerd;
  readonly clock: Clock;
  readonly registry: Registry;
  readonly directory: string;
  readonly podCIDR: string;
  readonly bridge: string;
  /** containerd's state directory. */
  readonly containerdDirectory: string;
  readonly cgroupRoot: string;
  /** Sends SIGKILL to containerd. Containers keep running. */
  kill(): Promise<void>;
  /** Restarts containerd, as a restarted agent would. */
  revive(): Promise<Containerd>;
  /** Tears everything down. Resolves to a description of each leftover. */
  remove(): Promise<string[]>;
}

export interface RealRuntimeOptions {
  /** Gives containerd a disk of this size. */
  readonly diskBytes?: number;
  /** Mirrors for specific registries. All other images come from the default mirror. */
  readonly mirrors?: Readonly<Record<string, string>>;
}

export async function startRealRuntime(options: RealRuntimeOptions = {}): Promise<RealRuntime> {
  const clock = systemClock();
  await removeAbandoned(clock);
  const directory = await mkdtemp(PREFIX);
  await writeFile(path.join(directory, OWNER), String(process.pid));
  const registry = await startRegistry({ directory: path.join(directory, 'registry') });
  await pushImage(registry.url, 'library/busybox', 'latest', await buildBusybox(directory));
  await pushImage(registry.url, 'pause', '3.6', await buildPause(directory));
  const cni = { directory: path.join(directory, 'cni'), bridge: bridgeName(directory) };
  const podCIDR = await freeCIDR();
  const cniConfDir = await writeCni({ ...cni, podCIDR });
  const cgroupRoot = cgroupRootOf(directory);
  const containerdDirectory = path.join(directory, 'containerd');
  if (options.diskBytes !== undefined) await mountDisk(containerdDirectory, options.diskBytes);
  await openVolumes(path.join(directory, 'volumes'));
  const start = () =>
    startContainerd({
      directory: containerdDirectory,
      cniConfDir,
      registryMirrors: { ...options.mirrors, _default: registry.url },
      clock,
    });
  let containerd = await start();
  const runtime = connectCri({ socket: containerd.socket, clock });
  return {
    runtime,
    get containerd() {
      return containerd;
    },
    clock,
    registry,
    directory,
    podCIDR,
    bridge: cni.bridge,
    containerdDirectory,
    cgroupRoot,
    async kill() {
      process.kill(containerd.pid, 'SIGKILL');
      await containerd.exited;
    },
    async revive() {
      containerd = await start();
      return containerd;
    },
    async remove() {
      runtime.close();
      containerd.release();
      await removeRuntimeState(directory, clock);
      await registry.stop();
      await rm(directory, { recursive: true, force: true });
      return leftovers(directory, cni.bridge, cgroupRoot);
    },
  };
}

async function removeRuntimeState(directory: string, clock: Clock): Promise<void> {
  const cgroupRoot = cgroupRootOf(directory);
  await removeContainerd(path.join(directory, 'containerd'), { clock, cgroupRoot });
  await removeCni({ directory: path.join(directory, 'cni'), bridge: bridgeName(directory) });
  await removeVolumes(path.join(directory, 'volumes'));
}

/** Cleans up after specs that were killed. Their containerd outlives them by design. */
async function removeAbandoned(clock: Clock): Promise<void> {
  for (const name of await readdir(path.dirname(PREFIX))) {
    const directory = path.join(path.dirname(PREFIX), name);
    if (!directory.startsWith(PREFIX)) continue;
    const owner = Number(await readFile(path.join(directory, OWNER), 'utf8').catch(() => ''));
    if (!(owner > 0) || commandLine(owner).length > 0) continue;
    // If several specs find the directory, the one that creates this folder removes it.
    const isMine = await mkdir(path.join(directory, 'abandoned')).then(
      () => true,
      () => false,
    );
    if (!isMine) continue;
    await removeRuntimeState(directory, clock);
    await rm(directory, { recursive: true, force: true });
  }
}

function cgroupRootOf(directory: string): string {
  return `/troupe-spec-${directory.slice(PREFIX.length)}`;
}

/** Call it before containerd starts, so that containerd's mount namespace gets a copy of the mount. */
async function mountDisk(directory: string, sizeBytes: number): Promise<void> {
  const root = containerdPaths(directory).root;
  await mkdir(root, { recursive: true });
  const { exitCode, stderr } = await runProgram('mount', [
    '-t',
    'tmpfs',
    '-o',
    `size=${sizeBytes}`,
    'tmpfs',
    root,
  ]);
  if (exitCode !== 0) throw new Error(stderr);
}

async function leftovers(directory: string, bridge: string, cgroupRoot: string): Promise<string[]> {
  const found: string[] = [];
  for (const name of await readdir('/proc')) {
    if (!/^\d+$/.test(name)) continue;
    const line = await readFile(`/proc/${name}/cmdline`, 'utf8').catch(() => '');
    if (line.includes(directory)) found.push(`process ${name}: ${line.replaceAll('\0', ' ')}`);
  }
  const mounts = await readFile('/proc/self/mountinfo', 'utf8');
  found.push(...mounts.split('\n').filter((line) => line.includes(directory)));
  const links = await runProgram('ip', ['-o', 'link']);
  found.push(...links.stdout.split('\n').filter((line) => line.includes(bridge)));
  const rules = await runProgram('iptables', ['-w', '-t', 'nat', '-S']);
  found.push(...rules.stdout.split('\n').filter((line) => line.includes(bridge)));
  found.push(...(await cgroupFolders(cgroupRoot)));
  const cached = await readdir('/var/lib/cni/results').catch(() => []);
  found.push(...cached.filter((name) => name.startsWith(bridge)));
  return found;
}

/** Returns a /24 in 10.0.0.0/8 that overlaps no route of this machine. */
async function freeCIDR(): Promise<string> {
  const routes = (await runProgram('ip', ['-o', 'route'])).stdout;
  for (;;) {
    const prefix = `10.${randomInt(60, 250)}.${randomInt(0, 250)}`;
    if (!routes.includes(`${prefix}.`)) return `${prefix}.0/24`;
  }
}
