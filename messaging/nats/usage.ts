// A bucket's size and remaining quota, from its stream and its account.

import type { BucketUsage } from '../ports.ts';
import { freeInAccount, maxWatchesIn } from './account-quota.ts';
import type { AccountInfo, StreamInfo } from './stream-api.ts';

export function usageOf({ config, state }: StreamInfo, account: AccountInfo | undefined): BucketUsage {
  const free: number[] = [];
  if (Number(config.max_bytes) > 0) free.push(Number(config.max_bytes) - state.bytes);
  const inAccount = freeInAccount(config, account);
  if (inAccount !== undefined) free.push(inAccount);
  const watches = [config.max_consumers, maxWatchesIn(account, config.num_replicas)]
    .map(Number)
    .filter((max) => max > 0);
  return {
    entries: state.messages,
    keys: state.num_subjects ?? 0,
    sizeBytes: state.bytes,
    firstRevision: Math.max(1, state.first_seq),
    removed: state.messages > 0 ? Math.max(0, state.last_seq - state.first_seq + 1 - state.messages) : 0,
    replicas: config.num_replicas,
    freeBytes: free.length > 0 ? Math.max(0, Math.min(...free)) : undefined,
    canErase: config.deny_delete !== true,
    ...(watches.length > 0 && { maxWatches: Math.min(...watches) }),
  };
}
