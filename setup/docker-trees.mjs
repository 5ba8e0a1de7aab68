// `node setup/docker-trees.mjs` prints as JSON the directories from which specs/support/docker runs Docker and Podman.
// It installs them on first use into node_modules/.cache/docker, from Debian 13's packages and from npm, so that the
// specs need no image registry.
// - `engines`: a root file system with both engines.
// - `base`: a minimal root file system, for the stand-in of the Dockerfile's base image.
// - `offline`: files to add to `base`, with which the Dockerfile's apt-get and npm need no network.
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { prepareApt } from './newer-programs.mjs';

const ROOT = join(import.meta.dirname, '..');
const CACHE = join(ROOT, 'node_modules/.cache/docker');
const SUITE = 'trixie';
const TIMEOUT_MS = 900_000;
const ENGINES =
  `aardvark-dns ca-certificates catatonit curl dnsmasq-base docker-buildx docker-cli docker-registry docker.io
  iproute2 mount netavark nftables podman procps`.split(/\s+/);
const NGINX = ['base-files', 'media-types', 'netbase', 'nginx'];
const BASE = ['libatomic1', 'mount'];

const sha256 = (data) => createHash('sha256').update(data).digest('hex');
export const run = (program, args, cwd) =>
  execFileSync(program, args, { cwd, encoding: 'utf8', stdio: 'pipe', timeout: TIMEOUT_MS });

/** Calls `fill` once for each value of `inputs`. The directory appears atomically, even with concurrent callers. */
export function cached(name, inputs, fill) {
  mkdirSync(CACHE, { recursive: true });
  const target = join(realpathSync(CACHE), `${name}-${sha256(JSON.stringify([SUITE, inputs])).slice(0, 8)}`);
  if (existsSync(target)) return target;
  const work = mkdtempSync(`${target}.`);
  try {
    chmodSync(work, 0o755);
    const aptOptions = prepareApt(work, SUITE);
    if (!aptOptions) throw new Error('no source in /etc/apt names this Debian');
    fill({ tree: join(work, 'tree'), work, aptOptions });
    if (!existsSync(target)) renameSync(join(work, 'tree'), target);
    return target;
  } finally {
    run('rm', ['-rf', '--one-file-system', work]);
  }
}

function debian(name, packages) {
  return cached(name, packages, ({ tree, work }) => {
    const options = ['--mode=root', '--variant=apt', '--dpkgopt=force-unsafe-io', `--include=${packages}`];
    run('unshare', ['--mount', 'mmdebstrap', ...options, SUITE, tree, join(work, 'own.sources')]);
  });
}

function write(file, text) {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
}

export function addAptRepository({ tree, aptOptions }, base, packages) {
  const folder = join(tree, 'srv/apt');
  mkdirSync(join(folder, 'partial'), { recursive: true });
  const own = [`Dir::State::Status=${base}/var/lib/dpkg/status`, `Dir::Cache::Archives=${folder}`];
  const options = [...aptOptions, ...own.flatMap((setting) => ['-o', setting])];
  run('apt-get', ['update', ...options]);
  run('apt-get', ['install', '--download-only', '--yes', '--no-install-recommends', ...options, ...packages]);
  const entries = readdirSync(folder)
    .filter((name) => name.endsWith('.deb'))
    .map((name) => {
      const bytes = readFileSync(join(folder, name));
      const fields = run('dpkg-deb', ['--field', name], folder);
      return `${fields}Filename: ./${name}\nSize: ${bytes.length}\nSHA256: ${sha256(bytes)}\n`;
    });
  write(join(folder, 'Packages'), entries.join('\n'));
  write(join(tree, 'etc/apt/sources.list'), 'deb [trusted=yes] file:/srv/apt ./\n');
}

function addNpmCache({ tree, work }, manifest) {
  write(join(work, 'package.json'), JSON.stringify(manifest));
  const options = ['--ignore-scripts', '--no-audit', '--no-fund', '--prefix', work];
  run('npm', ['install', ...options, '--cache', join(tree, 'srv/npm')], work);
  const registry = run('npm', ['config', 'get', 'registry'], work);
  write(join(tree, 'root/.npmrc'), `offline=true\ncache=/srv/npm\nregistry=${registry}`);
}

function offlineFiles(base) {
  const [, listed] = /--no-install-recommends([^&]*)/.exec(readFileSync(join(ROOT, 'Dockerfile'), 'utf8'));
  const packages = listed.match(/[\w.+-]+/g);
  const { dependencies, peerDependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  const manifest = { dependencies, peerDependencies };
  return cached('offline', [BASE, packages, manifest], (draft) => {
    addAptRepository(draft, base, packages);
    addNpmCache(draft, manifest);
  });
}

/** An apt repository from which the demo can build nginx. Its base is empty, so it has every library. */
export const nginxTree = () =>
  cached('nginx', NGINX, (draft) => {
    write(join(draft.work, 'var/lib/dpkg/status'), '');
    addAptRepository(draft, draft.work, NGINX);
  });

export const enginesTree = () => debian('engines', ENGINES);

if (realpathSync(process.argv[1]) === import.meta.filename) {
  const base = debian('base', BASE);
  process.stdout.write(JSON.stringify({ base, offline: offlineFiles(base), engines: enginesTree() }));
}
