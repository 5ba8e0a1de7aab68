// Allocation records of IPs and node ports in the store. The key identifies the IP or port, and the value names the
// Service that holds it.

import { type ActorId, keyOf, type ObjectKey } from '../../messaging/identity.ts';
import type { Bucket } from '../../messaging/ports.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { plainRecord, type RecordOf, readPlainRecord, writePlainRecord } from '../runtime/index.ts';

export const ALLOCATION_PLURALS = {
  address: 'serviceaddresses',
  port: 'nodeports',
  balancer: 'loadbalanceraddresses',
} as const;
export type AllocationKind = keyof typeof ALLOCATION_PLURALS;
export type AllocationPlural = (typeof ALLOCATION_PLURALS)[AllocationKind];
const KINDS = { address: 'ServiceAddress', port: 'NodePort', balancer: 'LoadBalancerAddress' } as const;

/** The Service that holds an allocation. */
export type AllocationHolder = {
  readonly namespace: string;
  readonly service: string;
  readonly uid: string;
};

export type AllocationSpec = AllocationHolder & {
  /** The allocated IP or port, such as `10.96.0.10` or `30080`. */
  readonly value: string;
};

declare module '../../schemas/kind-types.ts' {
  interface PlainKinds {
    serviceaddresses: KubeObject<AllocationSpec>;
    nodeports: KubeObject<AllocationSpec>;
    loadbalanceraddresses: KubeObject<AllocationSpec>;
  }
}

function allocationId(kind: AllocationKind, value: string): ActorId<AllocationPlural> {
  return { plural: ALLOCATION_PLURALS[kind], namespace: '', name: value.replace(/[.:]/g, '-') };
}

export function allocationKey(kind: AllocationKind, value: string): ObjectKey<AllocationPlural> {
  return keyOf(allocationId(kind, value));
}

export function isSameService(left: AllocationHolder, right: AllocationHolder): boolean {
  return left.namespace === right.namespace && left.service === right.service;
}

/** Limit on write attempts after a conflict or an unknown outcome. */
const MAX_ATTEMPTS = 5;

/** The result of a successful allocation. */
export interface WrittenAllocation {
  readonly kind: AllocationKind;
  readonly value: string;
  readonly revision: number;
  /** True when no record existed before, not even one of this Service. */
  readonly isNew: boolean;
}

/**
 * Allocates the value. Resolves to undefined when another Service holds it. Idempotent. An allocation that the Service
 * already holds is rewritten, so that a concurrent release fails its revision check.
 */
export async function tryAllocate(
  bucket: Bucket,
  kind: AllocationKind,
  value: string,
  holder: AllocationHolder,
): Promise<WrittenAllocation | undefined> {
  const id = allocationId(kind, value);
  const record = plainRecord({
    apiVersion: 'troupe.dev/v1',
    kind: KINDS[kind],
    metadata: { name: id.name },
    spec: { value, ...holder },
  });
  let expectedRevision = 0;
  // Not retry(): the first attempt does not read, and an error of a later read must not be retried.
  for (let attempt = 1; ; attempt += 1) {
    try {
      const revision = await writePlainRecord(bucket, id, record, expectedRevision);
      return { kind, value, revision, isNew: expectedRevision === 0 };
    } catch (error) {
      if (!hasCode(error, 'STALE_REVISION', 'UNSURE') || attempt >= MAX_ATTEMPTS) throw error;
    }
    const stored = await readPlainRecord(bucket, id);
    // A record with this Service's name is reusable. Names are unique, so it is left over from a deleted Service or a
    // failed create.
    if (stored && !isSameService(allocationSpecOf(stored.record), holder)) return undefined;
    expectedRevision = stored?.revision ?? 0;
  }
}

/** Whether {@link tryAllocate} would succeed now. */
export async function isAvailable(
  bucket: Bucket,
  kind: AllocationKind,
  value: string,
  holder: AllocationHolder,
): Promise<boolean> {
  const stored = await readPlainRecord(bucket, allocationId(kind, value));
  return !stored || isSameService(allocationSpecOf(stored.record), holder);
}

/** Releases the allocation unless it was written after bucket revision `decidedAt`, even by the same Service. */
export async function releaseAllocation(
  bucket: Bucket,
  { kind, value }: Pick<WrittenAllocation, 'kind' | 'value'>,
  holder: AllocationHolder,
  decidedAt: number,
): Promise<void> {
  const stored = await readPlainRecord(bucket, allocationId(kind, value));
  if (!stored || stored.revision > decidedAt) return;
  const current = allocationSpecOf(stored.record);
  if (current.uid === holder.uid && isSameService(current, holder))
    await deleteAllocation(bucket, allocationKey(kind, value), stored.revision);
}

/** Deletes an allocation record. Does nothing if it has changed since that revision. */
export async function deleteAllocation(bucket: Bucket, key: string, revision: number): Promise<void> {
  try {
    await bucket.delete(key, revision);
  } catch (error) {
    if (!hasCode(error, 'STALE_REVISION')) throw error;
  }
}

export function allocationSpecOf({ object }: RecordOf<AllocationPlural>): AllocationSpec {
  return object.spec!;
}
