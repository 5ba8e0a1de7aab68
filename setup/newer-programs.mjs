// Downloads programs that the system specs need in newer versions than Debian 12 has: kubectl, containerd, and
// nats-server, whose Debian 12 version can leave a bucket's replicas diverged after a partition. They are copied into
// node_modules/.cache, so nothing is installed.
//
// kubectl comes from conda-forge, which keeps every version, and nats-server 2.10 and the benchmarks' etcd from Debian
// 13. Neither has containerd 2 or a later nats-server, so those come from Debian 14, whose versions can change until its
// release. apt uses the server and keys of the machine's own sources, with temporary lists and caches.
import { randomUUID } from 'node:crypto';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { sourcesOf } from './apt-sources.mjs';
import { APT_OPTIONS, aptCause } from './decide.mjs';
import { step } from './progress.mjs';
import { run, SetupProblem } from './run.mjs';

const TIMEOUT_MS = 90_000;
const APT = '/etc/apt';

/**
 * `tested` lists the minor versions with which the specs have passed. `setting` is the environment variable that selects
 * the user's own binary, of any version.
 */
const NATS_SERVER = {
  name: 'nats-server',
  path: 'usr/sbin/nats-server',
  ask: ['--version'],
  tested: ['2.15'],
  setting: 'NATS_SERVER',
};
const CONTAINERD = {
  name: 'containerd',
  path: 'usr/bin/containerd',
  companions: ['containerd-shim-runc-v2', 'ctr'],
  ask: ['--version'],
  tested: ['2.1'],
  setting: 'CONTAINERD_2',
};
const ETCD = {
  name: 'etcd',
  package: 'etcd-server',
  path: 'usr/bin/etcd',
  ask: ['--version'],
  tested: ['3.5'],
  setting: 'ETCD',
};
const KUBECTL = { name: 'kubectl', ask: ['version', '--client'], tested: ['1.34'], setting: 'KUBECTL' };

/** Ensures that tested versions are in `node_modules/.cache`. Resolves to an error message, or to undefined. */
export async function ensureNewerPrograms(root) {
  const cache = join(root, 'node_modules/.cache');
  const problems = await Promise.all([
    ensure([NATS_SERVER, CONTAINERD], 'forky', cache),
    ensureKubectl(cache),
  ]);
  return problems.filter(Boolean).join('; ') || undefined;
}

/** The variables with which every node starts containerd 2 and its ctr. The cache has other programs too, so it is not on PATH. */
export function containerd2Variables(root) {
  const program = resolve(root, process.env.CONTAINERD_2 || 'node_modules/.cache/containerd');
  if (process.env.CONTAINERD_2 && !existsSync(program)) throw new SetupProblem(`${program} does not exist`);
  const folder = join(root, 'node_modules/.cache/containerd-path');
  mkdirSync(folder, { recursive: true });
  for (const name of [CONTAINERD.name, ...CONTAINERD.companions]) {
    // Another run may be using the link, so it is replaced atomically.
    const draft = join(folder, `draft-${randomUUID()}`);
    symlinkSync(name === CONTAINERD.name ? program : join(program, '..', name), draft);
    renameSync(draft, join(folder, name));
  }
  return { PATH: `${folder}:${process.env.PATH}`, TROUPE_SPEC_CONTAINERD: '2' };
}

/** Resolves to `NAME VERSION` for each program that `ensureNewerPrograms` or its variable provides. */
export function newerVersions(root) {
  return Promise.all(
    [NATS_SERVER, CONTAINERD, KUBECTL].map(async (program) => {
      const path = process.env[program.setting] || join(root, 'node_modules/.cache', program.name);
      return `${program.name} ${(await versionOf(path, program)).version ?? '(missing)'}`;
    }),
  );
}

async function ensureKubectl(cache) {
  if (!(await isMissing(KUBECTL, cache))) return undefined;
  const conda = join(import.meta.dirname, 'conda.mjs');
  const { code, output } = await run(process.execPath, [conda, 'kubectl'], { quiet: true });
  if (code !== 0) return output.trim();
  // Node.js may print warnings before the path.
  const path = output.split('\n').at(-1);
  const problem = await versionProblem(path, KUBECTL);
  if (problem === undefined) copyToCache(path, cache, KUBECTL);
  return problem;
}

/** Resolves to the `path` of NATS_SERVER or else of Debian 13's nats-server, and to `why` it is missing, if it is. */
export function ensureStableServer(root) {
  return ensureStable(root, { ...NATS_SERVER, tested: ['2.10'] });
}

/** The same for ETCD. */
export function ensureEtcd(root) {
  return ensureStable(root, ETCD);
}

async function ensureStable(root, program) {
  const cache = join(root, 'node_modules/.cache/trixie');
  const why = await ensure([program], 'trixie', cache);
  return { path: process.env[program.setting] || join(cache, program.name), why };
}

async function ensure(programs, suite, cache) {
  const missing = [];
  for (const program of programs) if (await isMissing(program, cache)) missing.push(program);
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
function copyToCache(fetched, cache, { name, companions = [] }) {
  for (const companion of companions) copyToCache(join(fetched, '..', companion), cache, { name: companion });
  mkdirSync(cache, { recursive: true });
  const draft = join(cache, `${name}.${randomUUID()}`);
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
  const names = programs.map((program) => program.package ?? program.name);
  const download = await run('apt-get', ['download', ...options, ...names], runOptions);
  const archives = readdirSync(directory).filter((name) => name.endsWith('.deb'));
  if (download.code !== 0 || archives.length < programs.length)
    return aptCause({ update: update.output, install: download.output });
  for (const archive of archives) await run('dpkg', ['-x', archive, '.'], runOptions);
  for (const program of programs) {
    const problem = await versionProblem(join(directory, program.path), program);
    if (problem !== undefined) return problem;
  }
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

async function isMissing(program, cache) {
  if (process.env[program.setting]) return false;
  if (program.companions?.some((name) => !existsSync(join(cache, name)))) return true;
  return (await versionProblem(join(cache, program.name), program)) !== undefined;
}

async function versionProblem(path, program) {
  const { name, tested } = program;
  const { version, output } = await versionOf(path, program);
  if (version === undefined) return `${name} does not run here: ${output.trim()}`;
  if (tested.some((minor) => version.startsWith(`${minor}.`))) return undefined;
  return `${name} ${version} is unknown: setup/newer-programs.mjs lists ${tested.join(' and ')} as tested`;
}

async function versionOf(path, { ask }) {
  const { code, output } = await run(path, ask, { quiet: true, boundMs: TIMEOUT_MS });
  return { version: code === 0 ? /[v ](\d+\.\d+\.\d+)/.exec(output)?.[1] : undefined, output };
}
