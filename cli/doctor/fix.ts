// `troupe doctor --fix`: installs the missing packages with apt-get, after printing every command that it will run.
import { runProgram } from '../../actors/node/drivers/runtime/programs.ts';
import type { ComputerProbe } from '../../daemon/checks/check.ts';
import { installedVersion } from '../../daemon/nats-server/index.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { confirm, isInteractive } from '../confirm.ts';
import type { Io } from '../io.ts';
import { missingPackages } from './computer-checks.ts';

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

/** Writes to standard error. Resolves to false if it was declined or a required package failed. Errors: `SETUP`. */
export async function installMissingPackages(options: FixOptions): Promise<boolean> {
  const { probe, io, uid, yes } = options;
  const log = (line: string) => io.stderr.write(`${line}\n`);
  const hasServer = (await installedVersion(io.env)) !== undefined;
  const packages = (await missingPackages(probe)).filter(({ name }) => name !== 'nats-server' || !hasServer);
  if (packages.length === 0) {
    log('no program is missing');
    return true;
  }
  const names = packages.map(({ name }) => name).join(', ');
  const isDebian = await isDebianFamily(probe);
  if (packages.every(({ optional }) => optional) && !(isDebian && uid === 0)) {
    log(`--fix needs root on Debian or Ubuntu to install these optional packages: ${names}`);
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
  if (uid !== 0) throw new TroupeError('SETUP', 'installing packages needs root; nothing was changed');
  if (!yes && isInteractive(io) && !(await confirm(io, 'Run them?'))) {
    log('nothing was changed');
    return false;
  }
  const results: boolean[] = [];
  for (const group of groups) results.push(!io.signal.aborted && (await runUntilFailure(group, options)));
  // One broken package source fails the update, but not the installation.
  return results.slice(1).every((isInstalled, index) => isInstalled || packages[index]!.optional);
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

async function isDebianFamily(probe: ComputerProbe): Promise<boolean> {
  const release = (await probe.read('/etc/os-release')) ?? '';
  return /^ID(_LIKE)?=.*\b(debian|ubuntu)\b/m.test(release) && (await probe.program('apt-get')) !== undefined;
}

/** Troupe runs private servers, so a package's own service is turned off. A unit that exists already is the user's. */
async function isUnknownToSystemd(probe: ComputerProbe, service: string): Promise<boolean> {
  if ((await probe.mode('/run/systemd/system')) === undefined) return false;
  const { stdout } = await probe.run('systemctl', ['show', '--property=LoadState', `${service}.service`]);
  return stdout.trim() === 'LoadState=not-found';
}
