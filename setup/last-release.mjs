// `node setup/last-release.mjs` prints the path of a built checkout of the last release. It builds the release from this
// repository's history, with the release's own lock file, and keeps it in node_modules/.cache.
// TROUPE_LAST_RELEASE names a built checkout to use instead.
import { cpSync, existsSync, mkdirSync, mkdtempSync, realpathSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { TOOLS } from './build.mjs';
import { ensureModules } from './npm.mjs';
import { print, step } from './progress.mjs';
import { passSignals, run, SetupProblem, Stopped } from './run.mjs';

/** It has a commit ID, because a clone may have no tags. */
const LAST_RELEASE = { version: '0.12.0', commit: '5d505e0e64fbd1f4c0a89482630c2b461ae7a267' };

const BUILT_FILES = ['dist/bin/main.js', 'dist/lib/index.js', 'node_modules'];

/** Resolves to the path of the built release. Callers must not change it. */
export async function builtRelease(root) {
  if (process.env.TROUPE_LAST_RELEASE) return builtCheckout(resolve(process.env.TROUPE_LAST_RELEASE));
  const cached = join(root, 'node_modules/.cache', `troupe-${LAST_RELEASE.commit.slice(0, 8)}`);
  if (existsSync(cached)) return cached;
  await checkHistory(root, LAST_RELEASE);
  // Not in the cache: the compiler and the bundler treat sources under a node_modules directory as dependencies.
  const temporary = mkdtempSync(join(tmpdir(), 'troupe-release-'));
  try {
    publish(await build(root, LAST_RELEASE, temporary), cached);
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
  throw new SetupProblem(
    `cannot build Troupe ${version} from commit ${commit.slice(0, 8)}: ${cause}, or set TROUPE_LAST_RELEASE to a built checkout`,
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
    if (process.argv.length > 2)
      throw new SetupProblem('it builds only the last release, and takes no argument');
    process.stdout.write(`${await builtRelease(join(import.meta.dirname, '..'))}\n`);
  } catch (error) {
    if (!(error instanceof SetupProblem || error instanceof Stopped)) throw error;
    print(error.message);
    process.exitCode = 1;
  }
}
