// Pushes the images of OCI and Docker archives to a registry that mirrors all others. Unlike an image that is imported
// on nodes, such an image works with every pull policy, and a node that has lost it pulls it again.
import { buffer } from 'node:stream/consumers';
import { type ImageArchive, openImageArchive } from '../../client/images/archive.ts';
import { type ArchiveFiles, ociPlatforms } from '../../client/images/contents.ts';
import { UNNAMED } from '../../client/images/names.ts';
import { LocalError } from '../../client/local-error.ts';
import { computerArchitecture, digestOf, MANIFEST_TYPE } from './image.ts';
import { mountBlob, pushBlob, pushManifest } from './uploads.ts';

const DOCKER_MANIFEST_TYPE = 'application/vnd.docker.distribution.manifest.v2+json';
const DOCKER_CONFIG_TYPE = 'application/vnd.docker.container.image.v1+json';
/** containerd detects the compression of a layer of this type. */
const DOCKER_LAYER_TYPE = 'application/vnd.docker.image.rootfs.diff.tar';
const NEEDS_NAME = 'its image has no name: save it by name, as in "docker save -o FILE NAME:TAG"';
const NEEDS_FILE = 'The lab pulls no image, so create an archive with "docker save -o FILE NAME:TAG"';

interface Descriptor {
  readonly digest: string;
}

interface Manifest {
  readonly mediaType?: string;
  readonly config: Descriptor;
  readonly layers?: readonly Descriptor[];
  /** Set instead of the two above in an index of platforms. */
  readonly manifests?: readonly Descriptor[];
}

interface ArchivedImage extends Descriptor {
  readonly name: string;
  /** The name without its registry, tag and digest, as a runtime requests it from a mirror. */
  readonly repository: string;
  readonly tag: string | undefined;
  readonly manifest: Manifest;
}

/** Checks that the archives are whole, and that a mirror on this computer can serve them. Errors: `BAD_REQUEST`. */
export async function openArchives(paths: readonly string[]): Promise<ImageArchive[]> {
  const archives: ImageArchive[] = [];
  const served = new Map<string, ArchivedImage>();
  const own = computerArchitecture();
  for (const path of paths) {
    const refusal = (reason: string) => new LocalError(`cannot import ${path}: ${reason}`);
    const archive = await openImageArchive({ path, source: path, tag: undefined }).catch((error: Error) => {
      throw new LocalError(
        error.message.replace(UNNAMED, NEEDS_NAME).replace(/no such file or directory$/, `$&. ${NEEDS_FILE}`),
      );
    });
    for (const [name, architectures] of archive.images) {
      if (!architectures.includes(own))
        throw refusal(`"${name}" is for ${architectures.join(' and ')}, and this computer is ${own}`);
    }
    for (const image of imagesOf(archive)) {
      const key = `${image.repository}:${image.tag ?? image.digest}`;
      const other = served.get(key);
      if (other && other.manifest.config.digest !== image.manifest.config.digest)
        throw refusal(`"${image.name}" would replace "${other.name}": give it another name or tag`);
      served.set(key, image);
    }
    archives.push(archive);
  }
  return archives;
}

/** Streams each layer once. Errors: `SETUP`, `UNAVAILABLE`. */
export async function pushArchive(registry: string, archive: ImageArchive): Promise<void> {
  const images = imagesOf(archive);
  const manifests = new Map<string, Uint8Array>();
  const parts = images.flatMap(({ manifest: { config, layers = [] } }) => [config, ...layers]);
  const digests = new Set([...parts, ...(archive.isOci ? images : [])].map(({ digest }) => digest));
  for await (const { digest, content } of archive.blobs(digests)) {
    const users = images.filter(({ manifest: { config, layers = [] } }) =>
      [config, ...layers].some((blob) => blob.digest === digest),
    );
    const [first, ...others] = new Set(users.map(({ repository }) => repository));
    if (first) await pushBlob(registry, first, digest, content);
    // A manifest keeps its digest only if it keeps its bytes.
    else manifests.set(digest, await buffer(content));
    for (const other of others) await mountBlob(registry, other, digest, first!);
  }
  for (const { repository, tag, digest, manifest } of images) {
    const bytes = manifests.get(digest) ?? bytesOf(manifest);
    await pushManifest(registry, repository, tag ?? digest, manifest.mediaType ?? MANIFEST_TYPE, bytes);
  }
}

const bytesOf = (manifest: Manifest): Buffer => Buffer.from(JSON.stringify(manifest));

function imagesOf({ named, files, isOci }: ImageArchive): ArchivedImage[] {
  return named.flatMap(({ item, names }) =>
    names.map((name) => {
      const [, repository, tag] = /^[^/]+\/([^:@]+)(?::(.+))?/.exec(name)!;
      const found = isOci ? ociManifest(String(item.digest), files) : dockerManifest(item, files);
      return { name, repository: repository!, tag, ...found };
    }),
  );
}

type FoundManifest = Pick<ArchivedImage, 'digest' | 'manifest'>;

/** Takes this computer's platform from an index, because archives often lack the blobs of the others. */
function ociManifest(digest: string, files: ArchiveFiles): FoundManifest {
  const manifest = files.get(`blobs/${digest.replace(':', '/')}`)!.json as Manifest;
  const own = manifest.manifests?.find((one) =>
    ociPlatforms(one, files).some(({ architecture }) => architecture === computerArchitecture()),
  );
  return own ? ociManifest(own.digest, files) : { digest, manifest };
}

function dockerManifest(
  { Config, Layers }: Readonly<Record<string, unknown>>,
  files: ArchiveFiles,
): FoundManifest {
  const descriptor = (mediaType: string, path: unknown) => {
    const { digest, size } = files.get(String(path))!;
    return { mediaType, digest, size };
  };
  const manifest = {
    schemaVersion: 2,
    mediaType: DOCKER_MANIFEST_TYPE,
    config: descriptor(DOCKER_CONFIG_TYPE, Config),
    layers: [Layers ?? []].flat().map((path) => descriptor(DOCKER_LAYER_TYPE, path)),
  };
  return { digest: digestOf(bytesOf(manifest)), manifest };
}
