// Appends audit events to a file, and rotates it to `NAME.1`, `NAME.2`, … The file is opened for each batch, so
// another program may move or delete it at any time.
import { closeSync, mkdirSync, openSync, realpathSync, statSync } from 'node:fs';
import { open, rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { AuditSink } from '../../actors/access/audit/sink-queue.ts';
import { TroupeError } from '../../schemas/errors.ts';

const LINE_FEED = Buffer.from('\n');
const PRIVATE = 0o600;

export interface LogFile {
  readonly path: string;
  readonly maxBytes: number;
  readonly maxBackups: number;
}

/** Creates the file if it is missing, and returns its path without symbolic links. Errors: `SETUP`. */
export function prepareLogFile(path: string): string {
  try {
    // Rotation would rename a device, and opening a pipe would block.
    if (statSync(path, { throwIfNoEntry: false })?.isFile() === false)
      throw new Error('it is not a regular file');
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    closeSync(openSync(path, 'a+', PRIVATE));
    return realpathSync(path);
  } catch (cause) {
    throw new TroupeError('SETUP', `cannot write the audit log ${path}: ${(cause as Error).message}`, {
      cause,
    });
  }
}

export function fileSink(file: LogFile): AuditSink {
  return {
    name: 'file',
    async write(lines, onStored) {
      const count = await append(file, lines, onStored);
      if (count < lines.length) await rotate(file);
    },
  };
}

/** Appends the lines that fit, and returns their number. */
async function append(
  { path, maxBytes }: LogFile,
  lines: readonly Buffer[],
  onStored: (count: number) => void,
): Promise<number> {
  const handle = await open(path, 'a+', PRIVATE);
  try {
    const { size } = await handle.stat();
    // A crash can leave half a line, which must not spoil the next event.
    const isTorn = size > 0 && !(await handle.read(Buffer.alloc(1), 0, 1, size - 1)).buffer.equals(LINE_FEED);
    const parts: Buffer[] = isTorn ? [LINE_FEED] : [];
    let count = 0;
    for (let end = size + parts.length; count < lines.length; count += 1) {
      end += lines[count]!.length + 1;
      if (end > maxBytes && size + count > 0) break;
      parts.push(lines[count]!, LINE_FEED);
    }
    await handle.appendFile(Buffer.concat(parts)).catch(async (error: unknown) => {
      // The whole batch is retried, so the part that fitted on a full disk is removed.
      await handle.truncate(size).catch(() => {});
      throw error;
    });
    onStored(count);
    return count;
  } finally {
    await handle.close();
  }
}

async function rotate({ path, maxBackups }: LogFile): Promise<void> {
  const nameOf = (age: number) => (age === 0 ? path : `${path}.${age}`);
  // Only the files before the first gap move, so a rotation that is retried deletes no further file.
  let gap = 1;
  while (gap < maxBackups && statSync(nameOf(gap), { throwIfNoEntry: false })) gap += 1;
  if (maxBackups === 0) return rm(path, { force: true });
  for (let age = gap; age > 0; age -= 1) await rename(nameOf(age - 1), nameOf(age));
}
