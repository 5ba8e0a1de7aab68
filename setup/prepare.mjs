// npm's `prepare` script: builds dist for `npm ci`, `npm pack` and an installation from git.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { ensureBuilt, TOOLS } from './build.mjs';
import { repairGlobalInstall } from './global-install.mjs';
import { print } from './progress.mjs';

const root = join(import.meta.dirname, '..');

await repairGlobalInstall(root);
if (!existsSync(join(root, TOOLS.tsc))) {
  print('cannot build Troupe without its development dependencies: in a clone, run "npm ci --include=dev"');
  process.exitCode = 1;
} else if (!(await ensureBuilt(root))) process.exitCode = 1;
