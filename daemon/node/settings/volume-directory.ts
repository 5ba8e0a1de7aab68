// Checks the directory in which the built-in provisioners create volumes.
import { existsSync, lstatSync, mkdtempSync, realpathSync, rmdirSync, statSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { fail } from './values.ts';

/** Returns `path`. `state` is the state directory. Throws an Error that says why the path cannot be used. */
export function checkVolumeDirectory(path: string, state: string | undefined): string {
  const problem = problemOf(path, state);
  return problem ? fail(problem) : path;
}

function problemOf(path: string, state: string | undefined): string | undefined {
  if (/\p{Cc}/u.test(path)) return 'it contains a control character';
  if (state !== undefined && `${withoutLinks(path)}/`.startsWith(`${withoutLinks(resolve(state))}/`))
    return 'it is inside the state directory, where volumes are by default';
  const existing = nearestExisting(path);
  if (!statSync(existing).isDirectory()) return `${existing} is not a directory`;
  const next = join(existing, relative(existing, path).split('/')[0]!);
  try {
    if (next !== existing && lstatSync(next, { throwIfNoEntry: false })) return `${next} is a broken link`;
    // Permissions do not tell: root has them in /proc too.
    rmdirSync(mkdtempSync(join(existing, '.troupe-check-')));
    return undefined;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    // The setting is remembered, and a node must start on a full disk to reclaim volumes.
    return code === 'ENOSPC' || code === 'EDQUOT' ? undefined : `${existing} is not writable (${code})`;
  }
}

const nearestExisting = (path: string): string => (existsSync(path) ? path : nearestExisting(dirname(path)));

function withoutLinks(path: string): string {
  const existing = nearestExisting(path);
  return join(realpathSync(existing), relative(existing, path));
}
