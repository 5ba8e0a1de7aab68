// Runs programs on a local store, and finds the processes that serve it.
import { type SpawnOptions, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { orElse } from '../../schemas/errors.ts';
import { until } from './real-cluster.ts';

/** The servers and watchdogs of the stores in or below a directory. */
export function storeProcesses(directory: string): { pid: number; isServer: boolean }[] {
  return readdirSync('/proc').flatMap((name) => {
    const argv = orElse('', () => readFileSync(`/proc/${Number(name)}/cmdline`, 'utf8')).split('\0');
    const isOfStore = argv.some(
      (word) => word.startsWith(`${directory}/`) && word.endsWith('nats-server.conf'),
    );
    return isOfStore ? [{ pid: Number(name), isServer: argv[1] === '--config' }] : [];
  });
}

export function serversOf(directory: string): number[] {
  return storeProcesses(directory).flatMap(({ pid, isServer }) => (isServer ? [pid] : []));
}

export function untilStopped(directory: string): Promise<true> {
  return until('the store has stopped', () => storeProcesses(directory).length === 0 || undefined);
}

/** Starts a program in a process group of its own, as a shell does. */
export function startJob(program: string, args: string[], options: SpawnOptions = {}) {
  const child = spawn(program, args, { ...options, detached: true, stdio: 'pipe' });
  const closed = once(child, 'close');
  let [stderr, isOpen] = ['', true];
  child.on('close', () => (isOpen = false)).stderr.on('data', (chunk) => (stderr += chunk));
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const line = async (pattern = /./): Promise<string> => {
    const { done, value } = await lines.next();
    if (done) throw new Error(`exited with ${await closed}: ${stderr}`);
    return pattern.test(value) ? value : line(pattern);
  };
  const signal = (name: NodeJS.Signals) => {
    if (isOpen) orElse(false, () => process.kill(-child.pid!, name));
    return closed;
  };
  return {
    line,
    signal,
    closed,
    stderr: () => stderr,
    ask(command: string) {
      child.stdin.write(`${command}\n`);
      return line();
    },
    end() {
      child.stdin.end();
      return closed;
    },
    [Symbol.asyncDispose]: async () => void (await signal('SIGKILL')),
  };
}
