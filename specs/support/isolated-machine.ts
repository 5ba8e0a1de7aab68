// A machine for specs that change routes, firewall rules or files in /run: its own network, mount and PID
// namespaces, and a registry on its loopback. Everything in it terminates with its first process.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { pushImage } from '../../lab/registry/image.ts';
import { buildBusybox, buildPause } from '../../lab/registry/images.ts';
import { startRegistry } from '../../lab/registry/registry.ts';
import { withDescendants } from '../../messaging/system/processes.ts';
import { type ProgramResult, runProgram } from '../../messaging/system/programs.ts';
import { MAIN, until } from './real-cluster.ts';

export const MIRROR = 'http://127.0.0.1:5000';
const WITHIN_MS = 240_000;

export interface IsolatedMachine {
  /** The working directory of its commands. */
  readonly directory: string;
  /** Its first process, as seen from outside. */
  readonly pid: number;
  /** Runs a shell script, in which `troupe` is the compiled command. */
  attempt(script: string, input?: string): Promise<ProgramResult>;
  /** Like `attempt`, but throws on failure and returns the trimmed output. */
  run(script: string, input?: string): Promise<string>;
  /** Repeats a script until it succeeds. */
  eventually(script: string): Promise<string>;
  remove(): Promise<void>;
}

/** `init`: the shell script of its first process, which must reap orphans. */
export async function startIsolatedMachine(init = 'sleep 900 & wait'): Promise<IsolatedMachine> {
  const directory = await mkdtemp('/tmp/troupe-box-');
  await writeFile(
    `${directory}/troupe`,
    `#!/bin/sh\nunset NODE_EXTRA_CA_CERTS\nexec '${process.execPath}' '${MAIN}' "$@"\n`,
    {
      mode: 0o755,
    },
  );
  await storeImages(directory);
  const boot = `set -e; mount --make-rshared /; mount -t tmpfs -o mode=755 tmpfs /run; ip link set lo up
    REGISTRY_HTTP_ADDR=${new URL(MIRROR).host} docker-registry serve registry/registry.yml &
    touch booted; ${init}`;
  const unshare = ['unshare', '--net', '--pid', '--mount-proc', '--kill-child', 'sh', '-c', boot];
  const child = spawn('setpriv', ['--pdeathsig', 'KILL', ...unshare], { cwd: directory, stdio: 'ignore' });
  const exited = once(child, 'exit');
  await until('the machine boots', () => existsSync(`${directory}/booted`) || undefined);
  const pid = withDescendants([child.pid!])[1];
  if (pid === undefined) throw new Error('the first process of the machine has exited');
  const attempt = (script: string, input?: string) => {
    const shell = ['sh', '-ec', `cd ${directory}; PATH=${directory}:$PATH; ${script}`];
    return runProgram('nsenter', ['-t', String(pid), '-m', '-n', '-p', '-C', ...shell], input, WITHIN_MS);
  };
  return {
    directory,
    pid,
    ...shellOf(attempt),
    async remove() {
      process.kill(pid, 'SIGKILL');
      await exited;
      await rm(directory, { recursive: true, force: true });
    },
  };
}

export function shellOf(
  attempt: IsolatedMachine['attempt'],
  eventuallySeconds = 90,
): Pick<IsolatedMachine, 'attempt' | 'run' | 'eventually'> {
  const run = async (script: string, input?: string) => {
    const { exitCode, stdout, stderr } = await attempt(script, input);
    if (exitCode !== 0) throw new Error(`${script}\nexited with ${exitCode}:\n${stdout}${stderr}`);
    return stdout.trim();
  };
  return {
    attempt,
    run,
    eventually: (script) =>
      run(`end=$(($(date +%s) + ${eventuallySeconds}))
      until (${script}) >out 2>err; do [ $(date +%s) -lt $end ] || { cat out err; exit 1; }; sleep 1; done; cat out`),
  };
}

/** Writes a registry with busybox and the pause image to `registry` in the directory. */
export async function storeImages(directory: string): Promise<void> {
  const registry = await startRegistry({ directory: `${directory}/registry` });
  try {
    await pushImage(registry.url, 'library/busybox', 'latest', await buildBusybox(directory));
    await pushImage(registry.url, 'pause', '3.6', await buildPause(directory));
  } finally {
    await registry.stop();
  }
}
