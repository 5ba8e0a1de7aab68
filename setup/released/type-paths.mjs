// Checks `troupe/internal-types/*`. The declarations of a package that was compiled against a release can import any of
// that release's paths.
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { filesUnder } from '../tree.mjs';

export const TYPE_PATHS = 'troupe/internal-types/*';

/** The texts before and after the `*` in the files' paths. Empty if the package has no such export. */
function patternOf(installed) {
  const { exports } = JSON.parse(readFileSync(join(installed, 'package.json'), 'utf8'));
  return exports['./internal-types/*']?.types.slice('./'.length).split('*') ?? [];
}

/** Takes the projects with the release and with today's package. */
export function compareTypePaths(projects) {
  const [former, current] = projects.map((project) => join(project, 'node_modules/troupe'));
  const [folder, suffix] = patternOf(former);
  const paths = filesUnder(former, folder.replace(/\/$/, ''))
    .filter((file) => file.endsWith(suffix))
    .map((file) => file.slice(folder.length, -suffix.length));
  if (paths.length === 0) return [{ name: TYPE_PATHS, difference: `the release has no types in ${folder}` }];
  const pattern = patternOf(current);
  const gone = paths.filter((path) => pattern.length === 0 || !existsSync(join(current, pattern.join(path))));
  const difference = gone.map((path) => `${TYPE_PATHS.replace('*', path)} does not resolve`).join('\n');
  return [{ name: TYPE_PATHS, difference: difference || undefined }];
}
