// Streams a local file or directory as a tar archive, with backpressure. Symlinks are archived as links and never
// followed. Special files, such as sockets and devices, are skipped and reported.
//
// Files are read synchronously, because for a small file the thread pool costs several times as much as the system
// calls. The event loop gets a turn after each chunk.
import {
  closeSync,
  constants,
  fstatSync,
  lstatSync,
  openSync,
  readdirSync,
  readlinkSync,
  readSync,
} from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { LocalError } from '../local-error.ts';
import { toPath, toRaw, toText } from './raw-names.ts';
import { BLOCK_BYTES, encodeHeader, paddingOf } from './tar-header.ts';

const CHUNK_BYTES = 128 * 1024;
const END_OF_ARCHIVE = Buffer.alloc(2 * BLOCK_BYTES);
/** A file can become a link or a pipe after its directory was read. */
const READ_FILE = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;

export interface PackOptions {
  /** Name of the top-level entry in the archive. With `.`, the archive has only the contents of the directory. */
  readonly name: string;
  readonly onBytes: (count: number) => void;
  readonly onSkipped: (path: string, reason: string) => void;
}

/** Returns the archive of `source`. An error during packing is thrown to the archive's reader. */
export async function* packTree(source: string, options: PackOptions): AsyncGenerator<Uint8Array> {
  let pieces: Buffer[] = [];
  let length = 0;
  for (const piece of treePieces(toRaw(source), toRaw(options.name), options)) {
    if (length + piece.length > CHUNK_BYTES) {
      yield pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces, length);
      pieces = [];
      length = 0;
      await nextTurn();
    }
    pieces.push(piece);
    length += piece.length;
  }
  yield Buffer.concat([...pieces, END_OF_ARCHIVE]);
}

/** Returns an archive of one file. */
export async function* packBytes(name: string, bytes: Uint8Array, mode: number): AsyncGenerator<Uint8Array> {
  yield encodeHeader({ type: 'file', name: toRaw(name), mode, size: bytes.length, mtimeMs: Date.now() });
  if (bytes.length > 0) yield bytes;
  yield Buffer.concat([paddingOf(bytes.length), END_OF_ARCHIVE]);
}

/** `source` and `name` are raw names. */
function* treePieces(source: string, name: string, options: PackOptions): Generator<Buffer> {
  const path = Buffer.from(source, 'latin1');
  const found = lstatSync(path);
  const { mode, mtimeMs } = found;
  if (found.isDirectory()) {
    // With an entry for `.`, tar would change the destination's mode, which only its owner may do.
    const prefix = name === '.' ? '' : `${name}/`;
    if (prefix) yield encodeHeader({ type: 'directory', name: prefix, mode, mtimeMs });
    // Node.js returns the names as buffers, which its types do not declare.
    for (const child of readdirSync(path, { withFileTypes: true, encoding: 'buffer' as BufferEncoding })) {
      const raw = (child.name as unknown as Buffer).toString('latin1');
      yield* (child.isFile() ? filePieces : treePieces)(`${source}/${raw}`, prefix + raw, options);
    }
  } else if (found.isSymbolicLink()) {
    yield encodeHeader({ type: 'symlink', name, target: readlinkSync(path, 'latin1'), mode, mtimeMs });
  } else if (found.isFile()) {
    yield* filePieces(source, name, options);
  } else {
    options.onSkipped(toText(source), 'it is neither a file nor a directory nor a link');
  }
}

function* filePieces(source: string, name: string, { onBytes }: PackOptions): Generator<Buffer> {
  const file = openSync(toPath(source), READ_FILE);
  try {
    const { size, mode, mtimeMs } = fstatSync(file);
    yield encodeHeader({ type: 'file', name, size, mode, mtimeMs });
    // The header fixes the size before the file is read, so a file that grows is truncated to that size.
    for (let at = 0; at < size; ) {
      const chunk = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, size - at));
      const count = readSync(file, chunk, 0, chunk.length, at);
      if (count === 0) throw new LocalError(`${toText(source)} became shorter while it was read`);
      at += count;
      onBytes(count);
      yield count === chunk.length ? chunk : chunk.subarray(0, count);
    }
    yield paddingOf(size);
  } finally {
    closeSync(file);
  }
}
