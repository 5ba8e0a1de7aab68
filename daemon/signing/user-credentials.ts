// Issues, lists and revokes the credentials of users and services. It needs an administrator's connection.
import { randomBytes } from 'node:crypto';
import {
  CREDENTIALS,
  type Credential,
  credentialFromRecord,
  credentialGroup,
  credentialKey,
  credentialRecord,
  tokenText,
} from '../../actors/access/credentials.ts';
import { rulesOf } from '../../actors/access/service-grant.ts';
import type { SignedToken } from '../../actors/cluster/joining/trust-handler.ts';
import {
  deletePlainRecord,
  listPlainRecords,
  updatePlainRecord,
  writePlainRecord,
} from '../../actors/runtime/index.ts';
import { type Client, clientOf } from '../../client/index.ts';
import { credsText, newUser, userKeysFromSeed } from '../../messaging/nats/trust.ts';
import type { Bucket, World } from '../../messaging/ports.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import { sha256 } from '../../messaging/system/digest.ts';
import { RBAC_API_VERSION } from '../../schemas/access/rbac.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { Context } from '../context.ts';
import { requestSigner } from '../join/signer.ts';
import { natsSeedOf } from '../user-context.ts';
import { type ApplicationRequest, SIGN_APPLICATION, type SignedApplication } from './application-signing.ts';

/** An expired credential stays in the list for this long. */
const KEEP_EXPIRED_MS = 7 * 86_400_000;

export interface CredentialRequest
  extends Pick<Credential, 'username' | 'groups' | 'role' | 'service' | 'grant' | 'isUnlimited'> {
  readonly ttlMs: number;
  /** Issues a NATS `.creds` file in place of a bearer token. */
  readonly isNats?: boolean;
}

export interface Issued {
  readonly credential: Credential;
  /** The token or the `.creds` text. */
  readonly secret: string;
  /** For a token: the JWT of its NATS user, or why no host has signed one. */
  readonly jwt?: string | TroupeError;
}

export class UserCredentials {
  private readonly world: World;
  private readonly context: Context;
  private readonly client: Client;

  constructor({ world, context }: { readonly world: World; readonly context: Context }) {
    this.world = world;
    this.context = context;
    this.client = clientOf({ ...world, cluster: context.cluster });
  }

  /** Errors: `NOT_FOUND` for a missing role or namespace, `SETUP`. */
  async issue({ ttlMs, isNats, ...user }: CredentialRequest): Promise<Issued> {
    await this.prune();
    const issuedAt = this.world.clock.now();
    const id = randomBytes(6).toString('hex');
    const { service } = user;
    const base = {
      ...user,
      ...(service && {
        role: { kind: 'ClusterRole', name: credentialGroup(id), namespace: service.namespace },
      }),
      id,
      issuedAt,
      expiresAt: Math.ceil(issuedAt + ttlMs),
    };
    const { secret, ...proof } = isNats ? await this.signNatsUser(base) : newToken(base);
    const { jwt, ...key } = isNats || service ? { jwt: undefined } : await this.signToken(base, secret);
    const credential = { ...base, ...proof, ...key };
    await this.bind(credential);
    await writePlainRecord(
      await this.bucket(),
      credentialKey(credential.id),
      credentialRecord(credential),
      0,
    );
    return { credential, secret, jwt };
  }

  /** Oldest first. */
  async list(): Promise<Credential[]> {
    const records = await listPlainRecords(await this.bucket(), CREDENTIALS);
    return records.map(credentialFromRecord).sort((a, b) => a.issuedAt - b.issuedAt);
  }

  /** Marks the credential as revoked first, so that hosts reject it even if a later step fails. Idempotent. */
  async revoke(credential: Credential): Promise<void> {
    const { id, publicKey, isExternal } = credential;
    if (isExternal) {
      const fix = `revoke the user ${publicKey} with your operator's key`;
      throw new TroupeError('SETUP', `credential "${id}" belongs to an account of your own servers: ${fix}`);
    }
    await updatePlainRecord(await this.bucket(), credentialKey(id), () =>
      credentialRecord({ ...credential, isRevoked: true }),
    );
    if (publicKey)
      await requestSigner({ ...this.world, context: this.context }, 'revoke', { role: 'user', name: id });
    await this.unbind(credential);
  }

  private bucket(): Promise<Bucket> {
    return this.world.store.bucket(bucketsOf(this.context.cluster).objects);
  }

  /** Lets the holder of a token log in to NATS too. On servers that Troupe does not manage, no host can sign. */
  private async signToken(
    { id, expiresAt }: Credential,
    token: string,
  ): Promise<Pick<Issued, 'jwt'> & Pick<Credential, 'publicKey'>> {
    const { publicKey } = userKeysFromSeed(natsSeedOf(token), 'the token');
    try {
      const signed = await requestSigner({ ...this.world, context: this.context }, 'user', {
        id,
        publicKey,
        expiresAt,
      });
      return { publicKey, jwt: (signed as SignedToken).jwt };
    } catch (error) {
      if (!hasCode(error, 'SETUP', 'UNAVAILABLE', 'FORBIDDEN')) throw error;
      return { jwt: error };
    }
  }

  private async signNatsUser({
    id,
    expiresAt,
    service,
    grant,
    isUnlimited,
  }: Credential): Promise<{ secret: string; publicKey: string; isExternal?: true }> {
    const { publicKey, seed } = newUser();
    const connection = { ...this.world, context: this.context };
    if (grant) {
      const request: ApplicationRequest = { id, publicKey, expiresAt, grant, isUnlimited };
      const signing = requestSigner(connection, SIGN_APPLICATION, request).catch((error) => {
        if (!hasCode(error, 'UNAVAILABLE')) throw error;
        const fix = 'On your own NATS servers, run "troupe up" with --nats-signing-key';
        throw new TroupeError('UNAVAILABLE', `${error.message}. ${fix}`, { cause: error });
      });
      const { jwt, isRevocable } = (await signing) as SignedApplication;
      return { publicKey, secret: credsText(jwt, seed), isExternal: isRevocable ? undefined : true };
    }
    const signed = await requestSigner(connection, 'user', { id, publicKey, expiresAt, service });
    return { publicKey, secret: credsText((signed as SignedToken).jwt, seed) };
  }

  private async bind({ id, role, service }: Credential): Promise<void> {
    if (!role) return;
    const { kind, name, namespace } = role;
    if (service)
      await this.client.create({
        apiVersion: RBAC_API_VERSION,
        kind,
        metadata: { name },
        rules: rulesOf(service),
      });
    await this.client.get(kind, kind === 'Role' ? `${namespace}/${name}` : name);
    await this.client.create({
      apiVersion: RBAC_API_VERSION,
      kind: namespace ? 'RoleBinding' : 'ClusterRoleBinding',
      metadata: { name: credentialGroup(id), namespace },
      roleRef: { kind, name },
      subjects: [{ kind: 'Group', name: credentialGroup(id) }],
    });
  }

  private async unbind({ id, role, service }: Credential): Promise<void> {
    if (!role) return;
    const name = credentialGroup(id);
    const deletion = role.namespace
      ? this.client.delete('rolebindings', `${role.namespace}/${name}`)
      : this.client.delete('clusterrolebindings', name);
    await deletion.catch(ignoreMissing);
    if (service) await this.client.delete('clusterroles', name).catch(ignoreMissing);
  }

  private async prune(): Promise<void> {
    for (const credential of await this.list()) {
      if (credential.expiresAt + KEEP_EXPIRED_MS > this.world.clock.now()) continue;
      await this.unbind(credential);
      await deletePlainRecord(await this.bucket(), credentialKey(credential.id), credential.id).catch(
        ignoreMissing,
      );
    }
  }
}

function newToken({ id }: Credential): { secret: string; tokenHash: string } {
  const secret = tokenText(id, randomBytes(32).toString('hex'));
  return { secret, tokenHash: sha256(secret) };
}

function ignoreMissing(error: unknown): void {
  if (!hasCode(error, 'NOT_FOUND')) throw error;
}
