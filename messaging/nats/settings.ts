// The connection settings that users supply, shared by the library, the command line and the context file.
import { readFileSync } from 'node:fs';
import { unescape as percentDecode } from 'node:querystring';
import { TroupeError } from '../../schemas/errors.ts';

export interface NatsSettings {
  /** A user name. Requires `pass`. */
  readonly user?: string;
  /** The user's password. */
  readonly pass?: string;
  /** An authentication token. */
  readonly token?: string;
  /** Path of a `.creds` file. Re-read at each connection, to pick up renewed credentials. */
  readonly creds?: string;
  /** Path of a file with an NKey user seed. */
  readonly nkey?: string;
  /** The CA certificate of the servers, as PEM. If set, TLS is required. */
  readonly ca?: string;
  /** Path of a TLS client certificate. Requires `keyFile`. */
  readonly certFile?: string;
  /** Path of the client certificate's private key. */
  readonly keyFile?: string;
  /** Starts TLS before the server's greeting, for servers with `handshake_first`. */
  readonly tlsFirst?: boolean;
  /** The JetStream domain that stores the cluster, such as the hub's when connecting to a leaf node. */
  readonly jsDomain?: string;
  /** The subject prefix of a JetStream API imported from another account. */
  readonly jsApiPrefix?: string;
  /** Prefix of reply subjects. Default: the one that the credentials allow, else `_INBOX`. */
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

/** Reads a file that a setting names. Errors: `SETUP`. */
export function readSettingFile(path: string, what: string): string {
  // The error below would print a secret that was passed in place of its path.
  if (/-----BEGIN|SU[A-Z2-7]{56}/.test(path))
    throw new TroupeError('SETUP', `expected the path of the ${what}, not the content`);
  try {
    return readFileSync(path, 'utf8');
  } catch (cause) {
    throw new TroupeError('SETUP', `cannot read the ${what} in ${path}`, { cause });
  }
}

/** Errors: `SETUP`. */
export function readCaFile(path: string | undefined): string | undefined {
  if (path === undefined) return undefined;
  const pem = readSettingFile(path, 'CA certificate');
  if (pem.includes('CERTIFICATE-----')) return pem;
  throw new TroupeError('SETUP', `${path} does not contain a PEM certificate`);
}
