// Measures the import of a new release of an image, in which only the last layer has changed.
import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { timed, troupe } from './command.ts';
import { type Figure, quantile, scaled } from './figures.ts';
import { layerOf, writeArchive } from './image-import.ts';

const BASE_BYTES = 99_000_000;
const OWN_BYTES = 1_000_000;
const ROUNDS = 3;

/**
 * `image-release`: the median time of `troupe image import` for the second release of an image, on two nodes of one
 * computer. Baseline: the first release. Each round has an image of its own.
 */
export async function imageRelease(): Promise<Figure[]> {
  const work = await mkdtemp('/tmp/troupe-bench-');
  const archive = join(work, 'image.tar');
  const [first, second] = ['n1', 'n2'].map((name) => ['--directory', join(work, name)]) as [
    string[],
    string[],
  ];
  const release = async (image: string, base: Buffer) => {
    await writeArchive(archive, image, [base, await layerOf('app', scaled(OWN_BYTES))]);
    return timed(() => troupe(['image', 'import', archive, ...first]));
  };
  try {
    await troupe(['up', '--detach', '--runtime', 'containerd', ...first]);
    const TROUPE_TOKEN = (await troupe(['token', 'create', ...first])).trim();
    await troupe(['node', 'join', '--name', 'n2', '--metrics-port', '0', ...second], { TROUPE_TOKEN });
    const baseline: number[] = [];
    const own: number[] = [];
    for (let round = 0; round < ROUNDS; round += 1) {
      const base = await layerOf('base', scaled(BASE_BYTES));
      baseline.push(await release(`app${round}:v1`, base));
      own.push(await release(`app${round}:v2`, base));
    }
    return [
      { name: 'image-release', value: quantile(own, 0.5), unit: 'ms', baseline: quantile(baseline, 0.5) },
    ];
  } finally {
    for (const directory of [second, first])
      await troupe(['down', '--yes', '--volumes', ...directory]).catch(() => {});
    await rm(work, { recursive: true, force: true });
  }
}
