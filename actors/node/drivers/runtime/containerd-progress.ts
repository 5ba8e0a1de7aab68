// How far a pull has come, from containerd's content service, since CRI does not tell. What is being fetched is known
// by digest only; which digests belong to an image stands in its manifest, which containerd has labelled with the name
// of the repository by then. A runtime without this service, or any other trouble, ends the looking and nothing else.
import { type ClientReadableStream, Metadata } from '@grpc/grpc-js';
import type { Clock } from '../../../../messaging/ports.ts';
import type { PullProgress } from '../../ports/runtime.ts';
import { CONTAINERD_NAMESPACE } from './cri-events.ts';
import type { Wire } from './cri-shapes.ts';

/** The calls of the content service, as grpc-js makes them from the loaded definitions. */
export interface ContentCalls {
  list(request: Wire, metadata: Metadata, options: { deadline: number }): ClientReadableStream<Wire>;
  read(request: Wire, metadata: Metadata, options: { deadline: number }): ClientReadableStream<Wire>;
  listStatuses(request: Wire, metadata: Metadata, options: { deadline: number }): Promise<Wire>;
}

export interface Watched {
  /** `docker.io`, and `library/nginx`. */
  readonly registry: string;
  readonly path: string;
  readonly onProgress: (progress: PullProgress) => void;
  /** Aborted when the pull has ended. */
  readonly signal: AbortSignal;
}

const LOOK_MS = 250;
const CALL_MS = 5_000;
const LARGEST_MANIFEST_BYTES = 4 * 1024 * 1024;

/** Sizes of what an image is made of, by digest. */
type Parts = ReadonlyMap<string, number>;

/** Tells of progress until the pull has ended. Never rejects. */
export async function watchPull(calls: ContentCalls, clock: Clock, watched: Watched): Promise<void> {
  const { signal, onProgress } = watched;
  const manifests = new Map<string, Parts>();
  try {
    for (;;) {
      await clock.sleep(LOOK_MS, signal);
      if (signal.aborted) return;
      const progress = await lookAt(calls, clock, watched, manifests);
      if (progress && !signal.aborted) onProgress(progress);
    }
  } catch {
    // Progress is a courtesy; the pull itself tells what is wrong.
  }
}

async function lookAt(
  calls: ContentCalls,
  clock: Clock,
  { registry, path }: Watched,
  manifests: Map<string, Parts>,
): Promise<PullProgress | undefined> {
  const [metadata, options] = [metadataOf(), { deadline: clock.now() + CALL_MS }];
  const { statuses } = await calls.listStatuses({ filters: [] }, metadata, options);
  const fetching = new Map<string, number>();
  for (const { ref, offset } of statuses as Wire[]) fetching.set(digestOf(ref), offset);
  if (fetching.size === 0) return undefined;
  const filter = `labels."containerd.io/distribution.source.${registry}"~="(^|,)${escaped(path)}(,|$)"`;
  const here = new Map<string, number>();
  for await (const { info } of calls.list({ filters: [filter] }, metadata, options)) {
    for (const { digest, size, labels } of info as Wire[]) {
      here.set(digest, size);
      if (!manifests.has(digest) && hasLayers(labels)) {
        manifests.set(digest, await partsOf(calls, digest, metadata, options));
      }
    }
  }
  // Of the manifests of this repository, the one something is being fetched of.
  const parts = [...manifests.values()].find((each) =>
    [...each.keys()].some((digest) => fetching.has(digest)),
  );
  if (!parts) return undefined;
  let [bytes, totalBytes] = [0, 0];
  for (const [digest, size] of parts) {
    totalBytes += size;
    bytes += here.has(digest) ? size : Math.min(size, fetching.get(digest) ?? 0);
  }
  return { bytes, totalBytes };
}

async function partsOf(
  calls: ContentCalls,
  digest: string,
  metadata: Metadata,
  options: { deadline: number },
): Promise<Parts> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  for await (const { data } of calls.read({ digest, offset: 0, size: 0 }, metadata, options)) {
    size += data.length;
    if (size > LARGEST_MANIFEST_BYTES) throw new Error(`the manifest ${digest} has over ${size} bytes`);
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

function metadataOf(): Metadata {
  const metadata = new Metadata();
  metadata.set('containerd-namespace', CONTAINERD_NAMESPACE);
  return metadata;
}

/** Text of a regular expression inside quotes. */
function escaped(text: string): string {
  return text.replace(/[.+]/g, '[$&]');
}
