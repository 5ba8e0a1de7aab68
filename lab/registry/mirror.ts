// A local mirror for computers that cannot reach the public registries. It builds the images of a first pod from
// Debian's packages, and serves them from docker-registry on loopback under their public names. The container runtime
// then pulls `nginx` as usual. `stop` removes everything except the cache.
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { packageFile } from '../../messaging/system/index.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { type Image, pushImage } from './image.ts';
import { type BuildOptions, buildBusybox, buildNginx, buildPause, type Progress } from './images.ts';
import { startRegistry } from './registry.ts';

const PUBLIC_REGISTRY = 'https://registry-1.docker.io/v2/';
const REACHABLE_TIMEOUT_MS = 3_000;

export interface ServedImage {
  /** The fully qualified name, for example `docker.io/library/nginx:latest`. */
  readonly reference: string;
  readonly repository: string;
  readonly tag: string;
  /** Digest of the manifest. */
  readonly digest: string;
}

export interface DebianImages {
  /** The registry's address, `http://127.0.0.1:PORT`. */
  readonly url: string;
  /** The mirror address for each public registry, for containerd's `certs.d/NAME/hosts.toml`. */
  readonly mirrors: Readonly<Record<'docker.io' | 'registry.k8s.io', string>>;
  readonly images: readonly ServedImage[];
  /** Stops the registry and removes its data. Idempotent. */
  stop(): Promise<void>;
}

export interface DebianImagesOptions {
  /** A private directory. The registry uses a new subdirectory, which `stop` removes. */
  readonly directory: string;
  /**
   * The directory that caches built images between runs. Default: `node_modules/.cache/troupe` of this package, if it
   * has a `node_modules`.
   */
  readonly cache?: string;
  /** Called with one line for each slow step. */
  readonly progress?: Progress;
  /** Stops the download of packages, which fails the start. */
  readonly signal?: AbortSignal;
}

/**
 * Whether the docker.io registry responds to one HEAD request within 3 s. The response must have the registry API
 * header, so that a captive portal does not count.
 */
export async function publicRegistryReachable(url = PUBLIC_REGISTRY): Promise<boolean> {
  try {
    const signal = AbortSignal.timeout(REACHABLE_TIMEOUT_MS);
    const response = await fetch(url, { method: 'HEAD', redirect: 'error', signal });
    const version = response.headers.get('docker-distribution-api-version');
    return (response.status === 200 || response.status === 401) && version === 'registry/2.0';
  } catch {
    return false;
  }
}

/**
 * Serves nginx and busybox under their docker.io names, and pause under its registry.k8s.io name. Throws `SETUP` if a
 * Debian package is missing or cannot be downloaded.
 *
 * @example
 * const served = await serveDebianImages({ directory: '/run/troupe', progress: (line) => show(line) });
 * served.mirrors['docker.io']; // 'http://127.0.0.1:41234'
 */
export async function serveDebianImages(options: DebianImagesOptions): Promise<DebianImages> {
  await mkdir(options.directory, { recursive: true, mode: 0o700 });
  const directory = await mkdtemp(join(options.directory, 'registry-'));
  let registry: Awaited<ReturnType<typeof startRegistry>> | undefined;
  const stop = async () => {
    await registry?.stop();
    await rm(directory, { recursive: true, force: true });
  };
  try {
    registry = await startRegistry({ directory });
    const { url } = registry;
    options.progress?.(`serving images at ${url}`);
    const images: ServedImage[] = [];
    for (const { host, repository, tag, image } of await buildDebianImages(
      join(directory, 'work'),
      options,
    )) {
      const digest = await pushImage(url, repository, tag, image);
      images.push({ reference: `${host}/${repository}:${tag}`, repository, tag, digest });
    }
    return { url, mirrors: { 'docker.io': url, 'registry.k8s.io': url }, images, stop };
  } catch (error) {
    await stop();
    if (error instanceof TroupeError) throw error;
    throw new TroupeError('SETUP', `images cannot be served: ${(error as Error).message}`, { cause: error });
  }
}

export interface NamedImage {
  readonly host: string;
  readonly repository: string;
  readonly tag: string;
  readonly image: Image;
}

/** `work` is a private directory for temporary files. Errors: `SETUP`. */
export async function buildDebianImages(
  work: string,
  { cache = packageCache(), progress, signal }: BuildOptions,
): Promise<NamedImage[]> {
  const nginx = await buildNginx(work, { cache, progress, signal });
  return [
    { host: 'registry.k8s.io', repository: 'pause', tag: '3.6', image: await buildPause(work) },
    { host: 'docker.io', repository: 'library/busybox', tag: 'latest', image: await buildBusybox(work) },
    { host: 'docker.io', repository: 'library/nginx', tag: 'latest', image: nginx },
  ];
}

/** The image cache in this package's node_modules, or undefined if the package has no node_modules. */
export function packageCache(): string | undefined {
  const modules = join(dirname(packageFile('package.json')), 'node_modules');
  return existsSync(modules) ? join(modules, '.cache', 'troupe') : undefined;
}
