// Issues the NATS credentials of pods to their nodes, and revokes them. It runs on every signing host.
//
// A pod has one user key for each grant that its ServiceAccount has declared, and one record for each key, which is
// stored before the credential leaves the host. A key is valid while its pod runs and the account allows all that the
// key does. The revocation list is therefore a function of the view, and a host that was down computes the same list.
// Only the few seconds in which a running pod moves to a key with less access are in a host's memory.
import { applicationInbox } from '../../../messaging/application-account.ts';
import { decode, encode } from '../../../messaging/envelope.ts';
import { fromToken, keyOf } from '../../../messaging/identity.ts';
import type { Permissions } from '../../../messaging/permissions.ts';
import type { Bucket, Bus, Clock, Message, Timer, Trace } from '../../../messaging/ports.ts';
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
  POD_CREDENTIALS,
  podAccess,
  podPermissions,
} from '../../access/service-account/pod-identity.ts';
import type { ServiceGrant } from '../../access/service-grant.ts';
import { serviceGrantOf } from '../../access/service-grant.ts';
import { summarize } from '../../resources/index.ts';
import { plainRecord, updatePlainRecord, type View } from '../../runtime/index.ts';
import { CredentialQueue } from './credential-queue.ts';
import { REVOKE_AFTER_MS, reconnectTurn } from './reconnect-turns.ts';
import { Replicas } from './replicas.ts';

/** Changes within this time share one update. */
const BATCH_MS = 1_000;
/** While records exist, lost notifications and failed updates are repeated this often. */
const REPEAT_MS = 15_000;
/** The account's JWT must fit in one message. Beyond this, the credentials that expire first are left to expire. */
const MAX_REVOCATIONS = 5_000;
/** The servers' clocks may be behind this host's. */
const KEEP_EXPIRED_MS = 60_000;

interface PodUser {
  readonly keyName: string;
  readonly name: string;
  readonly permissions: Permissions;
  readonly expiresAt: number;
}

/** The holder of the application account's signing key. */
export interface PodSigner {
  /** Changes when the signing key does. */
  id(): string;
  /** The same `keyName` gives the same user key. */
  sign(user: PodUser): Promise<{ publicKey: string; creds: string }>;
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
    this.revokeAt = new Map(this.invalid().map(({ publicKey }) => [publicKey, -Infinity]));
    const queue = new CredentialQueue((message) => this.issue(message));
    const serve = (message: Message) => queue.add(message);
    const requests = bus.subscribe(subjectsOf(cluster).podCredentials, serve, { queue: 'q' });
    const unwatch = view.onChange(() => this.updateSoon(), ['pods', 'serviceaccounts', POD_CREDENTIALS]);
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
    const now = this.options.clock.monotonic();
    const revoked = this.invalid()
      .filter(({ credential }) => !account || credential)
      .filter(
        ({ pod, publicKey }) => !this.currentGrant(pod) || (this.revokeAt.get(publicKey) ?? Infinity) <= now,
      )
      .sort((left, right) => right.expiresAt - left.expiresAt)
      .slice(0, MAX_REVOCATIONS);
    return Object.fromEntries(revoked.map((one) => [one.publicKey, Math.ceil(one.expiresAt / 1_000)]));
  }

  updateSoon(): void {
    if (this.timer?.isSoon || this.options.view.count(POD_CREDENTIALS) === 0) return;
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
    const { canIsolate, keepsIsolation, isDirect, canReconnect, replaces } = decode(data) as NodeSupport;
    const exempt = isExempt(account.metadata.annotations);
    const isIsolated = keepsIsolation ? !exempt : asksForIsolation(account);
    if (isIsolated && !canIsolate)
      throw new TroupeError('SETUP', `node "${node}" does not support ${ISOLATED_ANNOTATION}: upgrade it`);
    const lifetimeMs = declaredLifetimeMs(account.metadata.annotations);
    const expiresAt = clock.now() + lifetimeMs;
    const keyName = `${uid}-${grant}`;
    const user = { keyName, name: `pod/${namespace}/${name}`.slice(0, 100), expiresAt };
    // This lets the pod reply to a private inbox. Only the proxy keeps it from replying anywhere else.
    const mayRespond = keepsIsolation && isIsolated && !isDirect;
    const permissions = { ...podPermissions(account, cluster, uid), mayRespond };
    const { publicKey, creds } = await signer.sign({ ...user, permissions });
    const service = serviceGrantOf(account);
    const credential = service && sha256(uid).slice(0, 12);
    const actors = service && (await this.signForActors(user, service, credential!));
    const version = `${grant}.${signer.id()}`;
    const at = canReconnect && replaces ? this.turnOf(uid, account, version, replaces) : undefined;
    const reconnects = {
      serviceAccount: account.metadata.name!,
      access: podAccess(account, cluster, uid),
      at,
    };
    const issued = {
      pod: ref,
      publicKey,
      grant,
      signer: signer.id(),
      credential,
      ...(exempt && { isExempt: true }),
      ...(canReconnect && { reconnects }),
    };
    await updatePlainRecord(bucket, { plural: POD_CREDENTIALS, namespace: '', name: keyName }, (before) => {
      const spec = { ...issued, expiresAt: Math.max(expiresAt, before?.object.spec?.expiresAt ?? 0) };
      const metadata = { name: keyName };
      return plainRecord({ apiVersion: 'troupe.dev/v1', kind: 'PodCredential', metadata, spec });
    });
    const inboxPrefix = applicationInbox(uid);
    const renewal = { lifetimeMs, version, reconnectAfterMs: at && Math.max(at - clock.now(), 0) };
    const connection = { ...signer.connection(), advertised: signer.advertised?.() };
    return { credential: { ...connection, ...renewal, creds, inboxPrefix, actors, isIsolated } };
  }

  /** When the pod's connections move to the credential with this version, in epoch milliseconds. */
  private turnOf(
    uid: string,
    account: KubeObject,
    version: string,
    replaces: NonNullable<NodeSupport['replaces']>,
  ): number {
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
      usesActors: serviceGrantOf(account) !== undefined,
    } as const;
    return reconnectTurn(request, clock.now());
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
    return [...this.options.view.all(POD_CREDENTIALS)].map(({ record }) => record.object.spec!);
  }

  /** By the UID of its pod, the credential that was issued last. */
  private newest(): Map<string, IssuedToPod> {
    const entries = [...this.options.view.all(POD_CREDENTIALS)].sort(
      (left, right) => left.revision - right.revision,
    );
    return new Map(entries.map(({ record }) => [record.object.spec!.pod.uid, record.object.spec!]));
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

  /** Gives running pods the time to move off the keys that have become invalid. True while some have time left. */
  private scheduleRevocations(): boolean {
    const now = this.options.clock.monotonic();
    const timeOf = ({ pod, publicKey, reconnects }: IssuedToPod) => {
      if (!this.currentGrant(pod)) return now;
      return this.revokeAt.get(publicKey) ?? now + (reconnects ? REVOKE_AFTER_MS : BATCH_MS);
    };
    this.revokeAt = new Map(this.invalid().map((one) => [one.publicKey, timeOf(one)]));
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
    const { view, signer, trace } = this.options;
    try {
      this.notifyNodes();
      if (this.scheduleRevocations()) this.updateSoon();
      const [all, inCluster] = [
        JSON.stringify(this.revocations()),
        JSON.stringify(this.revocations('Cluster')),
      ];
      const isClusterChanged = inCluster !== this.published.inCluster;
      if (all !== this.published.all || isClusterChanged) await signer.publishRevocations?.(isClusterChanged);
      this.published = { all, inCluster };
      await this.deleteExpired();
    } catch (error) {
      trace.log('warn', 'cannot revoke the NATS credentials of pods', { error: String(error) });
    }
    if (!this.timer && view.count(POD_CREDENTIALS) > 0) this.schedule(REPEAT_MS);
  }

  /** Notifies the nodes of pods whose last credential has another grant, signing key or exemption. */
  private notifyNodes(): void {
    const { bus, cluster, signer, view } = this.options;
    const signerId = signer.id();
    for (const { pod, grant, signer: signedBy, isExempt: wasExempt = false } of this.newest().values()) {
      const current = this.currentGrant(pod);
      if (!current) continue;
      const { annotations } = accountOfPod(view, pod)!.record.object.metadata;
      if (grant === current && signedBy === signerId && wasExempt === isExempt(annotations)) continue;
      const node = this.podOf(pod)!.spec!.nodeName!;
      bus.publish(subjectsOf(cluster).podCredentialChanged(node, pod.uid), encode({}));
    }
  }

  private async deleteExpired(): Promise<void> {
    const { view, bucket, clock } = this.options;
    for (const { key, record, revision } of [...view.all(POD_CREDENTIALS)]) {
      if (record.object.spec!.expiresAt + KEEP_EXPIRED_MS > clock.now()) continue;
      await bucket.delete(key, revision).catch((error) => {
        if (!hasCode(error, 'STALE_REVISION')) throw error;
      });
    }
  }
}

/** Covers what the NATS servers enforce. Hosts check the other kinds, so a change of those needs no new key. */
const grantHashOf = summarize(({ record: { object: account } }): string | undefined => {
  const [grant, actors] = [declaredGrant(account), declaredActorGrant(account.metadata.annotations)];
  if (!grant && !actors) return undefined;
  const isIsolated = asksForIsolation(account) || undefined;
  return sha256(JSON.stringify({ ...hashedParts(grant), kinds: actors?.kinds, isIsolated })).slice(0, 32);
});

// COMPAT(0.11.0): its agents isolate only these pods, and its hosts revoke a key whose hash they compute otherwise.
function asksForIsolation({ metadata }: KubeObject): boolean {
  return metadata.annotations?.[ISOLATED_ANNOTATION] === 'true';
}
