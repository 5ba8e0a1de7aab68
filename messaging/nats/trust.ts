// NATS' decentralised credentials: an operator, the account of the server itself, the account of the cluster, and users
// that a signing key of that account makes. Seeds are secrets: they are handed in and out as text, and kept by others.
import { sign } from 'node:crypto';
import {
  type Account,
  createAccount,
  createCurve,
  createOperator,
  createUser,
  decode,
  encodeAccount,
  encodeOperator,
  encodeUser,
  fmtCreds,
  fromPublic,
  fromSeed,
  type KeyPair,
  type User,
} from '@nats-io/jwt';
import { TroupeError } from '../../schemas/errors.ts';
import type { Permissions } from '../permissions.ts';
import { isPair, privateKeyOf } from './user-key.ts';

/** The secret keys of a cluster, as NATS spells seeds. */
export interface Seeds {
  readonly operator: string;
  readonly system: string;
  readonly account: string;
  /** Signs users, in the name of the account. */
  readonly signer: string;
}

/** What servers are configured with. Holds no secret. */
export interface TrustTexts {
  readonly operator: string;
  readonly systemAccount: string;
  readonly account: string;
  /** Accounts by their public keys. */
  readonly accounts: Readonly<Record<string, string>>;
}

export interface UserKeys {
  readonly publicKey: string;
  readonly seed: string;
}

export interface UserClaims {
  readonly name: string;
  readonly publicKey: string;
  readonly permissions: Permissions | undefined;
  /** Epoch milliseconds; absent: never. */
  readonly expiresAt?: number;
}

/** What a `.creds` file says, but for its seed. */
export interface CredsFacts {
  readonly name: string;
  readonly publicKey: string;
  readonly expiresAt: number | undefined;
  readonly issuedAt: number;
  /** Of the user's inboxes, where it may not listen to all. */
  readonly inboxPrefix: string | undefined;
}

const UNLIMITED = -1;
const JETSTREAM = {
  mem_storage: UNLIMITED,
  disk_storage: UNLIMITED,
  streams: UNLIMITED,
  consumer: UNLIMITED,
};
const ACCOUNT = {
  subs: UNLIMITED,
  data: UNLIMITED,
  payload: UNLIMITED,
  imports: UNLIMITED,
  exports: UNLIMITED,
  wildcards: true,
  conn: UNLIMITED,
  leaf: UNLIMITED,
};

export function newSeeds(): Seeds {
  const [operator, system, account, signer] = [
    createOperator,
    createAccount,
    createAccount,
    createAccount,
  ].map((create) => seedOf(create()));
  return { operator: operator!, system: system!, account: account!, signer: signer! };
}

export function newUser(): UserKeys {
  const keys = createUser();
  return { publicKey: keys.getPublicKey(), seed: seedOf(keys) };
}

/** The user behind a seed. Errors: `SETUP`; the text is never quoted. */
export function userOf(seed: string, where: string): UserKeys {
  try {
    return { publicKey: keysOf(seed.trim()).getPublicKey(), seed: seed.trim() };
  } catch {
    throw new TroupeError('SETUP', `${where} does not contain a NATS user key`);
  }
}

/** Public keys of users, each with the time in epoch seconds up to which what was signed for it is void. */
export type Revocations = Readonly<Record<string, number>>;

export async function trustTexts(
  seeds: Seeds,
  cluster: string,
  revocations: Revocations = {},
): Promise<TrustTexts> {
  const [operator, system, account, signer] = [seeds.operator, seeds.system, seeds.account, seeds.signer].map(
    keysOf,
  );
  const [systemKey, accountKey] = [system!.getPublicKey(), account!.getPublicKey()];
  const options = { signer: operator! };
  // Hosts are users of both.
  const systemJwt = await encodeAccount('SYS', system!, { limits: ACCOUNT, revocations }, options);
  const claims = {
    limits: { ...ACCOUNT, ...JETSTREAM },
    signing_keys: [signer!.getPublicKey()],
    revocations,
  };
  const accountJwt = await encodeAccount(cluster, account!, claims, options);
  return {
    operator: await encodeOperator(`troupe-${cluster}`, operator!, { system_account: systemKey }),
    systemAccount: systemKey,
    account: accountKey,
    accounts: { [systemKey]: systemJwt, [accountKey]: accountJwt },
  };
}

/** Of an account, from the text that its servers have. */
export function revocationsIn(accountJwt: string): Revocations {
  return decode<Account>(accountJwt).nats.revocations ?? {};
}

/** A key to seal for: what is sealed for it can be read by who made it and nobody else. */
export function newSealKey(): { publicKey: string; open(text: string, by: string): string } {
  const keys = createCurve();
  return {
    publicKey: keys.getPublicKey(),
    open(text, by) {
      const bytes = keys.open(Buffer.from(text, 'base64'), by);
      if (bytes === null)
        throw new TroupeError('UNAUTHORIZED', 'the sealed data was not encrypted for this machine');
      return new TextDecoder().decode(bytes);
    },
  };
}

export function sealed(text: string, sealTo: string): { text: string; by: string } {
  const keys = createCurve();
  const bytes = keys.seal(new TextEncoder().encode(text), sealTo);
  return { text: Buffer.from(bytes).toString('base64'), by: keys.getPublicKey() };
}

/** A user of the cluster's account. The holder of the key proves itself to any server of the cluster with it. */
export function userJwt(seeds: Seeds, claims: UserClaims): Promise<string> {
  return signedUser(claims, seeds.account, { signer: keysOf(seeds.signer) });
}

/** A user of the servers' own account. */
export function systemJwt(seeds: Seeds, claims: UserClaims): Promise<string> {
  return signedUser(claims, seeds.system);
}

function signedUser(
  claims: UserClaims,
  account: string,
  options: { signer?: KeyPair } = {},
): Promise<string> {
  const { name, publicKey, permissions, expiresAt } = claims;
  return encodeUser(name, userKey(publicKey), keysOf(account), permissions && rightsOf(permissions), {
    ...options,
    ...(expiresAt !== undefined && { exp: Math.ceil(expiresAt / 1_000) }),
  });
}

export function credsText(jwt: string, seed: string): string {
  return new TextDecoder().decode(fmtCreds(jwt, keysOf(seed)));
}

/** Errors: `SETUP` for what is no `.creds` file. Never quotes it. */
export function readCreds(text: string, where: string): CredsFacts & { jwt: string; seed: string } {
  const [jwt, seed] = [...text.matchAll(/-{3,}BEGIN[^\n]*-{3,}\s+(\S+)\s+-{3,}END/g)].map(([, body]) => body);
  try {
    const { name, sub: publicKey, exp, iat, nats } = claimsIn(jwt!);
    if (!isPair(privateKeyOf(seed!), publicKey)) throw new Error('the seed does not match the user JWT');
    return {
      jwt: jwt!,
      seed: seed!,
      name,
      publicKey,
      expiresAt: exp === undefined ? undefined : exp * 1_000,
      issuedAt: iat * 1_000,
      inboxPrefix: nats.sub?.allow?.find((subject) => /^_INBOX[^.]*\.>$/.test(subject))?.slice(0, -2),
    };
  } catch {
    throw new TroupeError('SETUP', `${where} does not contain NATS credentials`);
  }
}

/** Whether they are signed by whom they name is for servers to judge. */
function claimsIn(jwt: string): ReturnType<typeof decode<User>> {
  return JSON.parse(Buffer.from(jwt.split('.')[1]!, 'base64url').toString());
}

function rightsOf({ publish, subscribe }: Permissions): Partial<User> {
  return {
    pub: { allow: [...publish] },
    sub: { allow: [...subscribe] },
  };
}

function userKey(publicKey: string): KeyPair {
  try {
    if (publicKey.startsWith('U')) return fromPublic(publicKey);
  } catch {
    // Told below.
  }
  throw new TroupeError('BAD_REQUEST', 'publicKey: must be the public key of a NATS user');
}

/** The library's own take 5 ms to tell their public key, and 8 to sign. */
function keysOf(seed: string): KeyPair {
  const keys = fromSeed(new TextEncoder().encode(seed));
  const publicKey = keys.getPublicKey();
  const privateKey = privateKeyOf(seed);
  return Object.assign(keys, {
    getPublicKey: () => publicKey,
    sign: (input: Uint8Array) => new Uint8Array(sign(null, input, privateKey)),
  });
}

function seedOf(keys: KeyPair): string {
  return new TextDecoder().decode(keys.getSeed());
}
