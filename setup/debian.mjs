// Installs the missing Debian packages listed in debian.json. It starts no service, because Troupe runs private ones: a
// temporary policy-rc.d blocks starts during installation, and the service of a new package is turned off.
import { spawnSync } from 'node:child_process';
import { accessSync, constants, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { APT_OPTIONS, aptProblem, installArguments, installProblem, missingPackages } from './decide.mjs';
import { print, step } from './progress.mjs';
import { run, SetupProblem } from './run.mjs';

const POLICY = '/usr/sbin/policy-rc.d';
const POLICY_TEXT =
  '#!/bin/sh\n# Put here by the setup of Troupe while packages are installed; removed afterwards.\nexit 101\n';
const ENVIRONMENT = { DEBIAN_FRONTEND: 'noninteractive', LC_ALL: 'C' };

/** Ensures that every package in the table is installed. */
export async function ensurePackages(directory, table) {
  await installPackages(await packagesToInstall(directory, table));
}

/** Resolves to the rows of the table that this machine lacks. */
export async function packagesToInstall(directory, table = 'debian.json') {
  const { packages } = JSON.parse(readFileSync(join(directory, table), 'utf8'));
  const provided = packages.flatMap(providedPrograms);
  return missingPackages({ packages, dpkgOutput: await installedPackages(packages), provided });
}

export async function installPackages(missing) {
  if (missing.length === 0) return;
  const names = missing.map(({ name }) => name);
  const root = process.getuid !== undefined && process.getuid() === 0;
  const problem = installProblem({ names, root, debian: isProvided('apt-get') && isProvided('dpkg-query') });
  if (problem !== undefined) throw new SetupProblem(problem);
  const allowServices = forbidServices();
  try {
    await install(names);
  } finally {
    allowServices();
  }
  for (const { service } of missing) if (service !== undefined) await disableService(service);
}

async function installedPackages(packages) {
  const names = packages.map(({ name }) => name);
  // Exit code 1 only means that some packages are unknown; the output still lists the others.
  // biome-ignore lint/suspicious/noTemplateCurlyInString: the format is dpkg's.
  const query = ['-W', '-f', '${Package} ${db:Status-Status}\n', ...names];
  const { output } = await run('dpkg-query', query, { quiet: true, env: ENVIRONMENT });
  return output;
}

/** The same search as in daemon/checks/package-checks.ts, which cannot run before it is compiled. */
function providedPrograms({ provides, directories = [''], static: mustBeStatic }) {
  const directory = directories.find((path) => isProvided(join(path, provides[0])));
  if (directory === undefined) return [];
  const isDynamic = (program) => String(spawnSync('ldd', [program]).stdout).includes('=>');
  return provides.filter((name) => isProvided(join(directory, name)) && !(mustBeStatic && isDynamic(name)));
}

function isProvided(program) {
  const directories = `${process.env.PATH || ''}:/usr/local/sbin:/usr/sbin:/sbin:/usr/bin:/bin`.split(':');
  const candidates = program.startsWith('/') ? [program] : directories.map((path) => join(path, program));
  return candidates.some((path) => {
    try {
      accessSync(path, constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });
}

async function install(names) {
  const done = step(`installing Debian packages: ${names.join(' ')}`);
  // A failed update is not fatal, because one broken source must not block the others.
  const update = await run('apt-get', ['update', ...APT_OPTIONS], { quiet: true, env: ENVIRONMENT });
  // An interrupted dpkg needs manual repair, so it is shielded from signals. It first completes any installation that
  // was interrupted earlier.
  const shielded = { quiet: true, shielded: true, env: ENVIRONMENT };
  if ((await run('dpkg', ['--audit'], shielded)).output.trim() !== '') {
    await run('dpkg', ['--configure', '-a'], shielded);
  }
  const { code, output } = await run('apt-get', installArguments(names), shielded);
  if (code === 0) return done();
  done('failed');
  throw new SetupProblem(aptProblem({ names, update: update.output, install: output }));
}

/**
 * Creates a policy-rc.d unless the system has its own, and returns a function that removes it. A file left by a killed
 * setup run is reused.
 */
function forbidServices() {
  if (existsSync(POLICY) && readFileSync(POLICY, 'utf8') !== POLICY_TEXT) return () => {};
  writeFileSync(POLICY, POLICY_TEXT, { mode: 0o755 });
  return () => rmSync(POLICY, { force: true });
}

async function disableService(service) {
  if (existsSync('/run/systemd/system')) {
    const { code } = await run('systemctl', ['disable', '--now', service], { quiet: true });
    if (code === 0)
      print(`the system's own ${service} stays off; systemctl enable --now ${service} turns it on`);
    return;
  }
  if (!existsSync(`/etc/init.d/${service}`)) return;
  const { code } = await run('service', [service, 'status'], { quiet: true });
  if (code === 0) await run('service', [service, 'stop'], { quiet: true });
}
