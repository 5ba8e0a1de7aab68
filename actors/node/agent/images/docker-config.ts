// Parses registry credentials from a Docker config, and matches them to an image as kubelet does: by host, with `*`
// wildcards, and by path prefix. Pure. Error messages must never contain a credential.
import { TroupeError } from '../../../../schemas/errors.ts';
import type { RegistryAuth } from '../../ports/runtime.ts';

export interface RegistryCredential {
  /** The host, with optional port and path: `*.example.io/team`. */
  readonly where: string;
  readonly auth: RegistryAuth;
}

/** Docker Hub has several names. Its credentials are stored under this one. */
const DOCKER_HUB = 'index.docker.io';

/**
 * Parses the JSON text of `.dockercfg`, or the `auths` of `.dockerconfigjson`. Errors: BAD_REQUEST, which names the
 * entry but not its content.
 */
export function readDockerConfig(text: string, form: 'dockercfg' | 'dockerconfigjson'): RegistryCredential[] {
  const whole = expectObject(parseJson(text), 'the docker config');
  const entries = form === 'dockercfg' ? whole : expectObject(whole.auths ?? {}, 'auths');
  return Object.entries(entries).flatMap(([location, entry]) => {
    const where = normalizeLocation(location);
    return where === undefined ? [] : [{ where, auth: authOf(expectObject(entry, location), location) }];
  });
}

/** All matching credentials, most specific first. Docker Hub's are the fallback for `docker.io` images. */
export function credentialsFor(
  repository: string,
  credentials: readonly RegistryCredential[],
): RegistryAuth[] {
  const patterns = [...new Set(credentials.map(({ where }) => where))].sort().reverse();
  const at = (pattern: string) =>
    credentials.filter(({ where }) => where === pattern).map(({ auth }) => auth);
  const matching = patterns.filter((pattern) => matchesRepository(pattern, repository)).flatMap(at);
  return matching.length === 0 && repository.startsWith('docker.io/') ? at(DOCKER_HUB) : matching;
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    // The parser's error message would quote the text.
    throw new TroupeError('BAD_REQUEST', 'the docker config is not JSON');
  }
}

function expectObject(value: unknown, what: string): Record<string, unknown> {
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) {
    return value as Record<string, unknown>;
  }
  throw new TroupeError('BAD_REQUEST', `${what}: must be an object`);
}

/** `https://index.docker.io/v1/` → `index.docker.io`. Returns undefined for an invalid location. */
function normalizeLocation(location: string): string | undefined {
  const [, host, path = ''] = /^(?:https?:\/\/)?([^/?#\s]+)(\/[^?#]*)?/.exec(location) ?? [];
  if (host === undefined) return undefined;
  const real = /^\/v[12]\//.test(path) ? path.slice(3) : path;
  return real === '/' ? host : `${host}${real}`;
}

function authOf(entry: Record<string, unknown>, location: string): RegistryAuth {
  const { auth } = entry;
  if (typeof auth === 'string' && auth !== '') {
    const decoded = Buffer.from(auth, 'base64').toString('utf8');
    const colon = decoded.indexOf(':');
    if (colon < 0) {
      throw new TroupeError('BAD_REQUEST', `${location}: auth must be base64 of user:password`);
    }
    return { username: decoded.slice(0, colon), password: decoded.slice(colon + 1) };
  }
  const text = (value: unknown) => (typeof value === 'string' ? value : '');
  return { username: text(entry.username), password: text(entry.password) };
}

function matchesRepository(pattern: string, repository: string): boolean {
  const [wanted, given] = [split(pattern), split(repository)];
  if (wanted.port !== given.port || !given.path.startsWith(wanted.path)) return false;
  if (wanted.labels.length !== given.labels.length) return false;
  return wanted.labels.every((label, index) => glob(label).test(given.labels[index]!));
}

function split(text: string): { labels: string[]; port: string; path: string } {
  const slash = text.indexOf('/');
  const host = slash < 0 ? text : text.slice(0, slash);
  const [name = '', port = ''] = host.split(':');
  return { labels: name.split('.'), port, path: slash < 0 ? '' : text.slice(slash) };
}

/** `*` matches any text within one label of a host name, and `?` matches one character. */
function glob(label: string): RegExp {
  const escaped = label.replace(/[.+^${}()|[\]\\]/g, '\\$&');
  return new RegExp(`^${escaped.replaceAll('*', '[^.]*').replaceAll('?', '[^.]')}$`);
}
