// Builds the three images that a first pod needs: nginx from Debian's packages, busybox from busybox-static, and pause
// from a generated program. It installs nothing and runs no package scripts. All work happens in a private temporary
// directory.
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { chmod, copyFile, mkdir, mkdtemp, readdir, rm, symlink, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { pauseProgram } from '../../drivers/runtime/containerd/pause-program.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { buildImage, computerArchitecture, type Image } from './image.ts';
import { librariesOf } from './libraries.ts';
import { storedImage, storeImage } from './store.ts';
import { runTool } from './tool.ts';

/** Increment this when the build steps change, to invalidate cached images. */
const NGINX_RECIPE = 1;
const BUSYBOX = '/bin/busybox';
const PATH = 'PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
const DOWNLOAD_TIMEOUT_MS = 180_000;
const TOOL_TIMEOUT_MS = 60_000;

/** The image also gets nginx's libraries. base-files and netbase provide Debian's directory layout and /etc. */
const NGINX_PACKAGES = ['nginx', 'nginx-common', 'media-types', 'base-files', 'netbase'];

const NGINX_CONFIGURATION = `user www-data;
worker_processes auto;
pid /run/nginx.pid;
error_log /var/log/nginx/error.log notice;
events { worker_connections 1024; }
http {
  include /etc/nginx/mime.types;
  default_type application/octet-stream;
  access_log /var/log/nginx/access.log combined;
  sendfile on;
  server {
    listen 80 default_server;
    root /usr/share/nginx/html;
    index index.html;
  }
}
`;

export type Progress = (line: string) => void;

export interface BuildOptions {
  /** The directory that caches built images between runs. Default: no cache. */
  readonly cache?: string;
  readonly progress?: Progress;
  /** Stops the download, which fails the build. */
  readonly signal?: AbortSignal;
}

/**
 * Builds an image of Debian's nginx, which serves its default page on port 80 and logs to standard output. Throws
 * `SETUP` if the packages cannot be downloaded.
 * @param directory a private directory for temporary files
 */
export function buildNginx(directory: string, options: BuildOptions = {}): Promise<Image> {
  // Many machine images turn apt's own cache off, and then each of its commands parses all package lists again.
  return withTempDirectory(directory, 'apt', (cache) => {
    const setting = `Dir::Cache::pkgcache=${resolve(cache, 'pkgcache.bin')}`;
    return nginxImage(directory, options, (program, args, cwd) =>
      runApt(program, [...args, '-o', setting], cwd, options.signal),
    );
  });
}

async function nginxImage(directory: string, options: BuildOptions, apt: typeof runApt): Promise<Image> {
  const libraries = await librariesOf('nginx', (names) => apt('apt-cache', ['depends', ...names]));
  const packages = [...NGINX_PACKAGES, ...libraries];
  const key = `nginx-${computerArchitecture()}-${await packagesKey(packages, apt)}`;
  const cached = options.cache === undefined ? undefined : await storedImage(options.cache, key);
  if (cached !== undefined) return cached;
  options.progress?.('building image nginx from Debian’s package');
  const image = await withTempDirectory(directory, 'nginx', async (work) => {
    const root = join(work, 'root');
    const archives = join(work, 'archives');
    await mkdir(root, { mode: 0o755 });
    await mkdir(archives, { mode: 0o700 });
    await apt('apt-get', ['download', ...packages], archives);
    for (const file of (await readdir(archives)).sort()) {
      await runTool('dpkg', ['-x', join(archives, file), root], { timeoutMs: TOOL_TIMEOUT_MS });
    }
    await finishNginx(root);
    return buildImage(root, {
      Env: [PATH],
      Cmd: ['nginx', '-g', 'daemon off;'],
      ExposedPorts: { '80/tcp': {} },
      StopSignal: 'SIGQUIT',
    });
  });
  if (options.cache !== undefined) await storeImage(options.cache, key, image);
  return image;
}

/** Builds an image of Debian's static busybox, with a symlink for each of its commands. */
export async function buildBusybox(directory: string): Promise<Image> {
  return withTempDirectory(directory, 'busybox', async (root) => {
    await addBusybox(root);
    await addAccounts(root);
    await addFile(root, 'etc/hostname', 'busybox\n');
    return buildImage(root, { Env: [PATH], Cmd: ['sh'] });
  });
}

/** Builds the pause image, whose process holds a pod's namespaces open. */
export async function buildPause(directory: string): Promise<Image> {
  return withTempDirectory(directory, 'pause', async (root) => {
    await writeFile(join(root, 'pause'), pauseProgram(computerArchitecture()));
    await chmod(join(root, 'pause'), 0o755);
    return buildImage(root, { Entrypoint: ['/pause'] });
  });
}

/** Calls `work` with a temporary directory in `parent`, and removes the directory afterwards. */
async function withTempDirectory<T>(
  parent: string,
  name: string,
  work: (path: string) => Promise<T>,
): Promise<T> {
  await mkdir(parent, { recursive: true, mode: 0o700 });
  const path = await mkdtemp(join(parent, `${name}-`));
  try {
    return await work(path);
  } finally {
    await rm(path, { recursive: true, force: true });
  }
}

/** A cache key from the exact package versions and the recipe. It reads only apt's local lists. */
async function packagesKey(packages: readonly string[], apt: typeof runApt): Promise<string> {
  const uris = await apt('apt-get', ['download', '--print-uris', ...packages]);
  const versions = uris
    .split('\n')
    .filter((line) => line.startsWith("'"))
    .map((line) => line.split(' ').slice(1).join(' '))
    .sort();
  return createHash('sha256')
    .update([NGINX_RECIPE, NGINX_CONFIGURATION, ...versions].join('\n'))
    .digest('hex')
    .slice(0, 16);
}

/**
 * Runs an apt command. If it fails, perhaps because apt's lists are missing or outdated, updates them and retries once.
 */
async function runApt(
  program: 'apt-get' | 'apt-cache',
  args: readonly string[],
  directory?: string,
  signal?: AbortSignal,
): Promise<string> {
  // apt's sandbox user cannot write to a private directory, so apt runs as root. It still verifies the digests.
  const run = () =>
    runTool(program, [...args, '-q', '-o', 'APT::Sandbox::User=root'], {
      directory,
      timeoutMs: DOWNLOAD_TIMEOUT_MS,
      signal,
    });
  try {
    return await run();
  } catch (first) {
    if (signal?.aborted || process.getuid?.() !== 0) throw first;
    try {
      await runTool('apt-get', ['update', '-q'], { timeoutMs: DOWNLOAD_TIMEOUT_MS, signal });
      return await run();
    } catch (cause) {
      const reason = `Debian’s packages cannot be downloaded: ${(cause as Error).message}`;
      throw new TroupeError('SETUP', `${reason}; check that apt-get update works on this machine`, { cause });
    }
  }
}

async function finishNginx(root: string): Promise<void> {
  for (const path of ['doc', 'man', 'lintian', 'locale', 'bug']) {
    await rm(join(root, 'usr/share', path), { recursive: true, force: true });
  }
  for (const base of ['lib', 'usr/lib']) {
    for (const multiarch of ['x86_64-linux-gnu', 'aarch64-linux-gnu']) {
      await rm(join(root, base, multiarch, 'gconv'), { recursive: true, force: true });
    }
  }
  await addBusybox(root);
  await addAccounts(root);
  await addFile(root, 'etc/nginx/nginx.conf', NGINX_CONFIGURATION);
  const logs = join(root, 'var/log/nginx');
  await rm(logs, { recursive: true, force: true });
  await addDirectory(root, 'var/log/nginx');
  await symlink('/dev/stdout', join(logs, 'access.log'));
  await symlink('/dev/stderr', join(logs, 'error.log'));
}

async function addBusybox(root: string): Promise<void> {
  await addDirectory(root, 'bin');
  const program = join(root, 'bin/busybox');
  const names = await withTempDirectory(dirname(root), 'package', async (work) => {
    const source = await staticBusybox(work);
    await copyFile(source, program);
    return (await runTool(source, ['--list'], { timeoutMs: TOOL_TIMEOUT_MS })).split('\n').filter(Boolean);
  });
  await chmod(program, 0o755);
  for (const name of names) {
    if (name === 'busybox') continue;
    await symlink('busybox', join(root, 'bin', name)).catch(ignoreAlreadyExists);
  }
}

/** Returns the path of a static busybox. Debian installs a dynamic one, whose package conflicts with busybox-static. */
async function staticBusybox(work: string): Promise<string> {
  // ldd fails for a static program.
  const libraries = await runTool('ldd', [BUSYBOX], { timeoutMs: TOOL_TIMEOUT_MS }).catch(() => '');
  if (existsSync(BUSYBOX) && !libraries.includes('=>')) return BUSYBOX;
  await runApt('apt-get', ['download', 'busybox-static'], work);
  const [archive] = await readdir(work);
  await runTool('dpkg', ['-x', join(work, archive!), work], { timeoutMs: TOOL_TIMEOUT_MS });
  const merged = join(work, 'usr', BUSYBOX);
  return existsSync(merged) ? merged : join(work, BUSYBOX);
}

async function addAccounts(root: string): Promise<void> {
  const users = ['root:x:0:0:root:/root:/bin/sh', 'www-data:x:33:33:www-data:/var/www:/bin/false'];
  const groups = ['root:x:0:', 'www-data:x:33:'];
  const nobody = ['nobody:x:65534:65534:nobody:/nonexistent:/bin/false'];
  await addFile(root, 'etc/passwd', `${[...users, ...nobody].join('\n')}\n`);
  await addFile(root, 'etc/group', `${[...groups, 'nogroup:x:65534:'].join('\n')}\n`);
  for (const path of ['root', 'run', 'var/tmp', 'var/www', 'tmp', 'etc', 'proc', 'sys', 'dev']) {
    await addDirectory(root, path);
  }
  await chmod(join(root, 'tmp'), 0o1777);
  await chmod(join(root, 'var/tmp'), 0o1777);
  await chmod(join(root, 'root'), 0o700);
}

/** Sets the mode with chmod, so that the process's umask does not affect the image. */
async function addDirectory(root: string, path: string): Promise<void> {
  let current = root;
  for (const part of path.split('/')) {
    current = join(current, part);
    const isCreated = await mkdir(current).then(() => true, ignoreAlreadyExists);
    if (isCreated) await chmod(current, 0o755);
  }
}

async function addFile(root: string, path: string, text: string): Promise<void> {
  await addDirectory(root, path.slice(0, path.lastIndexOf('/')));
  await rm(join(root, path), { force: true });
  await writeFile(join(root, path), text);
  await chmod(join(root, path), 0o644);
}

function ignoreAlreadyExists(error: NodeJS.ErrnoException): false {
  if (error.code === 'EEXIST') return false;
  throw error;
}
