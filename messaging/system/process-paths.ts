// Compares what a path names for this process and for another. A computer sees the processes of its containers, and a
// path in their command lines can name other files there.
import { readFileSync, readlinkSync, realpathSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { orElse } from '../../schemas/errors.ts';

/** True if the absolute path names another directory for the process than for this one. It need not exist. */
export function isOtherDirectoryFor(pid: number, directory: string): boolean {
  const view = viewOf(pid);
  // The root of another user's process cannot be read, but its PID namespaces can be counted.
  if (view === undefined) return namespaceDepth(pid) > namespaceDepth('self');
  if (view === viewOf('self')) return false;
  // An absolute symlink below /proc/PID/root leads back to the root of this process, so its target is compared too.
  return [directory, realPath(directory)].some((path) => differs(`/proc/${pid}/root`, path));
}

/** Resolves the symlinks in the part of an absolute path that exists. */
export function realPath(path: string): string {
  if (path === dirname(path)) return path;
  return orElse(undefined, () => realpathSync(path)) ?? join(realPath(dirname(path)), basename(path));
}

function viewOf(pid: number | 'self'): string | undefined {
  return orElse(undefined, () =>
    ['ns/mnt', 'root'].map((link) => readlinkSync(`/proc/${pid}/${link}`)).join(),
  );
}

function namespaceDepth(pid: number | 'self'): number {
  const status = orElse('', () => readFileSync(`/proc/${pid}/status`, 'utf8'));
  return /^NSpid:\s+(.*)$/m.exec(status)?.[1]?.split(/\s+/).length ?? 0;
}

/** Processes can outlive their directory, so a path that neither side has is judged by its parent. */
function differs(root: string, path: string): boolean {
  const own = fileId(path);
  if (own !== fileId(`${root}${path}`)) return true;
  return own === undefined && path !== dirname(path) && differs(root, dirname(path));
}

function fileId(path: string): string | undefined {
  const found = orElse(undefined, () => statSync(path, { bigint: true }));
  return found && `${found.dev}:${found.ino}`;
}
