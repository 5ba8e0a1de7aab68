// Runs jest as `npm run test:containers` needs it: with the installed package, in the namespaces of gate-machine.sh.
// These reach no other computer, so everything is downloaded first.
import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { step } from './progress.mjs';
import { run, SetupProblem } from './run.mjs';

const INSTALL_TIMEOUT_MS = 600_000;
/** The programs of conda.mjs that the files of `test:containers` use. */
const CONDA_PROGRAMS = ['python-kubernetes'];

/** Like `run`. `options.cwd` is a built checkout. specs/support/tested-package.ts finds the installation. */
export async function runOnGateMachine(program, args, options) {
  const work = mkdtempSync(join(tmpdir(), 'troupe-gate-'));
  try {
    const done = step('installing the package and programs');
    const installed = await installPackage(options.cwd, work);
    const images = await cacheImages(options.cwd, work);
    mkdirSync(join(installed, 'node_modules/.cache'), { recursive: true });
    symlinkSync(images, join(installed, 'node_modules/.cache/troupe'));
    for (const name of CONDA_PROGRAMS) await installProgram(name);
    done();
    const env = { ...options.env, TROUPE_SPEC_INSTALLED: work };
    return await run('sh', [join(import.meta.dirname, 'gate-machine.sh'), program, ...args], {
      ...options,
      env,
    });
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}

/** Leaves the tarball and a project in `work`, as `installPackage()` of the specs does. */
export async function installPackage(root, work) {
  await npm(root, 'pack', '--ignore-scripts', '--pack-destination', work);
  const [tarball] = readdirSync(work);
  const project = join(work, 'project');
  mkdirSync(project);
  writeFileSync(join(project, 'package.json'), JSON.stringify({ private: true, type: 'module' }));
  await npm(
    project,
    'install',
    '--prefer-offline',
    '--no-audit',
    '--no-fund',
    '--engine-strict',
    join(work, tarball),
  );
  return join(project, 'node_modules/troupe');
}

async function installProgram(name) {
  const conda = join(import.meta.dirname, 'conda.mjs');
  const { code, output } = await run(process.execPath, [conda, name], { quiet: true });
  if (code !== 0) throw new SetupProblem(output.trim());
}

async function npm(cwd, ...args) {
  // Under `npm run`, this variable points at the checkout.
  const env = { npm_config_local_prefix: undefined };
  const options = { cwd, env, quiet: true, boundMs: INSTALL_TIMEOUT_MS };
  const { code, output } = await run('npm', [...args, '--loglevel=error'], options);
  if (code !== 0) throw new SetupProblem(`npm ${args[0]} failed: ${output.trim()}`);
}

/** The demo builds nginx from Debian's packages, unless the image is in its package's cache. Resolves to that cache. */
export async function cacheImages(root, work) {
  const { buildDebianImages, packageCache } = await import(join(root, 'dist/lab/registry/mirror.js'));
  await buildDebianImages(work, {});
  return packageCache();
}
