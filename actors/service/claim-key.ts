// The claim of one address or port in the store: its key says what is claimed, its value by which Service.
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

/** Who has it. */
export interface Holder {
  readonly namespace: string;
  readonly service: string;
  readonly uid: string;
}

export interface ClaimSpec extends Holder {
  /** What is claimed: `10.96.0.10`, `30080`. */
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

/** A store that cannot say whether it wrote is asked no more than so often. */
const ATTEMPTS = 5;

/** One claim as it was written. */
export interface Taken {
  readonly kind: ClaimKind;
  readonly value: string;
  readonly revision: number;
  /** Nobody had it, nor did this Service. */
  readonly isNew: boolean;
}

/**
 * Takes it; resolves to undefined when another Service has it. Safe to repeat. What the Service has already is written
 * again, so that whoever is about to free it finds it changed.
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
    // Of an object of this name that is no more, or a creation that came to nothing: there is one of a name at a time.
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

/** Lets it go as it was at `decidedAt`, a revision of the bucket: not what somebody has taken since, be it itself. */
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

/** Nothing happens when it is not what it was at that revision. */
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
