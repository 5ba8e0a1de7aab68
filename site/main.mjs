// `npm run docs`: installs the generator, compiles the declarations, and builds the site into site/dist.
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { ensureBuilt } from '../setup/build.mjs';
import { ensureModules } from '../setup/npm.mjs';
import { print } from '../setup/progress.mjs';
import { SetupProblem } from '../setup/run.mjs';

const root = join(import.meta.dirname, '..');
const output = join(import.meta.dirname, 'dist');

try {
  if (process.argv.length > 2) throw new SetupProblem('npm run docs takes no arguments');
  await ensureModules(root);
  await ensureModules(import.meta.dirname);
  if (!(await ensureBuilt(root))) throw new SetupProblem('the sources do not compile, see above');
  // These modules import the packages that were installed above.
  const { apiPages } = await import('./api.mjs');
  const { buildSite } = await import('./build.mjs');
  await buildSite(root, output, await apiPages(root));
  print(`Open ${pathToFileURL(join(output, 'index.html'))}`);
} catch (error) {
  print(error instanceof SetupProblem ? error.message : error.stack);
  process.exitCode = 1;
}
