// Finds leftovers of earlier runs: processes without a supervisor, containers, mounts, bridges, nftables tables and
// control groups. Each finding names its state directory, which `troupe down` needs in order to remove it.
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { policyTable } from '../../actors/node/drivers/firewall/table.ts';
import { bridgeName } from '../../actors/node/drivers/network/cni.ts';
import { type Check, ok, type Probe, warning } from '../../daemon/checks/check.ts';
import { type Plan, placeOf, readPlan } from '../../daemon/place.ts';
import { supervisorOf } from '../../daemon/start.ts';
import { placesOf } from '../../lab/machines/plan.ts';
import { labChecks } from './lab-checks.ts';

const OURS = /^troupe[0-9a-f]{9}$/;

/** Troupe's resources on this machine, recognized by their names. */
export interface Traces {
  /** State directories that appear in Troupe's command lines and mounts. */
  readonly directories: readonly string[];
  readonly bridges: readonly string[];
  /** Bridges that have attached interfaces. */
  readonly inUse: readonly string[];
  /** Each table is named after its node's bridge, some with a suffix. */
  readonly tables: readonly string[];
  readonly cgroups: readonly string[];
}

export async function leftoverChecks(probe: Probe, roots: readonly string[]): Promise<Check[]> {
  const traces = await tracesOf(probe);
  // A private nats-server or containerd that `up` did not start has no plan, and is not a leftover.
  const named = traces.directories.filter((directory) => planIn(directory) !== undefined);
  const known = new Set([...named, ...(await plannedDirectories(probe, roots))]);
  const checks: Check[] = [];
  const explained = new Set<string>();
  for (const directory of known) {
    const plan = planIn(directory);
    const bridge = plan?.bridge ?? bridgeName(join(directory, 'node', 'cni'));
    explained.add(bridge);
    // A lab is reported and removed as a whole.
    if (isLab(dirname(directory))) continue;
    const check = directoryCheck(directory, bridge, plan, traces);
    if (check) checks.push(check);
  }
  checks.push(...strangers(traces, explained), ...(await labChecks(probe)));
  return checks.length > 0 ? checks : [ok('leftovers', 'none')];
}

function directoryCheck(
  directory: string,
  bridge: string,
  plan: Plan | undefined,
  traces: Traces,
): Check | undefined {
  const has = (names: readonly string[], what: string) =>
    names.some((name) => bridgeIn(name) === bridge) ? what : '';
  const found = [
    traces.directories.includes(directory) ? 'processes or mounts' : '',
    has(traces.bridges, 'a bridge'),
    has(traces.tables, 'a table'),
    has(traces.cgroups, 'control groups'),
  ].filter(Boolean);
  if (supervisorOf(directory) !== undefined)
    return ok('running', `cluster "${plan?.cluster}" in ${directory}`);
  if (found.length === 0) return undefined;
  const what = `${found.join(', ')} of ${directory}, which has no supervisor`;
  return warning('leftovers', what, `troupe down --directory ${directory}`);
}

/** Reports resources with a Troupe name whose state directory no longer exists. Skips bridges that pods still use. */
function strangers({ bridges, tables, cgroups, inUse }: Traces, explained: ReadonlySet<string>): Check[] {
  const lost = (names: readonly string[]) =>
    names.filter((name) => !explained.has(bridgeIn(name)) && !inUse.includes(bridgeIn(name)));
  return [
    ...lost(bridges).map((name) => warning('leftovers', `bridge ${name}`, `ip link delete ${name}`)),
    ...lost(tables).map((name) =>
      warning('leftovers', `nftables table ${name}`, `nft delete table ${familyOf(name)} ${name}`),
    ),
    ...lost(cgroups).map((name) =>
      warning(
        'leftovers',
        `control groups ${name}`,
        `find /sys/fs/cgroup -depth -type d -path '*/${name}*' -exec rmdir {} +`,
      ),
    ),
  ];
}

function familyOf(table: string): string {
  return table === policyTable(bridgeIn(table)) ? 'inet' : 'ip';
}

function bridgeIn(name: string): string {
  return name.split('-')[0]!;
}

export async function tracesOf(probe: Probe): Promise<Traces> {
  const links = (await probe.run('ip', ['-o', 'link'])).stdout;
  const tables = (await probe.run('nft', ['list', 'tables'])).stdout;
  const cgroups = new Set<string>();
  for (const tree of ['', ...(await probe.list('/sys/fs/cgroup'))]) {
    for (const name of await probe.list(join('/sys/fs/cgroup', tree))) if (OURS.test(name)) cgroups.add(name);
  }
  return {
    directories: [...new Set([...(await processDirectories(probe)), ...(await mountDirectories(probe))])],
    inUse: [...links.matchAll(/ master (troupe[0-9a-f]{9}) /g)].map(([, name]) => name!),
    bridges: [...links.matchAll(/^\d+: (troupe[0-9a-f]{9})[:@]/gm)].map(([, name]) => name!),
    tables: [...tables.matchAll(/^table (?:ip|inet) (troupe[0-9a-f]{9}(?:-\w+)?)$/gm)].map(
      ([, name]) => name!,
    ),
    cgroups: [...cgroups],
  };
}

/** Finds state directories in the command lines of Troupe, private nats-servers, containerd and its shims. */
async function processDirectories(probe: Probe): Promise<string[]> {
  const found: string[] = [];
  for (const name of await probe.list('/proc')) {
    if (!/^\d+$/.test(name)) continue;
    const words = ((await probe.read(`/proc/${name}/cmdline`)) ?? '').split('\0');
    const directory = directoryOf(words);
    if (directory !== undefined) found.push(directory);
  }
  return found;
}

/** Returns the state directory that a command line refers to. Exported for its spec. */
export function directoryOf(words: readonly string[]): string | undefined {
  const [program = ''] = words;
  if (/(^|\/)node$/.test(program) && /\/cli\/main\.js$/.test(words[1] ?? '') && words[3] === '--directory') {
    const isRole = words[2] === 'host' || words[2] === 'node' || words.includes('--supervise');
    return isRole ? words[4] : undefined;
  }
  for (const word of words) {
    const below =
      /^(\/.+)\/(?:nats\/nats-server\.conf|node\/containerd\/(?:config\.toml|containerd\.sock))$/.exec(word);
    if (below) return below[1];
  }
  return undefined;
}

async function mountDirectories(probe: Probe): Promise<string[]> {
  const mounts = (await probe.read('/proc/self/mountinfo')) ?? '';
  return [...mounts.matchAll(/ (\/\S+)\/node\/(?:containerd|agent)\//g)].map(([, directory]) => directory!);
}

/** Finds the directories directly below `roots` that contain a plan. */
async function plannedDirectories(probe: Probe, roots: readonly string[]): Promise<string[]> {
  const found: string[] = [];
  for (const root of roots) {
    for (const name of await probe.list(root)) {
      const directory = join(root, name);
      if ((await probe.mode(placeOf(directory).plan)) !== undefined) found.push(directory);
    }
  }
  return found;
}

function isLab(directory: string): boolean {
  return existsSync(placesOf(directory).plan);
}

function planIn(directory: string): Plan | undefined {
  try {
    return readPlan(placeOf(directory));
  } catch {
    return undefined;
  }
}
