// Signs the users of the application account, for pods and for `troupe credential create`. The key derives from the
// cluster's keys, or is the signing key of an account on the user's own NATS servers.

import { isCredentialId } from '../../actors/access/credentials.ts';
import { serveAddressedRequests } from '../../actors/cluster/joining/first-responder.ts';
import { PodCredentials, type PodSigner } from '../../actors/cluster/joining/pod-credentials.ts';
import type { View } from '../../actors/runtime/index.ts';
import { applicationPermissions, grantSizeProblem } from '../../messaging/application-account.ts';
import { asTroupeError, decode, encode, respondError } from '../../messaging/envelope.ts';
import { parseServerUrl, readSettingFile } from '../../messaging/nats/settings.ts';
import {
  type AccountSigner,
  applicationJwt,
  credsText,
  isAccountKey,
  readCreds,
  type UserClaims,
  userKeysFromSeed,
} from '../../messaging/nats/trust.ts';
import { derivedSeed } from '../../messaging/nats/user-key.ts';
import type { Bucket, Message, World } from '../../messaging/ports.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { sha256 } from '../../messaging/system/digest.ts';
import { grantFrom, grantProblems, type NatsGrant } from '../../schemas/access/nats-grant.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Context } from '../context.ts';
import type { ClusterPlan } from '../state/state-directory.ts';

/** The verb of the `trust` subjects that signs a program's credential. */
export const SIGN_APPLICATION = 'application.sign';

export interface ApplicationRequest {
  readonly id: string;
  readonly publicKey: string;
  readonly expiresAt: number;
  readonly grant: NatsGrant;
  /** Allows every subject of the account, in place of the grant. */
  readonly isUnlimited?: true;
  /** For a host's own connection. See `Permissions`. */
  readonly mayRespond?: true;
}

export interface SignedApplication {
  readonly jwt: string;
  /** False on the user's own servers, whose account only the operator's key can change. */
  readonly isRevocable: boolean;
}

export interface ApplicationSigningOptions
  extends Pick<PodSigner, 'connection' | 'advertised' | 'publishRevocations'> {
  readonly host: string;
  readonly cluster: string;
  readonly world: World;
  readonly bucket: Bucket;
  readonly view: View;
  /** Called at each use, because a rotation replaces the key. */
  readonly signer: () => AccountSigner;
  /** The secret from which the pods' user keys derive. Default: the signing key. */
  readonly secret?: string;
  /** Signs a user of the cluster's account, for a pod that uses actors. Absent on the user's own servers. */
  readonly clusterJwt?: (claims: UserClaims) => Promise<string>;
}

export function startApplicationSigning(options: ApplicationSigningOptions) {
  const { host, cluster, world, bucket, view, signer, secret, connection, publishRevocations } = options;
  const seedOf = (keyName: string) => derivedSeed('U', secret ?? signer().seed, keyName);
  const signWith =
    (jwtOf: (claims: UserClaims) => Promise<string>): PodSigner['sign'] =>
    async ({ keyName, ...claims }) => {
      const { publicKey, seed } = userKeysFromSeed(seedOf(keyName), keyName);
      return { publicKey, creds: credsText(await jwtOf({ ...claims, publicKey }), seed) };
    };
  const sign = signWith((claims) => applicationJwt(signer(), claims));
  const signInCluster = options.clusterJwt && signWith(options.clusterJwt);
  const id = () => sha256(signer().seed).slice(0, 16);
  const podSigner = {
    id,
    sign,
    seedOf,
    signInCluster,
    connection,
    advertised: options.advertised,
    publishRevocations,
  };
  const pods = new PodCredentials({ ...world, cluster, bucket, view, signer: podSigner });
  const serve = async (message: Message) => {
    try {
      const request = readRequest(decode(message.data), cluster);
      const { id, publicKey, expiresAt, grant, isUnlimited, mayRespond } = request;
      const permissions = isUnlimited
        ? undefined
        : { ...applicationPermissions(grant, cluster, id), mayRespond };
      const jwt = await applicationJwt(signer(), { name: `user-${id}`, publicKey, permissions, expiresAt });
      message.respond(encode({ jwt, isRevocable: Boolean(publishRevocations) } satisfies SignedApplication));
    } catch (error) {
      respondError(message, asTroupeError(error));
    }
  };
  const requests = serveAddressedRequests(
    world.bus,
    subjectsOf(cluster).trust(SIGN_APPLICATION),
    host,
    serve,
  );
  const stop = () => {
    pods.stop();
    requests.unsubscribe();
  };
  return { pods, stop };
}

function readRequest(body: unknown, cluster: string): ApplicationRequest {
  const {
    id,
    publicKey,
    expiresAt,
    grant: given,
    isUnlimited,
    mayRespond,
  } = (body ?? {}) as Partial<ApplicationRequest>;
  if (!isCredentialId(id) || typeof publicKey !== 'string' || typeof expiresAt !== 'number')
    throw new TroupeError('BAD_REQUEST', 'a credential needs a valid id, publicKey and expiresAt');
  const grant = grantFrom((part) => [given?.[part] ?? []].flat().map(String), 'default');
  const [invalid] = grantProblems(grant);
  const problem = invalid ? `${invalid.part}: ${invalid.rule}` : grantSizeProblem(grant, cluster);
  if (problem) throw new TroupeError('BAD_REQUEST', problem);
  return {
    id,
    publicKey,
    expiresAt,
    grant,
    isUnlimited: isUnlimited === true || undefined,
    mayRespond: mayRespond === true || undefined,
  };
}

/** How other programs connect to the servers of a context. A URL there can hold a password. */
export function publicConnection({ server, ca, tlsFirst }: Context): ReturnType<PodSigner['connection']> {
  return { servers: server.split(',').map((url) => parseServerUrl(url).address), ca, tlsFirst };
}

/** Reads the key of `--nats-signing-key`. Errors: `SETUP`, which never quotes the key. */
export function readSigningKey(
  { keyFile, account }: NonNullable<ClusterPlan['natsSigner']>,
  context: Pick<Context, 'server' | 'creds'> | undefined,
): AccountSigner {
  const [seed] = /\bSA[A-Z2-7]{56}\b/.exec(readSettingFile(keyFile, 'signing key')) ?? [];
  if (!seed || !isAccountKey(seed))
    throw new TroupeError('SETUP', `${keyFile} does not contain the seed of an account's key (SA…)`);
  if (context?.creds === undefined)
    throw new TroupeError('SETUP', '--nats-signing-key needs your own servers in operator mode, and --creds');
  if (readCreds(readSettingFile(context.creds, 'NATS credentials'), context.creds).account === account) {
    const reason = 'any user of that account who may use JetStream can write to the store';
    throw new TroupeError('SETUP', `--nats-account must not be the account of --creds: ${reason}`);
  }
  return { account, seed };
}
