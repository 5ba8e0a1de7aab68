// Allocation records of IPs and node ports in the store. The key identifies the IP or port, and the value names the
// Service that holds it.
import { type ActorId, keyOf } from '../../messaging/identity.ts';
import type { Bucket } from '../../messaging/ports.ts';
import { hasCode } from '../../schemas/errors.ts';
import { keptRecord, readKept, writeKept } from '../kernel/store/kept.ts';
import type { ActorRecord } from '../kernel/store/record.ts';

export const CLAIM_PLURALS = {
  address: 'serviceaddresses',
  port: 'nodeports',
  balancer: 'loadbalanceraddresses',
} as const;
export type ClaimKind = keyof typeof CLAIM_PLURALS;
const KINDS = { address: 'ServiceAddress', port: 'NodePort', balancer: 'LoadBalancerAddress' } as const;

/** The Service that holds an allocation. */
export interface Holder {
  readonly namespace: string;
  readonly service: string;
  readonly uid: string;
}

export interface ClaimSpec extends Holder {
  /** The allocated IP or port, such as `10.96.0.10` or `30080`. */
  readonly value: string;
}

function claimId(kind: ClaimKind, value: string): ActorId {
  return { plural: CLAIM_PLURALS[kind], namespace: '', name: value.replace(/[.:]/g, '-') };
}

export function claimKey(kind: ClaimKind, value: string): string {
  return keyOf(claimId(kind, value));
}

export function isSameService(left: Holder, right: Holder): boolean {
  return left.namespace === right.namespace && left.service === right.service;
}

/** Limit on write attempts after a conflict or an unknown outcome. */
const ATTEMPTS = 5;

/** The result of a successful allocation. */
export interface Taken {
  readonly kind: ClaimKind;
  readonly value: string;
  readonly revision: number;
  /** True when no record existed before, not even one of this Service. */
  readonly isNew: boolean;
}

/**
 * Allocates the value. Resolves to undefined when another Service holds it. Idempotent. An allocation that the Service
 * already holds is rewritten, so that a concurrent release fails its revision check.
 */
export async function take(
  bucket: Bucket,
  kind: ClaimKind,
  value: string,
  holder: Holder,
): Promise<Taken | undefined> {
  const id = claimId(kind, value);
  const record = keptRecord({
    apiVersion: 'troupe.dev/v1',
    kind: KINDS[kind],
    metadata: { name: id.name },
    spec: { value, ...holder },
  });
  let former = 0;
  for (let attempt = 1; ; attempt += 1) {
    try {
      const revision = await writeKept(bucket, id, record, former);
      return { kind, value, revision, isNew: former === 0 };
    } catch (error) {
      if (!hasCode(error, 'STALE_REVISION', 'UNSURE') || attempt >= ATTEMPTS) throw error;
    }
    const kept = await readKept(bucket, id);
    // A record with this Service's name is reusable. Names are unique, so it is left over from a deleted Service or a
    // failed create.
    if (kept && !isSameService(claimIn(kept.record), holder)) return undefined;
    former = kept?.revision ?? 0;
  }
}

/** Whether {@link take} would succeed now. */
export async function isAvailable(
  bucket: Bucket,
  kind: ClaimKind,
  value: string,
  holder: Holder,
): Promise<boolean> {
  const kept = await readKept(bucket, claimId(kind, value));
  return !kept || isSameService(claimIn(kept.record), holder);
}

/** Releases the allocation unless it was written after bucket revision `decidedAt`, even by the same Service. */
export async function letGo(
  bucket: Bucket,
  { kind, value }: Pick<Taken, 'kind' | 'value'>,
  holder: Holder,
  decidedAt: number,
): Promise<void> {
  const kept = await readKept(bucket, claimId(kind, value));
  if (!kept || kept.revision > decidedAt) return;
  const now = claimIn(kept.record);
  if (now.uid === holder.uid && isSameService(now, holder))
    await free(bucket, claimKey(kind, value), kept.revision);
}

/** Deletes an allocation record. Does nothing if it has changed since that revision. */
export async function free(bucket: Bucket, key: string, revision: number): Promise<void> {
  try {
    await bucket.delete(key, revision);
  } catch (error) {
    if (!hasCode(error, 'STALE_REVISION')) throw error;
  }
}

export function claimIn({ object }: ActorRecord): ClaimSpec {
  return object.spec as unknown as ClaimSpec;
}
