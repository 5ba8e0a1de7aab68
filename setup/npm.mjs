// Installs the npm packages of the lock file if node_modules is missing or out of date. A stamp file in node_modules
// holds the digest of the installed lock file, so a second run takes a few milliseconds.
import { createHash } from 'node:crypto';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { demoManifest, modulesFresh, npmOutput } from './decide.mjs';
import { print, step } from './progress.mjs';
import { run, SetupProblem } from './run.mjs';

/** Ensures that node_modules matches package-lock.json. */
export async function ensureModules(root) {
  const lockText = readFileSync(join(root, 'package-lock.json'), 'utf8');
  const lockDigest = digestOf(lockText);
  const stampFile = join(root, 'node_modules', '.troupe-lock');
  const stamp = readIfExists(stampFile);
  const hiddenText = readIfExists(join(root, 'node_modules', '.package-lock.json'));
  if (!modulesFresh({ lockText, lockDigest, stamp, hiddenText })) await install(root);
  if (stamp !== lockDigest) writeFileSync(stampFile, lockDigest);
}

/**
 * In a fresh clone, installs only the demo's packages, in their locked versions. npm's hidden lock file then lists only
 * those, so `ensureModules` later installs all.
 */
export async function ensureDemoModules(root) {
  const modules = join(root, 'node_modules');
  const stampFile = join(modules, '.troupe-lock');
  const stamp = `demo ${digestOf(readFileSync(join(root, 'package-lock.json'), 'utf8'))}`;
  if (readIfExists(stampFile) === stamp) return;
  if (existsSync(modules)) return ensureModules(root);
  // npm cannot install a part of a project, so it installs a smaller project that has the same lock file.
  const project = join(modules, '.demo');
  mkdirSync(project, { recursive: true });
  const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  writeFileSync(join(project, 'package.json'), JSON.stringify(demoManifest(manifest)));
  for (const name of ['package-lock.json', '.npmrc'])
    if (existsSync(join(root, name))) copyFileSync(join(root, name), join(project, name));
  await install(project, "the demo's npm packages");
  const installed = join(project, 'node_modules');
  for (const name of readdirSync(installed)) renameSync(join(installed, name), join(modules, name));
  rmSync(project, { recursive: true });
  writeFileSync(stampFile, stamp);
}

function digestOf(text) {
  return createHash('sha256').update(text).digest('hex');
}

async function install(root, what = 'npm packages from the lock file') {
  const done = step(`installing ${what}`);
  // Under `npm run` this is the npm that is running; otherwise the one in PATH.
  const runningNpm = process.env.npm_execpath;
  const [program, before] = runningNpm?.endsWith('.js') ? [process.execPath, [runningNpm]] : ['npm', []];
  // Skips `prepare`: the caller compiles if it needs to, and reports compiler errors as such.
  const args = [...before, 'ci', '--ignore-scripts', '--include=dev', '--no-audit', '--no-fund'];
  const { code, output } = await run(program, args, { cwd: root, quiet: true });
  if (code === 0) return done();
  done('failed');
  print(npmOutput(output));
  throw new SetupProblem(
    `npm ci failed (exit code ${code}), see above; check that the npm registry can be reached`,
  );
}

function readIfExists(path) {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return undefined;
  }
}
