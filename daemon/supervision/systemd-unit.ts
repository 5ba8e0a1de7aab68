// The systemd unit of a state directory. It is generated because it needs the absolute paths of Node.js and of this
// package, which differ between installations. `troupe up --systemd` installs it, and `troupe down` removes it.
import { existsSync, readFileSync } from 'node:fs';
import { chmod, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { syncPath, writeDurably } from '../../messaging/nats-server/durable-file.ts';
import { systemPath } from '../../messaging/system/processes.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { orElse, TroupeError } from '../../schemas/errors.ts';
import type { ClusterPlan, StateDirectory } from '../state/state-directory.ts';
import { programPath, roleArguments, SUPERVISE } from './roles.ts';

const UNIT = 'troupe.service';
export const UNIT_PATH = `/etc/systemd/system/${UNIT}`;
/** The longest grace period when the computer shuts down. */
export const SHUTDOWN_GRACE_SECONDS = 300;
/** For regular pods, then critical pods, then the processes. */
export const STOP_SECONDS = 2 * SHUTDOWN_GRACE_SECONDS + 90;
/** systemd's own timeouts end a job earlier. */
const SYSTEMCTL_MS = 3 * STOP_SECONDS * 1_000;
/** Variables that Troupe or containerd read, and that the unit does not set. */
const NOT_INHERITED = /^(OTEL_.*|(HTTPS?|NO)_PROXY)$/i;

export const canInstallUnit = (): boolean => existsSync('/run/systemd/system') && process.getuid?.() === 0;

/** The first line of an installed unit. Troupe changes no unit that lacks it. */
const headerOf = (directory: string) =>
  `# Installed by "troupe up --systemd" for ${JSON.stringify(directory)}. Use "systemctl edit" for changes.\n`;

export function hasInstalledUnit(directory: string): boolean {
  try {
    return readFileSync(UNIT_PATH, 'utf8').startsWith(headerOf(directory));
  } catch {
    return false;
  }
}

/** True if the user has installed the unit that `troupe systemd-unit` prints for this directory. */
export function hasUsersUnit(directory: string): boolean {
  const start = commandLine(['--directory', directory, SUPERVISE]).slice(quoted(process.execPath).length);
  return !hasInstalledUnit(directory) && orElse('', () => readFileSync(UNIT_PATH, 'utf8')).includes(start);
}

/** Starts the unit as it is. Errors: `SETUP`. */
export async function startUsersUnit(): Promise<void> {
  await systemctl('start', UNIT);
}

/** Errors: `SETUP`. */
export function checkCanInstallUnit(directory: string): void {
  if (!canInstallUnit())
    throw new TroupeError(
      'SETUP',
      '--systemd needs root on a machine that runs systemd: without the flag, Troupe does not start at boot',
    );
  if (existsSync(UNIT_PATH) && !hasInstalledUnit(directory))
    throw new TroupeError(
      'SETUP',
      `${UNIT_PATH} exists, and "troupe up" did not install it for ${directory}: remove it, or omit --systemd`,
    );
}

export function environmentWarnings(env: NodeJS.ProcessEnv): string[] {
  const names = Object.keys(env).filter((name) => NOT_INHERITED.test(name));
  if (names.length === 0) return [];
  return [`${UNIT} does not inherit ${names.join(', ')}: set them with "systemctl edit troupe"`];
}

/**
 * Installs or updates the unit, and starts it. Processes that were started by hand are replaced, and containers keep
 * running. Resolves to the supervisor's pid. Errors: `SETUP`.
 */
export async function startUnit(paths: StateDirectory, plan: ClusterPlan): Promise<number | undefined> {
  checkCanInstallUnit(paths.directory);
  await writeUnit(paths.directory, unitText(paths, plan, process.env.NATS_SERVER));
  await systemctl('enable', UNIT);
  for (const folder of ['multi-user.target.wants', '.']) await syncPath(`${dirname(UNIT_PATH)}/${folder}`);
  await systemctl('start', UNIT);
  return Number(await systemctl('show', '--property=MainPID', '--value', UNIT)) || undefined;
}

async function writeUnit(directory: string, text: string): Promise<void> {
  await writeDurably(UNIT_PATH, headerOf(directory) + text);
  await chmod(UNIT_PATH, 0o644);
}

/** Makes the installed unit of this directory, if there is one, wait for the mounts of a new plan. */
export async function updateUnit({ directory }: StateDirectory, plan: ClusterPlan): Promise<void> {
  if (!hasInstalledUnit(directory) || !canInstallUnit()) return;
  const text = readFileSync(UNIT_PATH, 'utf8').slice(headerOf(directory).length);
  await writeUnit(
    directory,
    text.replace(/^RequiresMountsFor=.*$/m, () => mountsLine(directory, plan)),
  );
  await systemctl('daemon-reload');
}

function mountsLine(directory: string, { volumeDirectory }: ClusterPlan): string {
  return `RequiresMountsFor=${[directory, ...(volumeDirectory ? [volumeDirectory] : [])].map(quoted).join(' ')}`;
}

/** Stops the installed unit of this directory, if there is one, so that systemd does not restart the supervisor. */
export async function stopUnit(directory: string): Promise<void> {
  if (hasInstalledUnit(directory) && canInstallUnit()) await systemctl('stop', UNIT);
}

/** Stops and removes the installed unit of this directory, if there is one. */
export async function removeUnit(directory: string): Promise<void> {
  if (!hasInstalledUnit(directory) || !canInstallUnit()) return;
  await systemctl('disable', '--now', UNIT);
  await rm(UNIT_PATH);
  await systemctl('daemon-reload');
}

export async function isShuttingDown(): Promise<boolean> {
  return (await runProgram('systemctl', ['is-system-running'])).stdout.trim() === 'stopping';
}

async function systemctl(...args: string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await runProgram('systemctl', args, undefined, SYSTEMCTL_MS);
  if (exitCode === 0) return stdout;
  throw new TroupeError('SETUP', `"systemctl ${args.join(' ')}" failed: ${stderr.trim()}`);
}

export function unitText(
  { directory, log }: StateDirectory,
  plan: ClusterPlan,
  natsServer: string | undefined,
): string {
  const { cluster, criSocket } = plan;
  const step = (flag: string) => commandLine([programPath(), 'systemd-unit', flag, '--directory', directory]);
  const environment = [`PATH=${systemPath()}`, ...(natsServer ? [`NATS_SERVER=${natsServer}`] : [])];
  return `[Unit]
Description=Troupe cluster ${quoted(cluster)}
Wants=network-online.target
After=network-online.target${criSocket === undefined ? '' : ' containerd.service'}
${mountsLine(directory, plan)}

[Service]
Type=exec
Environment=${environment.map(quoted).join(' ')}
# Takes over from processes that were started by hand.
ExecStartPre=${step('--stop')}
ExecStart=${commandLine(roleArguments('up', directory, [SUPERVISE]))}
# Terminates the pods, but only if the machine is shutting down.
ExecStop=-${step('--shutdown')}
ExecStopPost=${step('--stop')}
TimeoutStopSec=${STOP_SECONDS}
StandardError=append:${log('up').replaceAll('%', '%%')}
# containerd and its shims must outlive the service, or containers would terminate with it.
KillMode=process
Delegate=yes
Restart=on-failure
RestartSec=5
TasksMax=infinity
LimitNOFILE=524288

[Install]
WantedBy=multi-user.target
`;
}

/** systemd expands variables in the arguments, but not in the path of the program. */
function commandLine(args: readonly string[]): string {
  return [process.execPath, ...args.map((arg) => arg.replaceAll('$', () => '$$'))].map(quoted).join(' ');
}

/** systemd reads JSON's escapes; `%` would begin a specifier. */
function quoted(text: string): string {
  return JSON.stringify(text).replaceAll('%', '%%');
}
