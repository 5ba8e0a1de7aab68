// The user keys of credentials that do not expire, and so never make a server close a connection.
//
// The revocation of such a credential must be kept for ever. So pods take their keys from a pool, and each key has one
// entry in the stored list, which revokes all that was issued up to a time. That time only advances. The next pod gets
// a JWT with a later time, which the previous holder of the key never sees.
//
// These JWTs are dated decades back. So one entry for all keys revokes them, and no other credential of the accounts.
import { keyOf } from '../../../messaging/identity.ts';
import type { Bucket, Clock } from '../../../messaging/ports.ts';
import { type IssuedToPod, issuedTo, POD_CREDENTIALS } from '../../access/service-account/pod-identity.ts';
import { summarize } from '../../resources/index.ts';
import { type EntryOf, type RecordOf, updatePlainRecord, type View } from '../../runtime/index.ts';
import { NEVER } from './key-holder.ts';
import { type RevocationEntry, revocationsOf, revokedKey, withEntries } from './revocation.ts';

/** For each pool. This bounds the stored list and the accounts' JWTs. */
export const MAX_KEYS = 2_000;
/** The time in which every host has sent a revocation. One of 0.12 refuses the key altogether until then. */
const REST_MS = 60_000;
/** The view has a new record by then. */
const CLAIM_MS = 5_000;
const BACKDATED_S = 1_000_000_000;
/** In a revocation, NATS takes this for every user of the account. */
const ALL_KEYS = '*';

/** An exempt pod reads its key, so no isolated pod gets that one later. */
export type Pool = 'isolated' | 'exempt';

export interface LastingKey {
  readonly name: string;
  /** Backdated epoch seconds. All JWTs of a record have this time, so a revocation also covers later ones. */
  readonly issuedAt: number;
}

const POOLED = /^((isolated|exempt)-\d+|\*)$/;
const backdated = (ms: number) => Math.floor(ms / 1_000) - BACKDATED_S;
const entriesIn = summarize(({ record }: EntryOf<'revocations'>) => {
  const entries = revocationsOf(record).filter(({ name, until }) => until === NEVER && POOLED.test(name));
  return new Map(entries.map((entry) => [entry.name, entry]));
});

/** Returns the list with all such credentials revoked, also those of which no record is left. */
export function withLastingRevoked(
  list: RecordOf<'revocations'> | undefined,
  now: number,
): RecordOf<'revocations'> {
  const all = { role: 'user', name: ALL_KEYS, publicKey: ALL_KEYS, until: NEVER, isInCluster: true };
  return withEntries(list, [{ ...all, upTo: backdated(now) }], now);
}

export class LastingKeys {
  private readonly view: View;
  private readonly bucket: Bucket;
  private readonly clock: Clock;
  /** When this host last chose each key, on the monotonic clock. */
  private readonly claimedAt = new Map<string, number>();

  constructor({ view, bucket, clock }: { view: View; bucket: Bucket; clock: Clock }) {
    this.view = view;
    this.bucket = bucket;
    this.clock = clock;
  }

  /** The key that the pod has for this grant, or else a free one. Undefined if the pool has none. */
  keyFor(uid: string, grant: string, pool: Pool): LastingKey | undefined {
    const own = issuedTo(this.view, uid).find(
      (one) => one.grant === grant && one.lasting?.name.startsWith(pool) && !this.isRevoked(one),
    );
    return own?.lasting ?? this.claim(pool);
  }

  /** By the name of the key. */
  revoked(): ReadonlyMap<string, RevocationEntry> {
    const list = this.view.get(keyOf(revokedKey));
    return list ? entriesIn(list) : new Map();
  }

  isRevoked({ lasting }: IssuedToPod): boolean {
    return lasting !== undefined && lasting.issuedAt <= this.revokedUpTo(lasting.name);
  }

  /** Resolves when the view has the revocations of those credentials that do not expire. */
  async revoke(issued: readonly IssuedToPod[]): Promise<void> {
    const due = issued.filter((one) => one.lasting && !this.isRevoked(one));
    if (due.length === 0) return;
    const now = this.clock.now();
    await updatePlainRecord(this.bucket, revokedKey, (before) => {
      const stored = new Map(revocationsOf(before).map(({ publicKey, upTo }) => [publicKey, upTo]));
      // Another host may have been first, and the key may be another pod's by now.
      const missing = due.filter(
        ({ publicKey, lasting }) => lasting!.issuedAt > (stored.get(publicKey) ?? -1),
      );
      const entries = missing.map(({ publicKey, lasting, credential }) => ({
        role: 'user',
        name: lasting!.name,
        publicKey,
        upTo: Math.max(backdated(now), lasting!.issuedAt),
        until: NEVER,
        ...(credential && { isInCluster: true }),
      }));
      return withEntries(before, entries, now);
    });
    await this.view.reach(await this.bucket.lastRevision());
  }

  private revokedUpTo(name: string): number {
    return Math.max(...[name, ALL_KEYS].map((one) => this.revoked().get(one)?.upTo ?? -1));
  }

  private claim(pool: Pool): LastingKey | undefined {
    const [revoked, now, monotonic] = [this.revoked(), this.clock.now(), this.clock.monotonic()];
    for (let number = 0; number < MAX_KEYS; number += 1) {
      const name = `${pool}-${number}`;
      const isTaken =
        monotonic < (this.claimedAt.get(name) ?? -Infinity) + CLAIM_MS ||
        backdated(now - REST_MS) < (revoked.get(name)?.upTo ?? -1) ||
        this.view.get(keyOf({ plural: POD_CREDENTIALS, namespace: '', name }));
      if (isTaken) continue;
      this.claimedAt.set(name, monotonic);
      return { name, issuedAt: Math.max(backdated(now), this.revokedUpTo(name) + 1) };
    }
    return undefined;
  }
}
