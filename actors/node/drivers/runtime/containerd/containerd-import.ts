// Imports an image archive into containerd, because CRI has no call for it. `ctr`, which is part of containerd,
// verifies the digests and unpacks the layers.
import { spawn } from 'node:child_process';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { TroupeError } from '../../../../../schemas/errors.ts';
import type { Runtime } from '../../../ports/runtime.ts';
import { CONTAINERD_NAMESPACE } from '../cri/cri-events.ts';
import { systemPath } from '../processes.ts';
import { runProgram } from '../programs.ts';

const MAX_ERROR_LENGTH = 2_048;
const SYNC_TIMEOUT_MS = 600_000;

export function containerdImport(
  socket: string,
  runtime: Pick<Runtime, 'version' | 'imageFsInfo'>,
): NonNullable<Runtime['importImages']> {
  return async ({ archive, signal }) => {
    const { runtimeName } = await runtime.version();
    if (runtimeName !== 'containerd')
      throw new TroupeError(
        'UNSUPPORTED',
        `images can be imported into containerd, but not into ${runtimeName}`,
      );
    const filesystems = await runtime.imageFsInfo();
    // ctr unpacks for overlayfs, whichever snapshotter the CRI plugin uses.
    const isNative = filesystems[0]?.mountpoint.endsWith('.snapshotter.v1.native');
    await runImport(socket, isNative ? ['--snapshotter', 'native'] : [], archive, signal);
    // Otherwise a power cut soon afterwards leaves an image with empty files, which no pull replaces.
    for (const { mountpoint } of filesystems)
      await runProgram('sync', ['--file-system', mountpoint], '', SYNC_TIMEOUT_MS);
  };
}

async function runImport(
  socket: string,
  flags: readonly string[],
  archive: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): Promise<void> {
  const args = ['--address', socket, '--namespace', CONTAINERD_NAMESPACE, 'images', 'import', ...flags, '-'];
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
