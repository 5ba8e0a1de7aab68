// Sends kept images to a node. An import and a delivery both use this, and one rule keeps the nodes alike: a name moves
// on a node only to the image that the catalog has for that node at the time.
//
// A node runs the transfers of a name in the order in which it accepts them, and a host reads the catalog after that.
// So a transfer is either refused here, or precedes that of every later import. The node has no receipt for the name
// until the transfer has succeeded, so a delivery repeats one that was interrupted.
import { type OpenImport, sendArchive, sendImages } from '../../client/images/nodes.ts';
import type { Node } from '../../schemas/node.ts';
import { imagesFor, type KeptImage } from './catalog.ts';
import type { ImageStore } from './store.ts';
import { withOnly } from './whole-archives.ts';

/**
 * The images are those of one import, or of one whole archive. Resolves to those that no other has replaced meanwhile,
 * for which the caller adds receipts. Errors: the node's and the store's.
 */
export async function transfer(
  store: ImageStore,
  open: OpenImport,
  node: Node,
  images: readonly KeptImage[],
): Promise<readonly KeptImage[]> {
  if (images.length === 0) return [];
  const names = images.map(({ name }) => name);
  const isSame = (one: KeptImage) => (other: KeptImage) => one.id === other.id && one.name === other.name;
  let current = images;
  /** The names follow the content in an archive. */
  async function* confirmed<T>(content: AsyncIterable<T>): AsyncGenerator<T> {
    yield* content;
    const catalog = await store.catalog();
    const wanted = imagesFor({ ...catalog, claims: [] }, node);
    current = images.filter((image) => wanted.some(isSame(image)));
    if (current.length < images.length) throw new Error('an image was replaced or removed');
    for (const other of catalog.images)
      if (names.includes(other.name) && !images.some(isSame(other))) await store.deleteReceipt(other, node);
  }
  const copies = Object.fromEntries(images.flatMap((image) => Object.entries(image.copies)));
  const layered = images.flatMap(({ name, platforms }) => (platforms ? { name, platforms } : []));
  try {
    if (layered.length > 0)
      await sendImages(open, node, layered, (digests) => confirmed(store.blobs(copies)(digests)));
    else
      await sendArchive(
        open,
        node,
        { images: names },
        withOnly(names, confirmed(store.read(copies.archive!))),
      );
  } catch (error) {
    if (current.length === images.length) throw error;
    return transfer(store, open, node, current);
  }
  return images;
}
