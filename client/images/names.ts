// Finds the names of the images in an archive's index, in full. Pure.
import { isPlainObject } from '../../schemas/json.ts';
import { parseImageName } from '../../schemas/pod/image-name.ts';

export const CONTAINERD_NAME = 'io.containerd.image.name';
/** Either a whole name or only a tag. */
const OCI_NAME = 'org.opencontainers.image.ref.name';
export const UNNAMED =
  'its image has no name: give it one with --tag NAME:TAG, or with the option tag of importImage';

type Item = Readonly<Record<string, unknown>>;

/** An entry of the index, with the full names of its image. */
export interface NamedItem {
  readonly item: Item;
  readonly names: readonly string[];
}

/** `manifests` are those of `index.json`. One without a name, such as a signature, is not imported. */
export function nameOciImages(manifests: readonly Item[], tag: string | undefined): NamedItem[] {
  const annotationsOf = ({ annotations }: Item) => (isPlainObject(annotations) ? annotations : {});
  if (tag !== undefined) checkOneImage(manifests.map(({ digest }) => digest));
  const names = manifests.map((manifest) => {
    const { [CONTAINERD_NAME]: name, [OCI_NAME]: reference } = annotationsOf(manifest);
    const given = tag ?? name ?? (/[/:@]/.test(String(reference)) ? reference : undefined);
    if (given === undefined && reference !== undefined) throw new Error(UNNAMED);
    return given === undefined ? undefined : fullImageName(String(given));
  });
  // containerd would keep only the last of them, whatever its platform.
  const clash = names.find(
    (name, at) => name && manifests[names.indexOf(name)]!.digest !== manifests[at]!.digest,
  );
  if (clash) throw new Error(`it has several images with the name "${clash}"`);
  if (names.every((name) => name === undefined)) throw new Error(UNNAMED);
  return manifests.map((item, at) => ({ item, names: names[at] === undefined ? [] : [names[at]] }));
}

/** `items` are those of `manifest.json`. */
export function nameDockerImages(items: readonly Item[], tag: string | undefined): NamedItem[] {
  if (tag !== undefined) checkOneImage(items.map(({ Config }) => Config));
  return items.map((item) => {
    const given = tag === undefined ? [item.RepoTags ?? []].flat() : [tag];
    if (given.length === 0) throw new Error(UNNAMED);
    return { item, names: given.map((name) => fullImageName(String(name))) };
  });
}

/** `app` → `docker.io/library/app:latest`. Throws if the name is invalid. */
export function fullImageName(image: string): string {
  const name = parseImageName(image);
  if ('problem' in name) throw new Error(`invalid image name "${image}": ${name.problem}`);
  const { repository, tag = 'latest', digest } = name;
  return digest === undefined ? `${repository}:${tag}` : `${repository}@${digest}`;
}

/** Says why an imported image cannot get this name. */
export function tagProblem(tag: string | undefined): string | undefined {
  try {
    return tag !== undefined && fullImageName(tag).includes('@') ? 'it cannot have a digest' : undefined;
  } catch (error) {
    return (error as Error).message;
  }
}

function checkOneImage(ids: readonly unknown[]): void {
  const { size } = new Set(ids);
  if (size > 1) throw new Error(`--tag needs an archive of one image, and this one has ${size}`);
}
