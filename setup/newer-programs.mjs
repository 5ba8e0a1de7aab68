// Downloads programs that the system specs need in newer versions than Debian 12 has: kubectl, containerd, and
// nats-server, whose Debian 12 version can leave a bucket's replicas diverged after a partition. They come from Debian
// unstable, with the server and keys of the machine's own apt sources. apt uses temporary lists and caches, and the
// programs are unpacked into node_modules/.cache, so nothing is installed. nats-server 2.10 comes from Debian 13 in
// the same way.
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { sourcesOf } from './apt-sources.mjs';
import { APT_OPTIONS, aptCause } from './decide.mjs';
import { step } from './progress.mjs';
import { run } from './run.mjs';

const TIMEOUT_MS = 90_000;
const APT = '/etc/apt';

/** `name` is also the package name. `setting` is the environment variable that selects the user's own binary. */
const PROGRAMS = [
  {
    name: 'nats-server',
    path: 'usr/sbin/nats-server',
    ask: ['--version'],
    least: [2, 11],
    setting: 'NATS_SERVER',
  },
  {
    name: 'kubectl',
    path: 'usr/bin/kubectl',
    ask: ['version', '--client'],
    least: [1, 30],
    setting: 'KUBECTL',
  },
  {
    name: 'containerd',
    path: 'usr/bin/containerd',
    companion: 'containerd-shim-runc-v2',
    ask: ['--version'],
    least: [2, 0],
    setting: 'CONTAINERD_2',
  },
];

/**
 * Ensures that recent enough programs are in `node_modules/.cache`. Resolves to an error message, or to undefined. A
 * program is skipped if its variable, such as NATS_SERVER or KUBECTL, is set.
 */
export function ensureNewerPrograms(root) {
  return ensure(PROGRAMS, 'sid', join(root, 'node_modules/.cache'));
}

/** Resolves to the `path` of NATS_SERVER or else of Debian 13's nats-server, and to `why` it is missing, if it is. */
export async function ensureStableServer(root) {
  const cache = join(root, 'node_modules/.cache/trixie');
  const server = { ...PROGRAMS.find(({ name }) => name === 'nats-server'), least: [2, 10] };
  const why = await ensure([server], 'trixie', cache);
  return { path: process.env.NATS_SERVER || join(cache, server.name), why };
}

async function ensure(programs, suite, cache) {
  const missing = [];
  for (const program of programs.filter(({ setting }) => !process.env[setting]))
    if (!(await isNewer(join(cache, program.name), program))) missing.push(program);
  if (missing.length === 0) return undefined;
  const names = missing.map(({ name }) => name).join(' and ');
  const done = step(`fetching ${names} from Debian ${suite}`);
  const directory = mkdtempSync(join(tmpdir(), 'troupe-apt-'));
  try {
    // apt reads its downloads as an unprivileged user.
    chmodSync(directory, 0o755);
    const problem = await fetchInto(directory, missing, suite);
    if (problem === undefined)
      for (const program of missing) copyToCache(join(directory, program.path), cache, program);
    done(problem === undefined ? 'done' : 'failed');
    if (problem === undefined) return undefined;
    const settings = missing.map(({ setting }) => setting).join(' and ');
    return `no newer ${names} (${problem}); name your own in ${settings}`;
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Copies a program into the cache atomically, even with concurrent runs and across file systems. */
function copyToCache(fetched, cache, { name, companion }) {
  if (companion) copyToCache(join(fetched, '..', companion), cache, { name: companion });
  mkdirSync(cache, { recursive: true });
  const draft = join(cache, `${name}.${process.pid}`);
  writeFileSync(draft, readFileSync(fetched), { mode: 0o755 });
  renameSync(draft, join(cache, name));
}

/** Writes `own.sources` for a suite into `directory`. Returns apt's options for it, or undefined without a source. */
export function prepareApt(directory, suite) {
  const sources = sourcesOf({ files: sourceFiles(), codename: codename(), suite });
  if (sources === '') return undefined;
  writeFileSync(join(directory, 'own.sources'), sources);
  for (const folder of ['lists/partial', 'cache/archives/partial'])
    mkdirSync(join(directory, folder), { recursive: true });
  return [...APT_OPTIONS, ...isolationOptions(directory)];
}

/** Downloads and unpacks the programs in `directory`. Resolves to an error message, or to undefined. */
async function fetchInto(directory, programs, suite) {
  const options = prepareApt(directory, suite);
  if (!options) return `no source in ${APT} names this Debian`;
  const runOptions = { quiet: true, cwd: directory, boundMs: TIMEOUT_MS, env: { LC_ALL: 'C' } };
  const update = await run('apt-get', ['update', ...options], runOptions);
  const names = programs.map(({ name }) => name);
  const download = await run('apt-get', ['download', ...options, ...names], runOptions);
  const archives = readdirSync(directory).filter((name) => name.endsWith('.deb'));
  if (download.code !== 0 || archives.length < programs.length)
    return aptCause({ update: update.output, install: download.output });
  for (const archive of archives) await run('dpkg', ['-x', archive, '.'], runOptions);
  for (const program of programs)
    if (!(await isNewer(join(directory, program.path), program)))
      return `${program.name} of ${suite} does not run here or is older`;
  return undefined;
}

/** Returns the options that isolate this apt run from the machine's own apt state. */
function isolationOptions(directory) {
  const settings = {
    'Dir::Etc::SourceList': join(directory, 'own.sources'),
    'Dir::Etc::SourceParts': '/dev/null',
    'Dir::Etc::Preferences': '/dev/null',
    'Dir::Etc::PreferencesParts': '/dev/null',
    'Dir::State::Lists': join(directory, 'lists'),
    'Dir::State::Status': '/dev/null',
    'Dir::Cache': join(directory, 'cache'),
    'APT::Default-Release': '',
    'Acquire::Languages': 'none',
  };
  return Object.entries(settings).flatMap(([name, value]) => ['-o', `${name}=${value}`]);
}

function sourceFiles() {
  const parts = join(APT, 'sources.list.d');
  const names = existsSync(parts) ? readdirSync(parts).map((name) => join(parts, name)) : [];
  return [join(APT, 'sources.list'), ...names.sort()]
    .filter((name) => /\.(list|sources)$/.test(name) && existsSync(name))
    .map((name) => ({ name, text: readFileSync(name, 'utf8') }));
}

function codename() {
  const file = '/etc/os-release';
  const text = existsSync(file) ? readFileSync(file, 'utf8') : '';
  return (/^VERSION_CODENAME="?([\w-]+)/m.exec(text) || [])[1];
}

async function isNewer(path, { ask, least }) {
  if (!existsSync(path)) return false;
  const { output } = await run(path, ask, { quiet: true, boundMs: 10_000 });
  const [, major, minor] = (/[v ](\d+)\.(\d+)\./.exec(output) || []).map(Number);
  return major > least[0] || (major === least[0] && minor >= least[1]);
}
