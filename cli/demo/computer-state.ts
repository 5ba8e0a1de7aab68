// Snapshots the computer state that the demo must not change: mounts, links, rules, routes, control groups,
// `ip_forward` and Troupe's processes. The snapshots from before and after the demo are compared. Read-only.

import type { ComputerProbe } from '../../daemon/checks/check.ts';
import { parseMounts } from '../../messaging/system/mount-table.ts';
import { isOtherDirectoryFor } from '../../messaging/system/process-paths.ts';

/** Resource names, by resource type. */
export type ComputerState = Readonly<Record<string, readonly string[]>>;

export interface Difference {
  /** The resource type, such as `mount` or `link`. */
  readonly resourceType: string;
  readonly name: string;
  readonly change: 'left' | 'gone';
}

/** Includes the processes whose command line contains `directory`. */
export async function computerState(probe: ComputerProbe, directory: string): Promise<ComputerState> {
  const [mounts, forwarding, links, routes, rules] = await Promise.all([
    probe.read('/proc/self/mountinfo'),
    probe.read('/proc/sys/net/ipv4/ip_forward'),
    probe.run('ip', ['-o', 'link']),
    probe.run('ip', ['-4', 'route', 'show', 'table', 'all']),
    probe.run('nft', ['list', 'ruleset']),
  ]);
  return {
    mount: mountsOf(mounts ?? ''),
    link: [...links.stdout.matchAll(/^\d+: ([^:@\s]+)/gm)].map(([, name]) => name!),
    route: linesOf(routes.stdout),
    rule: parseRuleset(rules.stdout),
    'control group': await cgroupsOf(probe),
    process: await processesOf(probe, directory),
    'CNI result': await probe.list('/var/lib/cni/results'),
    ip_forward: [(forwarding ?? '').trim()],
  };
}

/** Returns the resources that were added (`left`, for left behind) or removed (`gone`). */
export function diffComputerState(before: ComputerState, after: ComputerState): Difference[] {
  const found: Difference[] = [];
  for (const resourceType of Object.keys(before)) {
    const previous = before[resourceType] ?? [];
    const current = after[resourceType] ?? [];
    for (const name of current)
      if (!previous.includes(name)) found.push({ resourceType, name, change: 'left' });
    for (const name of previous)
      if (!current.includes(name)) found.push({ resourceType, name, change: 'gone' });
  }
  return found;
}

/** Includes hidden mounts, and numbers those that are stacked, so that each has a name of its own. */
function mountsOf(mountinfo: string): string[] {
  const counts = new Map<string, number>();
  return parseMounts(mountinfo).map(({ point, type }) => {
    const name = `${point} (${type})`;
    const count = (counts.get(name) ?? 0) + 1;
    counts.set(name, count);
    return count === 1 ? name : `${name} #${count}`;
  });
}

/**
 * Lists rules, each prefixed with its table and chain. Ignores counters, which change by themselves, and empty chains.
 */
export function parseRuleset(ruleset: string): string[] {
  const path: string[] = [];
  const rules: string[] = [];
  for (const line of linesOf(ruleset)) {
    if (line.startsWith('#')) continue;
    if (line.endsWith('{')) path.push(line.slice(0, -1).trim());
    else if (line === '}') path.pop();
    else if (!/^type \S+ hook /.test(line)) {
      rules.push(`${path.join(' ')}: ${line.replace(/ ?counter packets \d+ bytes \d+/, '')}`);
    }
  }
  return rules;
}

async function cgroupsOf(probe: ComputerProbe): Promise<string[]> {
  const found = new Set<string>();
  for (const tree of ['', ...(await probe.list('/sys/fs/cgroup'))]) {
    for (const name of await probe.list(`/sys/fs/cgroup/${tree}`)) {
      if (name.startsWith('troupe')) found.add(name);
    }
  }
  return [...found];
}

async function processesOf(probe: ComputerProbe, directory: string): Promise<string[]> {
  const found: string[] = [];
  for (const pid of await probe.list('/proc')) {
    if (!/^\d+$/.test(pid) || Number(pid) === process.pid) continue;
    const line = ((await probe.read(`/proc/${pid}/cmdline`)) ?? '').replaceAll('\0', ' ').trim();
    if (line.includes(directory) && !isOtherDirectoryFor(Number(pid), directory))
      found.push(`${pid} ${line}`);
  }
  return found;
}

function linesOf(text: string): string[] {
  return text
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '');
}
