// Images already on a node: what need not be pulled, the larger and the more widely spread the better. Pure.
import { parseImageName } from '../../../schemas/pod/image-name.ts';
import type { Score } from './plugin.ts';

const MEGABYTE = 1_000_000;
/** Less than this is not worth choosing a node for; more than this, for each image, makes no difference. */
const LEAST_BYTES = 23 * MEGABYTE;
const MOST_BYTES = 1_000 * MEGABYTE;

/** Names that were made full lately: pods come by the hundred with the same ones. */
const known = new Map<string, string>();
const MOST_KNOWN = 1_000;

/** `nginx` is `docker.io/library/nginx:latest`. What is no name stays as it is. */
export function fullImageName(image: string): string {
  const before = known.get(image);
  if (before !== undefined) return before;
  if (known.size >= MOST_KNOWN) known.clear();
  const full = madeFull(image);
  known.set(image, full);
  return full;
}

function madeFull(image: string): string {
  const name = parseImageName(image);
  if ('problem' in name) return image;
  const { repository, tag = 'latest', digest } = name;
  return digest === undefined ? `${repository}:${tag}` : `${repository}@${digest}`;
}

export const imageLocality: Score = ({ images }, scene, nodes) => {
  // An image that few nodes have counts for less, or all of its pods would gather there.
  const weights = images.map((name) => scene.nodesWithImage(name) / Math.max(1, scene.nodeCount));
  if (weights.every((weight) => weight === 0)) return undefined;
  const most = MOST_BYTES * images.length;
  return nodes.map((node) => {
    let bytes = 0;
    for (let index = 0; index < images.length; index += 1) {
      bytes += (node.images.get(images[index]!) ?? 0) * Math.min(1, weights[index]!);
    }
    const counted = Math.min(Math.max(bytes, LEAST_BYTES), most) - LEAST_BYTES;
    return (100 * counted) / (most - LEAST_BYTES);
  });
};
