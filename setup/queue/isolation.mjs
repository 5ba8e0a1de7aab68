// Runs the command of one job in its own network, mount, PID, IPC, UTS and cgroup namespaces, with its own /tmp, so
// that jobs neither see each other nor leave anything behind. slirp4netns connects it to the package registries without
// a rule or an interface on this computer.
import { execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { cpuSecondsOf, createCgroup, removeCgroup, removeCgroups, thaw } from './cgroup.mjs';

const NETWORK = '198.18.0.0/24';
const TICK_MS = 100;
/** A process that waits for a stalled disk cannot be killed. */
const END_TIMEOUT_MS = 60_000;

/** The first process enters the cgroups before it creates their namespace, so that `unshare` itself stays outside. */
const ENTER = `while read -r _ directory; do echo 0 >"$directory/cgroup.procs"; done <"$0/cgroups"
exec unshare --cgroup "$@"`;
const UNSHARE = 'unshare --net --mount --pid --ipc --uts --mount-proc --kill-child'.split(' ');

export const canIsolate = () => process.platform === 'linux' && process.getuid() === 0;

/**
 * Starts `command`, whose output goes to the descriptor `log`. `scratch` is an empty directory, which the command can
 * reach under the same path. Returns `{ended, kill, cpuSeconds}`, where `ended` resolves to the exit code.
 */
export function startIsolated(command, { cwd, env, log, scratch, weight }) {
  const group = createCgroup(weight);
  const lines = (list) => list.map((line) => `${line}\n`).join('');
  writeFileSync(join(scratch, 'cgroups'), lines(Object.entries(group).map((entry) => entry.join(' '))));
  writeFileSync(
    join(scratch, 'kept'),
    lines(entriesOfTmp([cwd, scratch, ...command, ...Object.values(env)])),
  );
  mkdirSync(join(scratch, 'tmp'));
  chmodSync(join(scratch, 'tmp'), 0o1777);
  const script = join(import.meta.dirname, 'isolate.sh');
  const init = ['sh', '-ec', ENTER, scratch, 'sh', script, scratch, ...command];
  const child = spawn('setpriv', ['--pdeathsig', 'KILL', ...UNSHARE, ...init], {
    cwd,
    env,
    detached: true,
    stdio: ['pipe', log, log, 'pipe'],
  });
  const exited = exitOf(child);
  let cpuSeconds;
  const ended = (async () => {
    const network = await connect(child, exited, log);
    const code = await Promise.race([reportedCode(child), exited]);
    child.kill('SIGKILL');
    network?.kill('SIGKILL');
    cpuSeconds = cpuSecondsOf(group);
    for (let waitedMs = 0; waitedMs < END_TIMEOUT_MS && !removeCgroup(group); waitedMs += TICK_MS) {
      thaw(group);
      await sleep(TICK_MS);
    }
    if (code !== 0) detachLoopDevices(join(scratch, 'tmp'));
    return code;
  })();
  return { ended, kill: () => child.kill('SIGKILL'), cpuSeconds: () => cpuSeconds ?? cpuSecondsOf(group) };
}

/** Like `startIsolated`, for a user who cannot create namespaces. The long specs need none. */
export function startPlain([program, ...args], { cwd, env, log }) {
  const child = spawn(program, args, { cwd, env, stdio: ['ignore', log, log] });
  return { ended: exitOf(child), kill: () => child.kill('SIGKILL'), cpuSeconds: () => undefined };
}

function exitOf(child) {
  return once(child, 'exit').then(
    ([code]) => code ?? 137,
    () => 127,
  );
}

/** The first process reports the command's exit code, because it cannot exit itself while a process is frozen. */
function reportedCode(child) {
  return new Promise((resolve) => child.stdio[3].once('data', (chunk) => resolve(Number(String(chunk)))));
}

/** The entries of /tmp that any of the texts names, such as the checkout or the program in NATS_SERVER. */
function entriesOfTmp(texts) {
  const entries = texts.flatMap((text) => text?.match(/(?<=^|[:=])\/tmp\/[^/:]+/g) ?? []);
  return [...new Set(entries)].filter((entry) => existsSync(entry));
}

/** Resolves to the process that forwards the job's connections, unless the job has ended first. */
async function connect(child, exited, log) {
  const hasSignalled = (stream, end) =>
    Promise.race([once(stream, 'data').then(() => true), end.then(() => false)]);
  if (!(await hasSignalled(child.stdio[3], exited))) return undefined;
  const options = ['--configure', `--cidr=${NETWORK}`, '--ready-fd=3', '--exit-fd=0'];
  const network = spawn('slirp4netns', [...options, String(child.pid), 'eth0'], {
    detached: true,
    stdio: ['pipe', 'ignore', 'pipe', 'pipe'],
  });
  let errors = '';
  network.stderr.on('data', (chunk) => {
    errors = (errors + chunk).slice(-1_000);
  });
  if (await hasSignalled(network.stdio[3], exitOf(network))) child.stdin.on('error', () => {}).end();
  else {
    writeFileSync(
      log,
      `slirp4netns cannot connect the network of this job: ${errors || 'it is not installed'}\n`,
    );
    child.kill('SIGKILL');
  }
  return network;
}

/** Loop devices belong to no namespace, so those of a spec that was cut short are detached here. */
function detachLoopDevices(directory) {
  const script = `find "$0" -xdev -type f -size +1M -exec losetup --noheadings --output NAME --associated {} ';' |
    xargs --no-run-if-empty losetup --detach`;
  spawnSync('sh', ['-c', script, directory], { stdio: 'ignore', timeout: END_TIMEOUT_MS });
}

export function erase(directory) {
  return promisify(execFile)('rm', ['-rf', ...(canIsolate() ? ['--one-file-system'] : []), directory]).catch(
    () => {},
  );
}

/** Removes the cgroups and the directories that a killed queue has left. Their names have its process ID. */
export async function removeAbandoned() {
  const isAbandoned = (name) => {
    const pid = /^spec-queue-(\d+)-\w+$/.exec(name)?.[1];
    return pid !== undefined && !existsSync(`/proc/${pid}`);
  };
  removeCgroups(isAbandoned);
  for (const name of readdirSync(tmpdir()).filter(isAbandoned)) {
    // A job can see the directory of the queue that runs it, but not that process.
    if (process.env.TROUPE_SPEC_SHARED?.includes(name)) continue;
    detachLoopDevices(join(tmpdir(), name));
    await erase(join(tmpdir(), name));
  }
}
