// Finds leftovers of earlier runs: processes without a supervisor, containers, mounts, bridges, nftables tables and
// control groups. Each finding names its state directory, which a command needs in order to remove it.

import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { type Check, type ComputerProbe, ok, warning } from '../../daemon/checks/check.ts';
import { shellWord } from '../../daemon/printed-command.ts';
import { supervisorPid } from '../../daemon/start.ts';
import {
  type ClusterPlan,
  nodeResourceNames,
  readPlan,
  statePaths,
} from '../../daemon/state/state-directory.ts';
import { policyTable } from '../../drivers/firewall/table.ts';
import { labPaths } from '../../lab/machines/plan.ts';
import { visibleMounts } from '../../messaging/system/mount-table.ts';
import { isOtherDirectoryFor } from '../../messaging/system/process-paths.ts';
import { labChecks } from './lab-checks.ts';

const TROUPE_NAME = /^troupe[0-9a-f]{9}$/;

/** Troupe's resources on this computer, recognized by their names. */
export interface ComputerResources {
  /** State directories that appear in Troupe's command lines and mounts. */
  readonly directories: readonly string[];
  readonly bridges: readonly string[];
  /** Bridges that have attached interfaces. */
  readonly inUse: readonly string[];
  /** Each table is named after its node's bridge, some with a suffix. */
  readonly tables: readonly string[];
  readonly cgroups: readonly string[];
  /** The control groups of running nodes and pods. A node in another namespace shows nothing else. */
  readonly liveCgroups: readonly string[];
}

/** Only root can read the state of real nodes, so only root can tell whether their bridges and labs are leftovers. */
export async function leftoverChecks(
  probe: ComputerProbe,
  roots: readonly string[],
  isRoot = true,
): Promise<Check[]> {
  const resources = await findComputerResources(probe);
  // A private nats-server or containerd that `troupe up` did not start has no saved cluster plan, and is not a
  // leftover.
  const named = resources.directories.filter((directory) => planIn(directory) !== undefined);
  const known = new Set([...named, ...(await plannedDirectories(probe, roots))]);
  const checks: Check[] = [];
  const knownBridges = new Set<string>();
  for (const directory of known) {
    const plan = planIn(directory);
    const bridge = plan?.bridge ?? nodeResourceNames(directory).bridge;
    knownBridges.add(bridge);
    // A lab is reported and removed as a whole.
    if (isLab(dirname(directory))) continue;
    const check = directoryCheck(directory, bridge, plan, resources);
    if (check) checks.push(check);
  }
  if (isRoot) checks.push(...orphanChecks(resources, knownBridges), ...(await labChecks(probe)));
  return checks.length > 0 ? checks : [ok('leftovers', 'none')];
}

function directoryCheck(
  directory: string,
  bridge: string,
  plan: ClusterPlan | undefined,
  resources: ComputerResources,
): Check | undefined {
  const has = (names: readonly string[], description: string) =>
    names.some((name) => bridgeIn(name) === bridge) ? description : '';
  const found = [
    resources.directories.includes(directory) ? 'processes or mounts' : '',
    has(resources.bridges, 'a bridge'),
    has(resources.tables, 'a table'),
    has(resources.cgroups, 'control groups'),
  ].filter(Boolean);
  if (supervisorPid(directory) !== undefined)
    return ok('running', `cluster "${plan?.cluster}" in ${directory}`);
  if (found.length === 0) return undefined;
  if (found.length === 1 && resources.liveCgroups.includes(bridge)) return liveCgroupCheck(bridge);
  const description = `${found.join(', ')} of ${directory}, which has no supervisor`;
  // The cluster may have been stopped with --keep-containers, so the advice must not erase its data.
  if (plan && !plan.embedded)
    return warning('leftovers', description, `troupe stop --directory ${shellWord(directory)}`);
  return warning('leftovers', description, `troupe down --directory ${shellWord(directory)}`);
}

/** Reports resources with a Troupe name whose state directory no longer exists. Skips bridges that pods still use. */
function orphanChecks(
  { bridges, tables, cgroups, liveCgroups, inUse }: ComputerResources,
  knownBridges: ReadonlySet<string>,
): Check[] {
  const orphaned = (names: readonly string[]) =>
    names.filter((name) => !knownBridges.has(bridgeIn(name)) && !inUse.includes(bridgeIn(name)));
  return [
    ...orphaned(bridges).map((name) => warning('leftovers', `bridge ${name}`, `ip link delete ${name}`)),
    ...orphaned(tables).map((name) =>
      warning('leftovers', `nftables table ${name}`, `nft delete table ${familyOf(name)} ${name}`),
    ),
    ...orphaned(liveCgroups).map(liveCgroupCheck),
    ...orphaned(cgroups.filter((name) => !liveCgroups.includes(name))).map((name) =>
      warning(
        'leftovers',
        `control groups ${name}`,
        `find /sys/fs/cgroup -depth -type d -path '*/${name}*' -exec rmdir {} +`,
      ),
    ),
  ];
}

function liveCgroupCheck(name: string): Check {
  return ok('leftovers', `control groups ${name} are in use, perhaps by a node in another namespace`);
}

function familyOf(table: string): string {
  return table === policyTable(bridgeIn(table)) ? 'inet' : 'ip';
}

function bridgeIn(name: string): string {
  return name.split('-')[0]!;
}

export async function findComputerResources(probe: ComputerProbe): Promise<ComputerResources> {
  const links = (await probe.run('ip', ['-o', 'link'])).stdout;
  const tables = (await probe.run('nft', ['list', 'tables'])).stdout;
  const cgroups = new Set<string>();
  for (const tree of ['', ...(await probe.list('/sys/fs/cgroup'))]) {
    for (const name of await probe.list(join('/sys/fs/cgroup', tree)))
      if (TROUPE_NAME.test(name)) cgroups.add(name);
  }
  const running = await processDirectories(probe);
  const ofRunning = new Set(running.map(({ directory }) => nodeResourceNames(directory).bridge));
  const own = running.flatMap(({ pid, directory }) => (isOtherDirectoryFor(pid, directory) ? [] : directory));
  const liveCgroups: string[] = [];
  for (const name of cgroups)
    if (ofRunning.has(name) || (await isPopulated(probe, name))) liveCgroups.push(name);
  return {
    directories: [...new Set([...own, ...(await mountDirectories(probe))])],
    inUse: [...links.matchAll(/ master (troupe[0-9a-f]{9}) /g)].map(([, name]) => name!),
    bridges: [...links.matchAll(/^\d+: (troupe[0-9a-f]{9})[:@]/gm)].map(([, name]) => name!),
    tables: [...tables.matchAll(/^table (?:ip|inet) (troupe[0-9a-f]{9}(?:-\w+)?)$/gm)].map(
      ([, name]) => name!,
    ),
    cgroups: [...cgroups],
    liveCgroups,
  };
}

/** Unlike `cgroup.procs`, these files of cgroup v2 and v1 cover descendants and other PID namespaces. */
async function isPopulated(probe: ComputerProbe, cgroup: string): Promise<boolean> {
  const events = await probe.read(`/sys/fs/cgroup/${cgroup}/cgroup.events`);
  if (events !== undefined) return /^populated 1$/m.test(events);
  return Number(await probe.read(`/sys/fs/cgroup/pids/${cgroup}/pids.current`)) > 0;
}

/** Finds state directories in the command lines of Troupe, private nats-servers, containerd and its shims. */
async function processDirectories(probe: ComputerProbe): Promise<{ pid: number; directory: string }[]> {
  const found: { pid: number; directory: string }[] = [];
  for (const name of await probe.list('/proc')) {
    if (!/^\d+$/.test(name)) continue;
    const argv = ((await probe.read(`/proc/${name}/cmdline`)) ?? '').split('\0');
    const directory = stateDirectoryInCommand(argv);
    if (directory !== undefined) found.push({ pid: Number(name), directory });
  }
  return found;
}

/** Returns the state directory that a command line refers to. Exported for its spec. */
export function stateDirectoryInCommand(argv: readonly string[]): string | undefined {
  const [program = ''] = argv;
  const at = argv.findIndex((word) => /\/dist\/(bin|cli)\/main\.js$/.test(word));
  const [role, flag, directory] = argv.slice(at + 1);
  if (/(^|\/)node$/.test(program) && at > 0 && flag === '--directory')
    return role === 'host' || role === 'node' || argv.includes('--supervise') ? directory : undefined;
  for (const word of argv) {
    const below =
      /^(\/.+)\/(?:nats\/nats-server\.conf|node\/containerd\/(?:config\.toml|containerd\.sock))$/.exec(word);
    if (below) return below[1];
  }
  return undefined;
}

async function mountDirectories(probe: ComputerProbe): Promise<string[]> {
  const mounts = visibleMounts((await probe.read('/proc/self/mountinfo')) ?? '');
  return mounts.flatMap(({ point }) => /^(\/.+)\/node\/(?:containerd|agent)\//.exec(point)?.[1] ?? []);
}

/** Finds the directories directly below `roots` that contain a saved cluster plan. */
async function plannedDirectories(probe: ComputerProbe, roots: readonly string[]): Promise<string[]> {
  const found: string[] = [];
  for (const root of roots) {
    for (const name of await probe.list(root)) {
      const directory = join(root, name);
      if ((await probe.mode(statePaths(directory).plan)) !== undefined) found.push(directory);
    }
  }
  return found;
}

function isLab(directory: string): boolean {
  return existsSync(labPaths(directory).plan);
}

function planIn(directory: string): ClusterPlan | undefined {
  try {
    return readPlan(statePaths(directory));
  } catch {
    return undefined;
  }
}
