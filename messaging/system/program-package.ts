// Finds the package of the program that this process runs.
import { readFileSync } from 'node:fs';
import { dirname, isAbsolute, join, sep } from 'node:path';
import { orElse } from '../../schemas/errors.ts';

/**
 * The name in the nearest package.json that has one, from the program's script upwards. If a dependency runs the
 * program, as `next` does, or if there is no script, the search starts in the working directory.
 */
export function programPackage(script = process.argv[1] ?? ''): string | undefined {
  const isOwn = isAbsolute(script) && !script.split(sep).includes('node_modules');
  return nearestName(isOwn ? script : process.cwd());
}

function nearestName(path: string): string | undefined {
  const name = orElse(undefined, () => JSON.parse(readFileSync(join(path, 'package.json'), 'utf8')).name);
  if (name && typeof name === 'string') return name;
  return path === dirname(path) ? undefined : nearestName(dirname(path));
}
