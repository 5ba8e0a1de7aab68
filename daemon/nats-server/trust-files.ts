// The keys of a cluster on the disk of the machine that began it: seeds, the authority for certificates, the
// credentials of those who run beside the server. All private; whoever can read them is the cluster. They are made
// once and kept, since everything that ever joined was signed with them.
import { existsSync, mkdirSync, readFileSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import {
  credsText,
  newSeeds,
  newUser,
  type Revocations,
  readCreds,
  revocationsIn,
  type Seeds,
  systemJwt,
  type TrustTexts,
  trustTexts,
  userJwt,
} from '../../messaging/nats/trust.ts';
import { type Member, permissionsOf, SYSTEM_PERMISSIONS } from '../../messaging/permissions.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { type Certified, isGood, newAuthority, newServerCertificate } from './certificate.ts';
import { isLoopback, type Paths, pathsOf, prepareDirectory, writePrivate } from './configuration.ts';

const DAY_MS = 86_400_000;
const AUTHORITY_MS = 3_650 * DAY_MS;
const CERTIFICATE_MS = 90 * DAY_MS;
/** A certificate is replaced when it has less time left. */
const SPARE_MS = 30 * DAY_MS;
/** The account of a server that knows passwords only. */
const FORMER_ACCOUNT = '$G';

/** The seeds kept here, made when there are none. Errors: `SETUP` when they cannot be read. */
export function keptSeeds(paths: Paths): Seeds {
  const kept = readSeeds(paths.directory);
  if (kept) return kept;
  const seeds = newSeeds();
  writePrivate(paths.seeds, `${JSON.stringify(seeds, null, 2)}\n`);
  return seeds;
}

/** Those in a server's directory; undefined when this machine cannot sign for the cluster. */
export function readSeeds(directory: string): Seeds | undefined {
  const paths = pathsOf(directory);
  if (!existsSync(paths.seeds)) return undefined;
  try {
    const seeds = JSON.parse(readFileSync(paths.seeds, 'utf8')) as Partial<Seeds>;
    if (seeds.operator && seeds.system && seeds.account && seeds.signer) return seeds as Seeds;
  } catch {
    // Told below, without what stands in it.
  }
  throw new TroupeError('SETUP', `${paths.seeds} does not contain cluster keys`);
}

/** Path of the credentials by which this server is asked what it is; undefined when there are none here. */
export function systemCreds(directory: string): string | undefined {
  const path = pathsOf(directory).creds('system');
  return existsSync(path) ? path : undefined;
}

export interface Trusted {
  readonly texts: TrustTexts;
  /** Those who run beside the server: the administrator, and each member asked for. */
  readonly admin: string;
}

/** Everything a server needs in order to trust, and its neighbours in order to be trusted. */
export async function prepareTrust(
  paths: Paths,
  cluster: string,
  members: readonly Member[],
): Promise<Trusted> {
  mkdirSync(paths.directory, { recursive: true, mode: 0o700 });
  const seeds = keptSeeds(paths);
  const texts = await trustTexts(seeds, cluster, await revocationsAt([paths], seeds, cluster));
  moveStore(paths, texts.account);
  const admin = paths.creds('admin');
  await writeCreds(admin, (publicKey) =>
    userJwt(seeds, { name: 'admin', publicKey, permissions: undefined }),
  );
  await writeSystemCreds(paths, seeds);
  for (const member of members) {
    const name = `${member.role}-${member.name}`;
    const permissions = permissionsOf(member, cluster);
    await writeCreds(paths.creds(name), (publicKey) => userJwt(seeds, { name, publicKey, permissions }));
  }
  return { texts, admin };
}

/** What servers have heard to be revoked: the newest text of the account counts, and so it must not forget them. */
async function revocationsAt(servers: readonly Paths[], seeds: Seeds, cluster: string): Promise<Revocations> {
  const { account } = await trustTexts(seeds, cluster);
  const files = servers
    .map(({ accounts }) => join(accounts, `${account}.jwt`))
    .filter((file) => existsSync(file));
  return Object.assign({}, ...files.map((file) => revocationsIn(readFileSync(file, 'utf8'))));
}

/** Makes a directory one whose host signs: the keys, and the way to tell the servers what is revoked. */
export async function keepKeys(directory: string, text: string): Promise<void> {
  const paths = pathsOf(directory);
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  writePrivate(paths.seeds, `${text}\n`);
  await systemCredsIn(directory);
}

/** Path of a credential of the servers' own account, made from the keys in the directory. */
export async function systemCredsIn(directory: string): Promise<string> {
  const seeds = readSeeds(directory);
  if (!seeds) throw new TroupeError('SETUP', `the keys of the cluster are not in ${directory}`);
  const path = pathsOf(directory).creds('system');
  if (!existsSync(path)) await writeSystemCreds(pathsOf(directory), seeds);
  return path;
}

function writeSystemCreds(paths: Paths, seeds: Seeds): Promise<void> {
  const claims = { name: 'system', permissions: SYSTEM_PERMISSIONS };
  return writeCreds(paths.creds('system'), (publicKey) => systemJwt(seeds, { ...claims, publicKey }));
}

/** The same key as before, so that a restart looks like one; what it may is written anew each time. */
async function writeCreds(path: string, jwtFor: (publicKey: string) => Promise<string>): Promise<void> {
  const { publicKey, seed } = existsSync(path) ? readCreds(readFileSync(path, 'utf8'), path) : newUser();
  writePrivate(path, credsText(await jwtFor(publicKey), seed));
}

// COMPAT(0.1.0): moves the store of builds before this release.
/** What a server stored when it knew no accounts becomes the cluster's. */
function moveStore({ store }: Paths, account: string): void {
  const at = (name: string) => join(store, 'jetstream', name);
  if (existsSync(at(FORMER_ACCOUNT)) && !existsSync(at(account))) renameSync(at(FORMER_ACCOUNT), at(account));
}

export interface TlsFiles {
  readonly certificate: string;
  readonly key: string;
  /** Path of the authority's certificate. */
  readonly authority: string;
  /** Of the authority, as PEM. */
  readonly ca: string;
  /** True when the certificate was made anew. */
  readonly isNew: boolean;
}

/** A certificate for these names that is good for a while yet, signed with the keys in `keys`. */
export async function prepareTls(
  paths: Paths,
  cluster: string,
  names: readonly string[],
  now: number,
  keys = paths,
): Promise<TlsFiles> {
  const authority = readCertified(keys.authority, keys.authorityKey) ?? (await made(keys, cluster, now));
  const { certificate, key } = paths;
  const before = readCertified(certificate, key);
  const isNew = !before || !isGood(before.certificate, authority, names, now, SPARE_MS);
  if (isNew) {
    // Where the keys are elsewhere nobody can make it anew.
    const lifeMs = keys === paths ? CERTIFICATE_MS : AUTHORITY_MS;
    writeCertified(paths, await newServerCertificate(authority, names, now, lifeMs));
  }
  if (keys !== paths) writePrivate(paths.authority, authority.certificate);
  return { certificate, key, authority: paths.authority, ca: authority.certificate, isNew };
}

/**
 * A new certificate for a server elsewhere, however good its former one is. Errors: `SETUP` when the authority's key is
 * not in `keys`: nobody would trust another.
 */
export async function renewTls(
  paths: Paths,
  names: readonly string[],
  now: number,
  keys: Paths,
): Promise<void> {
  const authority = readCertified(keys.authority, keys.authorityKey);
  if (!authority)
    throw new TroupeError('SETUP', `the certificate signing key ${keys.authorityKey} is missing`);
  writeCertified(paths, await newServerCertificate(authority, names, now, AUTHORITY_MS));
  writePrivate(paths.authority, authority.certificate);
}

/** A server of a cluster that has several: its own directory, and where the others and clients reach it. */
export interface IssuedServer {
  readonly directory: string;
  readonly host: string;
}

/**
 * Gives servers what they need from the keys in the directory `keys`, which they have no part in: whom to trust, and,
 * beyond loopback, a certificate each. They find it in their own directories.
 */
export async function issueTrust(
  keys: string,
  servers: readonly IssuedServer[],
  cluster: string,
  now: number,
): Promise<void> {
  const signer = pathsOf(keys);
  const seeds = keptSeeds(signer);
  const places = servers.map(({ directory }) => pathsOf(directory));
  const texts = await trustTexts(seeds, cluster, await revocationsAt(places, seeds, cluster));
  for (const { directory, host } of servers) {
    const paths = pathsOf(directory);
    prepareDirectory(paths);
    writePrivate(paths.issued, `${JSON.stringify(texts, null, 2)}\n`);
    if (!isLoopback(host)) await prepareTls(paths, cluster, [host], now, signer);
  }
}

/** What was issued to the server of this directory. Errors: `SETUP` when nothing was. */
export function readIssued(paths: Paths, host: string): { texts: TrustTexts; tls: TlsFiles | undefined } {
  const { issued, certificate, key, authority } = paths;
  try {
    const texts = JSON.parse(readFileSync(issued, 'utf8')) as TrustTexts;
    if (isLoopback(host)) return { texts, tls: undefined };
    const ca = readFileSync(authority, 'utf8');
    return { texts, tls: { certificate, key, authority, ca, isNew: false } };
  } catch (cause) {
    throw new TroupeError('SETUP', `${paths.directory} contains no server credentials`, { cause });
  }
}

async function made(paths: Paths, cluster: string, now: number): Promise<Certified> {
  const authority = await newAuthority(`troupe ${cluster}`, now, AUTHORITY_MS);
  writePrivate(paths.authorityKey, authority.key);
  writePrivate(paths.authority, authority.certificate);
  return authority;
}

function writeCertified(paths: Paths, { certificate, key }: Certified): void {
  writePrivate(paths.key, key);
  writePrivate(paths.certificate, certificate);
}

function readCertified(certificate: string, key: string): Certified | undefined {
  if (!existsSync(certificate) || !existsSync(key)) return undefined;
  return { certificate: readFileSync(certificate, 'utf8'), key: readFileSync(key, 'utf8') };
}
