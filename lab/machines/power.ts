// The power of a lab's machine: on, off at once, stopped and going on. A machine's processes live in a
// process namespace of its own below one init; who kills that takes everything away at the same moment, as
// a power cut does. Machines are found in the process table, so that no file has to be believed.
import { spawn } from 'node:child_process';
import { closeSync, mkdirSync, openSync, readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import {
  commandLine,
  holdsWithin,
  signalProcess,
  systemPath,
  withDescendants,
} from '../../actors/node/drivers/runtime/processes.ts';
import type { Clock } from '../../messaging/ports.ts';
import { isRunning } from '../../messaging/system/process-state.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { namespacePath } from './tools.ts';

/** Third word of an init's command line; the machine's directory follows it. */
const MARK = 'troupe-lab-machine';
const BOOTED_WITHIN_MS = 30_000;
const GONE_WITHIN_MS = 10_000;
/** Processes that are born while others are being stopped are met in the next round. */
const STOP_ROUNDS = 20;

/**
 * The first program of a machine. $1 is its directory, $2 its name. What a machine keeps below /run is its
 * own and gone when it is off; below /sys it sees its own links, and the box's control groups. Each file in
 * `units` is a command line, its words ended by NUL, that is run again whenever it ends, after a delay that
 * grows while it keeps ending. What is put there later is found within a second. While it sleeps the shell
 * also collects what its processes leave behind.
 */
const INIT = `set -e
directory=$1
if mountpoint -q /run/netns; then umount -R -l /run/netns; fi
mount -t tmpfs -o mode=755 tmpfs /run
mkdir /run/cgroup
mount --rbind /sys/fs/cgroup /run/cgroup
mount -t sysfs sysfs /sys
mount --rbind /run/cgroup /sys/fs/cgroup
umount -R -l /run/cgroup
mount --make-rshared /
hostname "$2"
cd /
keep() {
  delay=1
  while :; do
    began=$(date +%s)
    xargs -0 -x -a "$1" env -- >> "$directory/logs/\${1##*/}.log" 2>&1 || true
    if [ $(($(date +%s) - began)) -gt 10 ]; then delay=1; fi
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

/** Starts a machine in its network namespace; resolves when its init is at work. Errors: `SETUP`. */
export async function powerOn(
  directory: string,
  name: string,
  namespace: string,
  clock: Clock,
): Promise<void> {
  mkdirSync(join(directory, 'logs'), { recursive: true, mode: 0o700 });
  const log = openSync(join(directory, 'logs', 'machine.log'), 'a', 0o600);
  const isolated = ['--mount', '--pid', '--uts', '--ipc', '--fork', '--kill-child', '--mount-proc'];
  const words = [`--net=${namespacePath(namespace)}`, '--', 'unshare', ...isolated];
  const child = spawn('nsenter', [...words, 'sh', '-c', INIT, MARK, directory, name], {
    detached: true,
    cwd: '/',
    stdio: ['ignore', log, log],
    // Nothing of the caller's settings reaches a machine.
    env: { PATH: systemPath(), HOME: '/root' },
  });
  closeSync(log);
  let isOver = false;
  for (const end of ['exit', 'error'] as const) child.once(end, () => (isOver = true));
  child.unref();
  let isUp = false;
  const isSettled = () => {
    // While the init takes the place of who started it, it has no command line for a moment.
    isUp = programOf(initOf(directory)) === 'sh';
    return isUp || isOver;
  };
  if ((await holdsWithin(clock, BOOTED_WITHIN_MS, isSettled)) && isUp) return;
  const words3 = readFileSync(join(directory, 'logs', 'machine.log'), 'utf8')
    .trimEnd()
    .split('\n')
    .slice(-3);
  throw new TroupeError('SETUP', `machine ${name} failed to start: ${words3.join(' ')}`);
}

/** At once, with all that runs on it. Nothing happens when it is off. */
export async function powerOff(directory: string, clock: Clock): Promise<void> {
  // The kernel kills these when the init exits. The init itself can linger until a stopped nsenter reaps its child.
  const [, ...descendants] = processesOf(directory);
  for (const pid of processesNaming(directory)) signalProcess(pid, 'SIGKILL');
  const isOff = () => processesNaming(directory).length === 0 && !descendants.some(isRunning);
  if (await holdsWithin(clock, GONE_WITHIN_MS, isOff)) return;
  throw new TroupeError('SETUP', `the processes of ${directory} did not exit`);
}

/** Stops every process of the machine where it stands. */
export async function pause(directory: string, clock: Clock): Promise<void> {
  for (let round = 0; round < STOP_ROUNDS; round += 1) {
    const running = processesOf(directory).filter((pid) => !isStopped(pid));
    if (running.length === 0) return;
    for (const pid of running) signalProcess(pid, 'SIGSTOP');
    await clock.sleep(5);
  }
  throw new TroupeError('SETUP', `the processes of ${directory} cannot be stopped`);
}

/** Resolves when these stand still. Errors: `SETUP`. */
export async function untilStopped(pids: readonly number[], clock: Clock): Promise<void> {
  if (await holdsWithin(clock, GONE_WITHIN_MS, () => pids.every(isStopped))) return;
  throw new TroupeError('SETUP', `processes cannot be stopped: ${pids.join(' ')}`);
}

/** Stands still, or is gone. */
export function isStopped(pid: number): boolean {
  return ['T', 't', 'Z', 'X', undefined].includes(stateOf(pid));
}

export function resume(directory: string): void {
  // Its init last, so that nothing new is born before all others go on.
  for (const pid of processesOf(directory).reverse()) signalProcess(pid, 'SIGCONT');
}

export function powerOf(directory: string): Power {
  const init = initOf(directory);
  if (init === undefined) return 'off';
  return stateOf(init) === 'T' ? 'paused' : 'on';
}

/** The words before a command that run it on the machine, in its namespaces. Undefined when it is off. */
export function enter(directory: string): string[] | undefined {
  const init = initOf(directory);
  if (init === undefined) return undefined;
  return ['nsenter', '--target', String(init), '--mount', '--net', '--pid', '--uts', '--ipc', '--'];
}

/** The process id, on the box, of the machine's first process. */
export function initOf(directory: string): number | undefined {
  return processesNaming(directory).find((pid) => isFirst(pid));
}

/** Directories of all machines that have processes, or some of these, whatever became of their files. */
export function machineDirectories(pids: readonly number[] = allProcesses()): string[] {
  const found = pids.map((pid) => machineOf(commandLine(pid)));
  return [...new Set(found.filter((directory) => directory !== undefined))];
}

/** All processes of a machine, its init first. */
export function processesOf(directory: string): number[] {
  const init = initOf(directory);
  return init === undefined ? [] : withDescendants([init]);
}

/** Those that were started for it: unshare outside, its init and the keepers inside. */
function processesNaming(directory: string): number[] {
  return allProcesses().filter((pid) => machineOf(commandLine(pid)) === directory);
}

/** The machine's directory behind a command line. */
function machineOf(words: readonly string[]): string | undefined {
  const at = words.indexOf(MARK);
  const program = basename(words[0] ?? '');
  if (at < 1 || words[at - 1] !== INIT || !['sh', 'unshare', 'nsenter'].includes(program)) return undefined;
  return words[at + 1];
}

function programOf(pid: number | undefined): string | undefined {
  return pid === undefined ? undefined : basename(commandLine(pid)[0] ?? '');
}

/** Process 1 of its namespace, seen from outside. */
function isFirst(pid: number): boolean {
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
