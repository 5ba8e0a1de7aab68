// The desired owner of each shard. All hosts with the same membership compute the same owners. Pure.
import { hashOf } from '../../../messaging/identity.ts';

/** Rendezvous hashing. A change of membership moves only the shards of the hosts that join or leave. */
export function preferredHost(shard: number, hostNames: readonly string[]): string | undefined {
  let best: string | undefined;
  let bestScore = -1;
  for (const host of hostNames) {
    const score = scoreOf(shard, host);
    if (score > bestScore || (score === bestScore && host < best!)) [best, bestScore] = [host, score];
  }
  return best;
}

/**
 * Rendezvous hashing with a limit on each host's share, for hosts whose CPU limits their actors. The highest scores
 * choose first, so a change of membership moves only a few shards between the hosts that stay.
 */
export function evenOwners(shards: number, hostNames: readonly string[]): (string | undefined)[] {
  const owners = new Array<string | undefined>(shards).fill(undefined);
  const choices = hostNames
    .toSorted()
    .flatMap((host) => owners.map((_, shard) => ({ host, shard, score: scoreOf(shard, host) })));
  const maxShare = Math.ceil(shards / hostNames.length);
  const shares = new Map<string, number>();
  for (const { host, shard } of choices.sort((left, right) => right.score - left.score)) {
    const share = shares.get(host) ?? 0;
    if (owners[shard] !== undefined || share === maxShare) continue;
    owners[shard] = host;
    shares.set(host, share + 1);
  }
  return owners;
}

/** A hash whose entropy is spread over all its bits. */
function scoreOf(shard: number, host: string): number {
  const hash = hashOf(`${host}/${shard}`);
  const first = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35);
  return (second ^ (second >>> 16)) >>> 0;
}
