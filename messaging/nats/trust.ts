// NATS decentralized authentication: an operator, the system account, the cluster's account, the application account,
// and the users that their signing keys issue. Seeds are secrets. They are passed in and out as text, and callers store
// them.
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
  type Operator,
  type User,
} from '@nats-io/jwt';
import { TroupeError } from '../../schemas/errors.ts';
import type { Permissions } from '../permissions.ts';
import { subjectsOf } from '../subjects.ts';
import { applicationApiClaims } from './application-api.ts';
import { PRIVATE_API } from './private-api.ts';
import { derivedSeed, isKeyPair, isSignature, privateKeyOf, withNativeCrypto } from './user-key.ts';

/** The keys that sign JWTs, as NKey seeds. A rotation replaces them together. */
export interface SigningSeeds {
  /** Signs account JWTs. */
  readonly operator: string;
  /** The account's signing key, which signs user JWTs. */
  readonly signer: string;
  /** The system account's signing key. Until the first rotation, the account's identity key signs its users. */
  readonly systemSigner?: string;
}

/** The secret keys of a cluster. The accounts' identity keys never change, because JetStream stores data under them. */
export interface Seeds extends SigningSeeds {
  readonly system: string;
  readonly account: string;
  /** During a rotation: the keys that are trusted but sign nothing. */
  readonly standby?: SigningSeeds;
  /** If set, `operator` is a signing key of this operator, and the servers refuse whatever an identity key signed. */
  readonly operatorIdentity?: string;
}

/** The JWTs and public keys for the server configuration. Contains no secrets. */
export interface TrustConfig {
  readonly operator: string;
  readonly systemAccount: string;
  readonly account: string;
  /** Absent in the files of earlier releases. */
  readonly applicationAccount?: string;
  /** Account JWTs by public key. */
  readonly accounts: Readonly<Record<string, string>>;
}

export type AccountName = 'systemAccount' | 'account' | 'applicationAccount';

export interface UserKeys {
  readonly publicKey: string;
  readonly seed: string;
}

export interface UserClaims {
  readonly name: string;
  readonly publicKey: string;
  readonly permissions: Permissions | undefined;
  /** Epoch milliseconds. If absent, the user never expires. */
  readonly expiresAt?: number;
  /** Epoch seconds, in place of the present. The same claims then give the same JWT. */
  readonly issuedAt?: number;
}

/** The contents of a `.creds` file, without its seed. */
export interface CredsInfo {
  readonly name: string;
  readonly publicKey: string;
  /** The public key of the user's account. */
  readonly account: string;
  readonly expiresAt: number | undefined;
  readonly issuedAt: number;
  /** The user's inbox prefix, if the user may not subscribe to all inboxes. */
  readonly inboxPrefix: string | undefined;
}

/** A WebSocket listener cannot be limited to an account, so the users of the others exclude it themselves. */
const NO_WEBSOCKET: Partial<User> = { allowed_connection_types: ['STANDARD', 'LEAFNODE'] };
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

export function newSigningSeeds(): Required<SigningSeeds> {
  const { operator, signer, system: systemSigner } = newSeeds();
  return { operator, signer, systemSigner };
}

export function newUser(): UserKeys {
  const keys = withNativeCrypto(createUser());
  return { publicKey: keys.getPublicKey(), seed: seedOf(keys) };
}

/** Derives a user's keys from a seed. Errors: `SETUP`, which never quotes the seed. */
export function userKeysFromSeed(seed: string, where: string): UserKeys {
  try {
    return { publicKey: keysOf(seed.trim()).getPublicKey(), seed: seed.trim() };
  } catch {
    throw new TroupeError('SETUP', `${where} does not contain a NATS user key`);
  }
}

/** True for the public key (`A…`) or the seed (`SA…`) of an account, with a valid checksum. */
export function isAccountKey(text: string): boolean {
  try {
    return (text.startsWith('S') ? keysOf(text) : fromPublic(text)).getPublicKey().startsWith('A');
  } catch {
    return false;
  }
}

/** Maps the public key of a user to a time in epoch seconds. JWTs issued for that user up to that time are revoked. */
export type Revocations = Readonly<Record<string, number>>;

/** An account, and the seed of the key that signs its users. */
export interface AccountSigner {
  readonly account: string;
  readonly seed: string;
}

/** The keys of the application account derive from those of the cluster's, so they are shared and rotated with them. */
const applicationSeed = (seed: string) => derivedSeed('A', seed, 'application account');

export function applicationSigner({ account, signer }: Seeds): AccountSigner {
  return { account: keysOf(applicationSeed(account)).getPublicKey(), seed: applicationSeed(signer) };
}

/** The public keys of the accounts that can store streams. */
export function accountKeys(seeds: Seeds): { readonly Cluster: string; readonly Application: string } {
  return { Cluster: keysOf(seeds.account).getPublicKey(), Application: applicationSigner(seeds).account };
}

/**
 * The prefix under which streams are managed in the application account. Servers refuse a reply subject in `$JS.ACK`.
 * One token is unguessable, so no deliver subject or header can name it either.
 */
export function privateApplicationApi({ account }: Seeds): string {
  const secret = keysOf(derivedSeed('U', account, 'private API')).getPublicKey();
  return `${PRIVATE_API}${secret.slice(-24)}.API`;
}

/** `podRevocations` apply to the application account only. */
export async function buildTrustConfig(
  seeds: Seeds,
  cluster: string,
  revocations: Revocations = {},
  podRevocations: Revocations = {},
): Promise<TrustConfig> {
  const [operator, system, account] = [seeds.operator, seeds.system, seeds.account].map(keysOf);
  const trusted = (name: keyof SigningSeeds, derive = (seed: string) => seed) =>
    [seeds[name], seeds.standby?.[name]].flatMap((seed) => (seed ? keysOf(derive(seed)).getPublicKey() : []));
  const [systemKey, accountKey] = [system!.getPublicKey(), account!.getPublicKey()];
  const options = { signer: operator! };
  const application = keysOf(applicationSeed(seeds.account));
  const applicationKey = application.getPublicKey();
  const keys = { system: systemKey, cluster: accountKey, application: applicationKey };
  const api = applicationApiClaims(keys, privateApplicationApi(seeds));
  // Revocations apply to both accounts, because hosts are users of both.
  const systemClaims = {
    limits: ACCOUNT,
    signing_keys: trusted('systemSigner'),
    revocations,
    ...api.system,
  };
  const systemJwt = await encodeAccount('SYS', system!, systemClaims, options);
  const limits = { ...ACCOUNT, ...JETSTREAM };
  const services = { name: 'Services', subject: subjectsOf(cluster).services, type: 'service' } as const;
  const claims = {
    limits,
    signing_keys: trusted('signer'),
    revocations,
    exports: [services, ...api.cluster.exports],
    imports: api.cluster.imports,
  };
  const applicationClaims = {
    limits,
    signing_keys: trusted('signer', applicationSeed),
    revocations: { ...revocations, ...podRevocations },
    exports: api.application.exports,
    imports: [{ ...services, account: accountKey }, ...api.application.imports],
  };
  const appsJwt = await encodeAccount(`${cluster}-apps`, application, applicationClaims, options);
  const identity = seeds.operatorIdentity ? keysOf(seeds.operatorIdentity) : operator!;
  const operatorClaims = {
    system_account: systemKey,
    signing_keys: trusted('operator').filter((key) => key !== identity.getPublicKey()),
    strict_signing_key_usage: seeds.operatorIdentity !== undefined,
  };
  const accountJwt = await encodeAccount(cluster, account!, claims, options);
  return {
    operator: await encodeOperator(`troupe-${cluster}`, identity, operatorClaims),
    systemAccount: systemKey,
    account: accountKey,
    applicationAccount: applicationKey,
    accounts: { [systemKey]: systemJwt, [accountKey]: accountJwt, [applicationKey]: appsJwt },
  };
}

/** Equal for two operator JWTs if servers with either accept the same account and user JWTs. */
export function operatorTrust(operatorJwt: string): string {
  const { sub, nats } = claimsIn<Operator & { strict_signing_key_usage?: boolean }>(operatorJwt);
  const keys = [...(nats.signing_keys ?? []), nats.strict_signing_key_usage ? 'strict' : sub];
  return keys.sort().join();
}

/** Equal for two account JWTs that differ only in their issue time and revocations. */
export function accountTrust(accountJwt: string): string {
  const { iss, nats } = claimsIn<Account & { mappings?: object }>(accountJwt);
  return JSON.stringify([
    iss,
    nats.signing_keys ?? [],
    nats.limits,
    nats.imports,
    nats.exports,
    nats.mappings,
  ]);
}

/** Reads the revocations from an account JWT. */
export function revocationsIn(accountJwt: string): Revocations {
  // The library is slow, but also knows the older format, and names what is wrong with a JWT.
  const read = isSignedByIssuer(accountJwt) ? claimsIn : decode;
  return read<Account>(accountJwt).nats.revocations ?? {};
}

/**
 * Creates an encryption key pair. Only its creator can open data that is sealed for its public key. `by` is the public
 * key of the sender.
 */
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

export function sealText(text: string, sealTo: string): { text: string; by: string } {
  const keys = createCurve();
  const bytes = keys.seal(new TextEncoder().encode(text), sealTo);
  return { text: Buffer.from(bytes).toString('base64'), by: keys.getPublicKey() };
}

/**
 * Issues a JWT for a user of the cluster's account. The key's holder can authenticate to any server of the cluster with
 * it.
 */
export function userJwt(seeds: Seeds, claims: UserClaims): Promise<string> {
  return signedUser(claims, keysOf(seeds.account), { signer: keysOf(seeds.signer) }, NO_WEBSOCKET);
}

/** Issues a JWT for a user of the system account. */
export function systemJwt(seeds: Seeds, claims: UserClaims): Promise<string> {
  const options = seeds.systemSigner ? { signer: keysOf(seeds.systemSigner) } : {};
  return signedUser(claims, keysOf(seeds.system), options, NO_WEBSOCKET);
}

/** Issues a JWT for a user of the application account. */
export function applicationJwt({ account, seed }: AccountSigner, claims: UserClaims): Promise<string> {
  return signedUser(claims, fromPublic(account), { signer: keysOf(seed) });
}

async function signedUser(
  claims: UserClaims,
  account: KeyPair,
  options: { signer?: KeyPair },
  limits: Partial<User> = {},
): Promise<string> {
  const { name, publicKey, permissions, expiresAt, issuedAt } = claims;
  const user = { ...limits, ...(permissions && jwtPermissions(permissions)) };
  const jwt = await encodeUser(name, userKey(publicKey), account, user, {
    ...options,
    ...(expiresAt !== undefined && { exp: Math.ceil(expiresAt / 1_000) }),
  });
  if (issuedAt === undefined) return jwt;
  // The library has no option for the time, and derives the ID from it.
  const payload = JSON.stringify({ ...claimsIn(jwt), iat: issuedAt, jti: String(issuedAt) });
  const text = `${jwt.split('.')[0]}.${Buffer.from(payload).toString('base64url')}`;
  return `${text}.${Buffer.from((options.signer ?? account).sign(Buffer.from(text))).toString('base64url')}`;
}

export function credsText(jwt: string, seed: string): string {
  return new TextDecoder().decode(fmtCreds(jwt, keysOf(seed)));
}

/** Parses a `.creds` file. Errors: `SETUP` if it is invalid. The error never quotes the content. */
export function readCreds(text: string, where: string): CredsInfo & { jwt: string; seed: string } {
  const [jwt, seed] = [...text.matchAll(/-{3,}BEGIN[^\n]*-{3,}\s+(\S+)\s+-{3,}END/g)].map(([, body]) => body);
  try {
    const { name, sub: publicKey, iss, exp, iat, nats } = claimsIn(jwt!);
    if (!isKeyPair(privateKeyOf(seed!), publicKey)) throw new Error('the seed does not match the user JWT');
    return {
      jwt: jwt!,
      seed: seed!,
      name,
      publicKey,
      account: nats.issuer_account ?? iss,
      expiresAt: exp === undefined ? undefined : exp * 1_000,
      issuedAt: iat * 1_000,
      inboxPrefix: nats.sub?.allow?.find((subject) => /^_INBOX[^.]*\.>$/.test(subject))?.slice(0, -2),
    };
  } catch {
    throw new TroupeError('SETUP', `${where} does not contain NATS credentials`);
  }
}

/** Decodes the claims without verifying the signature, which the servers do. */
export function claimsIn<T = User>(jwt: string): ReturnType<typeof decode<T>> {
  return JSON.parse(Buffer.from(jwt.split('.')[1]!, 'base64url').toString());
}

function isSignedByIssuer(jwt: string): boolean {
  const end = jwt.lastIndexOf('.');
  try {
    return isSignature(Buffer.from(jwt.slice(end + 1), 'base64url'), jwt.slice(0, end), claimsIn(jwt).iss);
  } catch {
    return false;
  }
}

function jwtPermissions({ publish, subscribe, mayRespond }: Permissions): Partial<User> {
  // The library writes each character as one byte, and a server reads UTF-8.
  const bytesOf = (subject: string) => Buffer.from(subject).toString('latin1');
  return {
    pub: { allow: publish.map(bytesOf) },
    sub: { allow: subscribe.map(bytesOf) },
    // Any number of replies. A `ttl` of 0 is the server's two minutes.
    ...(mayRespond && { resp: { max: -1, ttl: 0 } }),
  };
}

function userKey(publicKey: string): KeyPair {
  try {
    if (publicKey.startsWith('U')) return fromPublic(publicKey);
  } catch {
    // Reported below.
  }
  throw new TroupeError('BAD_REQUEST', 'publicKey: must be the public key of a NATS user');
}

function keysOf(seed: string): KeyPair {
  return withNativeCrypto(fromSeed(new TextEncoder().encode(seed)));
}

function seedOf(keys: KeyPair): string {
  return new TextDecoder().decode(keys.getSeed());
}
