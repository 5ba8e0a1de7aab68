// What the cluster keeps of imported images, and the decisions that follow from it: which image a node gets, and which
// old releases make room for an import. Pure.
import * as E from 'fp-ts/lib/Either.js';
import { runsOn } from '../../client/images/nodes.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Node } from '../../schemas/node.ts';
import type { Platform } from '../../schemas/protocols/images.ts';
import { matches, parseSelector } from '../../schemas/selector.ts';

/** An image or a blob counts as at least `minBytes`, which limits their number. */
export const IMAGE_STORE_LIMITS = { bytes: 2 * 2 ** 30, images: 1_000, minBytes: 32 * 1024 };
const MAX_LISTED = 3;

/** The chunks of one blob, or of a whole archive. */
export interface Copy {
  readonly id: string;
  readonly size: number;
  readonly chunks: number;
}

/** By digest. */
export type Copies = Readonly<Record<string, Copy>>;

export interface KeptImage {
  /** The images of a whole archive have the same. */
  readonly id: string;
  /** A later import has a higher one. */
  readonly order: number;
  /** When it was imported, in epoch milliseconds. */
  readonly at: number;
  readonly name: string;
  /** The label selector of its nodes. Default: all. */
  readonly selector?: string;
  readonly architectures: readonly string[];
  /** Undefined for an image in a whole archive, which is then its only copy. */
  readonly platforms?: Platform[];
  readonly copies: Copies;
  /** Why it cannot be sent. */
  readonly problem?: string;
}

/** An import or a removal in progress. Its names are not delivered, and its copies are not deleted. */
export interface Claim {
  readonly id: string;
  readonly names: readonly string[];
  readonly copies: Copies;
}

/** The last releases that have made room, the oldest first. `count` includes all earlier ones. */
export interface Dropped {
  readonly count: number;
  readonly releases: readonly Pick<KeptImage, 'name' | 'selector'>[];
}

export interface Catalog {
  /** Differs after any change. */
  readonly version: string;
  readonly dropped: Dropped;
  /** The oldest first. */
  readonly images: readonly KeptImage[];
  readonly claims: readonly Claim[];
  isWhole(copy: Copy): boolean;
}

export function selects(selector: string | undefined, { metadata }: Node): boolean {
  const parsed = parseSelector(selector ?? '');
  return E.isRight(parsed) && matches(parsed.right, metadata.labels);
}

/** For each name that no claim has, the last import for the node's labels, if possible of its architecture. */
export function imagesFor({ images, claims }: Catalog, node: Node): KeptImage[] {
  const fits = (image: KeptImage | undefined) => image?.architectures.some((one) => runsOn(one, node));
  const byName = new Map<string, KeptImage>();
  for (const image of images)
    if (selects(image.selector, node) && (fits(image) || !fits(byName.get(image.name))))
      byName.set(image.name, image);
  for (const name of claims.flatMap(({ names }) => names)) byName.delete(name);
  return [...byName.values()];
}

/**
 * The names that the node should unpin, if it has done so for the first `count` dropped releases. Undefined while an
 * import or a removal has one of them.
 */
export function namesToUnpin(catalog: Catalog, node: Node, count: number): string[] | undefined {
  const { dropped } = catalog;
  const fresh = count < dropped.count ? dropped.releases.slice(count - dropped.count) : [];
  const names = new Set(fresh.filter(({ selector }) => selects(selector, node)).map(({ name }) => name));
  if ([...names].some((name) => isClaimed(catalog, name))) return undefined;
  for (const { name } of imagesFor(catalog, node)) names.delete(name);
  return [...names];
}

/** Whether a command with this selector applies to all nodes of the image. */
export const reaches = (selector: string | undefined, image: KeptImage): boolean =>
  selector === undefined || selector === image.selector;

/** The images whose nodes and architectures all have a later import of the name. */
export function replacedImages({ images }: Catalog): KeptImage[] {
  return images.filter((image) =>
    images.some(
      ({ name, order, selector, architectures }) =>
        name === image.name &&
        order > image.order &&
        reaches(selector, image) &&
        image.architectures.every((one) => architectures.includes(one)),
    ),
  );
}

/** The replaced images to which no running import can go back. */
export const unneededImages = (catalog: Catalog): KeptImage[] =>
  replacedImages(catalog).filter(({ name }) => !isClaimed(catalog, name));

const isClaimed = ({ claims }: Catalog, name: string): boolean =>
  claims.some(({ names }) => names.includes(name));

/** Counts a shared copy once. */
export function bytesOf(holders: readonly Pick<Claim, 'copies'>[]): number {
  const sizes = new Map(
    holders.flatMap(({ copies }) => Object.values(copies).map(({ id, size }) => [id, size])),
  );
  return [...sizes.values()].reduce((sum, size) => sum + Math.max(size, IMAGE_STORE_LIMITS.minBytes), 0);
}

/** The images without the copies that have been lost. */
export function storedParts({ images, isWhole }: Catalog): KeptImage[] {
  return images.map((image) => ({
    ...image,
    copies: Object.fromEntries(Object.entries(image.copies).filter(([, copy]) => isWhole(copy))),
  }));
}

const repositoryOf = (name: string): string => name.replace(/@.*|:[^:/]*$/, '');
const mebibytes = (bytes: number): string => `${Math.ceil(bytes / 2 ** 20)} MiB`;

/**
 * Returns the old releases that must go so that the claim fits. An old release is an image that no workload names, and
 * whose repository has a later import. Those that are the most rollbacks away go first, and of these the oldest.
 * `rollbacksTo` is 0 for an image that a workload names, and infinite if none reaches it. Errors: `TOO_LARGE`.
 */
export function releasesToDrop(
  catalog: Catalog,
  claim: Claim,
  limitBytes: number,
  rollbacksTo: (name: string) => number,
): KeptImage[] {
  const all = storedParts(catalog);
  const claims = [...catalog.claims, claim];
  const latest = new Map(all.map(({ name }) => [repositoryOf(name), name]));
  for (const name of claim.names) latest.delete(repositoryOf(name));
  const kept = new Set(all);
  // A name can have an image for each selector and architecture.
  const count = () => {
    const names = new Set([...kept].map(({ name }) => name));
    return kept.size + claim.names.filter((name) => !names.has(name)).length;
  };
  const fits = () => bytesOf([...kept, ...claims]) <= limitBytes && count() <= IMAGE_STORE_LIMITS.images;
  if (fits()) return [];
  const old = all
    .filter(({ name }) => !isClaimed(catalog, name))
    .map((image) => ({ image, rollbacks: rollbacksTo(image.name) }))
    .filter(({ image: { name }, rollbacks }) => rollbacks > 0 && latest.get(repositoryOf(name)) !== name)
    .sort((a, b) => (a.rollbacks === b.rollbacks ? 0 : b.rollbacks - a.rollbacks));
  for (const { image } of old) {
    if (fits()) break;
    kept.delete(image);
  }
  if (fits()) return all.filter((image) => !kept.has(image));
  const heldBytes = bytesOf([...kept, ...catalog.claims]);
  const names = claim.names.slice(0, MAX_LISTED).join(', ');
  const cause =
    count() > IMAGE_STORE_LIMITS.images
      ? `the cluster keeps at most ${IMAGE_STORE_LIMITS.images} images`
      : `it needs ${mebibytes(bytesOf([...kept, ...claims]) - heldBytes)}, and the cluster keeps at most ` +
        `${mebibytes(limitBytes)} of images`;
  const advice =
    bytesOf([claim]) > limitBytes
      ? 'Use a registry, or import it with --node, which does not keep it'
      : 'The others are named by workloads, are the last of their repository, or are being imported: ' +
        'see "troupe image list"';
  throw new TroupeError('TOO_LARGE', `no room for ${names}: ${cause}. ${advice}`);
}
