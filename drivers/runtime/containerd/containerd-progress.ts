// Reports image pull progress from containerd's content service, because CRI has none. Active downloads are identified
// only by digest, so the image's digests are read from its manifest, which containerd has already labelled with the
// repository. A runtime without this service reports neither progress nor stalls.
import { type ClientReadableStream, Metadata } from '@grpc/grpc-js';
import type { PullProgress } from '../../../actors/node/ports/runtime.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { GRPC, type GrpcFailure } from '../cri/cri-errors.ts';
import { CONTAINERD_NAMESPACE } from '../cri/cri-events.ts';
import type { Wire } from '../cri/cri-shapes.ts';

/** The content service client that grpc-js generates from the loaded definitions. */
export interface ContentCalls {
  list(request: Wire, metadata: Metadata, options: { deadline: number }): ClientReadableStream<Wire>;
  read(request: Wire, metadata: Metadata, options: { deadline: number }): ClientReadableStream<Wire>;
  listStatuses(request: Wire, metadata: Metadata, options: { deadline: number }): Promise<Wire>;
}

export interface PullWatchOptions {
  /** The registry and the repository path, such as `docker.io` and `library/nginx`. */
  readonly registry: string;
  readonly path: string;
  readonly onProgress: ((progress: PullProgress) => void) | undefined;
  /** `onStall` is called after this long without progress. */
  readonly stallMs: number;
  readonly onStall: () => void;
  /** Aborted when the pull finishes. */
  readonly signal: AbortSignal;
}

const POLL_MS = 250;
const CALL_TIMEOUT_MS = 5_000;
const MAX_MANIFEST_BYTES = 4 * 1024 * 1024;

/** The sizes of an image's config and then its layers, by digest. */
type BlobSizes = ReadonlyMap<string, number>;

interface Content {
  /** The bytes so far of each download on the node, by digest. */
  readonly fetching: ReadonlyMap<string, number>;
  /** The labels of the repository's complete blobs, by digest. */
  readonly stored: ReadonlyMap<string, Record<string, string>>;
  /** The repository's images. */
  readonly images: readonly BlobSizes[];
}

/** Reports progress until the pull finishes or stalls. Never rejects. */
export async function watchPull(calls: ContentCalls, clock: Clock, pull: PullWatchOptions): Promise<void> {
  const { signal, onProgress } = pull;
  const manifests = new Map<string, BlobSizes>();
  let before: Content | undefined;
  // Only answered polls count, so a pause of containerd or of this process is no stall.
  for (let idleMs = 0; idleMs < pull.stallMs; ) {
    await clock.sleep(POLL_MS, signal);
    if (signal.aborted) return;
    try {
      const content = await readContent(calls, clock, pull, manifests);
      const progress = progressOf(content);
      if (progress && !signal.aborted) onProgress?.(progress);
      idleMs = !before || hasDownloaded(before, content) || isUnpacking(content) ? 0 : idleMs + POLL_MS;
      before = content;
    } catch (error) {
      // The pull reports its own errors.
      if ((error as GrpcFailure).code === GRPC.unimplemented) return;
    }
  }
  pull.onStall();
}

/** Any download on the node counts, because pulls share layers, the link and containerd's limit on downloads. */
function hasDownloaded(before: Content, { fetching, stored }: Content): boolean {
  if (stored.size > before.stored.size) return true;
  return [...fetching].some(([digest, bytes]) => bytes > (before.fetching.get(digest) ?? 0));
}

/** containerd labels an image's config with its snapshot once the last layer is unpacked. */
function isUnpacking({ fetching, stored, images }: Content): boolean {
  return images.some((parts) => {
    const digests = [...parts.keys()];
    const config = stored.get(digests[0]!);
    return config && !hasReference(config, 'snapshot.') && !digests.some((digest) => fetching.has(digest));
  });
}

/** The progress of the repository's image that has a blob being downloaded. */
function progressOf({ fetching, stored, images }: Content): PullProgress | undefined {
  const parts = images.find((each) => [...each.keys()].some((digest) => fetching.has(digest)));
  if (!parts) return undefined;
  let [bytes, totalBytes] = [0, 0];
  for (const [digest, size] of parts) {
    totalBytes += size;
    bytes += stored.has(digest) ? size : Math.min(size, fetching.get(digest) ?? 0);
  }
  return { bytes, totalBytes };
}

async function readContent(
  calls: ContentCalls,
  clock: Clock,
  { registry, path }: PullWatchOptions,
  manifests: Map<string, BlobSizes>,
): Promise<Content> {
  const [metadata, options] = [namespaceMetadata(), { deadline: clock.now() + CALL_TIMEOUT_MS }];
  const { statuses } = await calls.listStatuses({ filters: [] }, metadata, options);
  const fetching = new Map<string, number>();
  for (const { ref, offset } of statuses as Wire[]) fetching.set(digestOf(ref), offset);
  // The label has the registry's host name, without a port or the brackets of an IPv6 address.
  const host = registry.replace(/:\d+$|[[\]]/g, '');
  const filter = `labels."containerd.io/distribution.source.${host}"~="(^|,)${escaped(path)}(,|$)"`;
  const stored = new Map<string, Record<string, string>>();
  const images: BlobSizes[] = [];
  for await (const { info } of calls.list({ filters: [filter] }, metadata, options)) {
    for (const { digest, labels = {} } of info as Wire[]) {
      stored.set(digest, labels);
      if (!hasReference(labels, 'content.config')) continue;
      if (!manifests.has(digest))
        manifests.set(digest, await readBlobSizes(calls, digest, metadata, options));
      images.push(manifests.get(digest)!);
    }
  }
  return { fetching, stored, images };
}

async function readBlobSizes(
  calls: ContentCalls,
  digest: string,
  metadata: Metadata,
  options: { deadline: number },
): Promise<BlobSizes> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  for await (const { data } of calls.read({ digest, offset: 0, size: 0 }, metadata, options)) {
    size += data.length;
    if (size > MAX_MANIFEST_BYTES) throw new Error(`the manifest ${digest} has over ${size} bytes`);
    chunks.push(data);
  }
  const { config, layers = [] } = JSON.parse(Buffer.concat(chunks).toString('utf8')) as Wire;
  const parts = [config, ...layers].filter((part) => typeof part?.digest === 'string');
  return new Map(parts.map((part) => [part.digest as string, Number(part.size) || 0]));
}

function hasReference(labels: Record<string, string>, to: string): boolean {
  return Object.keys(labels).some((label) => label.startsWith(`containerd.io/gc.ref.${to}`));
}

/** `layer-sha256:…` → `sha256:…` */
function digestOf(ref: string): string {
  return /sha256:[0-9a-f]{64}/.exec(ref)?.[0] ?? ref;
}

function namespaceMetadata(): Metadata {
  const metadata = new Metadata();
  metadata.set('containerd-namespace', CONTAINERD_NAMESPACE);
  return metadata;
}

/** Escapes text for a quoted regular expression. */
function escaped(text: string): string {
  return text.replace(/[.+]/g, '[$&]');
}
