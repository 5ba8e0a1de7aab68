// Locates the package's data files, such as protocol definitions, tables and examples. The code runs from source,
// compiled or bundled, each at a different directory depth.
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { TroupeError } from '../../schemas/errors.ts';

const REMEDY =
  'If your program is bundled, keep "troupe" out of the bundle (esbuild: --packages=external) and deploy ' +
  'node_modules beside it. Otherwise, install or build Troupe again.';

/**
 * Returns the absolute path of a data file, given its path in the source tree.
 * @throws SETUP if the file is missing
 */
export function packageFile(path: string): string {
  // dist/bin has a package.json of its own, which only sets the format of its files.
  const start = import.meta.dirname.replace(/(?<=[\\/]dist)[\\/]bin$/, '');
  for (let at = start; ; at = dirname(at)) {
    const file = join(at, path);
    if (existsSync(file)) return file;
    if (at === dirname(at)) throw new TroupeError('SETUP', `${path} is missing from this package. ${REMEDY}`);
  }
}
