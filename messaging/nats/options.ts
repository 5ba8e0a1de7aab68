// What a connection needs to know, and its credentials in the client's words.
import { readFileSync } from 'node:fs';
import { type PeerCertificate, checkServerIdentity as serverIdentity } from 'node:tls';
import type { ConnectionOptions, TlsOptions } from '@nats-io/transport-node';
import { TroupeError } from '../../schemas/errors.ts';
import type { Clock, Random, Trace } from '../ports.ts';
import { readCreds } from './trust.ts';
import { privateKeyOf, signedText } from './user-key.ts';

/** By password, or by the path of a `.creds` file. */
export interface Login {
  readonly user?: string;
  readonly pass?: string;
  readonly creds?: string;
}

export interface NatsOptions {
  /** `nats://host:port`, one or more. */
  readonly servers: string | readonly string[];
  /** Shown by the server in its list of connections. */
  readonly name: string;
  readonly user?: string;
  readonly pass?: string;
  readonly token?: string;
  /** Path of a `.creds` file. Re-read at each connection, to pick up renewed credentials. */
  readonly creds?: string;
  /** The CA certificate of the servers, as PEM. If set, TLS is required. */
  readonly ca?: string;
  readonly tls?: TlsOptions;
  /** Prefix of reply subjects. Default: the one that the credentials allow, else `_INBOX`. */
  readonly inboxPrefix?: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly trace: Trace;
  readonly connectTimeoutMs?: number;
  /** After this long without an acknowledgement, a write is UNSURE and a read fails. Default 2000. */
  readonly writeTimeoutMs?: number;
  /** A system account user, used to query server settings and to trigger leader elections. */
  readonly system?: Login;
  /** Whether the servers sync each write to disk, for servers that do not report it. */
  readonly syncAlways?: boolean;
}

/** The same way to the servers, as the user of their own account. */
export function asSystem(options: NatsOptions): NatsOptions {
  const { user, pass, creds } = options.system ?? {};
  return { ...options, token: undefined, user, pass, creds };
}

export function authenticate(options: NatsOptions): ConnectionOptions {
  const tls =
    options.ca === undefined ? options.tls : { ...options.tls, ...provenBy(options.ca, options.servers) };
  const secure = { tls, inboxPrefix: options.inboxPrefix };
  if (options.creds !== undefined) {
    const path = options.creds;
    const { inboxPrefix = secure.inboxPrefix } = readCreds(read(path), path);
    const authenticator = (nonce = '') => {
      const { jwt, publicKey: nkey, seed } = readCreds(read(path), path);
      return { jwt, nkey, sig: signedText(privateKeyOf(seed), nonce) };
    };
    return { ...secure, inboxPrefix, authenticator };
  }
  if (options.token !== undefined) return { ...secure, token: options.token };
  if (options.user !== undefined) return { ...secure, user: options.user, pass: options.pass };
  return secure;
}

/**
 * The server must prove that it is one of those given, to this authority. The client itself has no name to compare when
 * it was given an address.
 */
function provenBy(ca: string, servers: NatsOptions['servers']): TlsOptions {
  const given = (typeof servers === 'string' ? [servers] : servers).map(hostOf);
  const checkServerIdentity = (_name: string, certificate: PeerCertificate) => {
    const complaints = given.map((host) => serverIdentity(host, certificate));
    return complaints.includes(undefined) ? undefined : complaints[0];
  };
  return { ca, checkServerIdentity } as TlsOptions;
}

function hostOf(server: string): string {
  const { hostname } = new URL(server.includes('://') ? server : `nats://${server}`);
  return hostname.replace(/^\[|\]$/g, '');
}

function read(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch (cause) {
    throw new TroupeError('SETUP', `cannot read the NATS credentials in ${path}`, { cause });
  }
}
