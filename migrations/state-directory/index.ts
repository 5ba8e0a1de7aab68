// Converts the files that earlier releases have left in a state directory. 0.11 reads every result as it read the
// original. Each step replaces one file atomically and depends on no other, so the next start continues after a crash.
import { join } from 'node:path';
import { storeEarlierNodeDefaults } from './node-defaults.ts';
import { storeCurrentPlan } from './plan.ts';
import { markRegistryHosts } from './registry-hosts.ts';

/** Call under the directory's lock, before nats-server or the node starts. */
export function migrateStateDirectory(directory: string): void {
  storeCurrentPlan(directory);
  storeEarlierNodeDefaults(join(directory, 'node'));
  markRegistryHosts(join(directory, 'node'));
}
