// A disk cache of built images, keyed by all their inputs, so that later runs build nothing. A cached image is used
// only after its digests are verified. Several processes may share the cache.
import { mkdir, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { hasValidLayer, type Image, imageOf } from './image.ts';

/** The image cached under `key`, or undefined if it is missing or corrupt. */
export async function storedImage(directory: string, key: string): Promise<Image | undefined> {
  try {
    const layer = await readFile(join(directory, key, 'layer'));
    const image = imageOf(layer, await readFile(join(directory, key, 'config')));
    return (await hasValidLayer(image)) ? image : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Caches `image` under `key`. It is written to a temporary directory and renamed, so readers never see a partial image.
 */
export async function storeImage(directory: string, key: string, image: Image): Promise<void> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const temporary = await mkdtemp(join(directory, `${key}.`));
  try {
    await writeFile(join(temporary, 'layer'), image.layer, { mode: 0o600 });
    await writeFile(join(temporary, 'config'), image.config, { mode: 0o600 });
    await rm(join(directory, key), { recursive: true, force: true });
    await rename(temporary, join(directory, key));
  } catch (error) {
    await rm(temporary, { recursive: true, force: true });
    // Another process has stored the same image in the meantime.
    if ((error as NodeJS.ErrnoException).code !== 'ENOTEMPTY') throw error;
  }
}
