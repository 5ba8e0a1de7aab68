// The requests with which a client or a host gives images to nodes, and removes them. A node gets an OCI archive that
// is written here, so that its runtime learns only these names, and that leaves out the layers that the node has.
import { createHash } from 'node:crypto';
import { inParallel } from '../../messaging/parallel.ts';
import type { ByteStream } from '../../messaging/stream/index.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { Node } from '../../schemas/node.ts';
import { blobsOf, type ImageBlob, type NamedImage, type Platform } from '../../schemas/protocols/images.ts';
import type { ImageParts, ImportRequest } from '../../schemas/protocols/node.ts';
import { CONTAINERD_NAME } from './names.ts';
import { jsonFile, type TarFile, tarOf } from './tar.ts';

const MANIFEST_TYPE = 'application/vnd.oci.image.manifest.v1+json';
const CONFIG_TYPE = 'application/vnd.oci.image.config.v1+json';
/** Each transfer has up to 1 MiB in flight. */
export const NODES_AT_ONCE = 4;

/** Opens a node's `import` stream. */
export type OpenImport = (node: Node, request: ImportRequest) => Promise<ByteStream>;

/** Yields the blobs with these digests, in any order. Each must be read before the next. */
export type ReadBlobs = (
  digests: ReadonlySet<string>,
) => AsyncIterable<ImageBlob & { readonly content: AsyncIterable<Uint8Array> }>;

/** The names that a node has imported or removed, or why it has not. */
export type OnNode = (node: Node, outcome: readonly string[] | Error) => unknown;

/** A node that fails does not stop the others. */
export function onEachNode(
  nodes: readonly Node[],
  signal: AbortSignal,
  work: (node: Node) => Promise<readonly string[]>,
  onNode: OnNode,
): Promise<void> {
  return inParallel(nodes, NODES_AT_ONCE, async (node) => {
    const outcome = await work(node).catch((error: Error) => error);
    signal.throwIfAborted();
    await onNode(node, outcome);
  });
}

export const runsOn = (architecture: string, { status }: Node): boolean =>
  architecture === (status?.nodeInfo?.architecture || architecture);

export function wrongArchitecture(name: string, architectures: readonly string[], { status }: Node): Error {
  const own = status?.nodeInfo?.architecture;
  return new TroupeError(
    'BAD_REQUEST',
    `"${name}" is for ${architectures.join(', ')}, and the node is ${own}`,
  );
}

/** Resolves to the names of the images. Errors: the node's; `BAD_REQUEST` for another architecture. */
export async function sendImages(
  open: OpenImport,
  node: Node,
  images: readonly NamedImage[],
  read: ReadBlobs,
): Promise<string[]> {
  const chosen = new Map(images.map((image) => [image.name, platformFor(image, node)]));
  const layers = new Set([...chosen.values()].flatMap((one) => one.layers.map(({ digest }) => digest)));
  const present = (await partsOnNode(open, node, { names: [], layers: [...layers] })).found?.layers ?? [];
  const digests = Object.fromEntries([...chosen].map(([name, { config }]) => [name, config.digest]));
  const request = { images: [...chosen.keys()], digests };
  const send = (omitted: readonly string[]) =>
    sendArchive(open, node, request, tarOf(layoutOf(chosen, omitted, read)));
  await send(present).catch((error: unknown) => {
    // The node may have removed a layer since.
    if (present.length === 0 || !hasCode(error, 'RUNTIME')) throw error;
    return send([]);
  });
  return request.images;
}

function platformFor({ name, platforms }: NamedImage, node: Node): Platform {
  const platform = platforms.find(({ architecture }) => runsOn(architecture, node));
  if (platform) return platform;
  const architectures = platforms.map(({ architecture }) => architecture);
  throw wrongArchitecture(name, architectures, node);
}

/** The index comes last, so that an interrupted archive names no image. */
async function* layoutOf(
  images: ReadonlyMap<string, Platform>,
  omitted: readonly string[],
  read: ReadBlobs,
): AsyncGenerator<TarFile> {
  const pathOf = (digest: string) => `blobs/${digest.replace(':', '/')}`;
  const wanted = new Set([...images.values()].flatMap(blobsOf).map(({ digest }) => digest));
  for (const digest of omitted) wanted.delete(digest);
  for await (const { digest, size, content } of read(wanted)) yield { name: pathOf(digest), size, content };
  const manifests: object[] = [];
  for (const [name, { config, layers }] of images) {
    const manifest = {
      schemaVersion: 2,
      mediaType: MANIFEST_TYPE,
      config: { mediaType: CONFIG_TYPE, ...config },
      layers: layers.map(({ mediaType, digest, size }) => ({ mediaType, digest, size })),
    };
    const digest = `sha256:${createHash('sha256').update(JSON.stringify(manifest)).digest('hex')}`;
    const file = jsonFile(pathOf(digest), manifest);
    yield file;
    const annotations = { [CONTAINERD_NAME]: name };
    manifests.push({ mediaType: MANIFEST_TYPE, digest, size: file.size, annotations });
  }
  yield jsonFile('oci-layout', { imageLayoutVersion: '1.0.0' });
  yield jsonFile('index.json', { schemaVersion: 2, manifests });
}

/** Resolves to the node's result. */
export async function sendArchive(
  open: OpenImport,
  node: Node,
  request: ImportRequest,
  archive?: AsyncIterable<Uint8Array>,
): Promise<unknown> {
  const stream = await open(node, request);
  try {
    if (archive) await writeAll(stream, 'archive', archive);
    return await stream.done;
  } finally {
    stream.cancel();
  }
}

/** Stops if the peer ends the stream, as a node does that has the images. */
export async function writeAll(
  stream: ByteStream,
  channel: string,
  content: AsyncIterable<Uint8Array>,
): Promise<void> {
  for await (const bytes of content) {
    if (stream.signal.aborted) return;
    await stream.write(channel, bytes);
  }
  // `done` reports a failure.
  await stream.closeChannel(channel).catch(() => {});
}

export interface NodeParts {
  readonly found?: ImageParts;
  readonly pauseImage?: string;
}

/** `found` is undefined if the node does not say what it has, and takes this for an empty removal. */
export async function partsOnNode(
  open: OpenImport,
  node: Node,
  find: ImageParts,
  unpin?: string[],
): Promise<NodeParts> {
  return (await sendArchive(open, node, { images: [], remove: [], find, unpin })) ?? {};
}

/** Resolves to the names that the node had. Errors: `CONFLICT` if a container uses one. */
export async function removeFromNode(
  open: OpenImport,
  node: Node,
  names: readonly string[],
): Promise<string[]> {
  return ((await sendArchive(open, node, { images: [], remove: [...names] })) as { removed: string[] })
    .removed;
}

/**
 * Resolves to no names. Errors: `CONFLICT` or `FORBIDDEN` if the node would refuse the removal. Other failures are left
 * to the removal, so that an unreachable node stops no other. A node of 0.11 takes this for an empty removal.
 */
export async function checkRemoval(
  open: OpenImport,
  node: Node,
  names: readonly string[],
): Promise<string[]> {
  await sendArchive(open, node, { images: [], remove: [], checkRemoval: [...names] }).catch(
    (error: unknown) => {
      if (hasCode(error, 'CONFLICT', 'FORBIDDEN')) throw error;
    },
  );
  return [];
}
