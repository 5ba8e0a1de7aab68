// The CPU time and memory of a side. Every process of the PID namespace counts, detached or not, except this one and
// kubectl.

import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { getPriority } from 'node:os';
import { basename, resolve } from 'node:path';
import { commandLineOf, roleOfCommandLine } from '../../daemon/supervision/roles.ts';
import type { Figure } from '../figures.ts';
import { cpuSeconds } from '../process-usage.ts';
import { CONTROL_PLANE } from '../versus/kubernetes.ts';
import { STATE_DIRECTORY } from './computer.ts';
import { KUBERNETES_PROGRAMS } from './kubernetes.ts';

/** `node` includes the proxy and DNS. `runtime` is the rest: containerd, its shims and plugins, and the pods. */
const PARTS = ['control-plane', 'node', 'runtime'] as const;
const VERSIONED = ['node', 'nats-server', 'etcd', 'kubelet', 'coredns', 'containerd'];
const MAPPING = /^\S+ \S+ \S+ (\S+ \d+) .*?^Rss: +(\d+).*?^Anonymous: +(\d+)/ms;

/** Skips the processes that exit meanwhile. */
function readProcesses<T>(read: (pid: number, program: string) => T): T[] {
  const pids = readdirSync('/proc').map(Number).filter(Boolean);
  return pids.flatMap((pid) => {
    try {
      const program = basename(readlinkSync(`/proc/${pid}/exe`));
      return pid === process.pid || program.startsWith('kubectl') ? [] : [read(pid, program)];
    } catch (error) {
      if (['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) return [];
      throw error;
    }
  });
}

function partOf(pid: number, program: string): (typeof PARTS)[number] {
  const role = roleOfCommandLine(commandLineOf(pid), resolve(STATE_DIRECTORY));
  if (role === 'up' || role === 'host' || [...CONTROL_PLANE, 'nats-server'].includes(program))
    return 'control-plane';
  return [...KUBERNETES_PROGRAMS, basename(process.execPath)].includes(program) ? 'node' : 'runtime';
}

function cpuSecondsOfParts(): number[] {
  const all = readProcesses((pid, program) => ({ part: partOf(pid, program), used: cpuSeconds(pid, true) }));
  return PARTS.map((part) => all.reduce((sum, one) => sum + (one.part === part ? one.used : 0), 0));
}

/** Includes the commands that this process has run, such as `troupe up`. */
export function totalCpuSeconds(): number {
  const commands = cpuSeconds(process.pid, true) - cpuSeconds(process.pid);
  return cpuSecondsOfParts().reduce((sum, seconds) => sum + seconds, commands);
}

/** Both sides print it, because setting it needs CAP_SYS_NICE. */
export function dnsNiceValue(): number | undefined {
  const isNameServer = (pid: number) =>
    commandLineOf(pid).some((word) => /\/(coredns|dns-standby\.js)$/.test(word));
  return readProcesses((pid) => (isNameServer(pid) ? [getPriority(pid)] : [])).flat()[0];
}

/** The returned function gives the CPU time of each part since this call, for each of `count` units of work. */
export function startCpuMeter(): (name: string, count: number, unit: string) => Figure[] {
  const before = cpuSecondsOfParts();
  return (name, count, unit) =>
    cpuSecondsOfParts().map((seconds, index) => ({
      name: `${name}-cpu-${PARTS[index]}`,
      value: ((seconds - before[index]!) * 1_000) / count,
      unit: `ms/${unit}`,
    }));
}

/**
 * Anonymous memory, plus each mapped file once, at its largest resident size in any process. PSS would favour Troupe,
 * which shares the pages of Node.js with the benchmark.
 */
export function memoryMebibytes(): number {
  let anonymousKiB = 0;
  const largest = new Map<string, number>();
  for (const smaps of readProcesses((pid) => readFileSync(`/proc/${pid}/smaps`, 'utf8'))) {
    const files = new Map<string, number>();
    for (const mapping of smaps.split(/^VmFlags:.*\n/m)) {
      const [, file = '', resident = 0, anonymous = 0] = MAPPING.exec(mapping) ?? [];
      anonymousKiB += Number(anonymous);
      files.set(file, (files.get(file) ?? 0) + Number(resident) - Number(anonymous));
    }
    for (const [file, kib] of files) largest.set(file, Math.max(largest.get(file) ?? 0, kib));
  }
  return [...largest.values()].reduce((sum, kib) => sum + kib, anonymousKiB) / 1_024;
}

/** Such as `containerd 1.6.20`, for the main programs that are running. */
export function programVersions(): string[] {
  const paths = new Map(readProcesses((pid, program) => [program, readlinkSync(`/proc/${pid}/exe`)]));
  return VERSIONED.filter((name) => paths.has(name)).map(
    (name) => `${name} ${/\d+\.\d+\.\d+/.exec(String(execFileSync(paths.get(name)!, ['--version'])))}`,
  );
}
