// Reads a computer's properties for its Node object: CPUs, memory, versions, addresses and routed CIDRs.
import { readFile } from 'node:fs/promises';
import { arch, availableParallelism, hostname, networkInterfaces, release, totalmem } from 'node:os';
import type { NodeInfo } from '../../actors/node/agent/registration/registration.ts';
import type { NodeCapacity } from '../../actors/node/agent/resources/reservations.ts';
import type { ComputerUse } from '../../actors/node/agent/resources/usage.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { containerMemory } from '../runtime/cgroups/container-cgroup.ts';

/** The Kubernetes default for pods per node. */
export const MAX_PODS = 110;

export interface ComputerInfo {
  readonly hostname: string;
  readonly info: Partial<NodeInfo>;
  readonly capacity: NodeCapacity;
  /** The address at which other computers reach this one, or loopback if there is none. */
  readonly address: string;
}

const ARCHITECTURES: Readonly<Record<string, string>> = { x64: 'amd64', arm64: 'arm64', arm: 'arm' };

/** `nodeIp` selects one of the computer's addresses. Errors: `SETUP` if the computer does not have it. */
export async function readComputerInfo(nodeIp?: string, containerLimits = false): Promise<ComputerInfo> {
  const problem = nodeIp === undefined ? undefined : nodeIpProblem(nodeIp);
  if (problem) throw new TroupeError('SETUP', `node IP: "${nodeIp}" ${problem}`);
  const machineID = await readText('/etc/machine-id');
  const container = containerLimits ? await containerMemory() : undefined;
  const memoryBytes = Math.min(totalmem(), container?.capacity ?? Number.POSITIVE_INFINITY);
  return {
    hostname: hostname(),
    info: {
      architecture: ARCHITECTURES[arch()] ?? arch(),
      bootID: await readText('/proc/sys/kernel/random/boot_id'),
      kernelVersion: release(),
      machineID,
      osImage: await osImage(),
      systemUUID: (await readText('/sys/class/dmi/id/product_uuid')) || machineID,
    },
    capacity: { cpuMillis: availableParallelism() * 1_000, memoryBytes, pods: MAX_PODS },
    address: nodeIp ?? defaultAddress(await ipv4Routes()),
  };
}

/** Clock ticks per second in /proc (USER_HZ), the same on every Linux. */
const TICKS = 100;

/** The computer's CPU and memory usage, or undefined if /proc does not report it. */
export async function machineUse(containerLimits = false): Promise<ComputerUse | undefined> {
  const [stat, memory] = await Promise.all([readText('/proc/stat'), readText('/proc/meminfo')]);
  const use = parseComputerUse(stat, memory);
  // The usage must be that of the container whose limit is the node's capacity.
  const own = containerLimits && (await containerMemory());
  return use && own ? { cpuNanos: use.cpuNanos, memoryBytes: own.capacity - own.available } : use;
}

/** Parses the contents of /proc/stat and /proc/meminfo. */
export function parseComputerUse(stat: string, memory: string): ComputerUse | undefined {
  const [user, nice, system, , , irq, softirq, steal] = (/^cpu +(.*)$/m.exec(stat)?.[1] ?? '')
    .split(' ')
    .map(Number);
  const total = kibibytes(memory, 'MemTotal');
  const available = kibibytes(memory, 'MemAvailable');
  const ticks = [user, nice, system, irq, softirq, steal].reduce<number>((sum, part) => sum + (part ?? 0), 0);
  if (user === undefined || total === undefined || available === undefined) return undefined;
  const [free, anonymous] = [kibibytes(memory, 'MemFree'), kibibytes(memory, 'AnonPages')];
  return {
    cpuNanos: (ticks / TICKS) * 1e9,
    memoryBytes: (total - available) * 1_024,
    ...(free !== undefined && { usageBytes: (total - free) * 1_024 }),
    ...(anonymous !== undefined && { rssBytes: anonymous * 1_024 }),
  };
}

function kibibytes(text: string, name: string): number | undefined {
  const found = new RegExp(`^${name}: +(\\d+) kB$`, 'm').exec(text)?.[1];
  return found === undefined ? undefined : Number(found);
}

export interface Route {
  readonly dst?: string;
  readonly dev?: string;
  readonly prefsrc?: string;
  readonly metric?: number;
}

/** Identifies Troupe's own routes, which are ignored. */
export interface OwnRoutes {
  readonly links: readonly string[];
  readonly metric: number;
}

/** VPN clients replace the default route with a few very wide ones, such as 0.0.0.0/1 and 128.0.0.0/1. */
export function isDefaultRoute(destination: string): boolean {
  return destination === 'default' || /\/[0-7]$/.test(destination);
}

/** Prefixes in CIDR notation; a single address is `/32`. */
export function routedCidrs(routes: readonly Route[], own?: OwnRoutes): string[] {
  const prefixes = routes
    .filter(({ dev, metric }) => !(own?.links.includes(dev ?? '') || (own && metric === own.metric)))
    .map(({ dst }) => dst ?? '')
    .filter((dst) => /^\d+\.\d+\.\d+\.\d+(\/\d+)?$/.test(dst) && !isDefaultRoute(dst))
    .map((dst) => (dst.includes('/') ? dst : `${dst}/32`));
  return [...new Set(prefixes)];
}

export async function ipv4Routes(): Promise<Route[]> {
  const { exitCode, stdout } = await runProgram('ip', ['-j', '-4', 'route', 'show', 'table', 'main']);
  if (exitCode !== 0) return [];
  try {
    return JSON.parse(stdout || '[]') as Route[];
  } catch {
    return [];
  }
}

/** Why the address cannot be the node IP, or undefined if it can. */
export function nodeIpProblem(address: string): string | undefined {
  const all = Object.values(networkInterfaces()).flatMap((addresses = []) => addresses);
  const own = all.filter((one) => one.family === 'IPv4' && !one.address.startsWith('127.'));
  if (own.some((one) => one.address === address)) return undefined;
  const list = own.map((one) => one.address).join(', ');
  return `not found in the host's network interfaces: it has ${list || 'no IPv4 address'}`;
}

/** The address of the interface with the default route, or else the first non-loopback address. */
export function defaultAddress(routes: readonly Route[]): string {
  const all = networkInterfaces();
  const outward = routes.find(({ dst }) => dst === 'default');
  if (outward?.prefsrc) return outward.prefsrc;
  const links = outward?.dev ? [outward.dev, ...Object.keys(all)] : Object.keys(all);
  for (const link of links) {
    const found = all[link]?.find(({ family, internal }) => family === 'IPv4' && !internal);
    if (found) return found.address;
  }
  return '127.0.0.1';
}

async function osImage(): Promise<string> {
  const text = await readText('/etc/os-release');
  return /^PRETTY_NAME="?([^"\n]*)"?$/m.exec(text)?.[1] ?? 'Linux';
}

async function readText(path: string): Promise<string> {
  return (await readFile(path, 'utf8').catch(() => '')).trim();
}
