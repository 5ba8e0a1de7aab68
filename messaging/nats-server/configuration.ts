// The files of a private nats-server, in one directory that only its owner can access: the configuration with a random
// password or the trusted operator, the store, the log, and the settings that a restart reuses (`remembered`).

import { randomBytes } from 'node:crypto';
import { chmodSync, existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { orElse, TroupeError } from '../../schemas/errors.ts';
import { OWN_MAX_PAYLOAD_BYTES } from '../checks.ts';
import { featuresOf } from '../nats/features.ts';
import type { TrustConfig } from '../nats/trust.ts';
import { type Permissions, SYSTEM_PERMISSIONS } from '../permissions.ts';
import { writeDurablySync } from './durable-file.ts';

/** A client sends its JWT in one line. With the default of 4,096 bytes, a service could host about six kinds. */
const MAX_CONTROL_LINE_BYTES = 16_384;

/** Client credentials: a password or a `.creds` file. With `ca`, the connection uses TLS. */
export interface Credentials {
  readonly user?: string;
  readonly pass?: string;
  /** Path of a `.creds` file. */
  readonly creds?: string;
  /** The CA certificate, as PEM. */
  readonly ca?: string;
}

export interface Password {
  readonly user: string;
  readonly pass: string;
}

/** The settings that are saved between starts. */
export interface SavedServerSettings {
  readonly port: number;
  /** The listen address. */
  readonly host: string;
  /** Set if the server uses password authentication. */
  readonly credentials?: Password;
}

/**
 * How a server routes to and authenticates with the others in its NATS cluster. Only the address differs between
 * servers.
 */
export interface ClusterSettings {
  readonly name: string;
  /** The address on which this server accepts routes. Default: its client address. */
  readonly host?: string;
  readonly port: number;
  /** The `host:port` of the other servers. It may include this server's own. */
  readonly routes: readonly string[];
  /** The route credentials, shared only among the servers of this cluster. */
  readonly credentials: Password;
}

export interface ConfigurationInput extends SavedServerSettings {
  readonly name: string;
  /** @internal The server listens on this address, and its clients still connect to `host`. */
  readonly bindAddress?: string;
  readonly syncAlways: boolean;
  /** An older server rejects settings that it does not know. Default: a version that has all of them. */
  readonly version?: string;
  /** JetStream reads its key from the environment variable TROUPE_STORE_KEY. */
  readonly encrypted?: boolean;
  /** The address is temporary and is not remembered. */
  readonly maintenance?: boolean;
  /** With password authentication: the system account user, which may query the server. */
  readonly system?: Password;
  readonly cluster?: ClusterSettings;
  /** Accepts leaf nodes on this port. Requires `trust`. */
  readonly leafnodePort?: number;
  /** @internal Accepts WebSocket clients at this address, always over TLS. Requires `trust`. */
  readonly websocket?: {
    readonly address: string;
    readonly port: number;
    readonly tls: NonNullable<ConfigurationInput['tls']>;
  };
  /** Set if the server uses signed credentials (JWTs). */
  readonly trust?: TrustConfig;
  /** Paths of the server's certificate, key and CA certificate, used for both clients and routes. */
  readonly tls?: { readonly certificate: string; readonly key: string; readonly authority: string };
}

/**
 * `interval` is how soon a server that was offline receives the revocations it missed. `timeout` limits the lookup of
 * an unknown account on other servers; it is short because all valid accounts are preloaded.
 */
const RESOLVER_TIMES = 'interval: "2s", timeout: "200ms"';

/**
 * Effectively unlimited. The server's default is a share of the disk space that is free at startup, and never grows.
 */
const MAX_FILE_STORE = 2 ** 50;

export function serverPaths(directory: string) {
  return {
    directory,
    configuration: join(directory, 'nats-server.conf'),
    remembered: join(directory, 'access.json'),
    store: join(directory, 'jetstream'),
    seeds: join(directory, 'trust.json'),
    /** The account JWTs, maintained by the server's resolver. */
    accounts: join(directory, 'accounts'),
    /** The operator and account JWTs of a server that has no seeds of its own. */
    issued: join(directory, 'issued.json'),
    authority: join(directory, 'ca.crt'),
    authorityKey: join(directory, 'ca.key'),
    certificate: join(directory, 'server.crt'),
    key: join(directory, 'server.key'),
    /** Returns the path of a user's credentials. */
    creds: (userName: string) => join(directory, `${userName}.creds`),
    log: join(directory, 'nats-server.log'),
    pid: join(directory, 'nats-server.pid'),
  };
}

/** Returns true if only this computer can reach the address, so that its traffic needs no TLS. */
export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || host.startsWith('127.');
}

/** Puts an IPv6 address in brackets, as is required before a port. */
export function bracketed(host: string): string {
  return host.includes(':') ? `[${host}]` : host;
}

export function hostPort(host: string, port: number): string {
  return `${bracketed(host)}:${port}`;
}

export type ServerPaths = ReturnType<typeof serverPaths>;

export function prepareDirectory(paths: ServerPaths): void {
  for (const path of [paths.directory, paths.store]) {
    mkdirSync(path, { recursive: true, mode: 0o700 });
    chmodSync(path, 0o700);
  }
}

export function newCredentials(user = 'troupe'): Password {
  return { user, pass: randomBytes(24).toString('base64url') };
}

export function readSavedSettings(paths: ServerPaths): SavedServerSettings | undefined {
  let text: string;
  try {
    text = readFileSync(paths.remembered, 'utf8');
  } catch {
    return undefined;
  }
  try {
    const { port, host, credentials } = JSON.parse(text) as SavedServerSettings;
    const isValid = credentials === undefined || Boolean(credentials.user && credentials.pass);
    if (Number.isInteger(port) && isValid) return { port, host, credentials };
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
export function isMaintenance({ configuration }: ServerPaths): boolean {
  return existsSync(configuration) && readFileSync(configuration, 'utf8').startsWith(MAINTENANCE_MARK);
}

export function writeConfiguration(paths: ServerPaths, input: ConfigurationInput): void {
  if (input.maintenance) {
    writePrivate(paths.configuration, MAINTENANCE_MARK + configurationText(paths, input));
    return;
  }
  writePrivate(
    paths.configuration,
    `# Written at each start; changes are lost.\n${configurationText(paths, input)}`,
  );
  const { port, host, credentials } = input;
  const settings = `${JSON.stringify({ port, host, credentials }, null, 2)}\n`;
  // nodemon kills the program when a JSON file is written. This write is the last, so the next start can skip it.
  if (orElse('', () => readFileSync(paths.remembered, 'utf8')) !== settings)
    writePrivate(paths.remembered, settings);
}

/** A server that reloads this configuration closes its store, and keeps its clients. No later start adopts it. */
export function writeWithoutJetStream({ configuration }: ServerPaths): void {
  const text = readFileSync(configuration, 'utf8').replace(/^jetstream \{$/m, '$&\n  enabled: false');
  writePrivate(configuration, MAINTENANCE_MARK + text);
}

const SYNC_ALWAYS_SETTING = 'sync_interval: always';

/** Whether the last server that was started from this directory syncs each write. Undefined if there was none. */
export function syncsEachWrite({ configuration }: ServerPaths): boolean | undefined {
  return orElse(undefined, () => readFileSync(configuration, 'utf8').includes(SYNC_ALWAYS_SETTING));
}

function syncText({ syncAlways, version }: ConfigurationInput): string {
  if (!syncAlways) return '';
  if (version === undefined || featuresOf(version).syncAlways) return `\n  ${SYNC_ALWAYS_SETTING}`;
  return `\n  # The attribute S of the store's files stands in for ${SYNC_ALWAYS_SETTING}`;
}

/**
 * A stalled or partitioned host stays in its queue groups, and loses its share of all requests, until the server drops
 * its connection. These settings do so after 15 to 20 s, and the server's defaults after 4 to 6 minutes.
 */
const CLIENT_PINGS = 'ping_interval: "5s"\nping_max: 3\n';

/** `paths` are the file locations on the server's own computer. */
export function configurationText(paths: ServerPaths, input: ConfigurationInput): string {
  const key = input.encrypted ? '\n  key: $TROUPE_STORE_KEY' : '';
  return `server_name: ${quote(input.name)}
listen: ${quote(hostPort(input.bindAddress ?? input.host, input.port))}
max_payload: ${OWN_MAX_PAYLOAD_BYTES}
max_control_line: ${MAX_CONTROL_LINE_BYTES}
pid_file: ${quote(paths.pid)}
log_file: ${quote(paths.log)}
logfile_size_limit: 16MB
${CLIENT_PINGS}${accessText(input, paths)}jetstream {
  store_dir: ${quote(paths.store)}
  max_file_store: ${MAX_FILE_STORE}${syncText(input)}${key}
}
${leafnodeText(input)}${websocketText(input)}${input.cluster ? clusterText(input.cluster, input) : ''}`;
}

/** A leaf node authenticates as a user of the account, and the server applies that user's permissions to it. */
function leafnodeText({ leafnodePort, host, tls }: ConfigurationInput): string {
  if (leafnodePort === undefined) return '';
  const listen = `  listen: ${quote(hostPort(host, leafnodePort))}\n`;
  return `leafnodes {\n${listen}${tls ? `  ${tlsText(tls)}\n` : ''}}\n`;
}

/** Any origin may connect, because a page logs in with a credential of its own, and not with a cookie. */
function websocketText({ websocket }: ConfigurationInput): string {
  if (!websocket) return '';
  const { address, port, tls } = websocket;
  return `websocket {\n  listen: ${quote(hostPort(address, port))}\n  ${tlsText(tls)}\n}\n`;
}

/**
 * A stalled or partitioned server keeps its connections open, and requests sent over them are lost. With these settings
 * its peers close their routes after 1.5 s of unanswered pings. Clients may pause for longer.
 * Some versions ignore this `ping_max` while they negotiate compression, which would leave a new route only 150 ms.
 */
const ROUTE_PINGS = '  ping_interval: "50ms"\n  ping_max: 30\n  compression: off\n';

/** Servers trust everything that arrives over a route, so routes require authentication. */
function clusterText(
  { name, host, port, routes, credentials }: ClusterSettings,
  { host: own, tls, version }: ConfigurationInput,
): string {
  const { user, pass } = credentials;
  const userInfo = [user, pass].map(encodeURIComponent).join(':');
  const urls = routes.map((route) => `    ${quote(`nats-route://${userInfo}@${route}`)}`);
  const pings = version === undefined || featuresOf(version).routePings ? ROUTE_PINGS : '';
  return `cluster {
  name: ${quote(name)}
  listen: ${quote(hostPort(host ?? own, port))}
  authorization ${userText(credentials)}
${tls ? `  ${tlsText(tls, ', verify: true')}\n` : ''}  routes: [
${urls.join('\n')}
  ]
${pings}}
`;
}

/** The full resolver shares account updates between servers and stores them, so revocations survive a restart. */
function accessText(
  { credentials, system, trust, tls }: ConfigurationInput,
  { accounts: folder }: ServerPaths,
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
  const permissionsText = permissions ? `, permissions: ${JSON.stringify(permissions)}` : '';
  return `{ user: ${quote(user)}, password: ${quote(pass)}${permissionsText} }`;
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

/** Writes a file atomically and durably. Other users can never read it, even briefly. */
export function writePrivate(path: string, text: string): void {
  writeDurablySync(path, text);
}
