// Finds the state directory of a lab machine. It is the machine's own directory, except for an exposed member, which
// only Troupe's own specs create. All files of such a member are on the images of its disk, so that a power cut, a full
// disk and a stalled disk reach its store and keys too.
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** The state directory of an exposed member, in its machine's directory. */
export const EXPOSED_MOUNT_POINT = 'state';

const markerOf = (machineDirectory: string) => join(machineDirectory, 'disk', 'exposed');

/** Call it before the machine gets its disk. */
export function expose(machineDirectory: string): void {
  mkdirSync(dirname(markerOf(machineDirectory)), { recursive: true, mode: 0o700 });
  writeFileSync(markerOf(machineDirectory), '');
}

export function isExposed(machineDirectory: string): boolean {
  return existsSync(markerOf(machineDirectory));
}

export function stateDirectoryOf(machineDirectory: string): string {
  return isExposed(machineDirectory) ? join(machineDirectory, EXPOSED_MOUNT_POINT) : machineDirectory;
}
