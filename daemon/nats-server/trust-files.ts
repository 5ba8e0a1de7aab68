// Stores a cluster's keys on the computer that created it: the NKey seeds, the certificate authority, and the
// credentials of local users. All files are private, because they grant full control of the cluster. Only a rotation
// replaces the keys, since they signed the credentials of every joined computer.
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  accountKeys,
  accountTrust,
  buildTrustConfig,
  credsText,
  newSeeds,
  newUser,
  type Revocations,
  readCreds,
  revocationsIn,
  type Seeds,
  systemJwt,
  type TrustConfig,
  userJwt,
} from '../../messaging/nats/trust.ts';
import {
  isLoopback,
  prepareDirectory,
  type ServerPaths,
  serverPaths,
  writePrivate,
} from '../../messaging/nats-server/configuration.ts';
import { type Member, permissionsOf, SYSTEM_PERMISSIONS } from '../../messaging/permissions.ts';
import { moveGlobalAccount } from '../../migrations/state-directory/global-account.ts';
import { TroupeError } from '../../schemas/errors.ts';
import {
  type CertificateWithKey,
  isCertificateUsable,
  newAuthority,
  newServerCertificate,
} from './certificate.ts';
import type { Keyring, NatsAuthority } from './keyring.ts';

const DAY_MS = 86_400_000;
export const AUTHORITY_MS = 3_650 * DAY_MS;
const CERTIFICATE_MS = 90 * DAY_MS;
/** A certificate is reissued when its remaining validity falls below this. */
const RENEW_BEFORE_MS = 30 * DAY_MS;

/** Reads the stored seeds, or generates them if there are none. Errors: `SETUP` if they cannot be read. */
export function loadOrCreateSeeds(paths: ServerPaths): Seeds {
  const stored = readSeeds(paths.directory);
  if (stored) return stored;
  const seeds = newSeeds();
  writePrivate(paths.seeds, `${JSON.stringify(seeds, null, 2)}\n`);
  return seeds;
}

/** Reads the seeds in a server's directory. Returns undefined if this computer has no signing keys. */
export function readSeeds(directory: string): Keyring | undefined {
  const paths = serverPaths(directory);
  if (!existsSync(paths.seeds)) return undefined;
  try {
    const seeds = JSON.parse(readFileSync(paths.seeds, 'utf8')) as Partial<Seeds>;
    if (seeds.operator && seeds.system && seeds.account && seeds.signer) return seeds as Seeds;
  } catch {
    // Reported below, without quoting the file's contents.
  }
  throw new TroupeError('SETUP', `${paths.seeds} does not contain cluster keys`);
}

/** Returns the path of the system account credentials, or undefined if the directory has none. */
export function systemCreds(directory: string): string | undefined {
  const path = serverPaths(directory).creds('system');
  return existsSync(path) ? path : undefined;
}

export interface PreparedTrust {
  readonly trustConfig: TrustConfig;
  /** Path of the administrator's credentials. */
  readonly admin: string;
}

/** Prepares the server's operator and account JWTs, and credentials for the administrator and each member. */
export async function prepareTrust(
  paths: ServerPaths,
  cluster: string,
  members: readonly Member[],
): Promise<PreparedTrust> {
  mkdirSync(paths.directory, { recursive: true, mode: 0o700 });
  const seeds = loadOrCreateSeeds(paths);
  const trustConfig = withStoredAccounts(
    paths,
    await buildTrustConfig(seeds, cluster, storedRevocations([paths], seeds)),
  );
  moveGlobalAccount(paths.store, trustConfig.account);
  const admin = await issueAdministrator(paths, seeds);
  for (const member of members) {
    const name = `${member.role}-${member.name}`;
    const permissions = permissionsOf(member, cluster);
    await writeCreds(paths.creds(name), (publicKey) => userJwt(seeds, { name, publicKey, permissions }));
  }
  return { trustConfig, admin };
}

/** Writes the credentials of the administrator and of the system account. Resolves to the path of the former. */
export async function issueAdministrator(paths: ServerPaths, seeds: Seeds): Promise<string> {
  const admin = paths.creds('admin');
  await writeCreds(admin, (publicKey) =>
    userJwt(seeds, { name: 'admin', publicKey, permissions: undefined }),
  );
  await writeSystemCreds(paths, seeds);
  return admin;
}

/**
 * Keeps the account JWTs that the server has stored, unless their keys have changed. The newest JWT wins in a NATS
 * cluster, so a new one would undo the revocations that this server missed while it was offline.
 */
function withStoredAccounts(paths: ServerPaths, config: TrustConfig): TrustConfig {
  const accounts = Object.entries(config.accounts).map(([key, jwt]) => {
    try {
      const stored = readFileSync(join(paths.accounts, `${key}.jwt`), 'utf8');
      return [key, accountTrust(stored) === accountTrust(jwt) ? stored : jwt];
    } catch {
      return [key, jwt];
    }
  });
  return { ...config, accounts: Object.fromEntries(accounts) };
}

/** Collects the revocations that the servers have stored. The newest account JWT wins, so it must include them. */
function storedRevocations(servers: readonly ServerPaths[], seeds: Seeds): Revocations {
  const entries = Object.values(accountKeys(seeds))
    .flatMap((account) => servers.map(({ accounts }) => join(accounts, `${account}.jwt`)))
    .filter((file) => existsSync(file))
    .flatMap((file) => Object.entries(revocationsIn(readFileSync(file, 'utf8'))));
  // For a key of pods, the latest time counts.
  return Object.fromEntries(entries.sort(([, left], [, right]) => left - right));
}

/** Makes a host a signer: saves the keys, and the system credentials with which it publishes revocations. */
export async function saveSigningKeys(directory: string, text: string): Promise<void> {
  const paths = serverPaths(directory);
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  writePrivate(paths.seeds, `${text}\n`);
  await ensureSystemCreds(directory);
}

/** Returns the path of the system account credentials, and issues them from the directory's keys if missing. */
export async function ensureSystemCreds(directory: string): Promise<string> {
  const seeds = readSeeds(directory);
  if (!seeds) throw new TroupeError('SETUP', `the keys of the cluster are not in ${directory}`);
  const path = serverPaths(directory).creds('system');
  if (!existsSync(path)) await writeSystemCreds(serverPaths(directory), seeds);
  return path;
}

function writeSystemCreds(paths: ServerPaths, seeds: Seeds): Promise<void> {
  const claims = { name: 'system', permissions: SYSTEM_PERMISSIONS };
  return writeCreds(paths.creds('system'), (publicKey) => systemJwt(seeds, { ...claims, publicKey }));
}

/** Reuses the existing key, so that the user's identity survives a restart. The permissions are reissued each time. */
async function writeCreds(path: string, jwtFor: (publicKey: string) => Promise<string>): Promise<void> {
  const { publicKey, seed } = existsSync(path) ? readCreds(readFileSync(path, 'utf8'), path) : newUser();
  writePrivate(path, credsText(await jwtFor(publicKey), seed));
}

export interface TlsFiles {
  readonly certificate: string;
  readonly key: string;
  /** Path of the CA certificate. */
  readonly authority: string;
  /** The CA certificate, as PEM. */
  readonly ca: string;
  /** True if the certificate was just issued. */
  readonly isNew: boolean;
}

/** Ensures a certificate for these names that does not expire soon, signed by the authority in `keys`. */
export async function prepareTls(
  paths: ServerPaths,
  cluster: string,
  names: readonly string[],
  now: number,
  keys = paths,
): Promise<TlsFiles> {
  const authority = readAuthority(keys) ?? (await createAuthority(keys, cluster, now));
  const { certificate, key } = paths;
  const before = readCertificateAndKey(certificate, key);
  const needed = withFallbackName(names);
  const isNew = !before || !isCertificateUsable(before.certificate, authority, needed, now, RENEW_BEFORE_MS);
  if (isNew) {
    // A server without the CA key cannot renew its certificate, so it gets a long-lived one.
    const validForMs = keys === paths ? CERTIFICATE_MS : AUTHORITY_MS;
    await writeServerCertificate(paths, authority, names, now, validForMs);
  }
  if (keys !== paths) writePrivate(paths.authority, authority.certificate);
  return { certificate, key, authority: paths.authority, ca: authority.certificate, isNew };
}

/**
 * Issues a new certificate for a remote server, even if its current one is valid. Errors: `SETUP` if the CA key is not
 * in `keys`, because clients would not trust a new authority.
 */
export async function renewTls(
  paths: ServerPaths,
  names: readonly string[],
  now: number,
  keys: ServerPaths,
): Promise<void> {
  const authority = readAuthority(keys);
  if (!authority)
    throw new TroupeError('SETUP', `the certificate signing key ${keys.authorityKey} is missing`);
  await writeServerCertificate(paths, authority, names, now, AUTHORITY_MS);
  writePrivate(paths.authority, authority.certificate);
}

/** One server of a NATS cluster: its directory, and its address for routes and clients. */
export interface IssuedServer {
  readonly directory: string;
  readonly host: string;
}

/**
 * Writes into each server's directory what it needs from `keys`: the operator and account JWTs and, unless it listens
 * on loopback, a certificate. The servers do not receive the signing keys.
 */
export async function issueTrust(
  keys: string,
  servers: readonly IssuedServer[],
  cluster: string,
  now: number,
): Promise<void> {
  const signer = serverPaths(keys);
  const seeds = loadOrCreateSeeds(signer);
  const serverDirectories = servers.map(({ directory }) => serverPaths(directory));
  const trustConfig = await buildTrustConfig(seeds, cluster, storedRevocations(serverDirectories, seeds));
  for (const { directory, host } of servers) {
    const paths = serverPaths(directory);
    prepareDirectory(paths);
    writePrivate(paths.issued, `${JSON.stringify(trustConfig, null, 2)}\n`);
    if (!isLoopback(host)) await prepareTls(paths, cluster, [host], now, signer);
  }
}

/** Reads the trust files that were issued to this server. Errors: `SETUP` if there are none. */
export function readIssued(
  paths: ServerPaths,
  host: string,
): { trustConfig: TrustConfig; tls: TlsFiles | undefined } {
  const { issued, certificate, key, authority } = paths;
  try {
    const trustConfig = JSON.parse(readFileSync(issued, 'utf8')) as TrustConfig;
    if (isLoopback(host)) return { trustConfig, tls: undefined };
    const ca = readFileSync(authority, 'utf8');
    return { trustConfig, tls: { certificate, key, authority, ca, isNew: false } };
  } catch (cause) {
    throw new TroupeError('SETUP', `${paths.directory} contains no server credentials`, { cause });
  }
}

async function createAuthority(
  paths: ServerPaths,
  cluster: string,
  now: number,
): Promise<CertificateWithKey> {
  const authority = await newAuthority(`troupe ${cluster}`, now, AUTHORITY_MS);
  writePrivate(paths.authorityKey, authority.key);
  writePrivate(paths.authority, authority.certificate);
  return authority;
}

/**
 * The authority that signs the servers' certificates. `certificate` also holds the standby authority of a rotation.
 * Once the authority has been rotated, the keyring has it, and this function updates its files.
 */
export function readAuthority(paths: ServerPaths): NatsAuthority | undefined {
  const { current, standby } = readSeeds(paths.directory)?.natsCa ?? {};
  const stored = readCertificateAndKey(paths.authority, paths.authorityKey);
  if (!current) return stored;
  const certificate = current.certificate + (standby?.certificate ?? '');
  if (stored?.key !== current.key) writePrivate(paths.authorityKey, current.key);
  if (stored?.certificate !== certificate) writePrivate(paths.authority, certificate);
  return { ...current, certificate };
}

/**
 * nats.js verifies the name `localhost` when it connects to an IP address. This CA signs only the cluster's NATS
 * servers, which trust each other, so a name that they all have lets no other server pass as one of them.
 */
function withFallbackName(names: readonly string[]): string[] {
  return [...new Set([...names, 'localhost'])];
}

async function writeServerCertificate(
  paths: ServerPaths,
  authority: NatsAuthority,
  names: readonly string[],
  now: number,
  validForMs: number,
): Promise<void> {
  const { certificate, key } = await newServerCertificate(
    authority,
    // Clients reach a container's server through a port on their own loopback.
    withFallbackName([...names, '127.0.0.1']),
    now,
    validForMs,
  );
  writePrivate(paths.key, key);
  writePrivate(paths.certificate, [certificate, ...(authority.chain ?? [])].join(''));
}

function readCertificateAndKey(certificate: string, key: string): CertificateWithKey | undefined {
  if (!existsSync(certificate) || !existsSync(key)) return undefined;
  return { certificate: readFileSync(certificate, 'utf8'), key: readFileSync(key, 'utf8') };
}
