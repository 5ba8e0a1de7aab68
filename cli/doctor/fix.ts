// `troupe doctor --fix`: gets the current nats-server, and installs the missing packages with apt-get, after printing
// every command that it will run. A user without root can run only simulated nodes, and gets only nats-server.

import type { ComputerProbe } from '../../daemon/checks/check.ts';
import { isDebianFamily, isInstalled, missingPackages } from '../../daemon/checks/package-checks.ts';
import { findServer, installedVersion } from '../../messaging/nats-server/binary.ts';
import { DOWNLOAD } from '../../messaging/nats-server/install-advice.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { orElse, TroupeError } from '../../schemas/errors.ts';
import { requireConsent } from '../confirm.ts';
import type { Io } from '../io.ts';
import { unpackServerPackage } from './server-package.ts';
import { releasesUrl, releaseTarget, saveRelease } from './server-release.ts';

const COMMAND_TIMEOUT_MS = 30 * 60_000;
const APT_GET = ['env', 'DEBIAN_FRONTEND=noninteractive', 'apt-get', '-q', '-o', 'DPkg::Lock::Timeout=120'];

type CommandLine = readonly string[];

export interface FixOptions {
  readonly probe: ComputerProbe;
  readonly io: Io;
  readonly uid: number | undefined;
  /** Do not ask for confirmation. */
  readonly yes: boolean;
  readonly run?: ComputerProbe['run'];
}

/** Writes to standard error. Resolves to false if a required package failed. Errors: `SETUP`; a UsageError. */
export async function installMissingPackages(options: FixOptions): Promise<boolean> {
  const { probe, io, uid } = options;
  const log = (line: string) => io.stderr.write(`${line}\n`);
  const target = await releaseTarget(io.env, uid);
  if (target) {
    log(`This downloads nats-server to ${target} from ${releasesUrl(io.env)},`);
    log("and uses the distribution's if that fails.");
    await consentTo(options, 'this installs nats-server');
    await saveRelease(target, io);
  }
  const hasServer = (await installedVersion(io.env)) !== undefined;
  if (uid !== 0) {
    if (!hasServer) await cachePackage(options, target);
    log('no program is missing for simulated nodes; those for real containers need root');
    return true;
  }
  const packages: Awaited<ReturnType<typeof missingPackages>> = [];
  for (const row of await missingPackages(probe)) {
    // apt-get would have to remove the package of the dynamically linked program.
    const conflicts = row.static && (await isInstalled(probe, row.provides[0]!));
    if (!conflicts && (row.name !== 'nats-server' || !hasServer)) packages.push(row);
  }
  if (packages.length === 0) {
    log('no program is missing');
    return true;
  }
  const names = packages.map(({ name }) => name).join(', ');
  const isDebian = await isDebianFamily(probe);
  if (packages.every(({ optional }) => optional) && !isDebian) {
    log(`--fix needs Debian or Ubuntu to install these optional packages: ${names}`);
    return true;
  }
  if (!isDebian) {
    throw new TroupeError(
      'SETUP',
      `--fix supports only Debian and Ubuntu. Install the equivalents of: ${names}`,
    );
  }
  // One command for each package, so that a package that this release lacks does not block the others.
  const groups: CommandLine[][] = [[[...APT_GET, 'update']]];
  for (const { name, service } of packages) {
    const install = [...APT_GET, 'install', '-y', '--no-install-recommends', '--no-remove', name];
    const isNewService = service !== undefined && (await isUnknownToSystemd(probe, service));
    groups.push(isNewService ? [install, ['systemctl', 'disable', '--now', service]] : [install]);
  }
  log('These commands install the missing programs:');
  for (const command of groups.flat()) log(`  ${command.join(' ')}`);
  await consentTo(options, 'this runs these commands');
  const results: boolean[] = [];
  for (const group of groups) results.push(!io.signal.aborted && (await runUntilFailure(group, options)));
  // One broken package source fails the update, but not the installation.
  return results.slice(1).every((succeeded, index) => succeeded || packages[index]!.optional);
}

function consentTo({ io, yes }: FixOptions, effect: string): Promise<boolean> {
  return requireConsent(io, { command: 'doctor', yes, effect, declined: 'cancelled' });
}

async function cachePackage({ probe, io }: FixOptions, target: string | undefined): Promise<void> {
  if (!target) {
    const broken = io.env.NATS_SERVER || orElse('', () => findServer(io.env));
    if (!broken) throw new TroupeError('SETUP', 'there is no cache directory: set HOME or XDG_CACHE_HOME');
    const fix = io.env.NATS_SERVER ? 'correct or unset NATS_SERVER' : 'replace or remove it';
    throw new TroupeError('SETUP', `${broken} is not a working nats-server: ${fix}`);
  }
  if (!(await isDebianFamily(probe)))
    throw new TroupeError('SETUP', `cannot get nats-server: install it as a package, or ${DOWNLOAD}`);
  io.stderr.write(`saved nats-server ${await unpackServerPackage(target, io)} as ${target}\n`);
}

async function runUntilFailure(
  commands: readonly CommandLine[],
  { io, run = runSlowly }: FixOptions,
): Promise<boolean> {
  for (const command of commands) {
    io.stderr.write(`+ ${command.join(' ')}\n`);
    const { exitCode, stdout, stderr } = await run(command[0]!, command.slice(1));
    if (exitCode === 0) continue;
    io.stderr.write(`failed with exit code ${exitCode}: ${(stderr || stdout).trim()}\n`);
    return false;
  }
  return true;
}

const runSlowly: ComputerProbe['run'] = (program, args) =>
  runProgram(program, args, undefined, COMMAND_TIMEOUT_MS);

/** Troupe runs private servers, so a package's own service is turned off. A unit that exists already is the user's. */
async function isUnknownToSystemd(probe: ComputerProbe, service: string): Promise<boolean> {
  if ((await probe.mode('/run/systemd/system')) === undefined) return false;
  const { stdout } = await probe.run('systemctl', ['show', '--property=LoadState', `${service}.service`]);
  return stdout.trim() === 'LoadState=not-found';
}
