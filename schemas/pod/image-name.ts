// Parses an image name into registry, repository, tag and digest as Kubernetes does, with kubelet's error messages.
// Pure; it does not check that the image exists.

export interface ImageName {
  /** The registry host. Defaults to `docker.io`. */
  readonly registry: string;
  /** Registry and path, without tag and digest: `docker.io/library/nginx`. */
  readonly repository: string;
  readonly tag: string | undefined;
  readonly digest: string | undefined;
}

const PART = '[a-z0-9]+(?:(?:\\.|_|__|-+)[a-z0-9]+)*';
const PATH = new RegExp(`^${PART}(?:/${PART})*$`);
const LABEL = '[a-zA-Z0-9](?:[a-zA-Z0-9-]*[a-zA-Z0-9])?';
const REGISTRY = new RegExp(`^(?:${LABEL}(?:\\.${LABEL})*|\\[[a-fA-F0-9:]+\\])(?::[0-9]+)?$`);
const TAG = /^\w[\w.-]{0,127}$/;
const DIGEST = /^[A-Za-z][A-Za-z0-9]*(?:[-_+.][A-Za-z][A-Za-z0-9]*)*:[0-9a-fA-F]{32,}$/;
const DIGEST_LENGTH: Readonly<Record<string, number>> = { sha256: 64, sha384: 96, sha512: 128 };
const MAX_NAME_LENGTH = 255;
const MALFORMED = 'invalid reference format';

/** Returns the parts of the name, or the reason why it is invalid. */
export function parseImageName(name: string): ImageName | { readonly problem: string } {
  if (/^[0-9a-f]{64}$/.test(name)) {
    return { problem: `invalid repository name (${name}), cannot specify 64-byte hexadecimal strings` };
  }
  const { registry, rest } = splitRegistry(name);
  const colon = rest.indexOf(':');
  const bare = colon < 0 ? rest : rest.slice(0, colon);
  if (bare !== bare.toLowerCase()) {
    return { problem: `${MALFORMED}: repository name (${bare}) must be lowercase` };
  }
  const [tagged = '', digest, ...more] = rest.split('@');
  const tagAt = tagged.indexOf(':');
  const path = tagAt < 0 ? tagged : tagged.slice(0, tagAt);
  const tag = tagAt < 0 ? undefined : tagged.slice(tagAt + 1);
  if (more.length > 0 || !REGISTRY.test(registry) || !PATH.test(path)) return { problem: MALFORMED };
  if (tag !== undefined && !TAG.test(tag)) return { problem: MALFORMED };
  if (path.length > MAX_NAME_LENGTH)
    return { problem: `repository name must not be more than ${MAX_NAME_LENGTH} characters` };
  const problem = digest === undefined ? undefined : digestProblem(digest);
  return problem ? { problem } : { registry, repository: `${registry}/${path}`, tag, digest };
}

/**
 * The first component is a registry only if it is `localhost` or has a dot, a port or a capital letter. Otherwise the
 * registry is docker.io.
 */
function splitRegistry(name: string): { registry: string; rest: string } {
  const slash = name.indexOf('/');
  const first = slash < 0 ? '' : name.slice(0, slash);
  const isHost = /[.:]/.test(first) || first === 'localhost' || first !== first.toLowerCase();
  const registry = !isHost || first === 'index.docker.io' ? 'docker.io' : first;
  const rest = isHost ? name.slice(slash + 1) : name;
  return { registry, rest: registry === 'docker.io' && !rest.includes('/') ? `library/${rest}` : rest };
}

function digestProblem(digest: string): string | undefined {
  if (!DIGEST.test(digest)) return MALFORMED;
  const [algorithm = '', hex = ''] = digest.split(':');
  const length = DIGEST_LENGTH[algorithm];
  if (length === undefined) return 'unsupported digest algorithm';
  return hex.length === length ? undefined : 'invalid checksum digest length';
}
