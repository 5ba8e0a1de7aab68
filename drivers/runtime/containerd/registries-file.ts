// Reads a registries.yaml in the format of k3s: mirrors, credentials and TLS settings by registry host. Errors name the
// line and never quote a value, which may be a password.
import { X509Certificate } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import path from 'node:path';
import { createSecureContext } from 'node:tls';
import { TroupeError } from '../../../schemas/errors.ts';
import { isPlainObject } from '../../../schemas/json.ts';
import { type Manifest, parseDocuments } from '../../../schemas/manifest.ts';
import { decodeText } from '../../../schemas/yaml/encoding.ts';

/** containerd's name for the settings of all registries that have none of their own. The file says `"*"`. */
export const ANY_REGISTRY = '_default';
const MAX_FILE_BYTES = 1024 * 1024;
const HOST = /^(?:[a-z0-9](?:[a-z0-9.-]*[a-z0-9])?|\[[a-f0-9:]+\])(?::\d{1,5})?$/i;
const DOCKER_HUB = ['docker.io', 'index.docker.io', 'registry-1.docker.io'];

/** Paths are absolute. */
export interface RegistryTls {
  readonly caFile?: string;
  readonly client?: readonly [certFile: string, keyFile: string];
  readonly skipsVerification?: boolean;
}

export interface RegistryConfig {
  /** The keys are those of containerd's configuration. */
  readonly auth?: Readonly<Partial<Record<'username' | 'password' | 'auth' | 'identitytoken', string>>>;
  readonly tls?: RegistryTls;
}

/** The keys are the results of {@link registryName}. */
export interface Registries {
  /** The URLs to try, in order, before the registry itself. */
  readonly mirrors: ReadonlyMap<string, readonly string[]>;
  readonly configs: ReadonlyMap<string, RegistryConfig>;
}

export const NO_REGISTRIES: Registries = { mirrors: new Map(), configs: new Map() };

/** Docker Hub has several hosts, which all get the name `docker.io`. */
export function registryName(host: string): string {
  return DOCKER_HUB.includes(host) ? 'docker.io' : host;
}

export function hostsOfRegistry(name: string): readonly string[] {
  return name === 'docker.io' ? DOCKER_HUB : [name];
}

/** Also checks the certificates that the file names. Errors: `SETUP`, `BAD_REQUEST`. */
export function readRegistriesFile(file: string): Registries {
  return parseRegistries(readSettingsFile(file), file);
}

/** Errors: `SETUP`, `BAD_REQUEST`. */
export function readSettingsFile(file: string): string {
  const bytes = readSmallFile(file, (reason) => new TroupeError('SETUP', `cannot read ${file}: ${reason}`));
  return decodeText(bytes, file);
}

/** Relative paths in `text` start at the directory of `file`. Errors: `SETUP`, `BAD_REQUEST`. */
export function parseRegistries(text: string, file: string): Registries {
  const onWarning = (warning: string) => {
    const line = /^:\d+/.exec(warning.slice(file.length))?.[0] ?? '';
    throw new TroupeError('SETUP', `${file}${line}: a key is repeated, or a value must be quoted`);
  };
  const [document, second] = parseDocuments(text, file, { onWarning });
  if (!document) return NO_REGISTRIES;
  if (second) throw new Field(second, second.value).error('must have only one YAML document');
  const { mirrors, configs } = new Field(document, document.value).fields('mirrors', 'configs');
  return { mirrors: byRegistry(mirrors, endpointsOf), configs: byRegistry(configs, configOf) };
}

/** A value with its place in the file. An empty value counts as absent. */
class Field {
  readonly document: Manifest;
  readonly value: unknown;
  readonly path: string;

  constructor(document: Manifest, value: unknown, fieldPath = '') {
    this.document = document;
    this.value = value === null || value === '' ? undefined : value;
    this.path = fieldPath;
  }

  /** `key` selects the line of a child without naming it. */
  error(reason: string, key?: string): TroupeError {
    const line = this.document.lineOf(key === undefined ? this.path : `${this.path}[${key}]`);
    return new TroupeError('SETUP', `${this.document.file}:${line}: ${this.path || 'the file'} ${reason}`);
  }

  mapping(): Readonly<Record<string, unknown>> {
    if (this.value === undefined) return {};
    if (!isPlainObject(this.value)) throw this.error('must be a mapping');
    return this.value;
  }

  fields<Name extends string>(...names: Name[]): Record<Name, Field> {
    const mapping = this.mapping();
    const unknown = Object.keys(mapping).find((key) => !names.includes(key as Name));
    if (unknown !== undefined) throw this.error(`has an unknown field; use ${names.join(', ')}`, unknown);
    const prefix = this.path && `${this.path}.`;
    const entries = names.map((name) => [name, new Field(this.document, mapping[name], prefix + name)]);
    return Object.fromEntries(entries);
  }

  text(): string | undefined {
    if (this.value === undefined) return undefined;
    if (typeof this.value !== 'string') throw this.error('must be a string; put it in quotes');
    if (/[\p{Cc}\p{Cs}]/u.test(this.value)) throw this.error('must be one line without control characters');
    return this.value;
  }
}

function byRegistry<T>(section: Field, read: (entry: Field, name: string) => T): Map<string, T> {
  const found = new Map<string, T>();
  for (const [key, value] of Object.entries(section.mapping())) {
    const host = key.replace(/^https?:\/\//, '').replace(/(\/v[12])?\/?$/, '');
    if (key !== '*' && !HOST.test(host))
      throw section.error('has an invalid registry; use HOST, HOST:PORT or "*"', key);
    const name = key === '*' ? ANY_REGISTRY : registryName(host);
    if (found.has(name)) throw section.error(`lists ${name} twice`, key);
    found.set(name, read(new Field(section.document, value, `${section.path}[${key}]`), name));
  }
  return found;
}

function endpointsOf(mirror: Field): string[] {
  if (Object.hasOwn(mirror.mapping(), 'rewrite')) {
    const advice = 'To add a prefix, put it in the endpoint: https://HOST/v2/PREFIX';
    throw mirror.error(`has a rewrite, which only the containerd of k3s supports. ${advice}`, 'rewrite');
  }
  const { endpoint } = mirror.fields('endpoint');
  const { value = [] } = endpoint;
  if (!Array.isArray(value)) throw endpoint.error('must be a list of URLs');
  const urls = value.map((item, index) =>
    urlOf(new Field(mirror.document, item, `${endpoint.path}[${index}]`)),
  );
  return [...new Set(urls)];
}

function urlOf(endpoint: Field): string {
  const text = endpoint.text()?.trim() ?? '';
  const absolute = text.includes('://') ? text : `https://${text}`;
  const url = URL.canParse(absolute) ? new URL(absolute) : undefined;
  if (url?.username || url?.password)
    throw endpoint.error('must not contain credentials; put them in configs');
  if (!url || !/^https?:$/.test(url.protocol) || !HOST.test(url.host) || url.search || url.hash)
    throw endpoint.error('must be an HTTP or HTTPS URL, such as https://mirror.example:5000');
  return `${url.protocol}//${hostOf(absolute)}${url.pathname.replace(/\/+$/, '')}`;
}

/** The host and port of a URL as containerd compares them. Unlike `URL.host`, it keeps an explicit default port. */
export function hostOf(url: string): string {
  const { hostname, port } = new URL(url);
  const written = port || /^[^/]*\/\/[^/]*:(\d+)(?:\/|$)/.exec(url)?.[1];
  return written ? `${hostname}:${written}` : hostname;
}

function configOf(config: Field, name: string): RegistryConfig {
  const fields = config.fields('auth', 'tls');
  const auth = authOf(fields.auth);
  if (auth && name === ANY_REGISTRY)
    throw fields.auth.error('would send the credentials to every registry; name the host');
  return { auth, tls: tlsOf(fields.tls) };
}

function authOf(field: Field): RegistryConfig['auth'] {
  const fields = field.fields('username', 'password', 'auth', 'identity_token');
  const [username, password, auth, identitytoken] = Object.values(fields).map((each) => each.text());
  if ((username === undefined) !== (password === undefined))
    throw field.error('must have both username and password');
  if ([username, auth, identitytoken].filter(Boolean).length > 1)
    throw field.error('must have only one of username, auth and identity_token');
  if (auth) {
    const decoded = Buffer.from(auth, 'base64');
    if (decoded.toString('base64') !== auth || !decoded.includes(':'))
      throw fields.auth.error('must be USERNAME:PASSWORD in base64');
    return { auth };
  }
  if (identitytoken) return { identitytoken };
  return username ? { username, password } : undefined;
}

function tlsOf(field: Field): RegistryTls | undefined {
  const fields = field.fields('ca_file', 'cert_file', 'key_file', 'insecure_skip_verify');
  const { value: skipsVerification = false } = fields.insecure_skip_verify;
  if (typeof skipsVerification !== 'boolean')
    throw fields.insecure_skip_verify.error('must be true or false');
  const [ca, cert, key] = [fields.ca_file, fields.cert_file, fields.key_file].map(pemFileOf);
  if (ca && !succeeds(() => new X509Certificate(ca.text)))
    throw fields.ca_file.error(`names ${ca.file}, which is not a PEM certificate`);
  if (!cert !== !key) throw field.error('must have both cert_file and key_file');
  if (cert && key && !succeeds(() => createSecureContext({ cert: cert.text, key: key.text })))
    throw field.error('must have a PEM certificate in cert_file, and its unencrypted key in key_file');
  if (!ca && !cert && !skipsVerification) return undefined;
  return { caFile: ca?.file, client: cert && key && [cert.file, key.file], skipsVerification };
}

function pemFileOf(field: Field): { file: string; text: string } | undefined {
  const given = field.text();
  if (given === undefined) return undefined;
  if (given.includes('-----BEGIN')) throw field.error('must be the path of a file, not its content');
  const file = path.resolve(path.dirname(field.document.file), given);
  const bytes = readSmallFile(file, (reason) => field.error(`cannot be read: ${reason}`));
  return { file, text: bytes.toString() };
}

function readSmallFile(file: string, errorOf: (reason: string) => TroupeError): Buffer {
  try {
    const found = statSync(file);
    if (!found.isFile() || found.size > MAX_FILE_BYTES)
      throw new Error('not a regular file of at most 1 MiB');
    return readFileSync(file);
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    throw errorOf(code === 'ENOENT' ? 'no such file' : (code ?? message));
  }
}

function succeeds(attempt: () => unknown): boolean {
  try {
    attempt();
    return true;
  } catch {
    return false;
  }
}
