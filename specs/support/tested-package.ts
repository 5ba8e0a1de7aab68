// The Troupe that system specs run: the installed package under `npm run test:containers`, and otherwise this checkout.
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { constants, runInThisContext } from 'node:vm';

/** The directory with the tarball and the project that setup/gate-machine.mjs has installed it in. */
export const INSTALLATION = process.env.TROUPE_SPEC_INSTALLED;

/** The directory with the package's dependencies. */
export const MODULES = INSTALLATION ? join(INSTALLATION, 'project/node_modules') : resolve('node_modules');
export const PACKAGE = INSTALLATION ? join(MODULES, 'troupe') : resolve('.');

/** The exports of `troupe`. Node.js loads the installed ones itself, as it does for a user. */
export function testedLibrary(): Promise<typeof import('../../index.ts')> {
  if (!INSTALLATION) return import('../../index.ts');
  const url = pathToFileURL(join(PACKAGE, 'dist/lib/index.js'));
  return runInThisContext(`import(${JSON.stringify(url)})`, {
    importModuleDynamically: constants.USE_MAIN_CONTEXT_DEFAULT_LOADER,
  });
}
