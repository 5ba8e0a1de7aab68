// Makes `npm install --global` work from a git URL (https://github.com/npm/cli/issues/8440).
//
// To prepare a git package, npm runs `npm install` in a temporary clone. That command inherits `--global`, so it does
// not install the clone's dependencies. Instead it replaces the global directory of the package, with the dependencies
// that were already unpacked there, by a link to the clone, which is deleted afterwards.
import { cpSync, existsSync, mkdirSync, readFileSync, realpathSync, unlinkSync } from 'node:fs';
import { join } from 'node:path';
import { ensureModules } from './npm.mjs';

/** If npm has linked this temporary clone globally, installs its dependencies and puts a directory in the link's place. */
export async function repairGlobalInstall(root) {
  // npm sets this variable only while it prepares a git package, so a link from `npm link` is left alone.
  const { _PACOTE_NO_PREPARE_: isFromGit, npm_config_global_prefix: prefix } = process.env;
  if (!isFromGit || !prefix) return;
  const { name, packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8'));
  const target = join(prefix, process.platform === 'win32' ? '' : 'lib', 'node_modules', name);
  if (!existsSync(target) || realpathSync(target) !== realpathSync(root)) return;
  unlinkSync(target);
  mkdirSync(target, { recursive: true });
  delete process.env.npm_config_global;
  delete process.env.npm_config_location;
  await ensureModules(root);
  const peers = Object.keys(packages[''].peerDependencies ?? {}).map((peer) => `node_modules/${peer}`);
  for (const [path, { dev }] of Object.entries(packages)) {
    if (path && (!dev || peers.includes(path)) && existsSync(join(root, path)))
      cpSync(join(root, path), join(target, path), { recursive: true });
  }
}
