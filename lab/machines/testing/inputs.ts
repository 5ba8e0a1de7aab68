// Reads and checks the manifests and images of `startLab`, before any machine is created.
import { fullImageName } from '../../../client/images/names.ts';
import { readManifestFiles } from '../../../daemon/manifest-files.ts';
import { UsageError } from '../../../daemon/usage-error.ts';
import type { Manifest } from '../../../schemas/manifest.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { refuse } from '../../../schemas/options.ts';
import { parseSources, type Source, withNamespaces } from '../../check/input.ts';
import { checkImages, LAB_IMAGES, type LabImage } from '../images.ts';
import { usedLabImages } from '../used-images.ts';
import type { LabOptions } from './types.ts';

export interface LabInputs {
  /** They start with the values of `manifests`, in the same order. */
  readonly objects: readonly KubeObject[];
  readonly manifests: readonly Manifest[];
  readonly images: readonly LabImage[];
  /** The full names of the images that pods can pull. */
  readonly imageNames: readonly string[];
  readonly warnings: readonly string[];
}

/** Errors: `BAD_REQUEST`. */
export async function readLabInputs(options: LabOptions): Promise<LabInputs> {
  const { images: listed = [] } = options;
  const { manifests, labDocuments, warnings } = await readManifests([options.manifests ?? []].flat());
  for (const { file } of labDocuments) warnings.push(`${file} is not used: pass its steps to lab.run`);
  const objects = withNamespaces(manifests.map(({ value }) => value as KubeObject));
  const archived = await checkImages(listed);
  const used = usedLabImages(objects, archived);
  const built = LAB_IMAGES.filter((name) => listed.includes(name) || used.includes(name));
  const imageNames = [...built.map(fullImageName), ...archived];
  return { objects, manifests, warnings, images: [...built, ...listed], imageNames };
}

async function readManifests(items: readonly (string | object)[]) {
  try {
    const sources: Source[] = [];
    for (const [index, item] of items.entries()) {
      const text = typeof item === 'string' ? item : JSON.stringify(item);
      const isPath = !/\n|^\s*\{/.test(text);
      sources.push(
        ...(isPath ? await readManifestFiles(text, false) : [{ name: `manifests[${index}]`, text }]),
      );
    }
    return parseSources(sources);
  } catch (error) {
    if (error instanceof UsageError) refuse('options.manifests', error.message);
    throw error;
  }
}
