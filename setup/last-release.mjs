// `node setup/last-release.mjs [VERSION]` prints the path of a built checkout of the last release, or of VERSION. It builds
// the release from this repository's history, with the release's own lock file, and keeps it in node_modules/.cache.
// TROUPE_LAST_RELEASE names a built checkout to use for the last release instead.
import { cpSync, existsSync, mkdirSync, mkdtempSync, realpathSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { TOOLS } from './build.mjs';
import { ensureModules } from './npm.mjs';
import { print, step } from './progress.mjs';
import { passSignals, run, SetupProblem, Stopped } from './run.mjs';

/** The newest first. Each has a commit ID, because a clone may have no tags. */
export const RELEASES = [
  { version: '0.11.0', commit: 'eecdbb5b65a7f5e1d02f5b3c16dc3b87ee62b397' },
  { version: '0.10.0', commit: 'b32ea27997b515e3f483fb0fa3dabba026a343e5' },
  { version: '0.9.0', commit: '41edf5308cce47ed499c68eac008bbcc7ea168dd' },
  { version: '0.8.0', commit: 'e2c2dd8a1650301797fe4788d9bd3b6188459265' },
  { version: '0.7.0', commit: 'b73e366ae2b93fcac7215a98cdde740358f7fb0f' },
  { version: '0.6.0', commit: 'cee6f2b84622635834b6245dac09e1da13b9c43c' },
  { version: '0.5.0', commit: 'a76708ed625db7ac1991ded7e5caa35e15d387bc' },
  { version: '0.4.0', commit: '024090aca07b7e1ba3d89d2452af2e5dce976cf1' },
];

const BUILT_FILES = ['dist/bin/main.js', 'dist/lib/index.js', 'node_modules'];

/** Resolves to the path of the built release. Callers must not change it. */
export async function builtRelease(root, version = RELEASES[0].version) {
  const release = RELEASES.find((one) => one.version === version);
  if (!release)
    throw new SetupProblem(
      `unknown release ${version}; use ${RELEASES.map((one) => one.version).join(' or ')}`,
    );
  if (release === RELEASES[0] && process.env.TROUPE_LAST_RELEASE)
    return builtCheckout(resolve(process.env.TROUPE_LAST_RELEASE));
  const cached = join(root, 'node_modules/.cache', `troupe-${release.commit.slice(0, 8)}`);
  if (existsSync(cached)) return cached;
  await checkHistory(root, release);
  // Not in the cache: the compiler and the bundler treat sources under a node_modules directory as dependencies.
  const temporary = mkdtempSync(join(tmpdir(), 'troupe-release-'));
  try {
    publish(await build(root, release, temporary), cached);
  } finally {
    rmSync(temporary, { recursive: true, force: true });
  }
  return cached;
}

function builtCheckout(path) {
  const missing = BUILT_FILES.find((file) => !existsSync(join(path, file)));
  if (missing === undefined) return path;
  throw new SetupProblem(`TROUPE_LAST_RELEASE must name a built checkout, but ${path} has no ${missing}`);
}

async function checkHistory(root, { version, commit }) {
  const git = (...args) => run('git', args, { cwd: root, quiet: true });
  if ((await git('cat-file', '-e', `${commit}^{commit}`)).code === 0) return;
  const { code, output } = await git('rev-parse', '--is-shallow-repository');
  const absent = output.includes('true')
    ? 'this clone is shallow; run "git fetch --unshallow"'
    : 'this repository does not have that commit; fetch it';
  const cause = code === 0 ? absent : `${output.trim()}; use git and a clone with the whole history`;
  const other = version === RELEASES[0].version ? ', or set TROUPE_LAST_RELEASE to a built checkout' : '';
  throw new SetupProblem(
    `cannot build Troupe ${version} from commit ${commit.slice(0, 8)}: ${cause}${other}`,
  );
}

async function build(root, { version, commit }, temporary) {
  const [archive, checkout] = [join(temporary, 'sources.tar'), join(temporary, 'troupe')];
  const done = step(`building Troupe ${version}`, { ticking: false });
  mkdirSync(checkout);
  await succeed(version, root, 'git', ['archive', `--output=${archive}`, commit]);
  await succeed(version, checkout, 'tar', ['-xf', archive]);
  await ensureModules(checkout);
  // Its types were checked when it was released.
  await succeed(version, checkout, process.execPath, [TOOLS.tsc, '-p', 'tsconfig.build.json', '--noCheck']);
  await succeed(version, checkout, process.execPath, ['setup/assets.mjs']);
  done();
  return checkout;
}

async function succeed(version, cwd, program, args) {
  const { code, output } = await run(program, args, { cwd, quiet: true });
  if (code !== 0)
    throw new SetupProblem(`cannot build Troupe ${version}: ${program} ${args.join(' ')}:\n${output.trim()}`);
}

/** A rename is atomic, so `cached` is complete if it exists. Of concurrent builds, the first to finish is kept. */
function publish(checkout, cached) {
  mkdirSync(dirname(cached), { recursive: true });
  try {
    renameSync(checkout, cached);
  } catch (error) {
    if (existsSync(cached)) return;
    if (error.code !== 'EXDEV') throw error;
    const copy = mkdtempSync(`${cached}-`);
    try {
      cpSync(checkout, join(copy, 'troupe'), { recursive: true, verbatimSymlinks: true });
      publish(join(copy, 'troupe'), cached);
    } finally {
      rmSync(copy, { recursive: true, force: true });
    }
  }
}

if (process.argv[1] && realpathSync(process.argv[1]) === import.meta.filename) {
  passSignals();
  try {
    process.stdout.write(`${await builtRelease(join(import.meta.dirname, '..'), process.argv[2])}\n`);
  } catch (error) {
    if (!(error instanceof SetupProblem || error instanceof Stopped)) throw error;
    print(error.message);
    process.exitCode = 1;
  }
}
