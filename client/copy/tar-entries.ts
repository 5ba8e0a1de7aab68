// Reads the entries of an untrusted tar archive, with raw names and in bounded memory.
import { setImmediate as nextTurn } from 'node:timers/promises';
import { type Extract, type Headers, extract as newExtract } from 'tar-stream';
import { TroupeError } from '../../schemas/errors.ts';
import { toRaw } from './raw-names.ts';

const MAX_HEADER_BYTES = 16 * 2 ** 20;
/** PATH_MAX of Linux. It also bounds the errors and warnings that quote a name. */
const MAX_NAME_LENGTH = 4_096;

export interface TarEntry {
  readonly type: string;
  readonly name: string;
  /** The target of a link. */
  readonly target: string;
  readonly mode: number;
  readonly size: number;
  readonly content: AsyncIterable<Uint8Array>;
}

export function rejected(reason: string): TroupeError {
  return new TroupeError('BAD_REQUEST', `rejected the archive from the container: ${reason}`);
}

/** Content that `use` does not read is discarded. The event loop gets a turn after each chunk of the archive. */
export async function forEachEntry(
  archive: AsyncIterable<Uint8Array>,
  use: (entry: TarEntry) => Promise<void> | void,
): Promise<void> {
  const extract = newExtract({ filenameEncoding: 'latin1' });
  const allowed = { bytes: MAX_HEADER_BYTES };
  const reading = feed(archive, extract, allowed);
  reading.catch((error: Error) => extract.destroy(error));
  for await (const content of extract) {
    const header: Headers & { pax?: { path?: string; linkpath?: string } } = content.header;
    const { pax, size = 0, mode = 0o644 } = header;
    const type = header.type ?? 'special entry';
    // tar-stream decodes the names of a PAX header as UTF-8.
    const name = pax?.path ? toRaw(pax.path) : header.name;
    const target = pax?.linkpath ? toRaw(pax.linkpath) : (header.linkname ?? '');
    if (!Number.isSafeInteger(size) || size < 0) throw rejected('a size is invalid');
    if (Math.max(name.length, target.length) > MAX_NAME_LENGTH) throw rejected('a name is too long');
    allowed.bytes = MAX_HEADER_BYTES + (type.endsWith('file') ? size : 0);
    await use({ type, name, target, mode, size, content });
    content.resume();
  }
  await reading;
}

/** `allowed` counts the bytes that may come before the next entry, because tar-stream buffers a whole header. */
async function feed(
  archive: AsyncIterable<Uint8Array>,
  extract: Extract,
  allowed: { bytes: number },
): Promise<void> {
  for await (const chunk of archive) {
    await nextTurn();
    if (extract.destroyed) return;
    if (allowed.bytes < 0) throw rejected('a header is too long');
    allowed.bytes -= chunk.length;
    if (extract.write(chunk)) continue;
    await new Promise<void>((resolve) => {
      const done = () => {
        extract.off('drain', done);
        extract.off('close', done);
        resolve();
      };
      extract.on('drain', done);
      extract.on('close', done);
    });
  }
  extract.end();
}
