// Finds the names of the images in an archive's index, and writes them in full. Pure.
import { isPlainObject } from '../../schemas/json.ts';
import { parseImageName } from '../../schemas/pod/image-name.ts';

const CONTAINERD_NAME = 'io.containerd.image.name';
/** Either a whole name or only a tag. */
const OCI_NAME = 'org.opencontainers.image.ref.name';
const UNNAMED = 'its image has no name: give it one with --tag NAME:TAG';

type Item = Readonly<Record<string, unknown>>;

export interface ImageNames {
  readonly images: readonly string[];
  /** The index, with these names. */
  readonly index: unknown;
}

/** `manifests` are those of `index.json`. One without a name, such as a signature, is left as it is. */
export function nameOciImages(manifests: readonly Item[], tag: string | undefined): ImageNames {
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
  const index = manifests.map((manifest, at) =>
    names[at]
      ? { ...manifest, annotations: { ...annotationsOf(manifest), [CONTAINERD_NAME]: names[at] } }
      : manifest,
  );
  return { images: distinct(names), index };
}

/** `items` are those of `manifest.json`. */
export function nameDockerImages(items: readonly Item[], tag: string | undefined): ImageNames {
  if (tag !== undefined) checkOneImage(items.map(({ Config }) => Config));
  const index = items.map((item) => {
    const given = tag === undefined ? [item.RepoTags ?? []].flat() : [tag];
    if (given.length === 0) throw new Error(UNNAMED);
    return { ...item, RepoTags: given.map((name) => fullImageName(String(name))) };
  });
  return { images: distinct(index.flatMap(({ RepoTags }) => RepoTags)), index };
}

/** `app` → `docker.io/library/app:latest`. Throws if the name is invalid. */
export function fullImageName(image: string): string {
  const name = parseImageName(image);
  if ('problem' in name) throw new Error(`invalid image name "${image}": ${name.problem}`);
  const { repository, tag = 'latest', digest } = name;
  return digest === undefined ? `${repository}:${tag}` : `${repository}@${digest}`;
}

function checkOneImage(ids: readonly unknown[]): void {
  const { size } = new Set(ids);
  if (size > 1) throw new Error(`--tag needs an archive of one image, and this one has ${size}`);
}

function distinct(names: readonly (string | undefined)[]): string[] {
  const found = [...new Set(names.filter((name) => name !== undefined))];
  if (found.length === 0) throw new Error(UNNAMED);
  return found;
}
