// Copies a directory that is being written, so that the copy is one moment of it and its writers pause only briefly.
//
// A round lists the source, deletes the outdated entries of the copy, and lets `cp --update` add what is missing. The
// first rounds run beside the writers, and may fail on files that change. The last runs while they are paused.
//
// An entry of the copy is current if the source has the same inode and ctime as before the previous round, and the
// copy has its size and mtime, which cp sets last. This relies on every write changing the ctime, so:
// - Each earlier round flushes the source, because a write through mmap changes the ctime only if the page was clean.
// - A recent ctime is not trusted, because the clock is coarse, and a write sets the ctime before it stores its data.

import { setImmediate } from 'node:timers/promises';
import { VolumeProblem } from '../../../ports/volumes.ts';
import { mkdir } from '../../files/user-paths.ts';
import { copyWithoutFollowing } from './no-symlinks.ts';
import { outputOf, runTool } from './tool.ts';

export const COPY_LIMITS = { recentMs: 1_100 };

const LIST = ['find', '.', '-xdev', '-mindepth', '1', '-printf', '%C@ %i %y %s %T@ %p\\0'];
const COPY = ['cp', '--archive', '--update', '--remove-destination', '--one-file-system', '--reflink=auto'];

const ENTRIES_PER_TURN = 5_000;

/** A listing can have a million entries, so the agent's other work runs in between. */
export async function forEachEntry(listing: string, visit: (entry: string) => void): Promise<void> {
  for (let start = 0, count = 1; ; count += 1) {
    const end = listing.indexOf('\0', start);
    if (end < 0) return;
    visit(listing.slice(start, end));
    start = end + 1;
    if (count % ENTRIES_PER_TURN === 0) await setImmediate();
  }
}

const pathOf = (entry: string) => entry.slice(entry.indexOf(' ./') + 1);

/** The part of an entry that a complete copy shares with its source. For a directory, that is only the path. */
function signatureOf(entry: string): string {
  const fromType = entry.slice(entry.indexOf(' ', entry.indexOf(' ') + 1) + 1);
  return fromType.startsWith('d') ? pathOf(entry) : fromType;
}

export class DirectoryCopy {
  private readonly source: string;
  private readonly target: string;
  /** The entries that the source had before the previous round, without the recent ones. */
  private readonly settled = new Set<string>();
  /** The listing of the copy after the previous round. */
  private copied = '';

  constructor(source: string, target: string) {
    this.source = source;
    this.target = target;
  }

  /** A round beside the writers. Errors: VolumeProblem. */
  async approach(signal: AbortSignal): Promise<void> {
    await mkdir(this.target, { recursive: true });
    const settledBefore = (Date.now() - COPY_LIMITS.recentMs) / 1_000;
    const { stdout: listing } = await runTool(LIST, { cwd: this.source, signal });
    await this.removeOutdated(listing, signal);
    this.settled.clear();
    await forEachEntry(listing, (entry) => {
      if (Number.parseFloat(entry) < settledBefore) this.settled.add(entry);
    });
    await syncFileSystem(this.source, signal);
    const result = await this.copyMissing(signal);
    if (result.stderr.includes('No space left on device')) outputOf('copying the volume', result);
    this.copied = await list(this.target, signal);
  }

  /** The last round. Errors: VolumeProblem, also if the source changes during it. */
  async finish(signal: AbortSignal): Promise<void> {
    const listing = await list(this.source, signal);
    await this.removeOutdated(listing, signal);
    outputOf('copying the volume', await this.copyMissing(signal));
    if ((await list(this.source, signal)) !== listing)
      throw new VolumeProblem('a process that was not paused wrote to the volume during the snapshot');
  }

  private async removeOutdated(listing: string, signal: AbortSignal): Promise<void> {
    const current = new Set<string>();
    await forEachEntry(listing, (entry) => {
      const signature = signatureOf(entry);
      const isDirectory = signature.startsWith('./');
      if (isDirectory || this.settled.has(entry)) current.add(signature);
    });
    const outdated: string[] = [];
    await forEachEntry(this.copied, (entry) => {
      if (!current.has(signatureOf(entry))) outdated.push(pathOf(entry));
    });
    if (outdated.length === 0) return;
    const options = { cwd: this.target, input: outdated.join('\0'), signal };
    outputOf('updating the copy of the volume', await runTool(['xargs', '-0', 'rm', '-rf', '--'], options));
  }

  private copyMissing(signal: AbortSignal) {
    return copyWithoutFollowing(COPY, this.source, this.target, signal);
  }
}

async function list(directory: string, signal: AbortSignal): Promise<string> {
  return outputOf('listing the volume', await runTool(LIST, { cwd: directory, signal }));
}

export async function syncFileSystem(path: string, signal: AbortSignal): Promise<void> {
  outputOf('flushing the volume', await runTool(['sync', '--file-system', path], { signal }));
}
