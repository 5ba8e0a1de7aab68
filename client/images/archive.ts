// Reads an OCI or Docker image archive: the full name and the parts of each image. Tools record names in different
// ways, and a runtime finds an image only under its full name, such as `docker.io/library/app:v1`.
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { open } from 'node:fs/promises';
import { posix } from 'node:path';
import { createGunzip } from 'node:zlib';
import type { Entry } from 'tar-stream';
import { isPlainObject } from '../../schemas/json.ts';
import type { NamedImage } from '../../schemas/protocols/images.ts';
import { LocalError } from '../local-error.ts';
import {
  type ArchiveFile,
  type ArchiveFiles,
  compressionOf,
  dockerPlatforms,
  ociPlatforms,
} from './contents.ts';
import { type NamedItem, nameDockerImages, nameOciImages } from './names.ts';
import type { ReadBlobs } from './nodes.ts';
import { entriesOf } from './tar.ts';

const OCI_LAYOUT = 'oci-layout';
const OCI_INDEX = 'index.json';
const DOCKER_MANIFEST = 'manifest.json';
const MAX_JSON_BYTES = 4 * 1024 * 1024;
const MAX_ALL_JSON_BYTES = 64 * 1024 * 1024;
const MAX_FILES = 100_000;
const READ_BYTES = 1024 * 1024;

export interface ImageArchive {
  /** The architectures of each image, by its full name. */
  readonly images: ReadonlyMap<string, readonly string[]>;
  /** Each with one platform for each of its architectures. */
  readonly described: NamedImage[];
  readonly files: ArchiveFiles;
  /** The entries of `index.json` if `isOci`, or else of `manifest.json`. */
  readonly named: readonly NamedItem[];
  readonly isOci: boolean;
  /** Each call reads the archive again. */
  readonly blobs: ReadBlobs;
}

export interface ArchiveOptions {
  readonly path: string;
  /** The archive's name in errors. */
  readonly source: string;
  /** Replaces the names in an archive of one image. */
  readonly tag: string | undefined;
}

/** Reads the whole archive once, so that a damaged one is not sent. Errors: a LocalError. */
export async function openImageArchive({ path, source, tag }: ArchiveOptions): Promise<ImageArchive> {
  try {
    const isGzip = await checkFormat(path);
    const files = await scan(entriesIn(path, isGzip));
    // As in containerd, the OCI layout decides in an archive that has both forms.
    const file = files.has(OCI_LAYOUT) ? OCI_INDEX : DOCKER_MANIFEST;
    const blobs: ReadBlobs = (digests) => blobsIn(() => entriesIn(path, isGzip), files, digests);
    return { ...imagesIn(file, files, tag), files, blobs };
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    const reason = REASONS[code ?? message] ?? (/^Invalid tar header/.test(message) ? NOT_TAR : message);
    throw new LocalError(`cannot import ${source}: ${reason}`);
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
  const format = compressionOf(start);
  if (format && format !== 'gzip')
    throw new Error(`it is compressed with ${format}: use gzip or no compression`);
  return format === 'gzip';
}

function entriesIn(path: string, isGzip: boolean): AsyncIterable<Entry> {
  const file = createReadStream(path, { highWaterMark: READ_BYTES });
  return isGzip ? entriesOf(file, createGunzip({ chunkSize: READ_BYTES })) : entriesOf(file);
}

/** Hashes every file, and parses the small ones. */
async function scan(entries: AsyncIterable<Entry>): Promise<ArchiveFiles> {
  const files = new Map<string, ArchiveFile>();
  const links = new Map<string, string>();
  let jsonBytes = 0;
  for await (const entry of entries) {
    const { type, size = 0, linkname } = entry.header;
    const name = posix.normalize(entry.header.name);
    const hash = createHash('sha256');
    const kept: Buffer[] = [];
    for await (const bytes of entry) {
      hash.update(bytes);
      if (kept.length === 0 || size <= MAX_JSON_BYTES) kept.push(bytes);
    }
    const start = Buffer.concat(kept);
    const json = size <= MAX_JSON_BYTES ? parseJson(start.toString()) : undefined;
    if (json !== undefined) jsonBytes += size;
    if (jsonBytes > MAX_ALL_JSON_BYTES || files.size + links.size > MAX_FILES)
      throw new Error('it has too many files');
    if (linkname) links.set(name, posix.join(type === 'symlink' ? posix.dirname(name) : '', linkname));
    else
      files.set(name, {
        digest: `sha256:${hash.digest('hex')}`,
        size,
        compression: compressionOf(start),
        json,
      });
  }
  // `docker save` stores a layer that several images share once, and links to it.
  for (const [name, target] of links) if (files.has(target)) files.set(name, files.get(target)!);
  return files;
}

function imagesIn(file: string, files: ArchiveFiles, tag: string | undefined) {
  if (!files.has(file)) {
    const fix = 'create it with "docker save", "podman save" or "skopeo copy"';
    throw new Error(`it is not an OCI or Docker image archive: ${fix}`);
  }
  const { json } = files.get(file)!;
  const isOci = file === OCI_INDEX;
  const list = isOci && isPlainObject(json) ? (json.manifests ?? []) : json;
  if (!Array.isArray(list) || !list.every(isPlainObject)) throw new Error(`its ${file} is invalid`);
  if (list.length === 0) throw new Error('it contains no image');
  const named = isOci ? nameOciImages(list, tag) : nameDockerImages(list, tag);
  const described = new Map<string, NamedImage>();
  for (const { item, names } of named) {
    const all = isOci ? ociPlatforms(item, files) : dockerPlatforms(item, files);
    const platforms = all.filter(
      (one) => one === all.find(({ architecture }) => architecture === one.architecture),
    );
    for (const name of names) {
      if (platforms.length === 0) throw new Error(`a part of the image "${name}" is missing or damaged`);
      described.set(name, { name, platforms });
    }
  }
  const images = new Map(
    [...described].map(([name, { platforms }]) => [name, platforms.map(({ architecture }) => architecture)]),
  );
  return { images, described: [...described.values()], named, isOci };
}

function parseJson(content: string): unknown {
  try {
    return JSON.parse(content);
  } catch {
    return undefined;
  }
}

/** Stops reading after the last of them. Skips a blob that the caller leaves unread. */
async function* blobsIn(
  entries: () => AsyncIterable<Entry>,
  files: ArchiveFiles,
  digests: ReadonlySet<string>,
) {
  const left = new Set(digests);
  if (left.size === 0) return;
  for await (const entry of entries()) {
    const file = entry.header.linkname ? undefined : files.get(posix.normalize(entry.header.name));
    if (file && file.size === entry.header.size && left.delete(file.digest))
      yield { digest: file.digest, size: file.size, content: entry };
    if (left.size === 0) return;
    entry.resume();
  }
  throw new LocalError('the archive has changed while it was read');
}
