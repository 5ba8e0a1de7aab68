// A local file or directory as a tar archive, written as fast as its reader takes it. Links are packed as links and
// never followed; what is neither file, directory nor link is left out and told.
import { type FileHandle, lstat, open, readdir, readlink } from 'node:fs/promises';
import path from 'node:path';
import { pack as newPack, type Pack } from 'tar-stream';
import { UsageError } from '../errors.ts';

const PIECE_BYTES = 64 * 1024;

export interface PackOptions {
  /** Name of the topmost entry in the archive. */
  readonly name: string;
  readonly onBytes: (count: number) => void;
  readonly onSkipped: (path: string, why: string) => void;
}

/** The archive of `source`. Reading it fails with what failed here. */
export function packTree(source: string, options: PackOptions): AsyncIterable<Uint8Array> {
  const pack = newPack();
  addTree(pack, source, options.name, options).then(
    () => pack.finalize(),
    (error: Error) => pack.destroy(error),
  );
  return pack as AsyncIterable<Uint8Array>;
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
    pack.entry(header, '', (error) => (error ? reject(error) : resolve()));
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
  });
  // The archive says how long the file is before it is read: of one that grows, what it had is taken.
  for (let at = 0; at < header.size; ) {
    const piece = Buffer.alloc(Math.min(PIECE_BYTES, header.size - at));
    const { bytesRead } = await file.read(piece, 0, piece.length, at);
    if (bytesRead === 0) throw new UsageError(`${source} became shorter while it was read`);
    at += bytesRead;
    onBytes(bytesRead);
    await written(pack, entry!, piece.subarray(0, bytesRead));
  }
  entry!.end();
  await added;
}

type Sink = ReturnType<Pack['entry']>;

/** Resolves when more can be taken. Rejects when nobody reads the archive any more. */
function written(pack: Pack, entry: Sink, piece: Uint8Array): Promise<void> {
  return new Promise((resolve, reject) => {
    const end = (settle: () => void) => () => {
      entry.off('drain', onDrain);
      pack.off('close', onClose);
      settle();
    };
    const onDrain = end(resolve);
    const onClose = end(() => reject(new UsageError('the reader of the archive has closed')));
    if (pack.destroyed) return onClose();
    if (entry.write(piece)) return resolve();
    entry.on('drain', onDrain);
    pack.on('close', onClose);
  });
}
