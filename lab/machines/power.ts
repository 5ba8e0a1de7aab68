// Powers a lab machine on and off, and pauses and resumes it. A machine's processes run in their own PID namespace
// under one init. Killing the init kills them all at once, like a power failure. Machines are found in the process
// table, so there are no PID files that could be stale.
import { spawn } from 'node:child_process';
import { closeSync, mkdirSync, openSync, readdirSync, readFileSync } from 'node:fs';
import { constants } from 'node:os';
import { basename, join } from 'node:path';
import type { Clock } from '../../messaging/ports.ts';
import { poll } from '../../messaging/retry.ts';
import { isOtherDirectoryFor } from '../../messaging/system/process-paths.ts';
import { isRunning } from '../../messaging/system/process-state.ts';
import {
  commandLine,
  processPolling,
  signalProcess,
  systemPath,
  withDescendants,
} from '../../messaging/system/processes.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { INIT_LOG, logTail } from './logs.ts';
import { EXPOSED_MOUNT_POINT } from './machine-state.ts';
import { DISK_IMAGE, SYSTEM_MOUNT_POINT } from './node-disk.ts';
import { thawMachine } from './pod-pause.ts';
import { namespacePath } from './tools.ts';

/** The argument that marks an init's command line. The machine's directory follows it. */
const INIT_MARKER = 'troupe-lab-machine';
const BOOT_TIMEOUT_MS = 30_000;
const EXIT_TIMEOUT_MS = 10_000;

/**
 * The init of a machine. $1 is its directory and $2 its name. /run is a private tmpfs that is lost at power-off. /sys
 * shows the machine's own network interfaces and the system's cgroups. Each file in `units` is a NUL-separated command
 * line, which is restarted with exponential backoff whenever it exits. Each exit is logged in machine.log, with the
 * number of short runs in a row. New units are found within a second. The shell also reaps orphaned processes while
 * it sleeps. It first unmounts the disks of other machines, of any lab, which its mount namespace has inherited.
 * It announces its start on descriptor 3.
 */
const INIT = `echo >&3
exec 3>&-
set -e
directory=$1
if mountpoint -q /run/netns; then umount -l /run/netns; fi
findmnt -lno TARGET -t ext4 | while read -r point; do
  owner=\${point%/node}
  owner=\${owner%/${EXPOSED_MOUNT_POINT}}
  owner=\${owner%/${SYSTEM_MOUNT_POINT}}
  if [ "$owner" = "$point" ]; then continue; fi
  if [ -f "$owner/${DISK_IMAGE}" ] && ! [ "$owner" -ef "$directory" ]; then umount -cl "$point" || true; fi
done
mount -t tmpfs -o mode=755 tmpfs /run
mkdir /run/cgroup
mount --rbind /sys/fs/cgroup /run/cgroup
mount -t sysfs sysfs /sys
mount --rbind /run/cgroup /sys/fs/cgroup
umount -l /run/cgroup
mount --make-rshared /
hostname "$2"
cd /
keep() {
  delay=1 exits=0
  while :; do
    began=$(date +%s)
    xargs -0 -x -a "$1" env -- >> "$directory/logs/\${1##*/}.log" 2>&1 || true
    if [ $(($(date +%s) - began)) -gt 10 ]; then delay=1 exits=0; fi
    exits=$((exits + 1))
    echo "unit \${1##*/} exited ($exits in a row)"
    sleep "$delay"
    if [ "$delay" -lt 8 ]; then delay=$((delay * 2)); fi
  done
}
known=' '
while :; do
  for unit in "$directory"/units/*; do
    case "$known" in *" \${unit##*/} "*) continue ;; esac
    if [ -f "$unit" ]; then
      keep "$unit" &
      known="$known\${unit##*/} "
    fi
  done
  sleep 1
done
`;

export type Power = 'on' | 'off' | 'paused';

/** Starts a machine in its network namespace, and resolves when its init is running. Errors: `SETUP`. */
export async function powerOn(
  directory: string,
  name: string,
  namespace: string,
  clock: Clock,
): Promise<void> {
  mkdirSync(join(directory, 'logs'), { recursive: true, mode: 0o700 });
  const log = openSync(join(directory, 'logs', `${INIT_LOG}.log`), 'a', 0o600);
  const isolated = ['--mount', '--pid', '--uts', '--ipc', '--fork', '--kill-child', '--mount-proc'];
  const args = [`--net=${namespacePath(namespace)}`, '--', 'unshare', ...isolated];
  const child = spawn('nsenter', [...args, 'sh', '-c', INIT, INIT_MARKER, directory, name], {
    detached: true,
    cwd: '/',
    stdio: ['ignore', log, log, 'pipe'],
    // The machine does not inherit the caller's environment.
    env: { PATH: systemPath(), HOME: '/root' },
  });
  closeSync(log);
  let hasExited = false;
  for (const event of ['exit', 'error'] as const) child.once(event, () => (hasExited = true));
  child.unref();
  let isUp = false;
  const announcement = child.stdio[3]!.on('data', () => (isUp = true)).on('error', () => {});
  await poll(processPolling(clock, BOOT_TIMEOUT_MS), undefined, () => isUp || hasExited);
  announcement.destroy();
  if (isUp) return;
  throw new TroupeError('SETUP', `machine ${name} failed to start${logTail(directory, INIT_LOG)}`);
}

/** Kills all processes of the machine at once. Does nothing if it is off. */
export async function powerOff(directory: string, clock: Clock): Promise<void> {
  // The kernel kills these when the init exits. The init itself can linger until a stopped nsenter reaps its child.
  const [, ...descendants] = processesOf(directory);
  for (const pid of markedProcesses(directory)) signalProcess(pid, 'SIGKILL');
  const isOff = () => {
    thawMachine(directory);
    return markedProcesses(directory).length === 0 && !descendants.some(isRunning);
  };
  if (await poll(processPolling(clock, EXIT_TIMEOUT_MS), undefined, isOff)) return;
  throw new TroupeError('SETUP', `the processes of ${directory} did not exit`);
}

/** Stops every process of the machine with SIGSTOP. */
export async function pause(directory: string, clock: Clock): Promise<void> {
  let running: number[] = [];
  // Processes that are forked while others are being stopped are caught in the next round.
  const isPaused = () => {
    // A process that is frozen or waits for a CPU stops before it runs again. `powerOf` reads the state of the init.
    running = processesOf(directory).filter(
      (pid, index) => !isStopped(pid) && (index === 0 || !hasPendingStop(pid)),
    );
    for (const pid of running) signalProcess(pid, 'SIGSTOP');
    return running.length === 0;
  };
  if (await poll(processPolling(clock, EXIT_TIMEOUT_MS), undefined, isPaused)) return;
  const names = running.map((pid) => `${programOf(pid)} (${pid}, state ${stateOf(pid)})`).join(', ');
  throw new TroupeError('SETUP', `the processes of ${directory} cannot be stopped: ${names}`);
}

/** Resolves when these processes are stopped. Errors: `SETUP`. */
export async function untilStopped(pids: readonly number[], clock: Clock): Promise<void> {
  if (await poll(processPolling(clock, EXIT_TIMEOUT_MS), undefined, () => pids.every(isStopped))) return;
  throw new TroupeError('SETUP', `processes cannot be stopped: ${pids.join(' ')}`);
}

/** Whether the process is stopped or has exited. One that waits for a stalled disk stops before it runs again. */
export function isStopped(pid: number): boolean {
  const state = stateOf(pid);
  return state === 'D' ? hasPendingStop(pid) : ['T', 't', 'Z', 'X', undefined].includes(state);
}

/** SIGKILL counts too: a killed process discards SIGSTOP, and on cgroup v1 it remains for as long as it is frozen. */
function hasPendingStop(pid: number): boolean {
  const { SIGSTOP, SIGKILL } = constants.signals;
  const mask = BigInt((1 << (SIGSTOP - 1)) | (1 << (SIGKILL - 1)));
  const pending = [...statusOf(pid).matchAll(/^(?:Shd|Sig)Pnd:\s+(\w+)/gm)];
  return pending.some(([, signals]) => (BigInt(`0x${signals}`) & mask) !== 0n);
}

export function resume(directory: string): void {
  // Resume the init last, so that it starts no new process before all others are running.
  for (const pid of processesOf(directory).reverse()) signalProcess(pid, 'SIGCONT');
}

export function powerOf(directory: string): Power {
  const init = initPidOf(directory);
  if (init === undefined) return 'off';
  return stateOf(init) === 'T' ? 'paused' : 'on';
}

/** The command prefix that runs a command in the machine's namespaces. Undefined if the machine is off. */
export function enterMachineCommand(directory: string): string[] | undefined {
  const init = initPidOf(directory);
  if (init === undefined) return undefined;
  return ['nsenter', '--target', String(init), '--mount', '--net', '--pid', '--uts', '--ipc', '--'];
}

/** The PID of the machine's init, as seen from outside the machine. */
export function initPidOf(directory: string): number | undefined {
  return markedProcesses(directory).find((pid) => isNamespaceInit(pid));
}

/** The directories of the machines that have an init among `pids`, even if their files were deleted. */
export function machineDirectories(pids: readonly number[] = allProcesses()): string[] {
  const found = pids.map(machineOf);
  return [...new Set(found.filter((directory) => directory !== undefined))];
}

/** All processes of a machine, its init first. */
export function processesOf(directory: string): number[] {
  const init = initPidOf(directory);
  return init === undefined ? [] : withDescendants([init]);
}

/** The processes with the machine's marker: unshare outside, and the init and its restart loops inside. */
function markedProcesses(directory: string): number[] {
  return allProcesses().filter((pid) => machineOf(pid) === directory);
}

/** Extracts the machine's directory from an init's command line. The script itself differs between releases. */
function machineOf(pid: number): string | undefined {
  const args = commandLine(pid);
  const at = args.indexOf(INIT_MARKER);
  const program = basename(args[0] ?? '');
  if (at < 1 || args[at - 2] !== '-c' || !['sh', 'unshare', 'nsenter'].includes(program)) return undefined;
  const directory = args[at + 1];
  return directory === undefined || isOtherDirectoryFor(pid, directory) ? undefined : directory;
}

function programOf(pid: number | undefined): string | undefined {
  return pid === undefined ? undefined : basename(commandLine(pid)[0] ?? '');
}

/** Whether the process is PID 1 of a nested PID namespace. */
function isNamespaceInit(pid: number): boolean {
  const numbers = /^NSpid:\s+(.*)$/m.exec(statusOf(pid))?.[1]?.split(/\s+/) ?? [];
  return numbers.length > 1 && numbers.at(-1) === '1';
}

function stateOf(pid: number): string | undefined {
  return /^State:\s+(\S)/m.exec(statusOf(pid))?.[1];
}

function statusOf(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/status`, 'utf8');
  } catch {
    return '';
  }
}

function allProcesses(): number[] {
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .map(Number);
}
