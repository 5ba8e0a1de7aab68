// A bucket's size and remaining quota, from its stream and its account.
import type { BucketUsage } from '../ports.ts';
import type { AccountInfo, StreamInfo } from './stream-api.ts';

export function usageOf({ config, state }: StreamInfo, account: AccountInfo | undefined): BucketUsage {
  const tier = account?.tiers?.[`R${config.num_replicas}`] ?? account;
  const free: number[] = [];
  if (Number(config.max_bytes) > 0) free.push(Number(config.max_bytes) - state.bytes);
  // An account is charged for every replica.
  if (tier && config.storage === 'file' && tier.limits.max_storage > 0)
    free.push((tier.limits.max_storage - tier.storage) / config.num_replicas);
  return {
    entries: state.messages,
    keys: state.num_subjects ?? 0,
    sizeBytes: state.bytes,
    firstRevision: Math.max(1, state.first_seq),
    freeBytes: free.length > 0 ? Math.max(0, Math.min(...free)) : undefined,
    canErase: config.deny_delete !== true,
  };
}
