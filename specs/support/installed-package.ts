// Installs Troupe into a new project outside the checkout, as a user would. Dependencies come from npm's cache or registry.
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { cp, mkdir, mkdtemp, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { INSTALLATION } from './tested-package.ts';

const ROOT = resolve(import.meta.dirname, '../..');
const NPM_FLAGS = ['--prefer-offline', '--no-audit', '--no-fund'];

/** The timeout for a test or hook that calls `installPackage`. */
export const INSTALL_TIMEOUT_MS = 600_000;

/**
 * - `checkout`: `npm pack` in this checkout, which reuses its build. The quickest.
 * - `git`: `npm install git+file://…` from a copy of the sources, which npm has to build.
 */
export type PackageSource = 'checkout' | 'git';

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
    const spec = await (source === 'git' ? installFromGit(work) : installFromCheckout(work));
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

/** Creates the project in `work`. Returns the argument of `npm install`, as the two functions below do. */
async function install(work: string, spec: string, ...flags: string[]): Promise<string> {
  const directory = join(work, 'project');
  await mkdir(directory);
  await writeFile(join(directory, 'package.json'), JSON.stringify({ private: true, type: 'module' }));
  await run(directory, 'npm', 'install', ...NPM_FLAGS, ...flags, spec);
  return spec;
}

async function installFromGit(work: string): Promise<string> {
  const tree = await copySources(join(work, 'sources'));
  const identity = ['-c', 'user.name=spec', '-c', 'user.email=spec@example.invalid'];
  await run(tree, 'git', 'init', '-q');
  await run(tree, 'git', 'add', '-A');
  await run(tree, 'git', ...identity, 'commit', '-q', '--no-gpg-sign', '-m', 'Add sources');
  return install(work, `git+${pathToFileURL(tree).href}`);
}

/** In a run of the suite, the first installation is saved in TROUPE_SPEC_SHARED, and later spec files copy it. */
async function installFromCheckout(work: string): Promise<string> {
  const tarball = async () => join(work, (await readdir(work)).find((name) => name.endsWith('.tgz'))!);
  const shared = process.env.TROUPE_SPEC_SHARED;
  const saved = INSTALLATION ?? (shared && join(shared, 'installed'));
  if (saved && existsSync(saved)) {
    await run(work, 'cp', '-a', `${saved}/.`, '.');
    return tarball();
  }
  await run(ROOT, 'npm', 'pack', '--loglevel=error', '--pack-destination', work);
  const spec = await install(work, await tarball(), '--engine-strict');
  if (saved) {
    const draft = await mkdtemp(`${saved}-`);
    await run(work, 'cp', '-a', '.', draft);
    // The rename fails if another spec file has saved its installation in the meantime.
    await rename(draft, saved).catch(() => {});
  }
  return spec;
}

/** Copies the working tree, including uncommitted changes, without anything installed or built. */
async function copySources(target: string): Promise<string> {
  const excluded = ['.git', 'node_modules', 'dist', 'coverage', 'out'].map((name) => join(ROOT, name));
  await cp(ROOT, target, { recursive: true, filter: (path) => !excluded.includes(path) });
  return target;
}

/** The environment for npm, with the certificates that its registry may need. See setup/jest-environment.cjs. */
export function npmEnvironment(): NodeJS.ProcessEnv {
  return { NODE_EXTRA_CA_CERTS: process.env.TROUPE_SPEC_CA_CERTS, ...process.env };
}

function run(cwd: string, program: string, ...args: string[]): Promise<string> {
  // `npm run` and git hooks export variables that point at the checkout.
  const ofCheckout = /^(npm_config_local_prefix|GIT_(DIR|WORK_TREE|INDEX_FILE)|TROUPE_.*)$/;
  const inherited = /\bnp[mx]\b/.test([program, ...args].join(' ')) ? npmEnvironment() : process.env;
  const env = Object.fromEntries(Object.entries(inherited).filter(([name]) => !ofCheckout.test(name)));
  return new Promise((done, fail) => {
    execFile(program, args, { cwd, env, timeout: INSTALL_TIMEOUT_MS }, (error, stdout) => {
      if (error) fail(new Error(`${error.message}\n${stdout}`));
      else done(stdout);
    });
  });
}
