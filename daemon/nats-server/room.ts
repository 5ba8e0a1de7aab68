// Whether the disk of a server's store has room. A server of a cluster that cannot write is worse than one
// that is away: nats-server 2.9 keeps leading its streams without storing anything, and says nothing of it.
import { statfsSync } from 'node:fs';

/** With less it counts as full. */
const LEAST_BYTES = 1024 ** 2;

/** False when hardly anything more can be written below the directory. */
export function hasRoom(directory: string): boolean {
  const { bavail, bsize } = statfsSync(directory);
  return bavail * bsize >= LEAST_BYTES;
}
