// The requests for the images that a cluster keeps, and a host's reports on them. A client describes each image by its
// parts, and never sends a manifest: the host writes the one that a runtime reads.
import * as t from 'io-ts';

/** The verb of `api.images.<operation>._._`. */
export const IMAGES_VERB = 'images';

/** overlayfs mounts no more. */
const MAX_LAYERS = 500;
const MAX_PLATFORMS = 32;

const matching = (pattern: RegExp) => t.refinement(t.string, (text) => pattern.test(text));
const atMost = <Item extends t.Mixed>(count: number, item: Item) =>
  t.refinement(t.array(item), ({ length }) => length <= count);

const Digest = matching(/^sha256:[0-9a-f]{64}$/);
const Word = matching(/^[\w./+-]{1,127}$/);
const blob = { digest: Digest, size: t.refinement(t.number, (n) => Number.isSafeInteger(n) && n >= 0) };

const ImageBlob = t.exact(t.type(blob));
export type ImageBlob = t.TypeOf<typeof ImageBlob>;

/** `diffId` is the digest of its uncompressed content. */
const Layer = t.exact(t.type({ ...blob, mediaType: Word, diffId: Digest }));
export type Layer = t.TypeOf<typeof Layer>;

const Platform = t.exact(
  t.type({ architecture: Word, config: ImageBlob, layers: atMost(MAX_LAYERS, Layer) }),
);
export type Platform = t.TypeOf<typeof Platform>;

/** `name` is a full name. */
const NamedImage = t.exact(t.type({ name: t.string, platforms: atMost(MAX_PLATFORMS, Platform) }));
export type NamedImage = t.TypeOf<typeof NamedImage>;

export const ImagesImport = t.intersection([
  t.type({ images: t.array(NamedImage) }),
  t.partial({ selector: t.string }),
]);
export type ImagesImport = t.TypeOf<typeof ImagesImport>;

/** With `nodes`, the cluster still keeps the images for the others. */
export const ImagesRemoval = t.intersection([
  t.type({ names: t.array(t.string) }),
  t.partial({ selector: t.string, nodes: t.array(t.string) }),
]);
export type ImagesRemoval = t.TypeOf<typeof ImagesRemoval>;

export interface ListedImage {
  readonly name: string;
  readonly architectures: readonly string[];
  /** With the layers that it shares. */
  readonly sizeBytes: number;
  readonly importedAt: string;
  /** The label selector of its nodes. */
  readonly selector?: string;
  /** Such as `shop/deployment/web`. */
  readonly usedBy: readonly string[];
  /** Why no node can get it. */
  readonly problem?: string;
}

/** A line of JSON on the channel `reports`. */
export type ImagesReport =
  /** The client answers with a tar file on the channel `blobs`, in which each of these is named by its digest. */
  | { readonly needs: readonly string[] }
  /** The names that a node has imported or removed. */
  | { readonly node: string; readonly names: readonly string[] }
  /** `failure` is a Status. */
  | { readonly node: string; readonly failure: object }
  /** The names that the cluster no longer keeps. */
  | { readonly dropped: readonly string[] }
  | { readonly image: ListedImage }
  | { readonly usedBytes: number; readonly limitBytes: number };

export const blobsOf = ({ config, layers }: Platform): ImageBlob[] => [config, ...layers];
