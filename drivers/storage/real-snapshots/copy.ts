// Copies a directory that is being written, so that the copy is one moment of it and its writers pause only briefly.
//
// A round lists the source, deletes the outdated entries of the copy, and lets `cp --update` add what is missing. The
// first rounds run beside the writers, and may fail on files that change. The last runs while they are paused.
//
// An entry of the copy is current if the source has the same inode and ctime as before the previous round, and the
// copy has its size and mtime, which cp sets last. This relies on every write changing the ctime, so:
// - Each earlier round flushes the source, because a write through mmap changes the ctime only if the page was clean.
// - A recent ctime is not trusted, because the clock is coarse, and a write sets the ctime before it stores its data.
//
// The listings are files beside the copy, and other programs compare them, so their size does not affect the agent.

import { join, resolve } from 'node:path';
import { VolumeProblem } from '../../../actors/node/ports/volumes.ts';
import { mkdir, rename } from '../../files/real-user-paths.ts';
import { copyWithoutFollowing } from './no-symlinks.ts';
import { outputOf, runTool } from './tool.ts';

export const COPY_LIMITS = { recentMs: 1_100 };

const FIND = ['find', '.', '-xdev', '-mindepth', '1'];
/** The part of an entry that a complete copy shares with its source. For a directory, that is only the path. */
const SIGNATURE = '%y %s %T@ %p\\0';
const DIRECTORY_SIGNATURE = 'd - - %p\\0';
const ENTRY = `%C@ %i ${SIGNATURE}`;
const COPY = ['cp', '--archive', '--update', '--remove-destination', '--one-file-system', '--reflink=auto'];

/**
 * Writes the paths of the outdated entries, and prints a line if there are any. `listed` and `directories` describe the
 * source now, `settled` the source before the previous round, and `copied` the copy after that round.
 */
const FIND_OUTDATED = `
order() { sort --zero-terminated --buffer-size=16M --parallel=1 --temporary-directory=. "$@"; }
: >> settled >> copied
order -o settled settled
order -o copied copied
order -o sorted listed
comm -z -12 sorted settled > unchanged
cut -z -d ' ' -f 3- unchanged > current
order -o current current directories
comm -z -23 copied current > changed
cut -z -d ' ' -f 4- changed > outdated
if [ -s outdated ]; then echo found; fi`;

export class DirectoryCopy {
  private readonly source: string;
  private readonly target: string;
  private readonly listings: string;

  /** The caller deletes the folder that contains `target`. */
  constructor(source: string, target: string) {
    this.source = source;
    this.target = target;
    this.listings = resolve(`${target}.listings`);
  }

  /** A round beside the writers. Errors: VolumeProblem. */
  async approach(signal: AbortSignal): Promise<void> {
    for (const folder of [this.target, this.listings]) await mkdir(folder, { recursive: true });
    const settledBefore = (Date.now() - COPY_LIMITS.recentMs) / 1_000;
    const settling = [',', '!', '-newerct', `@${settledBefore}`, ...this.printTo('settling', ENTRY)];
    await runTool([...FIND, ...this.sourceListings(), ...settling], { cwd: this.source, signal });
    await this.removeOutdated(signal);
    await rename(join(this.listings, 'settling'), join(this.listings, 'settled'));
    await syncFileSystem(this.source, signal);
    const result = await this.copyMissing(signal);
    if (result.stderr.includes('No space left on device')) outputOf('copying the volume', result);
    const directories = ['-type', 'd', ...this.printTo('copied', DIRECTORY_SIGNATURE)];
    await list(this.target, [...directories, '-o', ...this.printTo('copied', SIGNATURE)], signal);
  }

  /** The last round. Errors: VolumeProblem, also if the source changes during it. */
  async finish(signal: AbortSignal): Promise<void> {
    await list(this.source, this.sourceListings(), signal);
    await this.removeOutdated(signal);
    outputOf('copying the volume', await this.copyMissing(signal));
    await list(this.source, this.printTo('relisted', ENTRY), signal);
    const sums = await this.compare(['sha256sum', 'listed', 'relisted'], signal);
    const [before, after] = sums.split('\n').map((line) => line.split(' ')[0]);
    if (before !== after)
      throw new VolumeProblem('a process that was not paused wrote to the volume during the snapshot');
  }

  private printTo(listing: string, format: string): string[] {
    return ['-fprintf', join(this.listings, listing), format];
  }

  private sourceListings(): string[] {
    return [
      ...this.printTo('listed', ENTRY),
      '-type',
      'd',
      ...this.printTo('directories', DIRECTORY_SIGNATURE),
    ];
  }

  private async compare(command: readonly string[], signal: AbortSignal): Promise<string> {
    return outputOf(
      'comparing the volume with its copy',
      await runTool(command, { cwd: this.listings, signal }),
    );
  }

  private async removeOutdated(signal: AbortSignal): Promise<void> {
    if ((await this.compare(['sh', '-ec', FIND_OUTDATED], signal)) === '') return;
    const command = ['xargs', '-0', '--arg-file', join(this.listings, 'outdated'), 'rm', '-rf', '--'];
    outputOf('updating the copy of the volume', await runTool(command, { cwd: this.target, signal }));
  }

  private copyMissing(signal: AbortSignal) {
    return copyWithoutFollowing(COPY, this.source, this.target, signal);
  }
}

async function list(directory: string, actions: readonly string[], signal: AbortSignal): Promise<void> {
  outputOf('listing the volume', await runTool([...FIND, ...actions], { cwd: directory, signal }));
}

export async function syncFileSystem(path: string, signal: AbortSignal): Promise<void> {
  outputOf('flushing the volume', await runTool(['sync', '--file-system', path], { signal }));
}
