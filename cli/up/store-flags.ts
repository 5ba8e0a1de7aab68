// The flags of `troupe up` that act on the private store before its server starts. Neither is part of the plan.
import type { Command } from 'commander';
import { type PrepareOptions, prepareStore } from '../../daemon/store/private-store.ts';
import type { Clock } from '../../messaging/ports.ts';
import { storeKey } from '../../messaging/server/encryption.ts';
import { isServing } from '../../messaging/server/nats-server.ts';
import { UsageError } from '../errors.ts';
import { type Plan, placeOf } from './place.ts';
import type { Progress } from './progress.ts';

export type StoreFlags = PrepareOptions;

export function declareStore(on: Command): Command {
  return on
    .option('--accept-data-loss', 'start with what is left of a damaged store')
    .option('--encryption-key-file <path>', 'encrypt the store with the key in this file');
}

interface StoreOptions {
  readonly directory: string;
  readonly store?: StoreFlags;
  readonly clock: Clock;
  readonly progress: Progress;
}

/** Checks the store, applies the flags and prints the warnings. Errors: `SETUP`. */
export async function applyStoreFlags(options: StoreOptions, plan: Plan, isRunning = false): Promise<void> {
  const { directory, store = {}, clock, progress } = options;
  const hasFlags = store.acceptDataLoss || store.encryptionKeyFile !== undefined;
  if (hasFlags && !plan.privateServer)
    throw new UsageError(
      '--accept-data-loss and --encryption-key-file apply only to a private nats-server',
      'up',
    );
  if (!plan.privateServer || (isRunning && !hasFlags)) return;
  const target = { directory: placeOf(directory).nats, cluster: plan.cluster, clock };
  // The supervisor owns the store, even while it refuses to restart the server.
  if (
    isRunning &&
    (!isServing(target.directory) ||
      (store.encryptionKeyFile && !storeKey(target.directory, store.encryptionKeyFile)))
  )
    throw new UsageError('the store cannot be changed while the cluster runs: run "troupe stop" first', 'up');
  for (const warning of await prepareStore(target, store)) progress.say(`WARNING: ${warning}`);
}
