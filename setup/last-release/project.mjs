// A user's project that has one build of Troupe installed, and the programs of a release as its sources.
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { filesUnder } from '../tree.mjs';

const GLOB_PARTS = { '**/': '(.*/)?', '*': '[^/]*', '.': '\\.' };

/** Installs the package of the checkout `build`. `files` are written over the release's, by path. */
export function createProject(directory, { root, release, build, files }) {
  const installed = join(directory, 'node_modules/troupe');
  mkdirSync(installed, { recursive: true });
  install(build, installed);
  // The programs may import a package that the other build does not have.
  for (const checkout of [build, root, release])
    linkPackages(join(checkout, 'node_modules'), join(directory, 'node_modules'));
  for (const folder of ['docs', 'examples'])
    cpSync(join(release, folder), join(directory, folder), { recursive: true });
  symlinkSync(join(installed, 'dist'), join(directory, 'dist'));
  for (const [path, text] of [['package.json', '{ "type": "module" }'], ...files]) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), text);
  }
  return directory;
}

/** Copies the `files` of package.json. `npm pack` takes ten times as long, and may build the checkout again. */
function install(build, installed) {
  const { files } = JSON.parse(readFileSync(join(build, 'package.json'), 'utf8'));
  for (const glob of ['package.json', ...files]) {
    const pattern = new RegExp(`^${glob.replace(/\*\*\/|[*.]/g, (part) => GLOB_PARTS[part])}(/|$)`);
    for (const path of filesUnder(build, glob.replace(/\/[^/]*\*.*/, '')))
      if (pattern.test(path)) cpSync(join(build, path), join(installed, path));
  }
}

function linkPackages(from, to) {
  mkdirSync(to, { recursive: true });
  for (const name of readdirSync(from)) {
    if (name.startsWith('@')) linkPackages(join(from, name), join(to, name));
    else if (name !== '.cache' && !existsSync(join(to, name))) symlinkSync(join(from, name), join(to, name));
  }
}
