// Streams a local file or directory as a tar archive, with backpressure. Symlinks are archived as links and never
// followed. Special files, such as sockets and devices, are skipped and reported.
import { type FileHandle, lstat, open, readdir, readlink } from 'node:fs/promises';
import path from 'node:path';
import { pack as newPack, type Pack } from 'tar-stream';
import { LocalError } from '../local-error.ts';

const CHUNK_BYTES = 64 * 1024;

export interface PackOptions {
  /** Name of the top-level entry in the archive. */
  readonly name: string;
  readonly onBytes: (count: number) => void;
  readonly onSkipped: (path: string, reason: string) => void;
}

/** Returns the archive of `source`. An error during packing is thrown to the archive's reader. */
export function packTree(source: string, options: PackOptions): AsyncIterable<Uint8Array> {
  const pack = newPack();
  addTree(pack, source, options.name, options).then(
    () => pack.finalize(),
    (error: Error) => pack.destroy(error),
  );
  return pack as AsyncIterable<Uint8Array>;
}

/** Returns an archive of one file. */
export async function* packBytes(name: string, bytes: Uint8Array, mode: number): AsyncGenerator<Uint8Array> {
  const pack = newPack();
  pack
    .entry({ name, mode }, Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength), () => {})
    .on('error', () => {});
  pack.finalize();
  yield* pack as AsyncIterable<Uint8Array>;
}

async function addTree(pack: Pack, source: string, name: string, options: PackOptions): Promise<void> {
  const found = await lstat(source);
  const mode = found.mode & 0o777;
  const { mtime } = found;
  if (found.isDirectory()) {
    await addEntry(pack, { name: `${name}/`, type: 'directory', mode, mtime });
    for (const child of (await readdir(source)).sort()) {
      await addTree(pack, path.join(source, child), `${name}/${child}`, options);
    }
  } else if (found.isSymbolicLink()) {
    await addEntry(pack, { name, type: 'symlink', linkname: await readlink(source), mode, mtime });
  } else if (found.isFile()) {
    const file = await open(source, 'r');
    try {
      const { size } = await file.stat();
      await addFile(pack, file, { name, size, mode, mtime }, source, options.onBytes);
    } finally {
      await file.close();
    }
  } else {
    options.onSkipped(source, 'it is neither a file nor a directory nor a link');
  }
}

type Header = Parameters<Pack['entry']>[0];

function addEntry(pack: Pack, header: Header): Promise<void> {
  return new Promise((resolve, reject) => {
    pack.entry(header, '', (error) => (error ? reject(error) : resolve())).on('error', reject);
  });
}

async function addFile(
  pack: Pack,
  file: FileHandle,
  header: Header & { readonly size: number },
  source: string,
  onBytes: (count: number) => void,
): Promise<void> {
  if (header.size === 0) return addEntry(pack, header);
  let entry: Sink;
  const added = new Promise<void>((resolve, reject) => {
    entry = pack.entry(header, (error) => (error ? reject(error) : resolve()));
    entry.on('error', reject);
  });
  added.catch(() => {});
  // The header fixes the size before the file is read, so a file that grows is truncated to that size.
  for (let at = 0; at < header.size; ) {
    const chunk = Buffer.alloc(Math.min(CHUNK_BYTES, header.size - at));
    const { bytesRead } = await file.read(chunk, 0, chunk.length, at);
    if (bytesRead === 0) throw new LocalError(`${source} became shorter while it was read`);
    at += bytesRead;
    onBytes(bytesRead);
    await writeChunk(pack, entry!, chunk.subarray(0, bytesRead));
  }
  entry!.end();
  await added;
}

type Sink = ReturnType<Pack['entry']>;

/** Resolves when the archive can accept more data. Rejects if the reader has closed the archive. */
function writeChunk(pack: Pack, entry: Sink, chunk: Uint8Array): Promise<void> {
  return new Promise((resolve, reject) => {
    const end = (settle: () => void) => () => {
      entry.off('drain', onDrain);
      pack.off('close', onClose);
      settle();
    };
    const onDrain = end(resolve);
    const onClose = end(() => reject(new LocalError('the reader of the archive has closed')));
    if (pack.destroyed) return onClose();
    if (entry.write(chunk)) return resolve();
    entry.on('drain', onDrain);
    pack.on('close', onClose);
  });
}
