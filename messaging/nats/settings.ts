// The connection settings that users supply, shared by the library, the command line and the context file.

import { unescape as percentDecode } from 'node:querystring';
import { TroupeError } from '../../schemas/errors.ts';
import { readFileUpToSync } from '../system/read-file.ts';

export interface NatsSettings {
  /** Troupe logs in as this user, with the password in `pass`. Default: none. */
  readonly user?: string;
  /** The password, which is required with `user`. */
  readonly pass?: string;
  /** Troupe logs in with this token. Default: none. */
  readonly token?: string;
  /**
   * Troupe logs in with this `.creds` file. It reads the file at each connection, to pick up renewed credentials.
   * Default: none.
   */
  readonly creds?: string;
  /** Troupe logs in with the NKey user seed in this file. Default: none. */
  readonly nkey?: string;
  /** Troupe insists on TLS, and checks the servers against this CA certificate in PEM form. Default: none. */
  readonly ca?: string;
  /** Troupe presents the TLS client certificate in this file. Default: none. */
  readonly certFile?: string;
  /** This file has the private key of `certFile`, and is required with it. */
  readonly keyFile?: string;
  /** If true, TLS starts before the server's greeting, as servers with `handshake_first` expect. Default: false. */
  readonly tlsFirst?: boolean;
  /**
   * The store is in this JetStream domain, such as the hub's when you connect to a leaf node. Default: the JetStream of
   * the connected server.
   */
  readonly jsDomain?: string;
  /**
   * Troupe reaches JetStream under this subject prefix, for an API that is imported from another account.
   * Default: `$JS.API`.
   */
  readonly jsApiPrefix?: string;
  /** Reply subjects start with this prefix. Default: the one that the credentials allow, or else `_INBOX`. */
  readonly inboxPrefix?: string;
}

const IDENTITIES = ['user', 'token', 'creds', 'nkey'] as const;
export const CREDENTIAL_NAMES = [...IDENTITIES, 'pass', 'ca', 'certFile', 'keyFile', 'tlsFirst'] as const;
export const SETTING_NAMES = [...CREDENTIAL_NAMES, 'jsDomain', 'jsApiPrefix', 'inboxPrefix'] as const;

/** Only the settings of `source` that have a value. */
export function pickSettings(source: NatsSettings): NatsSettings {
  const names = SETTING_NAMES.filter((name) => source[name] !== undefined);
  return Object.fromEntries(names.map((name) => [name, source[name]]));
}

export function hasIdentity(settings: NatsSettings): boolean {
  return IDENTITIES.some((name) => settings[name] !== undefined);
}

/** An identity or JetStream location in `overrides` replaces that of `base`, whatever its form. */
export function mergeSettings(base: NatsSettings, overrides: NatsSettings): NatsSettings {
  const kept = { ...base };
  if (hasIdentity(overrides)) for (const name of IDENTITIES) kept[name] = undefined;
  if (overrides.jsDomain ?? overrides.jsApiPrefix) kept.jsDomain = kept.jsApiPrefix = undefined;
  return { ...pickSettings(kept), ...pickSettings(overrides) };
}

const LITERAL_SUBJECT = /^[^\s.*>]+(\.[^\s.*>]+)*$/;
/** A prefix and an inbox are sent in one line with the longest subject. */
const MAX_PREFIX_BYTES = 200;

/** Errors: `SETUP`. */
export function checkNatsSettings(settings: NatsSettings): void {
  const { jsDomain, jsApiPrefix, inboxPrefix, certFile, keyFile } = settings;
  const fail = (message: string): never => {
    throw new TroupeError('SETUP', message);
  };
  if (jsDomain !== undefined && jsApiPrefix !== undefined)
    fail('a JetStream domain and an API prefix cannot be used together');
  if (jsDomain !== undefined && !/^[^\s.*>]+$/.test(jsDomain))
    fail(`invalid JetStream domain "${jsDomain}": must be a single subject token`);
  if (jsApiPrefix !== undefined && !LITERAL_SUBJECT.test(jsApiPrefix.replace(/\.$/, '')))
    fail(`invalid JetStream API prefix "${jsApiPrefix}": must be a subject without wildcards`);
  // Hosts never reply to these subjects; see `safeReplySubject`.
  if (
    inboxPrefix !== undefined &&
    (!LITERAL_SUBJECT.test(inboxPrefix) || /^(\$|troupe(\.|$))/.test(inboxPrefix))
  )
    fail(`invalid inbox prefix "${inboxPrefix}": must have no wildcards and not start with "$" or "troupe."`);
  for (const [name, value = ''] of Object.entries({ jsDomain, jsApiPrefix, inboxPrefix })) {
    if (Buffer.byteLength(value) > MAX_PREFIX_BYTES) fail(`${name} is longer than ${MAX_PREFIX_BYTES} bytes`);
  }
  if ((certFile === undefined) !== (keyFile === undefined))
    fail('a TLS client certificate and its key must be given together');
  if (settings.nkey !== undefined && hasIdentity({ ...settings, nkey: undefined }))
    fail('an NKey cannot be combined with a user, a token or a credentials file');
}

/** Splits `nats://token@host` or `nats://user:password@host` into the address and the credentials. */
export function parseServerUrl(url: string): { address: string; login: NatsSettings } {
  const [, scheme = '', first, second, host] =
    /^(\w+:\/\/)?([^:]*)(?::(.*))?@([^@]*)$/.exec(url.trim()) ?? [];
  if (first === undefined) return { address: url.trim(), login: {} };
  const name = percentDecode(first);
  const login = second === undefined ? { token: name } : { user: name, pass: percentDecode(second) };
  return { address: scheme + host, login };
}

/** The limit for a file of credentials, certificates or connection settings. A system's whole CA bundle fits. */
export const MAX_SETTING_BYTES = 4 * 1024 * 1024;

/** Reads a file that a setting names. Errors: `SETUP`. */
export function readSettingFile(path: string, what: string): string {
  // The error below would print a secret that was passed in place of its path.
  if (/-----BEGIN|SU[A-Z2-7]{56}/.test(path))
    throw new TroupeError('SETUP', `expected the path of the ${what}, not the content`);
  try {
    return readFileUpToSync(path, MAX_SETTING_BYTES).toString();
  } catch (cause) {
    const reason = cause instanceof TroupeError ? `: ${cause.message}` : '';
    throw new TroupeError('SETUP', `cannot read the ${what} in ${path}${reason}`, { cause });
  }
}

/** Errors: `SETUP`. */
export function readCaFile(path: string | undefined): string | undefined {
  if (path === undefined) return undefined;
  const pem = readSettingFile(path, 'CA certificate');
  if (pem.includes('CERTIFICATE-----')) return pem;
  throw new TroupeError('SETUP', `${path} does not contain a PEM certificate`);
}
