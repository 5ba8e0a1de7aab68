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
    await writeArchive(archive);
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

/** As `docker save` writes it. The data is as compressible as programs are: to about a half. */
async function writeArchive(file: string): Promise<void> {
  const body = Buffer.from(randomBytes(Math.ceil(scaled(IMAGE_BYTES) / 2)).toString('hex'));
  const layer = await tarOfFiles([{ name: 'data', body }]);
  const rootfs = { type: 'layers', diff_ids: [digestOf(layer)] };
  const json = (name: string, value: object) => ({ name, body: Buffer.from(JSON.stringify(value)) });
  const files = [
    { name: 'layer.tar', body: layer },
    json('config.json', { os: 'linux', architecture: computerArchitecture(), rootfs }),
    json('manifest.json', [{ Config: 'config.json', RepoTags: ['large:1'], Layers: ['layer.tar'] }]),
  ];
  await writeFile(file, await tarOfFiles(files));
}
