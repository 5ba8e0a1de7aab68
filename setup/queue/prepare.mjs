// Provides what jobs need before they start. A run without filters also builds what several files share, which each would
// otherwise build at the same time, within its own time limits.
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { ensurePackages } from '../debian.mjs';
import { ensureKernel } from '../emulator/kernel.mjs';
import { cacheImages, installPackage } from '../gate-machine.mjs';
import { builtRelease } from '../last-release.mjs';
import { containerd2Variables, ensureNewerPrograms, ensureStableServer } from '../newer-programs.mjs';
import { step } from '../progress.mjs';
import { run, SetupProblem } from '../run.mjs';
import { VERSIONS_AREA } from './jobs.mjs';

const CONDA_PROGRAMS =
  'docker-compose etcd fabric8 helm java kube-apiserver node-26 prometheus python-kubernetes python-nats rclone traefik';

/** Resolves to the variables of the jobs on `containerd2`, and of those on the `otherServer`. */
export async function preparePrograms(root, jobs) {
  const variables = {};
  if (jobs.some(({ containerd }) => containerd)) {
    const why = await ensureNewerPrograms(root);
    if (why !== undefined) throw new SetupProblem(why);
    variables.containerd2 = containerd2Variables(root);
  }
  if (jobs.some(({ area }) => area === VERSIONS_AREA)) {
    const { path, why } = await ensureStableServer(root);
    if (why !== undefined) throw new SetupProblem(why);
    variables.otherServer = { NATS_SERVER: path };
  }
  if (jobs.some(({ sort }) => sort === 'emulated')) {
    await ensurePackages(join(root, 'setup/emulator'));
    await ensureKernel(root);
  }
  return variables;
}

/** `shared` gets the installation that specs/support/installed-package.ts copies. */
export async function prepareShared(root, shared) {
  const others = async () => {
    const done = step('preparing the package, programs and Docker', { ticking: false });
    mkdirSync(join(shared, 'installed'));
    await installPackage(root, join(shared, 'installed'));
    await cacheImages(root, shared);
    for (const name of CONDA_PROGRAMS.split(' ')) await node(root, 'setup/conda.mjs', name);
    await node(root, 'specs/support/typescript-hook.cjs', './docker/prepare-main.ts');
    done();
  };
  const failure = (await Promise.allSettled([builtRelease(root), others()])).find(({ reason }) => reason);
  if (failure) throw failure.reason;
}

async function node(cwd, ...args) {
  const { code, output } = await run(process.execPath, args, { cwd, quiet: true });
  if (code !== 0) throw new SetupProblem(`node ${args.join(' ')} failed: ${output.trim()}`);
}
