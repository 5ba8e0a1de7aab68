// Installs Troupe into a new project outside the checkout, as a user would. Dependencies come from npm's cache or registry.
import { execFile } from 'node:child_process';
import { cp, mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';

const ROOT = resolve(import.meta.dirname, '../..');
const NPM_FLAGS = ['--prefer-offline', '--no-audit', '--no-fund'];

/** The timeout for a test or hook that calls `installPackage`. */
export const INSTALL_TIMEOUT_MS = 600_000;

/**
 * - `checkout`: `npm pack` in this checkout, which reuses its build. The quickest.
 * - `clone`: `npm ci` and `npm pack` in a copy of the sources.
 * - `git`: `npm install git+file://…` from a copy of the sources.
 */
export type PackageSource = 'checkout' | 'clone' | 'git';

export interface InstalledPackage extends AsyncDisposable {
  /** The project: an ES module package that depends on `troupe`. */
  readonly directory: string;
  /** The tarball or git URL that was installed. */
  readonly source: string;
  /** The installed `troupe` command. */
  readonly bin: string;
  /** Runs a program in the project and resolves to its standard output. Rejects with all output if it fails. */
  run(program: string, ...args: string[]): Promise<string>;
  remove(): Promise<void>;
}

export async function installPackage(source: PackageSource = 'checkout'): Promise<InstalledPackage> {
  const work = await mkdtemp(join(tmpdir(), 'troupe-install-'));
  const remove = () => rm(work, { recursive: true, force: true });
  try {
    const directory = join(work, 'project');
    await mkdir(directory);
    await writeFile(join(directory, 'package.json'), JSON.stringify({ private: true, type: 'module' }));
    const spec = await packageSpec(source, work);
    await run(directory, 'npm', 'install', ...NPM_FLAGS, spec);
    return {
      directory,
      source: spec,
      bin: join(directory, 'node_modules/.bin/troupe'),
      run: (program, ...args) => run(directory, program, ...args),
      remove,
      [Symbol.asyncDispose]: remove,
    };
  } catch (error) {
    await remove();
    throw error;
  }
}

/** Returns the argument for `npm install`. */
async function packageSpec(source: PackageSource, work: string): Promise<string> {
  const tree = source === 'checkout' ? ROOT : await copySources(join(work, 'sources'));
  if (source === 'git') {
    const identity = ['-c', 'user.name=spec', '-c', 'user.email=spec@example.invalid'];
    await run(tree, 'git', 'init', '-q');
    await run(tree, 'git', 'add', '-A');
    await run(tree, 'git', ...identity, 'commit', '-q', '--no-gpg-sign', '-m', 'Add sources');
    return `git+${pathToFileURL(tree).href}`;
  }
  if (source === 'clone') await run(tree, 'npm', 'ci', ...NPM_FLAGS);
  await run(tree, 'npm', 'pack', '--loglevel=error', '--pack-destination', work);
  return join(work, (await readdir(work)).find((name) => name.endsWith('.tgz'))!);
}

/** Copies the working tree, including uncommitted changes, without anything installed or built. */
async function copySources(target: string): Promise<string> {
  const excluded = ['.git', 'node_modules', 'dist', 'coverage'].map((name) => join(ROOT, name));
  await cp(ROOT, target, { recursive: true, filter: (path) => !excluded.includes(path) });
  return target;
}

function run(cwd: string, program: string, ...args: string[]): Promise<string> {
  // `npm run` and git hooks export variables that point at the checkout.
  const ofCheckout = /^(npm_config_local_prefix|GIT_(DIR|WORK_TREE|INDEX_FILE)|TROUPE_.*)$/;
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !ofCheckout.test(name)));
  return new Promise((done, fail) => {
    execFile(program, args, { cwd, env, timeout: INSTALL_TIMEOUT_MS }, (error, stdout) => {
      if (error) fail(new Error(`${error.message}\n${stdout}`));
      else done(stdout);
    });
  });
}
