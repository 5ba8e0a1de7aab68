// Signs and verifies ServiceAccount tokens: JWTs with Kubernetes' claims. A token is valid only while its account and
// the object that it is bound to exist with the same UIDs.

import type { CryptoKey, JWTPayload } from 'jose';
import type { IssuerKeys } from '../../../messaging/access.ts';
import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import type { UserInfo } from '../../../schemas/access/user.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { RecentCache, readPlainRecord } from '../../runtime/index.ts';
import { withJose } from './jose.ts';
import {
  ALGORITHM,
  ensureSigningKey,
  keyIdOf,
  readSigningKey,
  type SigningKey,
  type TokenHost,
} from './signing-key.ts';

/** The issuer of all tokens, and the audience of those that the API accepts. */
export const ISSUER = 'https://kubernetes.default.svc.cluster.local';
/** Tolerance for clock differences between hosts, and the validity past an object's deletion timestamp. */
const LEEWAY_SECONDS = 60;
const EXTRA = 'authentication.kubernetes.io';
/** Room for at least 5,000 tokens of pods. */
const VERIFIED_BYTES = 32 * 2 ** 20;
/** A token's text, claims and user take about this many bytes for each of its characters. */
const BYTES_PER_CHARACTER = 3;

export interface NameAndUid {
  readonly name: string;
  readonly uid?: string;
}

/** The `kubernetes.io` claim. With `pod`, `node` is informational. */
export interface TokenBinding {
  readonly namespace: string;
  readonly serviceaccount: NameAndUid;
  readonly pod?: NameAndUid;
  readonly secret?: NameAndUid;
  readonly node?: NameAndUid;
}

type Claims = JWTPayload & { readonly 'kubernetes.io': TokenBinding };

interface VerifiedToken {
  readonly claims: Claims;
  readonly user: UserInfo;
}

/** The tokens whose signature has been verified. A rotation or retirement replaces the key, and so drops them. */
const verifiedWith = new WeakMap<SigningKey, RecentCache<VerifiedToken>>();

export function nameAndUid({ metadata: { name, uid } }: KubeObject): NameAndUid {
  return { name, uid };
}

/** Without `seconds` the token does not expire. */
export async function signToken(
  host: TokenHost,
  binding: TokenBinding,
  audiences: readonly string[],
  seconds?: number,
): Promise<string> {
  const key = await ensureSigningKey(host);
  const now = Math.floor(host.world.clock.now() / 1_000);
  const claims: Claims = {
    aud: [...audiences],
    exp: seconds === undefined ? undefined : now + seconds,
    iat: now,
    iss: ISSUER,
    jti: host.world.random.uuid(),
    'kubernetes.io': binding,
    nbf: now,
    sub: `system:serviceaccount:${binding.namespace}:${binding.serviceaccount.name}`,
  };
  return withJose(({ SignJWT }) =>
    new SignJWT(claims).setProtectedHeader({ alg: ALGORITHM, kid: key.id }).sign(key.privateKey),
  );
}

export async function issuerKeys(host: TokenHost): Promise<IssuerKeys> {
  const { publicKeys } = await ensureSigningKey(host);
  const keys = [...publicKeys].map(async ([kid, key]) => ({
    ...(await withJose(({ exportJWK }) => exportJWK(key))),
    use: 'sig',
    kid,
    alg: ALGORITHM,
  }));
  return { issuer: ISSUER, keys: await Promise.all(keys) };
}

/** Returns the token's user, and which of `audiences` it is valid for (default: the API). Errors: `UNAUTHORIZED`. */
export async function verifyServiceAccountToken(
  token: string,
  audiences: readonly string[] | undefined,
  host: TokenHost,
): Promise<{ user: UserInfo; audiences: string[] }> {
  const { claims, user } = await verifiedToken(token, host);
  const wanted = audiences?.length ? audiences : [ISSUER];
  const shared = wanted.filter((audience) =>
    Array.isArray(claims.aud) ? claims.aud.includes(audience) : claims.aud === audience,
  );
  if (shared.length === 0) {
    const [has, needs] = [claims.aud, wanted].map((list) => JSON.stringify(list));
    throw invalid(`token audiences ${has} is invalid for the target audiences ${needs}`);
  }
  const { namespace, serviceaccount, pod, secret, node } = claims['kubernetes.io'];
  await checkExists(host, 'serviceaccounts', namespace, serviceaccount);
  if (pod) await checkExists(host, 'pods', namespace, pod);
  else if (secret) await checkExists(host, 'secrets', namespace, secret);
  else if (node) await checkExists(host, 'nodes', '', node);
  return { user, audiences: shared };
}

/** Reads the store when the view, which can lag, has no such object or one with another UID. */
export async function currentObject(
  { view, bucket }: TokenHost,
  id: ActorId,
  uid?: string,
): Promise<KubeObject | undefined> {
  const seen = view.get(keyOf(id))?.record.object;
  return seen && (!uid || seen.metadata.uid === uid)
    ? seen
    : (await readPlainRecord(bucket, id))?.record.object;
}

async function verifiedToken(token: string, host: TokenHost): Promise<VerifiedToken> {
  const id = keyIdOf(token);
  const key = await readSigningKey(host, id);
  const publicKey = key?.publicKeys.get(id ?? key.id);
  if (!key || !publicKey) throw invalid('invalid bearer token');
  if (!verifiedWith.has(key)) verifiedWith.set(key, new RecentCache(VERIFIED_BYTES));
  const cache = verifiedWith.get(key)!;
  const known = cache.get(token);
  if (known && isValidAt(known.claims, host.world.clock.now())) return known;
  const claims = await verifiedClaims(token, publicKey, host);
  const verified = { claims, user: userOf(claims) };
  cache.set(token, verified, BYTES_PER_CHARACTER * token.length);
  return verified;
}

function isValidAt({ nbf = -Infinity, exp = Infinity }: Claims, nowMs: number): boolean {
  const seconds = Math.floor(nowMs / 1_000);
  return nbf <= seconds + LEEWAY_SECONDS && exp > seconds - LEEWAY_SECONDS;
}

function verifiedClaims(token: string, publicKey: CryptoKey | Uint8Array, host: TokenHost): Promise<Claims> {
  return withJose(async ({ jwtVerify, errors }) => {
    try {
      const { payload } = await jwtVerify<Claims>(token, publicKey, {
        algorithms: [ALGORITHM],
        issuer: ISSUER,
        clockTolerance: LEEWAY_SECONDS,
        currentDate: new Date(host.world.clock.now()),
      });
      return payload;
    } catch (error) {
      throw invalid(
        error instanceof errors.JWTExpired ? 'service account token has expired' : 'invalid bearer token',
      );
    }
  });
}

async function checkExists(
  host: TokenHost,
  plural: string,
  namespace: string,
  { name, uid }: NameAndUid,
): Promise<void> {
  const metadata = (await currentObject(host, { plural, namespace, name }, uid))?.metadata;
  const deletedAt = metadata?.deletionTimestamp ? Date.parse(metadata.deletionTimestamp) : Infinity;
  if (metadata && metadata.uid === uid && host.world.clock.now() < deletedAt + LEEWAY_SECONDS * 1_000) return;
  throw invalid(`service account token has been invalidated: ${plural} "${name}" was deleted`);
}

function userOf({ sub, jti, 'kubernetes.io': { namespace, serviceaccount, pod, node } }: Claims): UserInfo {
  const extra = {
    'credential-id': `JTI=${jti}`,
    'node-name': node?.name,
    'node-uid': node?.uid,
    'pod-name': pod?.name,
    'pod-uid': pod?.uid,
  };
  return {
    username: sub!,
    uid: serviceaccount.uid,
    groups: ['system:serviceaccounts', `system:serviceaccounts:${namespace}`, 'system:authenticated'],
    extra: Object.fromEntries(
      Object.entries(extra).flatMap(([key, value]) => (value ? [[`${EXTRA}/${key}`, [value]]] : [])),
    ),
  };
}

function invalid(message: string): TroupeError {
  return new TroupeError('UNAUTHORIZED', message);
}
