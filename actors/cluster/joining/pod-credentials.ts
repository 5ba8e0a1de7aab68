// Issues the NATS credentials of pods to their nodes, and revokes them. It runs on every signing host.
//
// A pod has one user key for each grant that its ServiceAccount has declared, and one record for each key, which is
// stored before the credential leaves the host. A key is valid while its pod runs and the account allows all that the
// key does. The revocation list is therefore a function of the view, and a host that was down computes the same list.
// Only the few seconds in which a running pod moves to a key with less access are in a host's memory.
//
// Where hosts can revoke, a credential does not expire, and a renewal extends only its record (see lasting-keys.ts).
import { applicationInbox } from '../../../messaging/application-account.ts';
import { decode, encode } from '../../../messaging/envelope.ts';
import { fromToken, keyOf } from '../../../messaging/identity.ts';
import type { Permissions } from '../../../messaging/permissions.ts';
import type { Bucket, Bus, Clock, Message, Timer, Trace } from '../../../messaging/ports.ts';
import { updateWithRetry } from '../../../messaging/retry.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import { userInbox } from '../../../messaging/user-subjects.ts';
import { declaredActorGrant } from '../../../schemas/access/actor-grant.ts';
import {
  declaredGrant,
  declaredLifetimeMs,
  hashedParts,
  ISOLATED_ANNOTATION,
  isExempt,
  LIFETIME_ANNOTATION,
} from '../../../schemas/access/nats-grant.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { decodeOrThrow } from '../../../schemas/or-throw.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import {
  type NodeSupport,
  type PodCredential,
  type PodCredentialReply,
  PodCredentialRequest,
} from '../../../schemas/protocols/nats-identity.ts';
import {
  accountOfPod,
  actorPermissions,
  coversAccess,
  type IssuedToPod,
  identityProblem,
  issuedIn,
  POD_CREDENTIALS,
  podAccess,
  podInbox,
  podPermissions,
} from '../../access/service-account/pod-identity.ts';
import type { ServiceGrant } from '../../access/service-grant.ts';
import { serviceGrantOf } from '../../access/service-grant.ts';
import { summarize } from '../../resources/index.ts';
import { plainRecord, type View, writePlainRecord } from '../../runtime/index.ts';
import { CredentialQueue } from './credential-queue.ts';
import { NEVER } from './key-holder.ts';
import { LastingKeys } from './lasting-keys.ts';
import { REVOKE_AFTER_MS, reconnectTurn } from './reconnect-turns.ts';
import { Replicas } from './replicas.ts';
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
/** Hosts can choose the same key for different pods. */
const CONFLICTS = { maxAttempts: 20, conflicts: ['STALE_REVISION'] } as const;

interface PodUser {
  readonly keyName: string;
  readonly name: string;
  readonly permissions: Permissions;
  readonly expiresAt?: number;
  /** Epoch seconds. */
  readonly issuedAt?: number;
}

/** The holder of the application account's signing key. */
export interface PodSigner {
  /** Changes when the signing key does. */
  id(): string;
  /** The same `keyName` gives the same user key. */
  sign(user: PodUser): Promise<{ publicKey: string; creds: string }>;
  seedOf?(keyName: string): string;
  /** Signs the same key as a user of the cluster's account. Absent if this host has no key of that account. */
  readonly signInCluster?: PodSigner['sign'];
  connection(): Pick<PodCredential, 'servers' | 'ca' | 'tlsFirst'>;
  /** The addresses that the servers announce to their clients. */
  readonly advertised?: () => readonly string[];
  /** Sends {@link PodCredentials.revocations} to the servers. Absent if this host cannot change the account. */
  publishRevocations?(isClusterChanged: boolean): Promise<unknown>;
}

export interface PodCredentialOptions {
  readonly cluster: string;
  readonly bus: Bus;
  readonly bucket: Bucket;
  readonly view: View;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly signer: PodSigner;
}

export class PodCredentials {
  private readonly options: PodCredentialOptions;
  private readonly stops: (() => void)[];
  private readonly replicas: Replicas;
  private readonly keys: LastingKeys;
  private timer: (Timer & { readonly isSoon: boolean }) | undefined;
  private updating = Promise.resolve();
  /** The revocations that this host has sent to the servers. */
  private published = { all: '{}', inCluster: '{}' };
  /** When each key that is no longer valid joins the list, on the monotonic clock. */
  private revokeAt: ReadonlyMap<string, number>;
  private isStopped = false;

  constructor(options: PodCredentialOptions) {
    const { bus, view, cluster } = options;
    this.options = options;
    this.replicas = new Replicas(view, options.clock);
    this.keys = new LastingKeys(options);
    this.revokeAt = new Map(this.invalid().map(({ publicKey }) => [publicKey, -Infinity]));
    const queue = new CredentialQueue((message) => updateWithRetry(CONFLICTS, () => this.issue(message)));
    const serve = (message: Message) => queue.add(message);
    const requests = bus.subscribe(subjectsOf(cluster).podCredentials, serve, { queue: 'q' });
    const plurals = ['pods', 'serviceaccounts', POD_CREDENTIALS, revokedKey.plural];
    const unwatch = view.onChange(() => this.updateSoon(), plurals);
    this.stops = [() => requests.unsubscribe(), unwatch];
    this.updateSoon();
  }

  stop(): void {
    this.isStopped = true;
    this.timer?.cancel();
    for (const stop of this.stops) stop();
  }

  /** The keys that are no longer valid, each with the time in epoch seconds up to which it can have been issued. */
  revocations(account?: 'Cluster'): Record<string, number> {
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

  private async issue({ subject, data }: Message): Promise<PodCredentialReply> {
    const { view, bucket, clock, signer, cluster } = this.options;
    const { namespace, name, uid } = decodeOrThrow(
      PodCredentialRequest,
      decode(data),
      'a credential request',
    );
    const ref = { namespace, name, uid };
    // NATS permissions let a node publish under its own name only.
    const node = fromToken(subject.split('.').at(-2)!);
    await view.reach(await bucket.lastRevision());
    const pod = this.podOf(ref);
    if (pod?.spec?.nodeName !== node)
      throw new TroupeError('FORBIDDEN', `pod "${name}" is not bound to node "${node}"`);
    const account = accountOfPod(view, ref)?.record.object;
    const grant = this.currentGrant(ref);
    if (!account || !grant) return {};
    // An earlier release stored annotations without checking them.
    const problem = identityProblem(account, cluster);
    if (problem)
      throw new TroupeError('INVALID', `ServiceAccount "${account.metadata.name}" is invalid: ${problem}`);
    const { keepsSubstitute, isDirect, canReconnect, replaces } = decode(data) as NodeSupport;
    const { annotations = {} } = account.metadata;
    const exempt = isExempt(annotations);
    // A running pod keeps its way to connect.
    const usesProxy = !isDirect && (replaces !== undefined || !exempt);
    const lifetimeMs = declaredLifetimeMs(annotations);
    const validUntil = clock.now() + lifetimeMs;
    // A pod that has the credential itself can leak it, and its account's own lifetime is the limit for that.
    const mayLast =
      keepsSubstitute && signer.publishRevocations && (usesProxy || !annotations[LIFETIME_ANNOTATION]);
    const key = mayLast ? this.keys.keyFor(uid, grant, usesProxy ? 'isolated' : 'exempt') : undefined;
    const ownKey = `${uid}-${grant}`;
    const id = { plural: POD_CREDENTIALS, namespace: '', name: key?.name ?? ownKey } as const;
    const before = view.get(keyOf(id));
    const times = key ? { issuedAt: key.issuedAt } : { expiresAt: validUntil };
    const user = { keyName: id.name, name: `pod/${namespace}/${name}`.slice(0, 100), ...times };
    // This lets the pod reply to a private inbox. Only the proxy keeps it from replying anywhere else.
    const permissions = { ...podPermissions(account, cluster, uid), mayRespond: usesProxy };
    const { publicKey, creds } = await signer.sign({ ...user, permissions });
    const service = serviceGrantOf(account);
    const credential = service && sha256(uid).slice(0, 12);
    const actors = service && (await this.signForActors(user, service, credential!));
    const version = `${grant}.${signer.id()}${key ? `.${permissionsHashOf(account, cluster)}` : ''}`;
    const turn = canReconnect && replaces ? this.turnOf(uid, account, version, replaces) : undefined;
    const reconnects = {
      serviceAccount: account.metadata.name!,
      access: podAccess(account, cluster, uid),
      at: turn?.at,
    };
    const spec = {
      pod: ref,
      publicKey,
      grant,
      signer: signer.id(),
      credential,
      expiresAt: key ? NEVER : Math.max(validUntil, before?.record.object.spec?.expiresAt ?? 0),
      ...(key && { lasting: { ...key, renewBy: validUntil } }),
      ...(exempt && { isExempt: true }),
      ...(canReconnect && { reconnects }),
    };
    const object = { apiVersion: 'troupe.dev/v1', kind: 'PodCredential', metadata: { name: id.name }, spec };
    await writePlainRecord(bucket, id, plainRecord(object), before?.revision ?? 0);
    const inboxPrefix = keepsSubstitute ? podInbox(account, cluster, uid) : applicationInbox(uid);
    const renewal = { lifetimeMs, version, isLasting: key && true, ...turn?.forNode };
    const isolation = { isIsolated: !exempt, substituteSeed: signer.seedOf?.(ownKey) };
    const connection = { ...signer.connection(), advertised: signer.advertised?.() };
    return { credential: { ...connection, ...renewal, ...isolation, creds, inboxPrefix, actors } };
  }

  /** When the pod's connections move to the credential with this version, in epoch milliseconds. */
  private turnOf(
    uid: string,
    account: KubeObject,
    version: string,
    replaces: NonNullable<NodeSupport['replaces']>,
  ): { at: number; forNode: Pick<PodCredential, 'reconnectAfterMs' | 'isOnlyReplica'> } {
    const { clock, cluster } = this.options;
    const { issued, ...place } = this.replicas.placeOf(uid, account);
    const validMs = Math.max(Number(replaces.validMs) || 0, 0);
    const previous = issued.find((one) => replaces.version?.startsWith(one.grant));
    const isReduced =
      previous && !coversAccess(podAccess(account, cluster, uid), previous.reconnects!.access);
    const isSame = replaces.version === version && validMs > 0;
    const request = {
      reason: isReduced ? 'reduction' : isSame ? 'expiry' : 'change',
      ...place,
      lifetimeMs: declaredLifetimeMs(account.metadata.annotations),
      validMs,
    } as const;
    const at = reconnectTurn(request, clock.now());
    return {
      at,
      forNode: { reconnectAfterMs: Math.max(at - clock.now(), 0), isOnlyReplica: place.count === 1 },
    };
  }

  private async signForActors(
    user: Omit<PodUser, 'permissions'>,
    grant: ServiceGrant,
    id: string,
  ): Promise<PodCredential['actors']> {
    const { signer, cluster } = this.options;
    if (!signer.signInCluster) {
      const reason = "Troupe cannot sign users of the cluster's account on your own NATS servers";
      const flag = grant.kinds.length === 0 && grant.watches.length > 0 ? '--watches' : '--kind';
      const fix = `remove them, and use "troupe credential create" with ${flag} and --print-permissions`;
      throw new TroupeError(
        'SETUP',
        `ServiceAccount "${grant.serviceAccount}" names kinds, but ${reason}: ${fix}`,
      );
    }
    const { creds } = await signer.signInCluster({
      ...user,
      permissions: actorPermissions(grant, cluster, id),
    });
    return { creds, inboxPrefix: userInbox(id), cluster, subject: subjectsOf(cluster).userActors(id) };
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
      const current = this.currentGrant(pod);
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
      ({ pod, publicKey }) => !this.currentGrant(pod) || (this.revokeAt.get(publicKey) ?? Infinity) <= now,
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
        after(this.currentGrant(one.pod) ? (one.reconnects ? REVOKE_AFTER_MS : BATCH_MS) : 0, one),
      ),
    ]);
    return [...this.revokeAt.values()].some((at) => at > now);
  }

  private podOf({ namespace, name, uid }: PodCredentialRequest): Pod | undefined {
    const pod = this.options.view.get(keyOf({ plural: 'pods', namespace, name }))?.record.object;
    return pod?.metadata.uid === uid ? pod : undefined;
  }

  /** The hash of the grant that the pod has now. */
  private currentGrant(ref: PodCredentialRequest): string | undefined {
    const account = accountOfPod(this.options.view, ref);
    return account && grantHashOf(account);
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
      const [all, inCluster] = [
        JSON.stringify(this.revocations()),
        JSON.stringify(this.revocations('Cluster')),
      ];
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
      const current = this.currentGrant(pod);
      if (!current) continue;
      const { annotations } = accountOfPod(view, pod)!.record.object.metadata;
      const isSame = grant === current && signedBy === signerId && wasExempt === isExempt(annotations);
      if (isSame && !this.keys.isRevoked(issued)) continue;
      const node = this.podOf(pod)!.spec!.nodeName!;
      bus.publish(subjectsOf(cluster).podCredentialChanged(node, pod.uid), encode({}));
    }
  }

  private async deleteEnded(): Promise<void> {
    const { view, bucket, clock } = this.options;
    const newest = this.newest();
    // Only its record makes hosts notify a node that has missed a change.
    const isAwaited = (one: IssuedToPod) =>
      this.currentGrant(one.pod) &&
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

/** Covers what the NATS servers enforce. Hosts check the other kinds, so a change of those needs no new key. */
const grantHashOf = summarize(({ record: { object: account } }): string | undefined => {
  const [grant, actors] = [declaredGrant(account), declaredActorGrant(account.metadata.annotations)];
  if (!grant && !actors) return undefined;
  // The stored records have hashes with this field.
  const isIsolated = account.metadata.annotations?.[ISOLATED_ANNOTATION] === 'true' || undefined;
  return sha256(JSON.stringify({ ...hashedParts(grant), kinds: actors?.kinds, isIsolated })).slice(0, 32);
});

/** Another release can give other permissions for the same grant, and no expiry would bring them to a connection. */
function permissionsHashOf(account: KubeObject, cluster: string): string {
  const service = serviceGrantOf(account);
  const permissions = [
    podPermissions(account, cluster, ''),
    service && actorPermissions(service, cluster, ''),
  ];
  return sha256(JSON.stringify(permissions)).slice(0, 8);
}
