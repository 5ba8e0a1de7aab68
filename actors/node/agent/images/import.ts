// Imports the image archive that a client streams to the node, removes imported images, or says which it has.
import { poll } from '../../../../messaging/retry.ts';
import type { ByteStream } from '../../../../messaging/stream/index.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import type { ImportRequest } from '../../../../schemas/protocols/node.ts';
import { fullImageName } from '../../../pod/scheduling/images.ts';
import type { NodeScope } from '../scope.ts';

/** containerd's CRI service learns of an imported image from an event, a moment later. */
const LISTED_WITHIN_MS = 30_000;
const POLL_MS = 50;

/** Resolves when pods can use the images. Errors: `UNSUPPORTED`, `NOT_FOUND` and those of the runtime. */
export async function importImages(
  node: NodeScope,
  { images, digests, remove, checkRemoval, find, unpin = [], sparesPauseImage }: ImportRequest,
  stream: ByteStream,
): Promise<object> {
  if (sparesPauseImage) await refusePauseImage(node, find?.names ?? checkRemoval ?? remove ?? images);
  if (find) {
    stream.accept();
    const pauseImage = await pauseImageOf(node);
    if (unpin.length > 0) await node.images.unpinImported(unpin.filter((name) => name !== pauseImage));
    const names = find.names.length > 0 ? await node.images.findImported(find.names) : [];
    // If they cannot be listed, the archive brings them all.
    const listing =
      find.layers.length > 0 && node.runtime.call(async (one) => one.listImageBlobs?.()).catch(() => []);
    const blobs = new Set((await listing) || []);
    return {
      found: { names, layers: find.layers.filter((digest) => blobs.has(digest)) },
      pauseImage,
    };
  }
  if (checkRemoval) {
    stream.accept();
    await node.images.checkRemoval(checkRemoval);
    return {};
  }
  if (remove) {
    if (images.length > 0) throw new TroupeError('BAD_REQUEST', 'images must be empty if remove is set');
    stream.accept();
    const removed = await node.images.removeImported(remove);
    node.trace.log('info', 'imported images removed', { images: removed });
    return { removed };
  }
  const { signal } = stream;
  // Not called through the link, which would repeat the call with an archive that is partly read.
  const runtime = await node.runtime.call(async (one) => one);
  if (!runtime.importImages)
    throw new TroupeError('UNSUPPORTED', `the runtime of node "${node.node}" cannot import images`);
  const load = runtime.importImages.bind(runtime);
  stream.accept();
  await node.images.inTurn(images, async () => {
    signal.throwIfAborted();
    await load({ archive: stream.read('archive'), images, digests, signal });
    for (const name of images) {
      const isListed = await poll(
        { clock: node.clock, delayMs: POLL_MS, withinMs: LISTED_WITHIN_MS },
        signal,
        async () => {
          const image = await runtime.imageStatus(name);
          if (image) await node.images.markImported(name, image.id);
          return image !== undefined;
        },
      );
      if (!isListed) throw new TroupeError('NOT_FOUND', `the archive has no image "${name}" for this node`);
    }
  });
  node.trace.log('info', 'images imported', { images });
  return {};
}

async function pauseImageOf({ runtime }: NodeScope): Promise<string | undefined> {
  const image = await runtime.call(async (one) => one.sandboxImage?.());
  return image && fullImageName(image);
}

async function refusePauseImage(node: NodeScope, names: readonly string[]): Promise<void> {
  const image = await pauseImageOf(node);
  if (image && names.includes(image))
    throw new TroupeError(
      'FORBIDDEN',
      `only an administrator may import or remove the pause image "${image}"`,
    );
}
