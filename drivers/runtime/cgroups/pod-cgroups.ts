// The real Cgroups adapter: creates a pod's cgroup and writes its limits, on cgroup v1 (one hierarchy per controller)
// or v2 (unified). It uses the kernel's file names and units. `bound` sets the limits, and `boundsOf` reads them.
import { mkdir, readFile, stat, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { normalizeCgroupPath } from '../../../actors/node/ports/cgroup-path.ts';
import type { CgroupLimits, Cgroups } from '../../../actors/node/ports/computer.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { CGROUP_ROOT, isCgroupV2, removeCgroup, UNLIMITED_BYTES } from './cgroups.ts';
import { vacateContainerCgroup } from './container-cgroup.ts';
import { whileFrozen } from './freezer.ts';

export const PERIOD_MICROS = 100_000;
const CONTROLLERS = ['cpu', 'memory', 'pids'] as const;
type Controller = (typeof CONTROLLERS)[number];

/** `root` is the cgroup mount point. Only specs override it. */
export function podCgroups(root = CGROUP_ROOT): Cgroups {
  return {
    async bound(group, bounds) {
      const groupName = normalizeCgroupPath(group);
      await (isCgroupV2(root)
        ? writeV2Limits(root, groupName, bounds)
        : writeV1Limits(root, groupName, bounds));
    },
    async boundsOf(group) {
      const groupName = normalizeCgroupPath(group);
      return isCgroupV2(root) ? readV2Limits(path.join(root, groupName)) : readV1Limits(root, groupName);
    },
    async processesOf(group) {
      const groupName = normalizeCgroupPath(group);
      const folder = isCgroupV2(root) ? path.join(root, groupName) : path.join(root, 'pids', groupName);
      return numberOf(await get(path.join(folder, 'pids.current')));
    },
    whileFrozen: (groups, maxMs, work) => whileFrozen(groups, maxMs, work, root),
    remove: (group) => removeCgroup(group),
  };
}

/**
 * Makes a container's cgroup ready for pods. An agent does that itself, unless it has its own PID namespace, from which
 * it cannot move the container's other processes. Errors: `SETUP`.
 */
export async function prepareContainerCgroup(root = CGROUP_ROOT): Promise<void> {
  if (isCgroupV2(root)) await vacateContainerCgroup(await usableControllers(root), root);
}

async function usableControllers(root: string): Promise<Controller[]> {
  const available = (await readFile(path.join(root, 'cgroup.controllers'), 'utf8')).trim().split(' ');
  return CONTROLLERS.filter((controller) => available.includes(controller));
}

async function writeV1Limits(root: string, groupName: string, bounds: CgroupLimits): Promise<void> {
  const { cpuShares, cpuQuotaMicros = -1, memoryBytes = -1, processes } = bounds;
  const files: Readonly<Record<Controller, readonly (readonly [string, string | number])[]>> = {
    cpu: [
      ['cpu.shares', cpuShares],
      ['cpu.cfs_period_us', PERIOD_MICROS],
      ['cpu.cfs_quota_us', cpuQuotaMicros],
    ],
    memory: [['memory.limit_in_bytes', memoryBytes]],
    pids: [['pids.max', processes ?? 'max']],
  };
  for (const controller of CONTROLLERS) {
    if (!(await exists(path.join(root, controller)))) {
      assertNotRequired(controller, bounds);
      continue;
    }
    const folder = path.join(root, controller, groupName);
    await mkdir(folder, { recursive: true });
    for (const [name, value] of files[controller]) await put(path.join(folder, name), value);
  }
}

async function writeV2Limits(root: string, groupName: string, bounds: CgroupLimits): Promise<void> {
  const { cpuShares, cpuQuotaMicros, memoryBytes, processes } = bounds;
  const usable = await usableControllers(root);
  for (const controller of CONTROLLERS)
    if (!usable.includes(controller)) assertNotRequired(controller, bounds);
  await vacateContainerCgroup(usable, root);
  const folder = path.join(root, groupName);
  await mkdir(folder, { recursive: true });
  // A controller is available in a cgroup only if every ancestor enables it for its subtree.
  const names = groupName.split('/').slice(1, -1);
  for (let depth = 0; depth <= names.length; depth += 1) {
    const subtreeControl = path.join(root, ...names.slice(0, depth), 'cgroup.subtree_control');
    for (const controller of usable) await put(subtreeControl, `+${controller}`);
  }
  if (usable.includes('cpu')) {
    await put(path.join(folder, 'cpu.weight'), cpuWeightOf(cpuShares));
    await put(path.join(folder, 'cpu.max'), `${cpuQuotaMicros ?? 'max'} ${PERIOD_MICROS}`);
  }
  if (usable.includes('memory')) await put(path.join(folder, 'memory.max'), memoryBytes ?? 'max');
  if (usable.includes('pids')) await put(path.join(folder, 'pids.max'), processes ?? 'max');
}

async function readV1Limits(root: string, groupName: string): Promise<CgroupLimits | undefined> {
  const read = (controller: Controller, name: string) => get(path.join(root, controller, groupName, name));
  const shares = await read('cpu', 'cpu.shares');
  if (shares === undefined) return undefined;
  const quota = Number(await read('cpu', 'cpu.cfs_quota_us'));
  const bytes = Number(await read('memory', 'memory.limit_in_bytes'));
  return {
    cpuShares: Number(shares),
    cpuQuotaMicros: quota > 0 ? quota : undefined,
    memoryBytes: bytes < UNLIMITED_BYTES ? bytes : undefined,
    processes: numberOf(await read('pids', 'pids.max')),
  };
}

async function readV2Limits(folder: string): Promise<CgroupLimits | undefined> {
  const weight = await get(path.join(folder, 'cpu.weight'));
  if (weight === undefined) return undefined;
  const [quota] = ((await get(path.join(folder, 'cpu.max'))) ?? 'max').split(' ');
  return {
    cpuShares: sharesOf(Number(weight)),
    cpuQuotaMicros: numberOf(quota),
    memoryBytes: numberOf(await get(path.join(folder, 'memory.max'))),
    processes: numberOf(await get(path.join(folder, 'pids.max'))),
  };
}

/** Maps CPU shares (2 to 262,144) to weights (1 to 10,000), with the formula that runtimes use. */
export function cpuWeightOf(shares: number): number {
  return 1 + Math.floor(((shares - 2) * 9_999) / 262_142);
}

function sharesOf(weight: number): number {
  return 2 + Math.ceil(((weight - 1) * 262_142) / 9_999);
}

function assertNotRequired(controller: Controller, bounds: CgroupLimits): void {
  const requested = { cpu: bounds.cpuQuotaMicros, memory: bounds.memoryBytes, pids: bounds.processes };
  if (requested[controller] === undefined) return;
  throw new TroupeError('SETUP', `this machine has no ${controller} cgroup controller`);
}

async function put(file: string, value: string | number): Promise<void> {
  await writeFile(file, String(value), { flag: 'r+' });
}

async function get(file: string): Promise<string | undefined> {
  return readFile(file, 'utf8').then(
    (text) => text.trim(),
    () => undefined,
  );
}

function numberOf(text: string | undefined): number | undefined {
  return text === undefined || text === 'max' ? undefined : Number(text);
}

function exists(file: string): Promise<boolean> {
  return stat(file).then(
    () => true,
    () => false,
  );
}
