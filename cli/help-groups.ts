// The topics under which `troupe --help` and the CLI reference list the commands.
import type { CommandRow } from './command.ts';

const GROUPS: Readonly<Record<string, readonly string[]>> = {
  'Cluster Commands': ['up', 'stop', 'down', 'backup', 'restore', 'keys', 'doctor', 'systemd-unit'],
  'Resource Commands': ['get', 'apply', 'create', 'patch', 'delete', 'label', 'annotate'],
  'Workload Commands': ['expose', 'scale', 'rollout', 'image', 'actor'],
  'Debugging Commands': [
    'describe',
    'logs',
    'exec',
    'attach',
    'cp',
    'port-forward',
    'history',
    'why',
    'dashboard',
    'top',
    'events',
    'facts',
  ],
  'Node Maintenance Commands': ['cordon', 'uncordon', 'drain', 'taint', 'volume'],
  'Multi-Machine Commands': ['member', 'nats', 'token', 'credential', 'host', 'node'],
  'Testing Commands': ['demo', 'sim', 'lab'],
  'Project Commands': ['init'],
};

/** The heading of commands that belong to no topic. */
export const OTHER_GROUP = 'Other Commands';

/** Returns each heading with its commands, in display order. */
export function groupCommands(rows: readonly CommandRow[]): [heading: string, rows: CommandRow[]][] {
  const headings = Object.keys(GROUPS);
  const headingOf = ({ name }: CommandRow): string =>
    headings.find((heading) => GROUPS[heading]!.includes(name)) ?? OTHER_GROUP;
  return [...headings, OTHER_GROUP].map((heading) => [
    heading,
    rows.filter((row) => headingOf(row) === heading),
  ]);
}
