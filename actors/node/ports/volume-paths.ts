// Validates user-supplied paths: subPaths, and the paths of projected files. Pure.
import { VolumeProblem } from './volumes.ts';

/** Splits a subPath into components, ignoring empty ones and `.`. Throws if it could escape the volume. */
export function subPathComponents(subPath: string): string[] {
  const parts = subPath.split('/').filter((part) => part !== '' && part !== '.');
  if (subPath.startsWith('/')) throw new VolumeProblem(`subPath ${JSON.stringify(subPath)} is not relative`);
  if (parts.includes('..') || subPath.includes('\0')) {
    throw new VolumeProblem(`subPath ${JSON.stringify(subPath)} contains '..'`);
  }
  return parts;
}

/**
 * Throws unless the path is relative and normalized, and does not start with `..`, which is reserved for internal
 * names.
 */
export function checkPayloadPath(path: string): void {
  const parts = path.split('/');
  const bad = parts.some((part) => part === '' || part === '.' || part === '..' || part.includes('\0'));
  if (bad || parts[0]!.startsWith('..')) {
    throw new VolumeProblem(
      `invalid path: ${JSON.stringify(path)} must be relative and must not start with '..'`,
    );
  }
}

/** The sorted top-level names of the paths. */
export function topNames(paths: Iterable<string>): string[] {
  return [...new Set([...paths].map((path) => path.split('/')[0]!))].sort();
}
