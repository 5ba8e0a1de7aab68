// Issues the NATS credentials of pods to their nodes. It runs on every signing host.
//
// A pod has one user key for each grant that its ServiceAccount has declared, and one record for each key, which is
// stored before the credential leaves the host. Where hosts can revoke, a credential does not expire, and a renewal
// extends only its record (see lasting-keys.ts).
import { applicationInbox } from '../../../messaging/application-account.ts';
import { decode } from '../../../messaging/envelope.ts';
import { fromToken, keyOf } from '../../../messaging/identity.ts';
import type { Permissions } from '../../../messaging/permissions.ts';
import type { Message, Subscription } from '../../../messaging/ports.ts';
import { updateWithRetry } from '../../../messaging/retry.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import { userInbox } from '../../../messaging/user-subjects.ts';
import { declaredLifetimeMs, isExempt, LIFETIME_ANNOTATION } from '../../../schemas/access/nats-grant.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { decodeOrThrow } from '../../../schemas/or-throw.ts';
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
  identityProblem,
  POD_CREDENTIALS,
  podAccess,
  podInbox,
  podPermissions,
} from '../../access/service-account/pod-identity.ts';
import type { ServiceGrant } from '../../access/service-grant.ts';
import { serviceGrantOf } from '../../access/service-grant.ts';
import { plainRecord, writePlainRecord } from '../../runtime/index.ts';
import { CredentialQueue } from './credential-queue.ts';
import { NEVER } from './key-holder.ts';
import { LastingKeys } from './lasting-keys.ts';
import {
  currentGrant,
  type PodRevocationOptions,
  PodRevocations,
  podOf,
  type Revoker,
} from './pod-revocations.ts';
import { reconnectTurn } from './reconnect-turns.ts';
import { Replicas } from './replicas.ts';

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
export interface PodSigner extends Revoker {
  /** The same `keyName` gives the same user key. */
  sign(user: PodUser): Promise<{ publicKey: string; creds: string }>;
  seedOf?(keyName: string): string;
  /** Signs the same key as a user of the cluster's account. Absent if this host has no key of that account. */
  readonly signInCluster?: PodSigner['sign'];
  connection(): Pick<PodCredential, 'servers' | 'ca' | 'tlsFirst'>;
  /** The addresses that the servers announce to their clients. */
  readonly advertised?: () => readonly string[];
}

export interface PodCredentialOptions extends PodRevocationOptions {
  readonly signer: PodSigner;
}

export class PodCredentials {
  private readonly options: PodCredentialOptions;
  private readonly requests: Subscription;
  private readonly revoker: PodRevocations;
  private readonly replicas: Replicas;
  private readonly keys: LastingKeys;

  constructor(options: PodCredentialOptions) {
    const { bus, view, cluster } = options;
    this.options = options;
    this.replicas = new Replicas(view, options.clock);
    this.keys = new LastingKeys(options);
    this.revoker = new PodRevocations(options, this.keys);
    const queue = new CredentialQueue((message) => updateWithRetry(CONFLICTS, () => this.issue(message)));
    const serve = (message: Message) => queue.add(message);
    this.requests = bus.subscribe(subjectsOf(cluster).podCredentials, serve, { queue: 'q' });
  }

  stop(): void {
    this.requests.unsubscribe();
    this.revoker.stop();
  }

  /** See {@link PodRevocations.list}. */
  revocations(account?: 'Cluster'): Record<string, number> {
    return this.revoker.list(account);
  }

  updateSoon(): void {
    this.revoker.updateSoon();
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
    const pod = podOf(view, ref);
    if (pod?.spec?.nodeName !== node)
      throw new TroupeError('FORBIDDEN', `pod "${name}" is not bound to node "${node}"`);
    const account = accountOfPod(view, ref)?.record.object;
    const grant = currentGrant(view, ref);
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
}

/** Another release can give other permissions for the same grant, and no expiry would bring them to a connection. */
function permissionsHashOf(account: KubeObject, cluster: string): string {
  const service = serviceGrantOf(account);
  const permissions = [
    podPermissions(account, cluster, ''),
    service && actorPermissions(service, cluster, ''),
  ];
  return sha256(JSON.stringify(permissions)).slice(0, 8);
}
