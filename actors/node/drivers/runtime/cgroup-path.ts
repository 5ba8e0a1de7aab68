// The path of a control group below the root of its tree: never the root itself, and never above it. Pure.
import path from 'node:path';

export function groupPath(group: string): string {
  const inside = path.posix.normalize(`/${group}`);
  if (inside === '/') throw new Error('the root control group cannot be removed');
  return inside;
}
