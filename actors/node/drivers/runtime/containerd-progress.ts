// Reports image pull progress from containerd's content service, because CRI has none. Active downloads are identified
// only by digest, so the image's digests are read from its manifest, which containerd has already labelled with the
// repository. A missing service or any other error stops the polling and does not affect the pull.
import { type ClientReadableStream, Metadata } from '@grpc/grpc-js';
import type { Clock } from '../../../../messaging/ports.ts';
import type { PullProgress } from '../../ports/runtime.ts';
import { CONTAINERD_NAMESPACE } from './cri-events.ts';
import type { Wire } from './cri-shapes.ts';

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
  readonly onProgress: (progress: PullProgress) => void;
  /** Aborted when the pull finishes. */
  readonly signal: AbortSignal;
}

const POLL_MS = 250;
const CALL_TIMEOUT_MS = 5_000;
const MAX_MANIFEST_BYTES = 4 * 1024 * 1024;

/** The sizes of an image's config and layers, by digest. */
type BlobSizes = ReadonlyMap<string, number>;

/** Reports progress until the pull finishes. Never rejects. */
export async function watchPull(calls: ContentCalls, clock: Clock, pull: PullWatchOptions): Promise<void> {
  const { signal, onProgress } = pull;
  const manifests = new Map<string, BlobSizes>();
  try {
    for (;;) {
      await clock.sleep(POLL_MS, signal);
      if (signal.aborted) return;
      const progress = await readProgress(calls, clock, pull, manifests);
      if (progress && !signal.aborted) onProgress(progress);
    }
  } catch {
    // Progress is best effort. The pull reports its own errors.
  }
}

async function readProgress(
  calls: ContentCalls,
  clock: Clock,
  { registry, path }: PullWatchOptions,
  manifests: Map<string, BlobSizes>,
): Promise<PullProgress | undefined> {
  const [metadata, options] = [namespaceMetadata(), { deadline: clock.now() + CALL_TIMEOUT_MS }];
  const { statuses } = await calls.listStatuses({ filters: [] }, metadata, options);
  const fetching = new Map<string, number>();
  for (const { ref, offset } of statuses as Wire[]) fetching.set(digestOf(ref), offset);
  if (fetching.size === 0) return undefined;
  const filter = `labels."containerd.io/distribution.source.${registry}"~="(^|,)${escaped(path)}(,|$)"`;
  const stored = new Map<string, number>();
  for await (const { info } of calls.list({ filters: [filter] }, metadata, options)) {
    for (const { digest, size, labels } of info as Wire[]) {
      stored.set(digest, size);
      if (!manifests.has(digest) && hasLayers(labels)) {
        manifests.set(digest, await readBlobSizes(calls, digest, metadata, options));
      }
    }
  }
  // Find the manifest of this repository that has a blob being downloaded.
  const parts = [...manifests.values()].find((each) =>
    [...each.keys()].some((digest) => fetching.has(digest)),
  );
  if (!parts) return undefined;
  let [bytes, totalBytes] = [0, 0];
  for (const [digest, size] of parts) {
    totalBytes += size;
    bytes += stored.has(digest) ? size : Math.min(size, fetching.get(digest) ?? 0);
  }
  return { bytes, totalBytes };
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

function hasLayers(labels: Record<string, string> = {}): boolean {
  return Object.keys(labels).some((label) => label.startsWith('containerd.io/gc.ref.content.l.'));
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
