// The storage that an account has left, counted as nats-server counts it.
//
// Usage includes every replica. The limit of an account without tiers does too, whereas a tier such as R3 allows its
// limit to each replica. The account's own info shows which rules apply, since a leaf node can have another version.
import { hasCode } from '../../schemas/errors.ts';
import type { AccountInfo, StreamConfig, StreamInfo } from './stream-api.ts';

export type Placement = Pick<StreamConfig, 'storage' | 'num_replicas'>;

/** nats-server 2.12.5. Earlier servers also apply the limit for one stream to the usage of all streams together. */
const LIMITS_EACH_STREAM_LEVEL = 3;

/** Sizes are in bytes of one replica, and infinite without a limit. */
export interface Quota {
  readonly limitBytes: number;
  readonly usedBytes: number;
  /** At least this much is reserved by `max_bytes`. Servers report it without the replicas. */
  readonly reservedBytes: number;
  /** The largest `max_bytes` of one stream. */
  readonly streamBytes: number;
  /** What can still be written. */
  readonly freeBytes: number;
  /** How many times a byte of a stream counts against the configured limit. */
  readonly cost: number;
}

/** Sends a request without a body to the JetStream API. */
export type AccountQuery = (verb: 'INFO' | 'STREAM.LIST') => Promise<unknown>;

/**
 * Reads the account to size a stream. A server before 2.10.8 reports no reservations, so where every stream has one,
 * the first page of the streams is added. It leaves out what this user may not read.
 */
export async function readAccount(query: AccountQuery): Promise<AccountInfo | undefined> {
  const unlessDenied = (error: unknown) => {
    if (!hasCode(error, 'FORBIDDEN')) throw error;
  };
  const account = (await query('INFO').catch(unlessDenied)) as AccountInfo | undefined;
  if (!account || account.reserved_storage !== undefined) return account;
  if (![account, ...Object.values(account.tiers ?? {})].some(({ limits }) => limits.max_bytes_required))
    return account;
  const page = (await query('STREAM.LIST').catch(unlessDenied)) as { streams?: StreamInfo[] } | undefined;
  return { ...account, listed: page?.streams?.map(({ config }) => config) };
}

/** The limits and usage that apply to this number of replicas. Undefined if the account has only other tiers. */
export function tierOf(account: AccountInfo | undefined, replicas: number): AccountInfo | undefined {
  return account?.tiers ? account.tiers[`R${replicas}`] : account;
}

/** `wanted` if the account can store that many replicas. Otherwise its next higher tier, or its highest. */
export function allowedReplicas(account: AccountInfo | undefined, wanted: number): number {
  const allowed = [1, 2, 3, 4, 5].filter((replicas) => tierOf(account, replicas)?.limits.max_storage);
  return allowed.find((replicas) => replicas >= wanted) ?? allowed.at(-1) ?? wanted;
}

export function quotaOf(
  { storage, num_replicas: replicas }: Placement,
  account: AccountInfo | undefined,
): Quota {
  const tier = tierOf(account, replicas);
  const type = storage === 'memory' ? 'memory' : 'storage';
  // Before 2.10.8, which added `reserved_storage`, the replicas shared the limit of a tier too.
  const cost = account?.tiers && tier?.reserved_storage !== undefined ? 1 : replicas;
  const limit = tier?.limits[`max_${type}`] ?? -1;
  const limitBytes = limit < 0 ? Infinity : limit / cost;
  const streamBytes = Math.max(0, tier?.limits[`${type}_max_stream_bytes`] ?? 0) || Infinity;
  const sharedBytes = (account?.api?.level ?? 0) < LIMITS_EACH_STREAM_LEVEL ? streamBytes / cost : Infinity;
  const usedBytes = (tier?.[type] ?? 0) / replicas;
  const listedBytes = (account?.listed ?? [])
    .filter((other) => other.storage === storage && tierOf(account, other.num_replicas) === tier)
    .reduce((sum, other) => sum + Math.max(0, Number(other.max_bytes)) * other.num_replicas, 0);
  const reservedBytes = (tier?.[`reserved_${type}`] ?? listedBytes) / cost;
  const freeBytes = Math.min(limitBytes, sharedBytes) - usedBytes;
  return { limitBytes, usedBytes, reservedBytes, streamBytes, freeBytes, cost };
}

/** What the account's quota still allows this stream to store on disk; undefined without a quota. */
export function freeInAccount(config: Placement, account: AccountInfo | undefined): number | undefined {
  const { freeBytes, limitBytes } = quotaOf(config, account);
  return config.storage === 'file' && limitBytes > 0 && freeBytes < Infinity ? freeBytes : undefined;
}

/** The limit of watches on one stream, or -1. Depending on the server, they count in its tier or in R1. */
export function maxWatchesIn(account: AccountInfo | undefined, replicas: number): number {
  const limits = [replicas, 1]
    .map((count) => tierOf(account, count)?.limits.max_consumers ?? -1)
    .filter((max) => max > 0);
  return limits.length > 0 ? Math.min(...limits) : -1;
}
