// The files of a private nats-server: one directory only its owner may enter, holding the configuration with its
// random password or its trust, the store, the log, and what a later start needs to find the same server again.

import { randomBytes } from 'node:crypto';
import { chmodSync, existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { OWN_MAX_PAYLOAD_BYTES } from '../../messaging/checks.ts';
import { MANAGED_SERVER_TAG } from '../../messaging/nats/features.ts';
import type { TrustTexts } from '../../messaging/nats/trust.ts';
import { type Permissions, SYSTEM_PERMISSIONS } from '../../messaging/permissions.ts';
import { TroupeError } from '../../schemas/errors.ts';

/** How to get in: by password, or by a file of credentials, over TLS when an authority is named. */
export interface Credentials {
  readonly user?: string;
  readonly pass?: string;
  /** Path of a `.creds` file. */
  readonly creds?: string;
  /** Certificate of the authority, as PEM. */
  readonly ca?: string;
}

export interface Password {
  readonly user: string;
  readonly pass: string;
}

/** What is remembered between starts. */
export interface Remembered {
  readonly port: number;
  // COMPAT(0.1.0): missing in state from builds before this release.
  /** Where it listens; of servers from before, loopback. */
  readonly host?: string;
  /** Of a server that knows passwords. */
  readonly credentials?: Password;
}

/** How a server finds the others of its cluster, and how they know each other. The same for all but for the place. */
export interface ClusterSettings {
  readonly name: string;
  /** Where the others reach this server. Default: its own host. */
  readonly host?: string;
  readonly port: number;
  /** `host:port` of the others; this server's own place may be among them. */
  readonly routes: readonly string[];
  /** Known to the servers of this cluster and to nobody else. */
  readonly credentials: Password;
}

export interface ConfigurationInput extends Remembered {
  readonly name: string;
  readonly host: string;
  readonly syncAlways: boolean;
  /** JetStream reads its key from the environment variable TROUPE_STORE_KEY. */
  readonly encrypted?: boolean;
  /** The address is temporary and is not remembered. */
  readonly maintenance?: boolean;
  /** Of a server that knows passwords: who may ask it what it is. */
  readonly system?: Password;
  readonly cluster?: ClusterSettings;
  /** Of a server that knows signed credentials. */
  readonly trust?: TrustTexts;
  /** Paths of what it proves itself with, to clients and to the other servers, and of who vouches for those. */
  readonly tls?: { readonly certificate: string; readonly key: string; readonly authority: string };
}

/**
 * How soon a server that was away hears of what was revoked meanwhile, and how long one asks the others for an account
 * that it does not know: it has all there are, so it is a stranger's.
 */
const RESOLVER_TIMES = 'interval: "2s", timeout: "200ms"';

/** No limit but the disk. The default is a share of the space that is free at the start, and never grows. */
const MAX_FILE_STORE = 2 ** 50;

export function pathsOf(directory: string) {
  return {
    directory,
    configuration: join(directory, 'nats-server.conf'),
    remembered: join(directory, 'access.json'),
    store: join(directory, 'jetstream'),
    seeds: join(directory, 'trust.json'),
    /** Accounts as the server knows them, kept by the server itself. */
    accounts: join(directory, 'accounts'),
    /** Whom a server trusts that has no seeds itself. */
    issued: join(directory, 'issued.json'),
    authority: join(directory, 'ca.crt'),
    authorityKey: join(directory, 'ca.key'),
    certificate: join(directory, 'server.crt'),
    key: join(directory, 'server.key'),
    /** Of a user, by what it is for. */
    creds: (who: string) => join(directory, `${who}.creds`),
    log: join(directory, 'nats-server.log'),
    pid: join(directory, 'nats-server.pid'),
  };
}

/** Only this machine reaches it, so that nothing it says can be overheard elsewhere. */
export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || host.startsWith('127.');
}

/** As addresses are written before a port: those of IPv6 in brackets. */
export function bracketed(host: string): string {
  return host.includes(':') ? `[${host}]` : host;
}

export function hostPort(host: string, port: number): string {
  return `${bracketed(host)}:${port}`;
}

export type Paths = ReturnType<typeof pathsOf>;

export function prepareDirectory(paths: Paths): void {
  for (const path of [paths.directory, paths.store]) {
    mkdirSync(path, { recursive: true, mode: 0o700 });
    chmodSync(path, 0o700);
  }
}

export function newCredentials(user = 'troupe'): Password {
  return { user, pass: randomBytes(24).toString('base64url') };
}

export function recall(paths: Paths): Remembered | undefined {
  let text: string;
  try {
    text = readFileSync(paths.remembered, 'utf8');
  } catch {
    return undefined;
  }
  try {
    const { port, host, credentials } = JSON.parse(text) as Remembered;
    const isSound = credentials === undefined || Boolean(credentials.user && credentials.pass);
    if (Number.isInteger(port) && isSound) return { port, host, credentials };
  } catch {
    // Falls through to the error.
  }
  throw new TroupeError(
    'SETUP',
    `${paths.remembered} cannot be read: remove it to start with new credentials`,
  );
}

const MAINTENANCE_MARK = '# Temporary maintenance server.\n';

/** True if the last server started from this directory was a maintenance server. */
export function isMaintenance({ configuration }: Paths): boolean {
  return existsSync(configuration) && readFileSync(configuration, 'utf8').startsWith(MAINTENANCE_MARK);
}

export function writeConfiguration(paths: Paths, input: ConfigurationInput): void {
  if (input.maintenance) {
    writePrivate(paths.configuration, MAINTENANCE_MARK + configurationText(paths, input));
    return;
  }
  const { port, host, credentials } = input;
  writePrivate(paths.remembered, `${JSON.stringify({ port, host, credentials }, null, 2)}\n`);
  writePrivate(
    paths.configuration,
    `# Written at each start; changes are lost.\n${configurationText(paths, input)}`,
  );
}

/** `paths`: where the files lie on the server's machine. */
export function configurationText(paths: Paths, input: ConfigurationInput): string {
  const sync = input.syncAlways ? '\n  sync_interval: always' : '';
  const key = input.encrypted ? '\n  key: $TROUPE_STORE_KEY' : '';
  return `server_name: ${quote(input.name)}
listen: ${quote(hostPort(input.host, input.port))}
max_payload: ${OWN_MAX_PAYLOAD_BYTES}
pid_file: ${quote(paths.pid)}
log_file: ${quote(paths.log)}
logfile_size_limit: 16MB
${accessText(input, paths)}jetstream {
  store_dir: ${quote(paths.store)}
  max_file_store: ${MAX_FILE_STORE}${sync}${key}
}
${input.cluster ? clusterText(input.cluster, input) : ''}`;
}

/**
 * A server that stands still or is cut off keeps its connections, and what is asked over it is lost: its neighbours
 * find that out when it owes them answers for 1.5 s. So do they of clients, which come back. nats-server 2.9 does not
 * ping what it has written to within the interval, which therefore is shorter than the pauses between messages.
 */
const PULSE = 'ping_interval: "50ms"\nping_max: 30\n';

/** Servers of one cluster trust what comes over a route, so that nobody else may open one. */
function clusterText(
  { name, host, port, routes, credentials }: ClusterSettings,
  { host: own, tls }: ConfigurationInput,
): string {
  const { user, pass } = credentials;
  const words = [user, pass].map(encodeURIComponent).join(':');
  const urls = routes.map((route) => `    ${quote(`nats-route://${words}@${route}`)}`);
  return `cluster {
  name: ${quote(name)}
  listen: ${quote(hostPort(host ?? own, port))}
  authorization ${userText(credentials)}
${tls ? `  ${tlsText(tls, ', verify: true')}\n` : ''}  routes: [
${urls.join('\n')}
  ]
}
server_tags: [${quote(MANAGED_SERVER_TAG)}]
${PULSE}`;
}

/** The servers hand on to each other what they hear of an account, and keep it: a restart forgets no revocation. */
function accessText(
  { credentials, system, trust, tls }: ConfigurationInput,
  { accounts: folder }: Paths,
): string {
  const lines: string[] = [];
  if (trust) {
    lines.push(
      `operator: ${quote(trust.operator)}`,
      `system_account: ${trust.systemAccount}`,
      `resolver { type: full, dir: ${quote(folder)}, allow_delete: false, ${RESOLVER_TIMES} }`,
    );
    const accounts = Object.entries(trust.accounts).map(([key, jwt]) => `  ${key}: ${quote(jwt)}`);
    lines.push('resolver_preload {', ...accounts, '}');
  } else if (credentials) {
    lines.push(`authorization { users: [${userText(credentials)}] }`);
    if (system) lines.push(`accounts { $SYS: { users: [${userText(system, SYSTEM_PERMISSIONS)}] } }`);
  }
  if (tls) lines.push(tlsText(tls));
  return lines.map((line) => `${line}\n`).join('');
}

function userText({ user, pass }: Password, permissions?: Permissions): string {
  const may = permissions ? `, permissions: ${JSON.stringify(permissions)}` : '';
  return `{ user: ${quote(user)}, password: ${quote(pass)}${may} }`;
}

function tlsText({ certificate, key, authority }: NonNullable<ConfigurationInput['tls']>, more = ''): string {
  const files = `cert_file: ${quote(certificate)}, key_file: ${quote(key)}, ca_file: ${quote(authority)}`;
  return `tls { ${files}, timeout: 5${more} }`;
}

function quote(text: string): string {
  if (/[\r\n"\\]/.test(text))
    throw new TroupeError(
      'BAD_REQUEST',
      `${JSON.stringify(text)} cannot be used in a nats-server configuration`,
    );
  return `"${text}"`;
}

/** Whole or not at all, and never readable by others, not even for a moment. */
export function writePrivate(path: string, text: string): void {
  const draft = `${path}.${process.pid}.new`;
  writeFileSync(draft, text, { mode: 0o600 });
  renameSync(draft, path);
}
