// Normalizes a cgroup path so that it lies strictly below the root of the hierarchy. Pure.
import path from 'node:path';

export function normalizeCgroupPath(group: string): string {
  const inside = path.posix.normalize(`/${group}`);
  if (inside === '/') throw new Error('the root control group cannot be removed');
  return inside;
}
