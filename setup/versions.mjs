// `node setup/versions.mjs` prints the version of each program that the setup has installed for the specs.
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { newerVersions } from './newer-programs.mjs';

const root = join(import.meta.dirname, '..');
const outputOf = (program, ...args) => spawnSync(program, args, { encoding: 'utf8' }).stdout?.trim();
const namesIn = (folder) => (existsSync(folder) ? readdirSync(folder) : []);

function debianVersions() {
  return ['debian.json', 'debian-specs.json']
    .flatMap((table) => JSON.parse(readFileSync(join(root, 'setup', table), 'utf8')).packages)
    .map(({ name }) => `${name} ${outputOf('dpkg-query', '-W', name)?.split('\t')[1] ?? '(no package)'}`);
}

/** A prefix is named after its package, whose record is `conda-meta/NAME-VERSION-BUILD.json`. */
function condaVersions() {
  const cache = join(root, 'node_modules/.cache/conda');
  return namesIn(cache).flatMap((prefix) =>
    namesIn(join(cache, prefix, 'conda-meta'))
      .filter((record) => record.startsWith(prefix))
      .map((record) => record.replace(/-([^-]+)-[^-]+$/, ' $1')),
  );
}

const cgroups = existsSync('/sys/fs/cgroup/cgroup.controllers') ? 'cgroup v2' : 'cgroup v1';
const groups = {
  machine: [outputOf('uname', '-sr'), cgroups, `Node.js ${process.versions.node}`],
  'newer programs': await newerVersions(root),
  'conda-forge': condaVersions(),
  Debian: debianVersions(),
};
for (const [name, versions] of Object.entries(groups))
  process.stdout.write(`${name}: ${versions.join(', ')}\n`);
