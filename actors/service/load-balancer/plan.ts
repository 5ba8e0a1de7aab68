// What is to become of a Service's address outside: kept, claimed, or not to be had; and which node is to answer for
// it. Pure.
import { hashOf } from '../../../messaging/identity.ts';
import type { Service } from '../../../schemas/service/kind.ts';
import { offersFor, type Pool } from '../ranges.ts';
import type { Balanced } from './balanced.ts';

export type AddressPlan =
  /** `problem`: what keeps it from being looked at again. */
  | { readonly keep: string; readonly problem?: string }
  /** Those to be tried, the best first. */
  | { readonly claim: readonly string[] }
  | { readonly problem: string };

/** Tried in one go; what the view shows as free hardly ever is not. */
const MOST_TRIED = 16;

export interface PoolNow {
  /** Undefined when none is configured, or what is configured is none. */
  readonly pool: Pool | undefined;
  /** Why there is none. */
  readonly problem: string;
}

/** `isFree`: nobody else has it, as far as is known. */
export function planAddress(
  { metadata, spec }: Service,
  had: string | undefined,
  { pool, problem }: PoolNow,
  isFree: (address: string) => boolean,
): AddressPlan {
  // A slip of the pen in the pool, or its being made anew, takes no address from anybody.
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
 * The one that answers stays while it can. Otherwise the choice depends on the names alone, so that every host would
 * make the same, and Services are spread over the nodes.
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
