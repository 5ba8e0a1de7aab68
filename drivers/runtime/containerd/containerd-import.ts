// Imports an image archive into containerd, because CRI has no call for it. `ctr`, which is part of containerd,
// verifies the digests and unpacks the layers.
import { spawn } from 'node:child_process';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import type { ImageImport, Runtime } from '../../../actors/node/ports/runtime.ts';
import { systemPath } from '../../../messaging/system/processes.ts';
import { runProgram } from '../../../messaging/system/programs.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { CONTAINERD_NAMESPACE } from '../cri/cri-events.ts';

const MAX_ERROR_LENGTH = 2_048;
const SYNC_TIMEOUT_MS = 600_000;
const CHECK_TIMEOUT_MS = 30_000;
/** A row of `ctr images check` for an image that has all its blobs and is unpacked: its name and its digest. */
const USABLE_IMAGE = /^(\S+) +\S+ +(\S+) +complete .* true *$/gm;

type Reads = Pick<Runtime, 'version' | 'imageFsInfo' | 'imageStatus'>;

export function containerdImport(socket: string, runtime: Reads): NonNullable<Runtime['importImages']> {
  return async (request) => {
    const { runtimeName } = await runtime.version();
    if (runtimeName !== 'containerd')
      throw new TroupeError(
        'UNSUPPORTED',
        `images can be imported into containerd, but not into ${runtimeName}`,
      );
    await importUnlessPresent(socket, runtime, request);
    // Otherwise a power cut soon afterwards leaves an image with empty files, which no pull replaces.
    for (const { mountpoint } of await runtime.imageFsInfo())
      await runProgram('sync', ['--file-system', mountpoint], '', SYNC_TIMEOUT_MS);
  };
}

export async function containerdBlobs(socket: string): Promise<string[]> {
  const args = ['--address', socket, '--namespace', CONTAINERD_NAMESPACE, 'content', 'list', '--quiet'];
  return (await runProgram('ctr', args, '', CHECK_TIMEOUT_MS)).stdout.match(/^sha256:\w+$/gm) ?? [];
}

/** Does not read the archive if containerd has all of its images. Does not sync. */
export async function importUnlessPresent(
  socket: string,
  runtime: Reads,
  request: ImageImport,
): Promise<void> {
  const [filesystem] = await runtime.imageFsInfo();
  // ctr unpacks for overlayfs, whichever snapshotter the CRI plugin uses.
  const snapshotter = /\.snapshotter\.v1\.([\w-]+)$/.exec(filesystem?.mountpoint ?? '')?.[1];
  const flags = snapshotter ? ['--snapshotter', snapshotter] : [];
  // If the check fails, the import reports why.
  if (await hasImages(socket, flags, runtime, request).catch(() => false)) return;
  await runImport(socket, [...flags, ...(await localFlag())], request.archive, request.signal);
}

/**
 * Without this flag, ctr 2 imports through containerd's transfer service, which unpacks only for overlayfs. ctr 1.6
 * lacks both.
 */
async function localFlag(): Promise<string[]> {
  const { stdout } = await runProgram('ctr', ['images', 'import', '--help'], '', CHECK_TIMEOUT_MS);
  return /^\s*--local\b/m.test(stdout) ? ['--local'] : [];
}

const imagesCommand = (socket: string) => [
  '--address',
  socket,
  '--namespace',
  CONTAINERD_NAMESPACE,
  'images',
];

async function hasImages(
  socket: string,
  flags: readonly string[],
  runtime: Reads,
  { images, digests }: ImageImport,
): Promise<boolean> {
  if (!digests || images.length === 0) return false;
  const ids = new Map<string, string>();
  for (const name of images) {
    const image = await runtime.imageStatus(name);
    if (!image) return false;
    ids.set(name, image.id);
  }
  const filters = images.map((name) => `name==${JSON.stringify(name)}`);
  const args = [...imagesCommand(socket), 'check', ...flags, ...filters];
  const { stdout } = await runProgram('ctr', args, '', CHECK_TIMEOUT_MS);
  const usable = new Map([...stdout.matchAll(USABLE_IMAGE)].map(([, name, digest]) => [name, digest]));
  return images.every(
    (name) => usable.has(name) && [usable.get(name), ids.get(name)].includes(digests[name]),
  );
}

async function runImport(
  socket: string,
  flags: readonly string[],
  archive: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): Promise<void> {
  const args = [...imagesCommand(socket), 'import', ...flags, '-'];
  const ctr = spawn('ctr', args, { env: { PATH: systemPath() }, stdio: ['pipe', 'ignore', 'pipe'], signal });
  let stderr = '';
  // A child that could not start may have no streams.
  ctr.once('spawn', () => {
    ctr.stderr.on('data', (text) => (stderr = `${stderr}${text}`.slice(-MAX_ERROR_LENGTH)));
    // ctr stops reading at an error, and its exit code reports that.
    pipeline(Readable.from(archive), ctr.stdin).catch(() => {});
  });
  const exitCode = await new Promise((resolve, reject) => {
    ctr.once('close', resolve);
    ctr.on('error', (cause: NodeJS.ErrnoException) => {
      const reason =
        cause.code === 'ENOENT' ? "containerd's ctr is not installed on the node" : cause.message;
      reject(new TroupeError('SETUP', `cannot import images: ${reason}`, { cause }));
    });
  });
  if (exitCode === 0) return;
  const reason =
    stderr
      .trim()
      .split('\n')
      .at(-1)!
      .replace(/^ctr: /, '') || 'ctr was killed';
  throw new TroupeError('RUNTIME', `containerd did not import the archive: ${reason}`);
}
