// Checks a blob against all that an import says of it. containerd shares an unpacked layer between all images whose
// configurations list its uncompressed digest, so a false configuration would get the files of another image.
import { createHash } from 'node:crypto';
import { PassThrough, type Transform } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import zlib from 'node:zlib';
import { compressionOf } from '../../client/images/contents.ts';
import { orElse, TroupeError } from '../../schemas/errors.ts';
import { isPlainObject, sameJson } from '../../schemas/json.ts';
import type { ImageBlob, Platform } from '../../schemas/protocols/images.ts';

export const MAX_CONFIG_BYTES = 4 * 2 ** 20;
const MAX_UNPACKED_BYTES = 32 * 2 ** 30;
const UNPACK_CHUNK = { chunkSize: 256 * 1024 };

/** A layer has a `diffId`, and a configuration lists those of its layers. */
export type DescribedBlob = ImageBlob &
  ({ readonly diffId: string } | { readonly diffIds: readonly string[] });

const damaged = (digest: string, reason: string) =>
  new TroupeError('BAD_REQUEST', `the part ${digest} of the image is damaged: ${reason}`);

/** By digest. Errors: `BAD_REQUEST` if two platforms disagree about a blob. */
export function describedBlobs(platforms: readonly Platform[]): Map<string, DescribedBlob> {
  const blobs = new Map<string, DescribedBlob>();
  for (const { config, layers } of platforms) {
    if (config.size > MAX_CONFIG_BYTES) throw damaged(config.digest, 'it is too large for a configuration');
    const own = layers.map(({ digest, size, diffId }) => ({ digest, size, diffId }));
    for (const blob of [{ ...config, diffIds: own.map(({ diffId }) => diffId) }, ...own]) {
      if (!sameJson(blobs.get(blob.digest) ?? blob, blob))
        throw damaged(blob.digest, 'it has two descriptions');
      blobs.set(blob.digest, blob);
    }
  }
  return blobs;
}

/**
 * Passes the content on, and throws at its end unless it is as described. A compression that this Node.js cannot read
 * passes only if the sender `isTrusted`. Errors: `BAD_REQUEST`.
 */
export async function* verified(
  blob: DescribedBlob,
  content: AsyncIterable<Uint8Array>,
  isTrusted: boolean,
): AsyncGenerator<Uint8Array> {
  const { digest } = blob;
  const hash = createHash('sha256');
  const start: Uint8Array[] = [];
  let size = 0;
  let unpacking: Unpacking | undefined;
  try {
    for await (const bytes of content) {
      hash.update(bytes);
      if ('diffIds' in blob || size < 4) start.push(bytes);
      else await unpacking?.write(bytes);
      if (size < 4 && size + bytes.length >= 4 && 'diffId' in blob && blob.diffId !== digest) {
        unpacking = unpack(digest, Buffer.concat(start), isTrusted);
        await unpacking?.write(Buffer.concat(start));
      }
      size += bytes.length;
      yield bytes;
    }
    if (`sha256:${hash.digest('hex')}` !== digest) throw damaged(digest, 'its content has another digest');
    const isAsListed =
      'diffIds' in blob
        ? sameJson(diffIdsIn(Buffer.concat(start)), blob.diffIds)
        : blob.diffId === (unpacking ? await unpacking.digest() : size >= 4 ? blob.diffId : digest);
    if (!isAsListed) throw damaged(digest, 'the layers differ from those that the configuration lists');
  } finally {
    unpacking?.cancel();
  }
}

interface Unpacking {
  write(bytes: Uint8Array): Promise<void>;
  /** Undefined if the content is not validly compressed. */
  digest(): Promise<string | undefined>;
  cancel(): void;
}

/** Undefined if the content need not be checked. */
function unpack(digest: string, start: Buffer, isTrusted: boolean): Unpacking | undefined {
  const format = compressionOf(start);
  const { createZstdDecompress } = zlib as { createZstdDecompress?: (options: object) => Transform };
  if (format === 'zstd' && !createZstdDecompress) {
    if (isTrusted) return undefined;
    const fix = 'compress it with gzip, or run the hosts with Node.js 22.15 or later';
    throw new TroupeError('BAD_REQUEST', `cannot check the layer ${digest}, which uses zstd: ${fix}`);
  }
  const create = { gzip: zlib.createGunzip, zstd: createZstdDecompress }[format ?? ''];
  const input = create ? create(UNPACK_CHUNK) : new PassThrough();
  const hashed = pipeline(input, async (output: AsyncIterable<Uint8Array>) => {
    const hash = createHash('sha256');
    let size = 0;
    for await (const bytes of output) {
      size += bytes.length;
      if (size > MAX_UNPACKED_BYTES) throw new Error('too large');
      hash.update(bytes);
    }
    return `sha256:${hash.digest('hex')}`;
  }).catch(() => undefined);
  let isDone = false;
  let wake = () => {};
  void hashed.then(() => {
    isDone = true;
    wake();
  });
  return {
    write: (bytes) =>
      new Promise((resolve) => {
        wake = resolve;
        if (isDone) resolve();
        else input.write(bytes, () => resolve());
      }),
    digest() {
      input.end();
      return hashed;
    },
    cancel: () => input.destroy(),
  };
}

/** containerd ignores the case of a key, so each must appear in only one spelling. */
function diffIdsIn(config: Buffer): unknown {
  const field = (value: unknown, name: string) => {
    const spellings = Object.keys(value ?? {}).filter((key) => key.toUpperCase().toLowerCase() === name);
    return isPlainObject(value) && spellings.length === 1 ? value[name] : undefined;
  };
  const parsed: unknown = orElse(undefined, () => JSON.parse(config.toString()));
  return field(field(parsed, 'rootfs'), 'diff_ids');
}
