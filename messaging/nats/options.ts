// The options of a NATS connection, and their conversion to the NATS client's authentication and TLS options.

import { type PeerCertificate, checkServerIdentity as serverIdentity } from 'node:tls';
import { type ConnectionOptions, type NatsConnection, nkeys, type TlsOptions } from '@nats-io/transport-node';
import { TroupeError } from '../../schemas/errors.ts';
import type { Clock, Random, Trace } from '../ports.ts';
import { hasIdentity, type NatsSettings, parseServerUrl, readSettingFile } from './settings.ts';
import { readCreds } from './trust.ts';
import { privateKeyOf, signNonce } from './user-key.ts';

/** A user and password, or the path of a `.creds` file. */
export interface Login {
  readonly user?: string;
  readonly pass?: string;
  readonly creds?: string;
}

export interface NatsOptions extends NatsSettings {
  /** Troupe connects to these `nats://host:port` URLs. They are required without `connection`. */
  readonly servers: string | readonly string[];
  /** @internal One of `servers`. The connection tries it first, and returns to it whenever it is available again. */
  readonly preferredServer?: string;
  /** The server shows this name in its list of connections. */
  readonly name: string;
  /** Troupe uses this connection in place of `servers` and credentials, and leaves it open. Default: none. */
  readonly connection?: NatsConnection;
  /** Troupe logs in as this user, which was signed in this process, in place of a `.creds` file. Default: none. */
  readonly signedUser?: { readonly jwt: string; readonly seed: string };
  /** The NATS client gets these TLS options. Default: none. */
  readonly tls?: TlsOptions;
  /**
   * Its result replaces `ca` at each reconnect, so that a running process follows a rotation of the CA. Default: none.
   */
  readonly currentCa?: () => string | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly trace: Trace;
  /**
   * An attempt to connect to a server fails after this time. Default: 5,000, or 2,000 if there is another server to
   * try.
   */
  readonly connectTimeoutMs?: number;
  /** After this long without an acknowledgement, a write is `UNSURE` and a read fails. Default: 2,000. */
  readonly writeTimeoutMs?: number;
  /** @internal For an app: see subscription-pool.ts. */
  readonly sharesSubscriptions?: boolean;
  /** @internal For a replica: the number that the error at the subscription limit names. */
  readonly subscriptionsNeeded?: number;
  /** Troupe queries the servers' settings as this user of the system account. Default: none. */
  readonly system?: Login;
  /** For servers that do not report it, this says whether they sync each write to disk. Default: unknown. */
  readonly syncAlways?: boolean;
}

/** The same connection options, with the credentials of the system account user. */
export function asSystem(options: NatsOptions): NatsOptions {
  const { user, pass, creds } = options.system ?? {};
  return { ...options, token: undefined, nkey: undefined, inboxPrefix: undefined, user, pass, creds };
}

/** The URLs of the servers, without credentials. */
export function addressesOf({ servers }: NatsOptions): string[] {
  return [servers].flat().map((url) => parseServerUrl(url).address);
}

export function authOptions(options: NatsOptions): ConnectionOptions {
  const common = { tls: tlsOf(options), inboxPrefix: options.inboxPrefix };
  if (options.signedUser) {
    const { jwt, seed } = options.signedUser;
    return { ...common, authenticator: (nonce = '') => ({ jwt, sig: signNonce(privateKeyOf(seed), nonce) }) };
  }
  if (options.creds !== undefined) {
    const path = options.creds;
    const allowed = readCreds(read(path), path).inboxPrefix;
    const inboxPrefix = common.inboxPrefix ?? allowed;
    const authenticator = (nonce = '') => {
      const { jwt, seed } = readCreds(read(path), path);
      // Without `nkey`: when it reloads its configuration, nats-server disconnects the clients that sent one.
      return { jwt, sig: signNonce(privateKeyOf(seed), nonce) };
    };
    return { ...common, inboxPrefix, authenticator };
  }
  if (options.nkey !== undefined) return { ...common, authenticator: nkeyAuthenticator(options.nkey) };
  const inUrls = [options.servers].flat().map((url) => parseServerUrl(url).login);
  const { token, user, pass } = [options, ...inUrls].find(hasIdentity) ?? {};
  if (token !== undefined) return { ...common, token };
  if (user !== undefined) return { ...common, user, pass };
  return common;
}

function nkeyAuthenticator(path: string): ConnectionOptions['authenticator'] {
  const [seed = ''] = /SU[A-Z2-7]{56}/.exec(readSettingFile(path, 'NKey seed')) ?? [];
  try {
    const nkey = nkeys.fromSeed(Buffer.from(seed)).getPublicKey();
    return (nonce = '') => ({ nkey, sig: signNonce(privateKeyOf(seed), nonce) });
  } catch {
    throw new TroupeError('SETUP', `${path} does not contain an NKey user seed`);
  }
}

function tlsOf(options: NatsOptions): TlsOptions | undefined {
  const { ca, certFile, keyFile } = options;
  const given = options.tlsFirst ? { ...options.tls, handshakeFirst: true } : options.tls;
  const tls = ca === undefined ? given : { ...given, ...verifiedTls(ca, addressesOf(options)) };
  if (tls && ca !== undefined && options.currentCa)
    Object.defineProperty(tls, 'ca', { enumerable: true, get: () => options.currentCa?.() ?? ca });
  if (certFile === undefined || keyFile === undefined) return tls;
  return {
    ...tls,
    cert: readSettingFile(certFile, 'TLS certificate'),
    key: readSettingFile(keyFile, 'TLS key'),
  };
}

/**
 * Requires a certificate from this CA for one of the configured hosts. The NATS client has no name to verify when it is
 * given an IP address.
 */
function verifiedTls(ca: string, servers: readonly string[]): TlsOptions {
  const given = servers.map(hostOf);
  const checkServerIdentity = (_name: string, certificate: PeerCertificate) => {
    const mismatches = given.map((host) => serverIdentity(host, certificate));
    return mismatches.includes(undefined) ? undefined : mismatches[0];
  };
  return { ca, checkServerIdentity } as TlsOptions;
}

function hostOf(server: string): string {
  const { hostname } = new URL(server.includes('://') ? server : `nats://${server}`);
  return hostname.replace(/^\[|\]$/g, '');
}

function read(path: string): string {
  return readSettingFile(path, 'NATS credentials');
}
