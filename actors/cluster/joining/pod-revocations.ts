// Revokes the NATS credentials of pods, and tells nodes when their pods need new ones. It runs on every signing host.
//
// A key is valid while its pod runs and the account allows all that the key does. The revocation list is therefore a
// function of the view, and a host that was down computes the same list. Only the few seconds in which a running pod
// moves to a key with less access are in a host's memory.
import { encode } from '../../../messaging/envelope.ts';
import { keyOf } from '../../../messaging/identity.ts';
import type { Bucket, Bus, Clock, Timer, Trace } from '../../../messaging/ports.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import { declaredActorGrant } from '../../../schemas/access/actor-grant.ts';
import {
  declaredGrant,
  hashedParts,
  ISOLATED_ANNOTATION,
  isExempt,
} from '../../../schemas/access/nats-grant.ts';
import { hasCode } from '../../../schemas/errors.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import type { PodCredentialRequest } from '../../../schemas/protocols/nats-identity.ts';
import {
  accountOfPod,
  coversAccess,
  type IssuedToPod,
  issuedIn,
  POD_CREDENTIALS,
  podAccess,
} from '../../access/service-account/pod-identity.ts';
import { summarize } from '../../resources/index.ts';
import type { View } from '../../runtime/index.ts';
import type { LastingKeys } from './lasting-keys.ts';
import { REVOKE_AFTER_MS } from './reconnect-turns.ts';
import { revokedKey } from './revocation.ts';

/** Changes within this time share one update. */
const BATCH_MS = 1_000;
/** While records exist, lost notifications and failed updates are repeated this often. */
const REPEAT_MS = 15_000;
/** The account's JWT must fit in one message. Beyond this, the credentials that expire first are left to expire. */
const MAX_REVOCATIONS = 5_000;
/** The servers' clocks may be behind this host's. */
const KEEP_EXPIRED_MS = 60_000;
/** After an outage of the hosts, every node that runs has asked again within this time. */
const LATE_RENEWAL_MS = 45_000;

export interface Revoker {
  /** Changes when the signing key does. */
  id(): string;
  /** Sends {@link PodRevocations.list} to the servers. Absent if this host cannot change the account. */
  publishRevocations?(isClusterChanged: boolean): Promise<unknown>;
}

export interface PodRevocationOptions {
  readonly cluster: string;
  readonly bus: Bus;
  readonly bucket: Bucket;
  readonly view: View;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly signer: Revoker;
}

export class PodRevocations {
  private readonly options: PodRevocationOptions;
  private readonly keys: LastingKeys;
  private readonly unwatch: () => void;
  private timer: (Timer & { readonly isSoon: boolean }) | undefined;
  private updating = Promise.resolve();
  /** The revocations that this host has sent to the servers. */
  private published = { all: '{}', inCluster: '{}' };
  /** When each key that is no longer valid joins the list, on the monotonic clock. */
  private revokeAt: ReadonlyMap<string, number>;
  private isStopped = false;

  constructor(options: PodRevocationOptions, keys: LastingKeys) {
    this.options = options;
    this.keys = keys;
    this.revokeAt = new Map(this.invalid().map(({ publicKey }) => [publicKey, -Infinity]));
    const plurals = ['pods', 'serviceaccounts', POD_CREDENTIALS, revokedKey.plural];
    this.unwatch = options.view.onChange(() => this.updateSoon(), plurals);
    this.updateSoon();
  }

  stop(): void {
    this.isStopped = true;
    this.timer?.cancel();
    this.unwatch();
  }

  /** The keys that are no longer valid, each with the time in epoch seconds up to which it can have been issued. */
  list(account?: 'Cluster'): Record<string, number> {
    const expiring = this.due()
      .filter(({ credential, lasting }) => !lasting && (!account || credential))
      .sort((left, right) => right.expiresAt - left.expiresAt)
      .slice(0, MAX_REVOCATIONS);
    const lasting = [...this.keys.revoked().values()].filter(({ isInCluster }) => !account || isInCluster);
    return Object.fromEntries([
      ...expiring.map((one) => [one.publicKey, Math.ceil(one.expiresAt / 1_000)]),
      ...lasting.map((one) => [one.publicKey, one.upTo]),
    ]);
  }

  updateSoon(): void {
    if (this.timer?.isSoon || !this.hasWork()) return;
    this.schedule(BATCH_MS);
  }

  private issued(): IssuedToPod[] {
    return [...this.options.view.all(POD_CREDENTIALS)].map(issuedIn);
  }

  /** By the UID of its pod, the credential that was issued last. */
  private newest(): Map<string, IssuedToPod> {
    const entries = [...this.options.view.all(POD_CREDENTIALS)].sort(
      (left, right) => left.revision - right.revision,
    );
    return new Map(entries.map(issuedIn).map((one) => [one.pod.uid, one]));
  }

  private invalid(): IssuedToPod[] {
    const { view, cluster } = this.options;
    const newest = this.newest();
    return this.issued().filter(({ pod, grant, reconnects }) => {
      const current = currentGrant(this.options.view, pod);
      if (grant === current) return false;
      // If the node does not close the pod's connections, only a revocation moves them to the new key.
      if (!current || !reconnects || !newest.get(pod.uid)!.reconnects) return true;
      const account = accountOfPod(view, pod)!.record.object;
      return !coversAccess(podAccess(account, cluster, pod.uid), reconnects.access);
    });
  }

  /** Whether a credential that does not expire has outlived its last renewal, as on a node that is lost or revoked. */
  private hasLapsed({ lasting }: IssuedToPod): boolean {
    return lasting !== undefined && lasting.renewBy <= this.options.clock.now();
  }

  /** The keys that must be revoked now. */
  private due(): IssuedToPod[] {
    const now = this.options.clock.monotonic();
    return [...new Set([...this.invalid(), ...this.issued().filter((one) => this.hasLapsed(one))])].filter(
      ({ pod, publicKey }) =>
        !currentGrant(this.options.view, pod) || (this.revokeAt.get(publicKey) ?? Infinity) <= now,
    );
  }

  /** Gives running pods the time to move off the keys that have become invalid. True while some have time left. */
  private scheduleRevocations(): boolean {
    const now = this.options.clock.monotonic();
    const after = (delayMs: number, { publicKey }: IssuedToPod) =>
      [publicKey, Math.min(this.revokeAt.get(publicKey) ?? Infinity, now + delayMs)] as const;
    const lapsed = this.issued().filter((one) => this.hasLapsed(one));
    this.revokeAt = new Map([
      ...lapsed.map((one) => after(LATE_RENEWAL_MS, one)),
      ...this.invalid().map((one) =>
        after(
          currentGrant(this.options.view, one.pod) ? (one.reconnects ? REVOKE_AFTER_MS : BATCH_MS) : 0,
          one,
        ),
      ),
    ]);
    return [...this.revokeAt.values()].some((at) => at > now);
  }

  private hasWork(): boolean {
    return this.options.view.count(POD_CREDENTIALS) > 0 || this.keys.revoked().size > 0;
  }

  private schedule(delayMs: number): void {
    this.timer?.cancel();
    if (this.isStopped) return;
    const timer = this.options.clock.after(delayMs, () => {
      this.timer = undefined;
      this.updating = this.updating.then(() => this.update());
    });
    this.timer = { cancel: () => timer.cancel(), isSoon: delayMs === BATCH_MS };
  }

  private async update(): Promise<void> {
    const { signer, trace } = this.options;
    try {
      this.notifyNodes();
      if (this.scheduleRevocations()) this.updateSoon();
      await this.keys.revoke(this.due());
      const [all, inCluster] = [JSON.stringify(this.list()), JSON.stringify(this.list('Cluster'))];
      const isClusterChanged = inCluster !== this.published.inCluster;
      if (all !== this.published.all || isClusterChanged) await signer.publishRevocations?.(isClusterChanged);
      this.published = { all, inCluster };
      await this.deleteEnded();
    } catch (error) {
      trace.log('warn', 'cannot revoke the NATS credentials of pods', { error: String(error) });
    }
    if (!this.timer && this.hasWork()) this.schedule(REPEAT_MS);
  }

  /** Notifies the nodes of pods whose last credential is revoked, or has another grant, signing key or exemption. */
  private notifyNodes(): void {
    const { bus, cluster, signer, view } = this.options;
    const signerId = signer.id();
    for (const issued of this.newest().values()) {
      const { pod, grant, signer: signedBy, isExempt: wasExempt = false } = issued;
      const current = currentGrant(this.options.view, pod);
      if (!current) continue;
      const { annotations } = accountOfPod(view, pod)!.record.object.metadata;
      const isSame = grant === current && signedBy === signerId && wasExempt === isExempt(annotations);
      if (isSame && !this.keys.isRevoked(issued)) continue;
      const node = podOf(view, pod)!.spec!.nodeName!;
      bus.publish(subjectsOf(cluster).podCredentialChanged(node, pod.uid), encode({}));
    }
  }

  private async deleteEnded(): Promise<void> {
    const { view, bucket, clock } = this.options;
    const newest = this.newest();
    // Only its record makes hosts notify a node that has missed a change.
    const isAwaited = (one: IssuedToPod) =>
      currentGrant(this.options.view, one.pod) &&
      newest.get(one.pod.uid)!.publicKey === one.publicKey &&
      !this.hasLapsed(one);
    for (const entry of [...view.all(POD_CREDENTIALS)]) {
      const issued = issuedIn(entry);
      const isExpired = issued.expiresAt + KEEP_EXPIRED_MS <= clock.now();
      if (!isExpired && (!this.keys.isRevoked(issued) || isAwaited(issued))) continue;
      await bucket.delete(entry.key, entry.revision).catch((error) => {
        if (!hasCode(error, 'STALE_REVISION')) throw error;
      });
    }
  }
}

export function podOf(view: View, { namespace, name, uid }: PodCredentialRequest): Pod | undefined {
  const pod = view.get(keyOf({ plural: 'pods', namespace, name }))?.record.object;
  return pod?.metadata.uid === uid ? pod : undefined;
}

/** The hash of the grant that the pod has now. */
export function currentGrant(view: View, ref: PodCredentialRequest): string | undefined {
  const account = accountOfPod(view, ref);
  return account && grantHashOf(account);
}

/** Covers what the NATS servers enforce. Hosts check the other kinds, so a change of those needs no new key. */
const grantHashOf = summarize(({ record: { object: account } }): string | undefined => {
  const [grant, actors] = [declaredGrant(account), declaredActorGrant(account.metadata.annotations)];
  if (!grant && !actors) return undefined;
  // The stored records have hashes with this field.
  const isIsolated = account.metadata.annotations?.[ISOLATED_ANNOTATION] === 'true' || undefined;
  return sha256(JSON.stringify({ ...hashedParts(grant), kinds: actors?.kinds, isIsolated })).slice(0, 32);
});
