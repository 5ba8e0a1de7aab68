// Prepares `npm run demo`, and installs and compiles only what the demo runs on this machine.
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { ensureDemoBuilt } from './build.mjs';
import { installPackages, packagesToInstall } from './debian.mjs';
import { canRunContainers } from './decide.mjs';
import { ensureDemoModules } from './npm.mjs';
import { print } from './progress.mjs';
import { runLast, SetupProblem } from './run.mjs';

/** Resolves to the result of the demo's process. */
export async function runDemo(root, args) {
  try {
    // Debian's packages mostly wait for the network and the disk, so the rest runs beside them.
    const packages = args.includes('--docker') ? undefined : tryPackages(root);
    const results = await Promise.allSettled([packages, build(root)]);
    for (const { status, reason } of results) if (status === 'rejected') throw reason;
    // The compiled command then gets the current nats-server. Debian's serves if that fails.
    const env = results[0].value ? { TROUPE_DEMO_INSTALLS: '1' } : {};
    return await runLast(process.execPath, [join(root, 'dist/bin/main.js'), 'demo', ...args], { env });
  } finally {
    returnFiles(root);
  }
}

async function build(root) {
  await ensureDemoModules(root);
  if (!(await ensureDemoBuilt(root))) throw new SetupProblem('the sources do not compile, see above');
}

/**
 * Resolves to true if this machine could run containers. The demo falls back to a simulated cluster, so packages that
 * cannot be installed do not stop it.
 */
async function tryPackages(root) {
  if (process.platform !== 'linux' || process.getuid() !== 0) return false;
  const read = (path) => (existsSync(path) ? readFileSync(path, 'utf8') : '');
  if (!canRunContainers({ status: read('/proc/self/status'), mounts: read('/proc/self/mounts') }))
    return false;
  const missing = await packagesToInstall(join(root, 'setup'));
  try {
    await installPackages(missing.filter(({ demo }) => demo));
  } catch (error) {
    if (!(error instanceof SetupProblem)) throw error;
    print(error.message);
  }
  return true;
}

/** After `sudo npm run demo` in a user's own clone, that user's `npm test` must be able to replace these folders. */
function returnFiles(root) {
  const { uid, gid } = statSync(root);
  if (uid === 0 || process.env.SUDO_UID !== String(uid) || process.getuid() !== 0) return;
  spawnSync('chown', ['-RhP', `${uid}:${gid}`, 'node_modules', 'dist'], { cwd: root });
}
