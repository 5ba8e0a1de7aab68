// The key that signs ServiceAccount tokens, created with the first token. No API serves its record, so only hosts and
// administrators, which have access to the bucket, can read it.

import type { CryptoKey, JWK } from 'jose';
import { keyOf } from '../../../messaging/identity.ts';
import { poll } from '../../../messaging/retry.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { VerbHost } from '../../resources/index.ts';
import {
  plainRecord,
  type RecordOf,
  readPlainRecord,
  type View,
  writePlainRecord,
} from '../../runtime/index.ts';
import { withJose } from './jose.ts';

export const ALGORITHM = 'ES256';
export const SIGNING_KEY_RECORD = { plural: 'signingkeys', namespace: '', name: 'serviceaccounts' } as const;

export interface StoredKey extends JWK {
  /** The public half of the previous key, until it is retired. */
  readonly previous?: JWK;
  readonly previousId?: string;
  /** Epoch milliseconds. */
  readonly rotatedAt?: number;
}

declare module '../../../schemas/kind-types.ts' {
  interface PlainKinds {
    signingkeys: KubeObject<StoredKey & Record<string, unknown>>;
  }
}

export type TokenHost = Pick<VerbHost, 'view' | 'bucket' | 'world'>;

export interface SigningKey {
  readonly id: string;
  readonly privateKey: CryptoKey | Uint8Array;
  /** The keys that verify tokens, by ID: this one and, during a rotation, the previous one. */
  readonly publicKeys: ReadonlyMap<string, CryptoKey | Uint8Array>;
}

const imported = new WeakMap<View, { readonly ids: string; readonly key: SigningKey }>();

export function storedSigningKey(view: View): StoredKey | undefined {
  return view.get(keyOf(SIGNING_KEY_RECORD))?.record.object.spec;
}

/**
 * Undefined until the cluster has issued a token. Reads the store if the view, which can lag, lacks the key `wantedId`.
 */
export async function readSigningKey(
  { view, bucket }: TokenHost,
  wantedId?: string,
): Promise<SigningKey | undefined> {
  const seen = storedSigningKey(view);
  const isKnown = seen && (wantedId === undefined || wantedId === seen.kid || wantedId === seen.previousId);
  const stored = isKnown ? seen : (await readPlainRecord(bucket, SIGNING_KEY_RECORD))?.record.object.spec;
  if (!stored) return undefined;
  const ids = `${stored.kid} ${stored.previous?.kid}`;
  const cached = imported.get(view);
  if (cached?.ids === ids) return cached.key;
  const importKey = (jwk: JWK): Promise<CryptoKey | Uint8Array> =>
    withJose(({ importJWK }) => importJWK(jwk, ALGORITHM));
  const publicKeys = new Map<string, CryptoKey | Uint8Array>();
  for (const jwk of [stored, stored.previous])
    if (jwk) publicKeys.set(jwk.kid!, await importKey(publicHalf(jwk)));
  const privateKey = await importKey({ ...publicHalf(stored), d: stored.d });
  const key = { id: stored.kid!, privateKey, publicKeys };
  imported.set(view, { ids, key });
  return key;
}

export async function ensureSigningKey(host: TokenHost): Promise<SigningKey> {
  const stored = await readSigningKey(host);
  if (stored) return stored;
  try {
    await writePlainRecord(host.bucket, SIGNING_KEY_RECORD, signingKeyRecord(await newSigningKey()), 0);
  } catch (error) {
    // Another request created it first.
    if (!hasCode(error, 'STALE_REVISION')) throw error;
  }
  // A replicated stream reports the conflict before the other request's write can be read.
  const policy = { clock: host.world.clock, delayMs: 20, withinMs: 2_000 };
  const created = await poll(policy, undefined, () => readSigningKey(host));
  if (!created) throw new TroupeError('UNAVAILABLE', 'the key that signs tokens is not stored yet');
  return created;
}

/** The key comes from the system's generator, never from a cluster's seed. */
export function newSigningKey(): Promise<JWK> {
  return withJose(async ({ calculateJwkThumbprint, exportJWK, generateKeyPair }) => {
    const jwk = await exportJWK((await generateKeyPair(ALGORITHM, { extractable: true })).privateKey);
    return { ...jwk, kid: await calculateJwkThumbprint(jwk) };
  });
}

export function signingKeyRecord(key: StoredKey): RecordOf<'signingkeys'> {
  const metadata = { name: SIGNING_KEY_RECORD.name };
  return plainRecord({ apiVersion: 'troupe.dev/v1', kind: 'SigningKey', metadata, spec: { ...key } });
}

export function publicHalf({ kty, crv, x, y, kid }: JWK): JWK {
  return { kty, crv, x, y, kid };
}

/** The ID of the key that a token claims to be signed with, or undefined if it is not a JWT. */
export function keyIdOf(token: string): string | undefined {
  try {
    const { kid } = JSON.parse(Buffer.from(token.split('.', 1)[0]!, 'base64url').toString());
    return typeof kid === 'string' ? kid : undefined;
  } catch {
    return undefined;
  }
}
