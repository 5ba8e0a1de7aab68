// A node's bridge, rules and cgroups are named after the path of its state directory. In a container that shares the
// computer's network or cgroups, the same path can belong to other clusters, so a new directory also gets an ID there.
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { writeDurablySync } from '../../messaging/nats-server/durable-file.ts';
import { statOf } from '../../messaging/system/process-state.ts';
import { orElse } from '../../schemas/errors.ts';

export const ID_FILE = '.troupe-id';

/** Returns the stored ID, or the one that a new directory will get. It is empty if the path is enough. */
export function directoryId(directory: string): string {
  const stored = orElse(undefined, () => readFileSync(join(directory, ID_FILE), 'utf8').trim());
  if (stored !== undefined) return stored;
  const hasRun = ['up.json', 'node/agent'].some((name) => existsSync(join(directory, name)));
  if (hasRun || !isContainer() || !sharesComputer()) return '';
  // All processes of one container compute the same ID, so concurrent starts agree.
  return orElse('', () => `${statSync('/proc/self/ns/pid').ino}-${statOf(1)?.startedAt ?? 0}`);
}

/** Call before the first plan or file of the agent is written. */
export function storeDirectoryId(directory: string): void {
  const id = directoryId(directory);
  const path = join(directory, ID_FILE);
  if (id && !existsSync(path)) writeDurablySync(path, `${id}\n`);
}

function isContainer(): boolean {
  return ['/.dockerenv', '/run/.containerenv'].some(existsSync) || 'KUBERNETES_SERVICE_HOST' in process.env;
}

/** Only the first network namespace has this sysctl. Only the root cgroup has `release_agent` (v1) or no type (v2). */
function sharesComputer(): boolean {
  const hasCgroupFile = (name: string) => existsSync(`/sys/fs/cgroup/${name}`);
  return (
    existsSync('/proc/sys/net/core/netdev_max_backlog') ||
    hasCgroupFile('memory/release_agent') ||
    (hasCgroupFile('cgroup.controllers') && !hasCgroupFile('cgroup.type'))
  );
}
