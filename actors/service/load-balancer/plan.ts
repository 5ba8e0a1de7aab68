// Decides whether a Service keeps its external IP, allocates one or gets none, and which node announces it. Pure.
import { hashOf } from '../../../messaging/identity.ts';
import type { Service } from '../../../schemas/service/kind.ts';
import { offersFor, type Pool } from '../ranges.ts';
import type { Balanced } from './balanced.ts';

export type AddressPlan =
  /** `problem` is a pool configuration error that prevents validating the IP. */
  | { readonly keep: string; readonly problem?: string }
  /** The IPs to try to allocate, in order of preference. */
  | { readonly claim: readonly string[] }
  | { readonly problem: string };

/** IPs tried in one attempt. An IP that the view shows as free is rarely taken. */
const MOST_TRIED = 16;

export interface PoolNow {
  /** Undefined when the pool is not configured or is invalid. */
  readonly pool: Pool | undefined;
  /** Why `pool` is undefined. */
  readonly problem: string;
}

/** `isFree` returns true if the view shows no other Service holding the IP. */
export function planAddress(
  { metadata, spec }: Service,
  had: string | undefined,
  { pool, problem }: PoolNow,
  isFree: (address: string) => boolean,
): AddressPlan {
  // A typo in the pool, or recreating its ConfigMap, must not take an IP away from a Service.
  if (!pool) return had === undefined ? { problem } : { keep: had, problem };
  const wished = spec?.loadBalancerIP || undefined;
  if (wished !== undefined && pool.indexOf(wished) === undefined) {
    return { problem: `requested address ${wished} is not in the pool ${pool.text}` };
  }
  const mayKeep = had !== undefined && pool.indexOf(had) !== undefined && (wished ?? had) === had;
  if (mayKeep) return { keep: had };
  if (wished !== undefined) {
    return isFree(wished)
      ? { claim: [wished] }
      : { problem: `requested address ${wished} is already allocated` };
  }
  const claim: string[] = [];
  for (const address of offersFor(`${metadata.namespace}/${metadata.name}`, pool)) {
    if (isFree(address)) claim.push(address);
    if (claim.length >= MOST_TRIED) break;
  }
  return claim.length > 0 ? { claim } : { problem: `address pool ${pool.text} is exhausted` };
}

/**
 * Keeps the current announcer while it is eligible. Otherwise picks a node by hashing the names, so that every host
 * makes the same choice and Services spread over the nodes.
 */
export function announcerFor(
  service: string,
  { node: now }: Balanced,
  nodes: ReadonlySet<string>,
): string | undefined {
  if (now !== undefined && nodes.has(now)) return now;
  let best: { node: string; weight: number } | undefined;
  for (const node of [...nodes].sort()) {
    const weight = hashOf(`${service}/${node}`);
    if (!best || weight > best.weight) best = { node, weight };
  }
  return best?.node;
}
