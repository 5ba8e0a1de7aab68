// The rules about paths that come from users: of files in a payload, and within a volume. Pure.
import { VolumeProblem } from './volumes.ts';

/** Parts of a relative path in a volume; empty parts and `.` say nothing. Throws when it would lead out. */
export function partsOf(subPath: string): string[] {
  const parts = subPath.split('/').filter((part) => part !== '' && part !== '.');
  if (subPath.startsWith('/')) throw new VolumeProblem(`subPath ${JSON.stringify(subPath)} is not relative`);
  if (parts.includes('..') || subPath.includes('\0')) {
    throw new VolumeProblem(`subPath ${JSON.stringify(subPath)} contains '..'`);
  }
  return parts;
}

/** Throws unless the path may name a file of a payload: relative, plain, and none that the tree itself uses. */
export function checkPayloadPath(path: string): void {
  const parts = path.split('/');
  const bad = parts.some((part) => part === '' || part === '.' || part === '..' || part.includes('\0'));
  if (bad || parts[0]!.startsWith('..')) {
    throw new VolumeProblem(
      `invalid path: ${JSON.stringify(path)} must be relative and must not start with '..'`,
    );
  }
}

/** Names that users see at the top of a tree, in order. */
export function topNames(paths: Iterable<string>): string[] {
  return [...new Set([...paths].map((path) => path.split('/')[0]!))].sort();
}
