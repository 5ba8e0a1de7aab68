// The ImageLocality score: prefers nodes that already have the pod's images, weighted by image size and spread. Pure.
import { parseImageName } from '../../../schemas/pod/image-name.ts';
import type { Score } from './plugin.ts';

const MEGABYTE = 1_000_000;
/** Totals below the minimum score zero. Sizes above the maximum per image do not raise the score. */
const MIN_BYTES = 23 * MEGABYTE;
const MAX_BYTES = 1_000 * MEGABYTE;

/** Cache of normalized image names, since many pods use the same images. */
const nameCache = new Map<string, string>();
const MAX_CACHED_NAMES = 1_000;

/**
 * Normalizes an image name: `nginx` becomes `docker.io/library/nginx:latest`. An invalid name is returned unchanged.
 */
export function fullImageName(image: string): string {
  const before = nameCache.get(image);
  if (before !== undefined) return before;
  if (nameCache.size >= MAX_CACHED_NAMES) nameCache.clear();
  const full = interned(normalizeImageName(image));
  nameCache.set(image, full);
  return full;
}

/** A property name is unique in V8, so a Map compares two of them by address instead of by their characters. */
export function interned(name: string): string {
  return Object.keys({ [name]: true })[0]!;
}

function normalizeImageName(image: string): string {
  const name = parseImageName(image);
  if ('problem' in name) return image;
  const { repository, tag = 'latest', digest } = name;
  return digest === undefined ? `${repository}:${tag}` : `${repository}@${digest}`;
}

export const imageLocality: Score = ({ images }, snapshot, nodes) => {
  // An image that few nodes have weighs less. Otherwise all of its pods would land on those nodes.
  const weights = images.map((name) => snapshot.nodesWithImage(name) / Math.max(1, snapshot.nodeCount));
  if (weights.every((weight) => weight === 0)) return undefined;
  const maxBytes = MAX_BYTES * images.length;
  return nodes.map((node) => {
    let bytes = 0;
    for (let index = 0; index < images.length; index += 1) {
      bytes += (node.images.get(images[index]!) ?? 0) * Math.min(1, weights[index]!);
    }
    const counted = Math.min(Math.max(bytes, MIN_BYTES), maxBytes) - MIN_BYTES;
    return (100 * counted) / (maxBytes - MIN_BYTES);
  });
};
