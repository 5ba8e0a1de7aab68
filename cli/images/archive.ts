// Reads an OCI or Docker image archive, and writes it again with the full name of each image. Tools record names in
// different ways, and a runtime finds an image only under its full name, such as `docker.io/library/app:v1`.
import { createReadStream } from 'node:fs';
import { open } from 'node:fs/promises';
import { posix } from 'node:path';
import { pipeline } from 'node:stream';
import { buffer, text } from 'node:stream/consumers';
import { createGunzip } from 'node:zlib';
import { type Entry, extract, pack } from 'tar-stream';
import { TroupeError } from '../../schemas/errors.ts';
import { isPlainObject } from '../../schemas/json.ts';
import { type ImageNames, nameDockerImages, nameOciImages } from './names.ts';

const OCI_LAYOUT = 'oci-layout';
const OCI_INDEX = 'index.json';
const DOCKER_MANIFEST = 'manifest.json';
const MAX_INDEX_BYTES = 4 * 1024 * 1024;
const READ_BYTES = 1024 * 1024;
const GZIP = '1f8b';
/** By their first bytes. */
const OTHER_FORMATS = { '28b52ffd': 'zstd', '425a68': 'bzip2', fd377a58: 'xz', '504b0304': 'zip' };

export interface ImageArchive {
  /** The full names of its images. */
  readonly images: readonly string[];
  /** Yields the archive as an uncompressed tar file. Each call reads it again. */
  read(): AsyncIterable<Uint8Array>;
}

export interface ArchiveOptions {
  readonly path: string;
  /** The archive's name in errors. */
  readonly source: string;
  /** Replaces the names in an archive of one image. */
  readonly tag: string | undefined;
}

/** Reads the whole archive once, so that a damaged one is not sent. Errors: `BAD_REQUEST`. */
export async function openImageArchive({ path, source, tag }: ArchiveOptions): Promise<ImageArchive> {
  try {
    const isGzip = await checkFormat(path);
    const files = new Map<string, string>();
    for await (const entry of entriesOf(path, isGzip)) {
      const name = posix.normalize(entry.header.name);
      if (![OCI_LAYOUT, OCI_INDEX, DOCKER_MANIFEST].includes(name)) entry.resume();
      else if (entry.header.size! > MAX_INDEX_BYTES) throw new Error(`its ${name} is too large`);
      else files.set(name, await text(entry));
    }
    // As in containerd, the OCI layout decides in an archive that has both forms.
    const file = files.has(OCI_LAYOUT) ? OCI_INDEX : DOCKER_MANIFEST;
    const { images, index } = namesIn(file, files.get(file), tag);
    return { images, read: () => withFile(entriesOf(path, isGzip), file, JSON.stringify(index)) };
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    const reason = REASONS[code ?? message] ?? (/^Invalid tar header/.test(message) ? NOT_TAR : message);
    throw new TroupeError('BAD_REQUEST', `cannot import ${source}: ${reason}`, { cause });
  }
}

const NOT_TAR = 'it is not a tar archive, or is damaged';
const TRUNCATED = 'it is truncated, or is not a tar archive';
const REASONS: Readonly<Record<string, string>> = {
  ENOENT: 'no such file or directory',
  EISDIR: 'it is a directory: pack an OCI layout with "tar -C DIRECTORY -cf FILE ."',
  Z_BUF_ERROR: TRUNCATED,
  'Unexpected end of data': TRUNCATED,
};

/** Returns true for gzip, and throws for another compression. */
async function checkFormat(path: string): Promise<boolean> {
  const file = await open(path);
  const { buffer: start, bytesRead } = await file.read(Buffer.alloc(4), 0, 4, 0).finally(() => file.close());
  if (bytesRead === 0) throw new Error('it is empty');
  const magic = start.toString('hex');
  const [, format] = Object.entries(OTHER_FORMATS).find(([bytes]) => magic.startsWith(bytes)) ?? [];
  if (format) throw new Error(`it is compressed with ${format}: use gzip or no compression`);
  return magic.startsWith(GZIP);
}

function entriesOf(path: string, isGzip: boolean): AsyncIterable<Entry> {
  const entries = extract();
  const streams = [
    createReadStream(path, { highWaterMark: READ_BYTES }),
    ...(isGzip ? [createGunzip()] : []),
    entries,
  ];
  // An error destroys `entries`, whose reader then receives it.
  pipeline(streams, () => {});
  return entries;
}

function namesIn(file: string, content: string | undefined, tag: string | undefined): ImageNames {
  if (content === undefined) {
    const fix = 'create it with "docker save", "podman save" or "skopeo copy"';
    throw new Error(`it is not an OCI or Docker image archive: ${fix}`);
  }
  const index = parseJson(content);
  const list = file === OCI_INDEX && isPlainObject(index) ? (index.manifests ?? []) : index;
  if (!Array.isArray(list) || !list.every(isPlainObject)) throw new Error(`its ${file} is invalid`);
  if (list.length === 0) throw new Error('it contains no image');
  if (file === DOCKER_MANIFEST) return nameDockerImages(list, tag);
  const named = nameOciImages(list, tag);
  return { ...named, index: { ...(index as object), manifests: named.index } };
}

function parseJson(content: string): unknown {
  try {
    return JSON.parse(content);
  } catch {
    return undefined;
  }
}

/** Packs the entries again, with another content for one file. */
async function* withFile(
  entries: AsyncIterable<Entry>,
  file: string,
  content: string,
): AsyncGenerator<Uint8Array> {
  const output = pack();
  const copy = async () => {
    for await (const entry of entries) {
      const { header } = entry;
      const isReplaced = posix.normalize(header.name) === file;
      await new Promise<void>((resolve, reject) => {
        const done = (error?: Error | null) => (error ? reject(error) : resolve());
        if (header.type === 'file' && !isReplaced) pipeline(entry, output.entry(header), done);
        else buffer(entry).then(() => output.entry(header, isReplaced ? content : '', done), reject);
      });
    }
    output.finalize();
  };
  copy().catch((error: Error) => output.destroy(error));
  yield* output;
}
