// Keeps a backup from filling the disk of the running store, where scheduled backups are by default.
import { statSync } from 'node:fs';
import { diskSpace, reserveBytes } from '../../messaging/nats-server/disk-space.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Append } from './backup-file.ts';
import type { Chunks } from './backup-frames.ts';

/** Errors: `SETUP` if the disk has no more than the store's reserve. */
export function checkHasReserve(directory: string): void {
  const space = diskSpace(directory);
  if (space.freeBytes < reserveBytes(space, 0))
    throw new TroupeError('SETUP', "the store's disk is almost full");
}

/** If `directory` is on the disk of `store`, the result fails with `SETUP` instead of using the store's reserve. */
export function leavingRoom(
  append: Append,
  directory: string,
  store: string | undefined,
  measure = diskSpace,
): Append {
  if (!store || statSync(store, { throwIfNoEntry: false })?.dev !== statSync(directory).dev) return append;
  const reserve = reserveBytes(measure(directory), 0);
  async function* whileFree(chunks: Chunks): AsyncGenerator<Uint8Array> {
    for await (const chunk of chunks) {
      if (measure(directory).freeBytes - chunk.length < reserve)
        throw new TroupeError('SETUP', "it would fill the store's disk. Write the backup to another disk");
      yield chunk;
    }
  }
  return (chunks) => append(whileFree(chunks));
}
