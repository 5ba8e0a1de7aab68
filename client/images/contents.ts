// Finds the architectures for which an archive has a whole image. containerd gives an image its name before it reads
// the layers, so a damaged archive would replace a working image, and it accepts some images of other architectures.
import { isPlainObject } from '../../schemas/json.ts';

export interface ArchiveFile {
  /** Of its content, as `sha256:…`. */
  readonly digest: string;
  readonly size: number;
  readonly isCompressed: boolean;
  /** The content of a small JSON file. */
  readonly json?: unknown;
}

/** By normalized path. */
export type ArchiveFiles = ReadonlyMap<string, ArchiveFile>;

const MAX_NESTING = 4;

const fieldsOf = (value: unknown) => (isPlainObject(value) ? value : {});
const listOf = (value: unknown): unknown[] => (Array.isArray(value) ? value : []);

/** For an entry of `index.json`. An index of several platforms often comes with the blobs of only one. */
export function ociArchitectures(descriptor: unknown, files: ArchiveFiles, depth = 0): string[] {
  const blobOf = (one: unknown) => {
    const digest = String(fieldsOf(one).digest);
    const file = files.get(`blobs/${digest.replace(':', '/')}`);
    return file?.digest === digest ? file : undefined;
  };
  const { manifests, config, layers } = fieldsOf(blobOf(descriptor)?.json);
  if (manifests !== undefined && depth < MAX_NESTING)
    return listOf(manifests).flatMap((one) => ociArchitectures(one, files, depth + 1));
  return listOf(layers).every(blobOf) ? architectureIn(blobOf(config)) : [];
}

/** For an item of `manifest.json`. Its config has the digests of the uncompressed layers. */
export function dockerArchitectures(item: unknown, files: ArchiveFiles): string[] {
  const { Config, Layers } = fieldsOf(item);
  const config = files.get(String(Config));
  const digests = listOf(fieldsOf(fieldsOf(config?.json).rootfs).diff_ids);
  const layers = listOf(Layers).map((path) => files.get(String(path)));
  const isWhole = digests.every((digest, at) => layers[at]?.isCompressed || layers[at]?.digest === digest);
  return isWhole ? architectureIn(config) : [];
}

/** The attestations of an image are stored as an image of the architecture `unknown`. */
function architectureIn(config: ArchiveFile | undefined): string[] {
  const { architecture } = fieldsOf(config?.json);
  return typeof architecture === 'string' && architecture !== 'unknown' ? [architecture] : [];
}
