// A host's side of `troupe image import`, `remove` and `list`, for a user whose names have been authorized.

import { waitForCurrentView } from '../../actors/access/authorizer.ts';
import { checkImageNames, hasImageRule, imageNamesOf } from '../../actors/access/image-names.ts';
import type { Host } from '../../actors/resources/index.ts';
import { checkRemoval, onEachNode, partsOnNode, removeFromNode } from '../../client/images/nodes.ts';
import { noNodes } from '../../client/images/requests.ts';
import { entriesOf } from '../../client/images/tar.ts';
import { asTroupeError, statusOf } from '../../messaging/envelope.ts';
import type { ByteStream } from '../../messaging/stream/index.ts';
import { isAdministrator, type UserInfo } from '../../schemas/access/user.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { sameJson } from '../../schemas/json.ts';
import type { Node } from '../../schemas/node.ts';
import {
  blobsOf,
  type ImagesImport,
  type ImagesRemoval,
  type ImagesReport,
} from '../../schemas/protocols/images.ts';
import {
  bytesOf,
  type Catalog,
  type Claim,
  type Copy,
  type KeptImage,
  reaches,
  releasesToDrop,
  replacedImages,
  selects,
  storedParts,
  unneededImages,
} from './catalog.ts';
import { nodeOpener } from './delivery.ts';
import { IMAGE_STORE_TIMES, type ImageStore } from './store.ts';
import { transfer } from './transfer.ts';
import { namespacesNaming, rollbacksTo, workloadsNaming } from './usage.ts';
import { type DescribedBlob, describedBlobs, verified } from './verify.ts';

export interface ImageRequest {
  readonly host: Host;
  readonly store: ImageStore;
  readonly user: UserInfo;
  readonly stream: ByteStream;
}

const report = ({ stream }: ImageRequest, line: ImagesReport): Promise<void> =>
  stream.write('reports', Buffer.from(`${JSON.stringify(line)}\n`));

/** Errors: `FORBIDDEN`. */
export async function authorizeNames(
  { host, user }: Pick<ImageRequest, 'host' | 'user'>,
  names: readonly string[],
): Promise<void> {
  await waitForCurrentView(host);
  checkImageNames(host.view, user, names, (name) => namespacesNaming(host.view, name));
}

/** Only a node knows the name of its pause image. */
const openerFor = ({ host, user, stream }: ImageRequest) =>
  nodeOpener(host, stream.signal, isAdministrator(user) ? {} : { sparesPauseImage: true });

/**
 * Stores the missing blobs, keeps the images, and then sends them to the nodes. After an interruption, the delivery
 * does the rest. If every node fails, the cluster goes back to the earlier images of the names.
 */
export async function importImages(request: ImageRequest, { images, selector }: ImagesImport): Promise<void> {
  const { host, store, user } = request;
  const nodes = chosenNodes(host, { selector });
  if (nodes.length === 0) throw noNodes(selector);
  const names = images.map(({ name }) => name);
  const blobs = describedBlobs(images.flatMap(({ platforms }) => platforms));
  const { claim, before, dropped } = await store.exclusively(() => makeRoom(request, names, blobs));
  await whileClaimed(request, claim, async () => {
    const isOwn = imageNamesOf(host.view, user);
    const gone = dropped.map(({ name }) => name).filter((name) => isOwn(name) && !names.includes(name));
    if (gone.length > 0) await report(request, { dropped: gone });
    await receiveBlobs(request, blobs, claim, before);
    // The client decides how long that takes.
    await authorizeNames(request, names);
    const open = openerFor(request);
    // A node of 0.11 does not say what it has, and runs transfers in any order. It gets a receipt only from a delivery.
    const ordered = new Set<Node>();
    const asked = await onNodes(request, nodes, async (node) => {
      if ((await partsOnNode(open, node, { names, layers: [] })).found) ordered.add(node);
      return [];
    });
    if (asked.done.length === 0 || asked.failures.some((error) => hasCode(error, 'FORBIDDEN'))) return;
    const kept = await store.exclusively(() => keep(store, { images, selector }, claim));
    const { done } = await onNodes(request, asked.done, async (node) => {
      const sent = await transfer(store, open, node, kept);
      // A transfer that is cancelled ends without an error.
      request.stream.signal.throwIfAborted();
      for (const image of ordered.has(node) ? sent : []) await store.addReceipt('node', image, node);
      return names;
    });
    if (done.length === 0) await store.exclusively(() => store.drop(kept));
  });
}

async function makeRoom(
  { host, store }: ImageRequest,
  names: readonly string[],
  blobs: ReadonlyMap<string, DescribedBlob>,
) {
  const [catalog, limitBytes] = await Promise.all([
    store.catalog(),
    store.limitBytes(),
    waitForCurrentView(host),
  ]);
  // A host that died during an import has left them.
  const unneeded = unneededImages(catalog);
  const before = { ...catalog, images: catalog.images.filter((image) => !unneeded.includes(image)) };
  const stored = storedCopies(before);
  const copyOf = ({ digest, size }: DescribedBlob) => stored.get(digest) ?? store.newCopy(size);
  const copies = Object.fromEntries([...blobs].map(([digest, blob]) => [digest, copyOf(blob)]));
  const claim = { id: host.world.random.token(12), names, copies };
  const dropped = releasesToDrop(before, claim, limitBytes, (name) => rollbacksTo(host.view, name));
  await store.claim(claim);
  await store.drop([...unneeded, ...dropped]);
  // A node that is told of a release while it is still kept leaves it pinned.
  if (dropped.length > 0) await store.addDropped(dropped);
  return { claim, before, dropped };
}

const storedCopies = (catalog: Catalog): Map<string, Copy> =>
  new Map(storedParts(catalog).flatMap(({ copies }) => Object.entries(copies)));

/** A digest is no secret. So the client sends a blob even if it is stored, unless an image of this user has it. */
async function receiveBlobs(
  request: ImageRequest,
  blobs: ReadonlyMap<string, DescribedBlob>,
  { copies }: Claim,
  before: Catalog,
): Promise<void> {
  const { host, store, user, stream } = request;
  const isOwn = imageNamesOf(host.view, user);
  const stored = storedCopies(before);
  const awaited = new Map(blobs);
  for (const { name, platforms = [] } of before.images)
    for (const [digest, known] of isOwn(name) ? describedBlobs(platforms) : [])
      if (stored.has(digest) && sameJson(known, blobs.get(digest))) awaited.delete(digest);
  if (awaited.size === 0) return;
  await report(request, { needs: [...awaited.keys()] });
  for await (const entry of entriesOf(stream.read('blobs'))) {
    const blob = awaited.get(entry.header.name);
    if (!blob || blob.size !== entry.header.size)
      throw new TroupeError('BAD_REQUEST', 'the client sent a part that was not requested');
    const content = verified(blob, entry, isAdministrator(user));
    if (stored.has(blob.digest)) for await (const _bytes of content);
    else await store.write(copies[blob.digest]!, content);
    awaited.delete(blob.digest);
  }
  if (awaited.size > 0)
    throw new TroupeError('BAD_REQUEST', 'the client did not send all parts of the image');
}

async function keep(
  store: ImageStore,
  { images, selector }: ImagesImport,
  claim: Claim,
): Promise<KeptImage[]> {
  const catalog = await store.catalog();
  if (!Object.values(claim.copies).every(catalog.isWhole))
    throw new TroupeError('TOO_LARGE', 'no room for the image: the disk of a NATS server is almost full');
  // Another import may have stored the same blob meanwhile.
  const stored = storedCopies(catalog);
  const kept: KeptImage[] = [];
  for (const { name, platforms } of images) {
    const architectures = platforms.map(({ architecture }) => architecture);
    const copies = Object.fromEntries(
      platforms.flatMap(blobsOf).map(({ digest }) => [digest, stored.get(digest) ?? claim.copies[digest]!]),
    );
    kept.push(await store.add({ name, selector, architectures, platforms, copies }));
  }
  return kept;
}

/** If a container uses one of the images, nothing changes. */
export async function removeImages(request: ImageRequest, removal: ImagesRemoval): Promise<void> {
  const { host, store } = request;
  const { names, selector } = removal;
  const nodes = chosenNodes(host, removal);
  if (nodes.length === 0 && selector === undefined) throw noNodes(selector);
  const claim = { id: host.world.random.token(12), names, copies: {} };
  await store.claim(claim);
  await whileClaimed(request, claim, async () => {
    const open = openerFor(request);
    const checked = await onNodes(request, nodes, (node) => checkRemoval(open, node, names));
    if (checked.failures.length > 0) return;
    const { done, failures } = await onNodes(request, nodes, (node) => removeFromNode(open, node, names));
    if (!removal.nodes && failures.some((error) => hasCode(error, 'CONFLICT', 'FORBIDDEN'))) return;
    const dropped = await store.exclusively(async () => {
      const named = (await store.catalog()).images.filter(({ name }) => names.includes(name));
      const reached = removal.nodes ? [] : named.filter((image) => reaches(selector, image));
      await store.drop(reached);
      for (const image of named.filter((one) => !reached.includes(one)))
        for (const node of done) await store.addReceipt('removed', image, node);
      return reached.map(({ name }) => name);
    });
    await report(request, { dropped });
  });
}

/** A user sees only own images, and workloads only in the namespaces where the user has the rule. */
export async function listImages(request: ImageRequest): Promise<void> {
  const { host, store, user } = request;
  const catalog = await store.catalog();
  const isOwn = imageNamesOf(host.view, user);
  const replaced = new Set(replacedImages(catalog));
  for (const image of catalog.images.filter((one) => isOwn(one.name) && !replaced.has(one))) {
    const { name, architectures, selector, at, problem } = image;
    const usedBy = workloadsNaming(host.view, name).map(
      ({ kind = '', metadata: { namespace = '', name: own } }) =>
        hasImageRule(host.view, user, name, namespace)
          ? `${namespace}/${kind.toLowerCase()}/${own}`
          : namespace,
    );
    const sizeBytes = Object.values(image.copies).reduce((sum, { size }) => sum + size, 0);
    const importedAt = new Date(at).toISOString();
    await report(request, {
      image: {
        name,
        architectures,
        sizeBytes,
        importedAt,
        selector,
        usedBy: [...new Set(usedBy)].sort(),
        problem,
      },
    });
  }
  await report(request, { usedBytes: bytesOf(storedParts(catalog)), limitBytes: await store.limitBytes() });
}

function chosenNodes({ view }: Host, { selector, nodes: names }: Omit<ImagesRemoval, 'names'>): Node[] {
  const all = [...view.all('nodes')].map(({ record }) => record.object);
  const named = (name: string) => {
    const node = all.find(({ metadata }) => metadata.name === name);
    if (node) return node;
    throw new TroupeError('NOT_FOUND', `nodes "${name}" not found`);
  };
  return names ? [...new Set(names)].map(named) : all.filter((node) => selects(selector, node));
}

async function onNodes(
  request: ImageRequest,
  nodes: readonly Node[],
  work: (node: Node) => Promise<string[]>,
) {
  const done: Node[] = [];
  const failures: Error[] = [];
  await onEachNode(nodes, request.stream.signal, work, (one, outcome) => {
    const node = one.metadata.name;
    if (!(outcome instanceof Error)) {
      done.push(one);
      return report(request, { node, names: outcome });
    }
    failures.push(outcome);
    return report(request, { node, failure: statusOf(asTroupeError(outcome)) });
  });
  return { done, failures };
}

/** Afterwards deletes what only the claim has needed, including the images to which a failed import would go back. */
async function whileClaimed(
  { host, store }: ImageRequest,
  claim: Claim,
  work: () => Promise<void>,
): Promise<void> {
  const ended = new AbortController();
  const renewing = (async () => {
    // Not retry(): it repeats after a success.
    while (!ended.signal.aborted) {
      await host.world.clock.sleep(IMAGE_STORE_TIMES.claimMs / 6, ended.signal);
      if (!ended.signal.aborted) await store.claim(claim).catch(() => {});
    }
  })();
  try {
    await work();
  } finally {
    ended.abort();
    await renewing;
    // After a failure, the claim expires, and the next import or removal deletes its blobs.
    const release = async () => {
      await store.release(claim);
      await store.drop(unneededImages(await store.catalog()));
    };
    await store.exclusively(release).catch(() => {});
  }
}
