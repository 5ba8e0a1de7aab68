// Reads a file that a user has named, up to a limit. The file may be a pipe or a device, whose size `stat` gives as 0.
import { closeSync, createReadStream, openSync, readSync } from 'node:fs';
import { TroupeError } from '../../schemas/errors.ts';

const MIB = 1024 * 1024;
const CHUNK_BYTES = 64 * 1024;

/** Errors: `TOO_LARGE`, whose message does not name the file, and those of `open` and `read`. */
export async function readFileUpTo(path: string, maxBytes: number): Promise<Buffer> {
  return joined(await createReadStream(path, { end: maxBytes }).toArray(), maxBytes);
}

/** Errors: as for {@link readFileUpTo}. */
export function readFileUpToSync(path: string, maxBytes: number): Buffer {
  const descriptor = openSync(path, 'r');
  try {
    const chunks: Buffer[] = [];
    const buffer = Buffer.allocUnsafe(CHUNK_BYTES);
    for (let total = 0; total <= maxBytes; ) {
      const length = readSync(descriptor, buffer);
      if (length === 0) break;
      chunks.push(Buffer.from(buffer.subarray(0, length)));
      total += length;
    }
    return joined(chunks, maxBytes);
  } finally {
    closeSync(descriptor);
  }
}

function joined(chunks: readonly Buffer[], maxBytes: number): Buffer {
  const bytes = Buffer.concat(chunks);
  if (bytes.length > maxBytes)
    throw new TroupeError('TOO_LARGE', `the file has more than ${maxBytes / MIB} MiB`);
  return bytes;
}
