// Applies the settings that act on the private store before its server starts.

import type { Clock } from '../messaging/ports.ts';
import { acceptDataLoss } from './members/hold.ts';
import { isReplicated } from './members/list.ts';
import { storeKey } from './nats-server/encryption.ts';
import { isServing } from './nats-server/nats-server.ts';
import { directoryFlag } from './printed-command.ts';
import type { Progress } from './reporting.ts';
import { type ClusterPlan, statePaths } from './state/state-directory.ts';
import { type PrepareOptions, prepareStore } from './store/private-store.ts';
import { UsageError } from './usage-error.ts';

export type StoreFlags = PrepareOptions;

interface StoreOptions {
  readonly directory: string;
  readonly store?: StoreFlags;
  readonly clock: Clock;
  readonly progress: Progress;
}

/** Checks the store, applies the flags and prints the warnings. Errors: `SETUP`. */
export async function applyStoreFlags(
  options: StoreOptions,
  plan: ClusterPlan,
  isRunning = false,
): Promise<void> {
  const { directory, store = {}, clock, progress } = options;
  const hasFlags = store.acceptDataLoss || store.encryptionKeyFile !== undefined;
  if (hasFlags && !plan.privateServer)
    throw new UsageError(
      '--accept-data-loss and --encryption-key-file apply only to a private nats-server',
      'up',
    );
  if (!plan.privateServer || (isRunning && !hasFlags)) return;
  const target = { directory: statePaths(directory).nats, cluster: plan.cluster, clock };
  if (store.acceptDataLoss && isReplicated(target.directory)) {
    const hold = await acceptDataLoss(target.directory);
    progress.log(
      hold
        ? `WARNING: data loss was accepted: ${hold.description}`
        : '--accept-data-loss has no effect: this member is not waiting with a damaged replica',
    );
    if (store.encryptionKeyFile === undefined && isRunning) return;
  }
  // The supervisor owns the store, even while it refuses to restart the server.
  if (
    isRunning &&
    (!isServing(target.directory) ||
      (store.encryptionKeyFile && !storeKey(target.directory, store.encryptionKeyFile)))
  )
    throw new UsageError(
      `the store cannot be changed while the cluster runs: run "troupe stop${directoryFlag(options.directory)}" first`,
      'up',
    );
  for (const warning of await prepareStore(target, store)) progress.log(`WARNING: ${warning}`);
}
