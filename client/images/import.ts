// Sends the images of an archive to the cluster over NATS, so that their pods need no registry.
// For the CLI and the library.
import { createReadStream, createWriteStream } from 'node:fs';
import { mkdtemp, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { asTroupeError } from '../../messaging/envelope.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { checkArgument, fields, text } from '../../schemas/options.ts';
import type { Client } from '../client.ts';
import { IN_CONTAINER, SOURCE } from '../run.ts';
import { combineSignals } from '../signals.ts';
import type { ImportImageOptions } from '../types.ts';
import { type ArchiveOptions, openImageArchive } from './archive.ts';
import { tagProblem } from './names.ts';
import { type ReadBlobs, sendImages } from './nodes.ts';
import { type ImageCaller, onNodesDirectly, reportTo, requestImages } from './requests.ts';

const IMPORT_OPTIONS = fields<ImportImageOptions>({ tag: text, signal: IN_CONTAINER.signal });

/** A path, or the content. */
type Source = string | Uint8Array | AsyncIterable<Uint8Array>;

interface Import extends ImageCaller, Omit<ArchiveOptions, 'path'> {
  /** Default: all nodes. */
  readonly selector?: string;
  readonly nodes?: string[];
  /** False sends the images to the nodes without a host's help. */
  readonly isKept: boolean;
  warn(message: string): void;
  onBytes(count: number): void;
}

/** Imports on every node, and resolves to the full names of the images. */
export async function importImage(
  client: Client,
  archive: Source,
  options: ImportImageOptions,
  isKept: boolean,
): Promise<string[]> {
  checkArgument(SOURCE, archive, 'importImage: archive');
  checkArgument(IMPORT_OPTIONS, options, 'importImage: options');
  const problem = tagProblem(options.tag);
  if (problem) throw new TroupeError('BAD_REQUEST', `importImage: options.tag: ${problem}`);
  const { requester } = client.raw;
  const { signal, release } = combineSignals(requester.signal, options.signal);
  const failures = new Map<string, Error>();
  const images = await importArchive(archive, {
    client,
    signal,
    isKept,
    source: typeof archive === 'string' ? archive : 'the archive',
    tag: options.tag,
    warn: requester.onWarning,
    onBytes: () => {},
    onDropped: (names) => requester.onWarning(droppedText(names)),
    onNode: (node, outcome) => void (outcome instanceof Error && failures.set(node, outcome)),
  }).finally(() => {
    release();
    options.signal?.throwIfAborted();
    if (signal.aborted) throw new TroupeError('UNAVAILABLE', 'the client is closed');
  });
  const [cause] = failures.values();
  if (!cause) return images;
  const reasons = [...failures].map(([node, { message }]) => `node ${node}: ${message}`).join('; ');
  const details = { nodes: [...failures.keys()] };
  throw new TroupeError(asTroupeError(cause).code, `importImage: ${reasons}`, { cause, details });
}

export const droppedText = (names: readonly string[]): string =>
  `to make room, the cluster no longer keeps ${names.join(', ')}. Nodes keep their copies until they need the space`;

/** A node that fails does not stop the others. Resolves to the full names of the images. */
export function importArchive(source: Source, request: Import): Promise<string[]> {
  const { signal, selector } = request;
  return withRegularFile(source, signal, async (path) => {
    const { described: images, blobs } = await openImageArchive({ ...request, path });
    const names = images.map(({ name }) => name);
    for (const image of names.filter((name) => name.endsWith(':latest')))
      request.warn(`pods pull "${image}" anyway, unless their imagePullPolicy is IfNotPresent or Never`);
    const read = counted(blobs, request.onBytes);
    const sendDirectly = () =>
      onNodesDirectly(request, request, (open, node) => sendImages(open, node, images, read));
    if (!request.isKept) await sendDirectly();
    else
      await requestImages(request, 'import', { images, selector }, reportTo(request), read).catch(
        async (error) => {
          if (!hasCode(error, 'UNSUPPORTED')) throw error;
          await sendDirectly().catch((other: unknown) =>
            Promise.reject(hasCode(other, 'FORBIDDEN') ? error : other),
          );
          request.warn(`the images are not kept for nodes that join later: ${error.message}`);
        },
      );
    return names;
  });
}

function counted(read: ReadBlobs, onBytes: (count: number) => void): ReadBlobs {
  async function* count(content: AsyncIterable<Uint8Array>) {
    for await (const bytes of content) {
      onBytes(bytes.length);
      yield bytes;
    }
  }
  return async function* (digests) {
    for await (const blob of read(digests)) yield { ...blob, content: count(blob.content) };
  };
}

/** The archive is read more than once, so that from a pipe or a stream is copied to a temporary file. */
async function withRegularFile<T>(
  source: Source,
  signal: AbortSignal,
  use: (path: string) => Promise<T>,
): Promise<T> {
  if (typeof source === 'string' && !(await stat(source).catch(() => undefined))?.isFIFO())
    return use(source);
  const directory = await mkdtemp(join(tmpdir(), 'troupe-image-'));
  try {
    const path = join(directory, 'archive');
    const input = typeof source === 'string' ? createReadStream(source) : source;
    await pipeline(ArrayBuffer.isView(input) ? [input] : input, createWriteStream(path), { signal });
    return await use(path);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}
