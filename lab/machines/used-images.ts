// Finds the images of the lab itself that manifests use. Pure.
import { fullImageName } from '../../client/images/names.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { LAB_IMAGES, type LabImage } from './images.ts';

/** `archived` has the full names of the images in the user's archives, which replace those of the lab. */
export function usedLabImages(objects: readonly KubeObject[], archived: readonly string[]): LabImage[] {
  const text = JSON.stringify(objects);
  return LAB_IMAGES.filter(
    (name) =>
      new RegExp(`"image":"(docker\\.io/)?(library/)?${name}(:latest)?"`).test(text) &&
      !archived.includes(fullImageName(name)),
  );
}
