// Measures the CPU time of importing an image that the node already has, as a test suite does before each run.
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { statePaths } from '../daemon/state/state-directory.ts';
import { realNodePaths } from '../drivers/computer/real-paths.ts';
import { containerdPaths } from '../drivers/runtime/containerd/containerd-config.ts';
import { computerArchitecture, digestOf } from '../lab/registry/image.ts';
import { tarOfFiles } from '../lab/registry/tar.ts';
import { orElse } from '../schemas/errors.ts';
import { troupe } from './command.ts';
import { type Figure, quantile, scaled } from './figures.ts';
import { cpuSeconds } from './process-usage.ts';

const IMAGE_BYTES = 290_000_000;
const ROUNDS = 3;

/**
 * `image-import`: the median CPU time of `troupe image import` for an unchanged image, in the command and all
 * processes of a `troupe up`. Baseline: `ctr images import` of the same archive into the same containerd.
 */
export async function imageImport(): Promise<Figure[]> {
  const work = await mkdtemp('/tmp/troupe-bench-');
  const [directory, archive] = [join(work, 'cluster'), join(work, 'image.tar')];
  const { socket } = containerdPaths(realNodePaths(statePaths(directory).node).containerd);
  const withTroupe = () => troupe(['image', 'import', archive, '--directory', directory]);
  const withCtr = () =>
    promisify(execFile)('ctr', ['-a', socket, '-n', 'k8s.io', 'images', 'import', archive]);
  const measure = async (run: () => Promise<unknown>): Promise<number> => {
    const before = totalCpuSeconds(directory);
    await run();
    return totalCpuSeconds(directory) - before;
  };
  try {
    await writeArchive(archive, 'large:1', [await layerOf('data', scaled(IMAGE_BYTES))]);
    await troupe(['up', '--detach', '--runtime', 'containerd', '--directory', directory]);
    await withTroupe();
    const own: number[] = [];
    const baseline: number[] = [];
    for (let round = 0; round < ROUNDS; round += 1) {
      own.push(await measure(withTroupe));
      baseline.push(await measure(withCtr));
    }
    return [
      { name: 'image-import', value: quantile(own, 0.5), unit: 's', baseline: quantile(baseline, 0.5) },
    ];
  } finally {
    await troupe(['down', '--yes', '--volumes', '--directory', directory]);
    await rm(work, { recursive: true, force: true });
  }
}

/** Of this process and those that name the directory, with their exited children. */
function totalCpuSeconds(directory: string): number {
  const isOwn = (pid: number) =>
    pid === process.pid || readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes(directory);
  return readdirSync('/proc')
    .map(Number)
    .reduce((sum, pid) => sum + orElse(0, () => (isOwn(pid) ? cpuSeconds(pid, true) : 0)), 0);
}

/** The data is as compressible as programs are: to about a half. */
export function layerOf(name: string, bytes: number): Promise<Buffer> {
  return tarOfFiles([{ name, body: Buffer.from(randomBytes(Math.ceil(bytes / 2)).toString('hex')) }]);
}

/** As `docker save` writes it. */
export async function writeArchive(file: string, image: string, tars: readonly Buffer[]): Promise<void> {
  const layers = tars.map((body, at) => ({ name: `${at}/layer.tar`, body }));
  const rootfs = { type: 'layers', diff_ids: tars.map(digestOf) };
  const json = (name: string, value: object) => ({ name, body: Buffer.from(JSON.stringify(value)) });
  const files = [
    ...layers,
    json('config.json', { os: 'linux', architecture: computerArchitecture(), rootfs }),
    json('manifest.json', [
      { Config: 'config.json', RepoTags: [image], Layers: layers.map(({ name }) => name) },
    ]),
  ];
  // Otherwise the sync of a node would write it during the import.
  await writeFile(file, await tarOfFiles(files), { flush: true });
}
