// Finds the platforms for which an archive has a whole image. containerd gives an image its name before it reads the
// layers, so a damaged archive would replace a working image, and it accepts some images of other architectures.
import { isPlainObject } from '../../schemas/json.ts';
import type { Platform } from '../../schemas/protocols/images.ts';

export interface ArchiveFile {
  /** Of its content, as `sha256:…`. */
  readonly digest: string;
  readonly size: number;
  /** Such as `gzip`. */
  readonly compression: string | undefined;
  /** The content of a small JSON file. */
  readonly json?: unknown;
}

/** By normalized path. */
export type ArchiveFiles = ReadonlyMap<string, ArchiveFile>;

const MAX_NESTING = 4;
const LAYER_TYPE = 'application/vnd.oci.image.layer.v1.tar';
/** By their first bytes. */
const COMPRESSIONS = {
  '1f8b': 'gzip',
  '28b52ffd': 'zstd',
  '425a68': 'bzip2',
  fd377a58: 'xz',
  '504b0304': 'zip',
};

const fieldsOf = (value: unknown) => (isPlainObject(value) ? value : {});
const listOf = (value: unknown): unknown[] => (Array.isArray(value) ? value : []);

export function compressionOf(start: Buffer): string | undefined {
  const magic = start.toString('hex', 0, 4);
  return Object.entries(COMPRESSIONS).find(([bytes]) => magic.startsWith(bytes))?.[1];
}

/**
 * For an entry of `index.json`. An index of several platforms often comes with the blobs of only one. Of the variants
 * of an architecture, the one that runs on the most computers comes first.
 */
export function ociPlatforms(descriptor: unknown, files: ArchiveFiles, depth = 0): Platform[] {
  const blobOf = (one: unknown) => {
    const digest = String(fieldsOf(one).digest);
    const file = files.get(`blobs/${digest.replace(':', '/')}`);
    return file?.digest === digest ? file : undefined;
  };
  const variantOf = (one: unknown) => String(fieldsOf(fieldsOf(one).platform).variant ?? '');
  const { manifests, config, layers } = fieldsOf(blobOf(descriptor)?.json);
  if (manifests !== undefined && depth < MAX_NESTING)
    return listOf(manifests)
      .toSorted((a, b) => variantOf(a).localeCompare(variantOf(b)))
      .flatMap((one) => ociPlatforms(one, files, depth + 1));
  const types = listOf(layers).map((one) => fieldsOf(one).mediaType);
  return platformOf(blobOf(config), listOf(layers).map(blobOf), types);
}

/** For an item of `manifest.json`. */
export function dockerPlatforms(item: unknown, files: ArchiveFiles): Platform[] {
  const { Config, Layers } = fieldsOf(item);
  const layers = listOf(Layers).map((path) => files.get(String(path)));
  return platformOf(files.get(String(Config)), layers, []);
}

/** Empty unless the image is whole. The configuration has the digests of the uncompressed layers. */
function platformOf(
  config: ArchiveFile | undefined,
  files: readonly (ArchiveFile | undefined)[],
  mediaTypes: readonly unknown[],
): Platform[] {
  const { architecture, os, rootfs } = fieldsOf(config?.json);
  const diffIds = listOf(fieldsOf(rootfs).diff_ids).map(String);
  // The attestations of an image are stored as an image of the architecture `unknown`.
  if (!config || typeof architecture !== 'string' || architecture === 'unknown') return [];
  const layers = files.flatMap((file, at) => {
    if (!file || (!file.compression && file.digest !== diffIds[at])) return [];
    const { digest, size, compression } = file;
    const mediaType = String(mediaTypes[at] ?? (compression ? `${LAYER_TYPE}+${compression}` : LAYER_TYPE));
    return { digest, size, mediaType, diffId: diffIds[at]! };
  });
  if (layers.length !== files.length || layers.length !== diffIds.length) return [];
  const { digest, size } = config;
  const label = os && os !== 'linux' ? `${os}/${architecture}` : architecture;
  return [{ architecture: label, config: { digest, size }, layers }];
}
