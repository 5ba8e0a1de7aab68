// The credentials of users and services. Their records hold no secret, and no API serves them.

import { ISSUED_TOKEN_PREFIX } from '../../messaging/access.ts';
import { type ActorId, keyOf } from '../../messaging/identity.ts';
import { sha256 } from '../../messaging/system/digest.ts';
import type { NatsGrant } from '../../schemas/access/nats-grant.ts';
import {
  AUTHENTICATED,
  CREDENTIAL_GROUP,
  serviceAccountUser,
  type UserInfo,
} from '../../schemas/access/user.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { VerbHost } from '../resources/index.ts';
import { plainRecord, type RecordOf, readPlainRecord, type View } from '../runtime/index.ts';
import { accountOfPod, issuedWithId } from './service-account/pod-identity.ts';
import type { ServiceGrant } from './service-grant.ts';
import { serviceGrantIn } from './service-grant.ts';

export const CREDENTIALS = 'usercredentials';

export type Credential = {
  readonly id: string;
  readonly username: string;
  readonly groups: readonly string[];
  /** Epoch milliseconds. */
  readonly issuedAt: number;
  readonly expiresAt: number;
  /** The SHA-256 of the bearer token in a kubeconfig. */
  readonly tokenHash?: string;
  /** The user key of a NATS credential, or the one that is derived from the token. */
  readonly publicKey?: string;
  /** The role that was bound when the credential was issued. Without a namespace, it applies cluster-wide. */
  readonly role?: { readonly kind: string; readonly name: string; readonly namespace?: string };
  /** Set for a service that hosts kinds. */
  readonly service?: ServiceGrant;
  /** Set for a program in the application account. */
  readonly grant?: NatsGrant;
  /** Set if it may use every subject of the application account. `grant` is then empty. */
  readonly isUnlimited?: true;
  /** Set if only the operator of the NATS servers can revoke it. */
  readonly isExternal?: true;
  readonly isRevoked?: true;
};

declare module '../../schemas/kind-types.ts' {
  interface PlainKinds {
    usercredentials: KubeObject<Credential>;
  }
}

export function isCredentialId(id: unknown): id is string {
  return typeof id === 'string' && /^[0-9a-f]{12}$/.test(id);
}

export function credentialKey(id: string): ActorId<'usercredentials'> {
  return { plural: CREDENTIALS, namespace: '', name: id };
}

export function credentialRecord(credential: Credential): RecordOf<'usercredentials'> {
  const metadata = { name: credential.id };
  return plainRecord({
    apiVersion: 'troupe.dev/v1',
    kind: 'UserCredential',
    metadata,
    spec: { ...credential },
  });
}

export function credentialFromRecord({ object }: RecordOf<'usercredentials'>): Credential {
  return object.spec!;
}

/** A group with this credential as its only member, so that a role binding lasts only as long as the credential. */
export function credentialGroup(id: string): string {
  return CREDENTIAL_GROUP + id;
}

export function credentialState(
  { isRevoked, expiresAt }: Credential,
  nowMs: number,
): 'active' | 'expired' | 'revoked' {
  if (isRevoked) return 'revoked';
  return expiresAt > nowMs ? 'active' : 'expired';
}

export function tokenText(id: string, secret: string): string {
  return `${ISSUED_TOKEN_PREFIX}${id}_${secret}`;
}

/** Errors: `UNAUTHORIZED`. */
export async function userOfToken(host: VerbHost, token: string): Promise<UserInfo> {
  const credential = await find(host, token.split('_', 2)[1] ?? '');
  if (credential?.tokenHash !== sha256(token)) throw new TroupeError('UNAUTHORIZED', 'invalid bearer token');
  return userOf(checkActive(host, credential));
}

/** Returns the user of a credential ID that the NATS server has authenticated. Errors: `UNAUTHORIZED`. */
export async function userOfCredential(host: VerbHost, id: string): Promise<UserInfo> {
  return userOf(await activeCredential(host, id));
}

/** Errors: `UNAUTHORIZED`. */
export async function activeCredential(host: VerbHost, id: string): Promise<Credential> {
  const credential = await find(host, id);
  if (!credential) throw new TroupeError('UNAUTHORIZED', `credential "${id}" does not exist`);
  return checkActive(host, credential);
}

async function find({ view, bucket }: VerbHost, id: string): Promise<Credential | undefined> {
  if (!isCredentialId(id)) return undefined;
  const known = view.get(keyOf(credentialKey(id)));
  const inView = known ? credentialFromRecord(known.record) : podCredential(view, id);
  if (inView) return inView;
  const stored = await readPlainRecord(bucket, credentialKey(id));
  if (stored) return credentialFromRecord(stored.record);
  await view.freshness.confirm();
  return podCredential(view, id);
}

/** A pod is the user of its ServiceAccount, for as long as it runs and the account names a kind. */
function podCredential(view: View, id: string): Credential | undefined {
  const issued = issuedWithId(view, id);
  if (issued.length === 0) return undefined;
  const { pod } = issued[0]!;
  const account = accountOfPod(view, pod);
  const service = account && serviceGrantIn(account);
  if (!service) throw new TroupeError('UNAUTHORIZED', `the credential of pod "${pod.name}" is revoked`);
  const expiresAt = Math.max(...issued.map((one) => one.expiresAt));
  return {
    ...serviceAccountUser(pod.namespace, service.serviceAccount!),
    id,
    issuedAt: 0,
    expiresAt,
    service,
  };
}

/** The prefix of the credential's request IDs. The pods of an account share it, since a retry may come from another. */
export function requestScopeOf({ id, username, service }: Credential): string {
  return service?.serviceAccount ? sha256(username).slice(0, 24) : id;
}

function checkActive({ world }: VerbHost, credential: Credential): Credential {
  const { id } = credential;
  const state = credentialState(credential, world.clock.now());
  if (state !== 'active') throw new TroupeError('UNAUTHORIZED', `credential "${id}" is ${state}`);
  return credential;
}

export function userOf({ id, username, groups }: Credential): UserInfo {
  return { username, groups: [...new Set([...groups, credentialGroup(id), AUTHENTICATED])] };
}
