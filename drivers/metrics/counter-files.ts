// Parses the kernel's files of counters: those of a container's cgroup, on v1 and v2, and /proc/PID/net/dev. The
// values are those that cAdvisor derives from the same files. Pure.
import type { CgroupCounters, DiskCounters, InterfaceCounters } from '../../schemas/usage.ts';

/** Returns a file of the cgroup, or '' if it is missing. cgroup v2 ignores the controller. */
export type ReadCgroupFile = (controller: string, name: string) => string;
/** The paths of block devices, by their number such as `8:0`. */
export type Devices = ReadonlyMap<string, string>;

/** Of one container or pod. A privileged pod can create any number. */
export const MAX_DEVICES = 16;

/** Returns undefined if the cgroup is missing, or has never run a process. */
export function v1Counters(read: ReadCgroupFile, devices: Devices): CgroupCounters | undefined {
  const cpuNanos = countOf(read('cpuacct', 'cpuacct.usage'));
  const memory = cpuNanos > 0 ? read('memory', 'memory.stat') : '';
  if (memory === '') return undefined;
  const usageBytes = countOf(read('memory', 'memory.usage_in_bytes'));
  const cpu = read('cpu', 'cpu.stat');
  const bytes = read('blkio', 'blkio.throttle.io_service_bytes_recursive');
  const numbers = deviceNumbersIn(bytes);
  const operations = numbers.length > 0 ? read('blkio', 'blkio.throttle.io_serviced_recursive') : '';
  return {
    cpuNanos,
    periods: countAt(cpu, 'nr_periods'),
    throttledPeriods: countAt(cpu, 'nr_throttled'),
    throttledNanos: countAt(cpu, 'throttled_time'),
    usageBytes,
    workingSetBytes: Math.max(0, usageBytes - countAt(memory, 'total_inactive_file')),
    rssBytes: countAt(memory, 'total_rss'),
    cacheBytes: countAt(memory, 'total_cache'),
    swapBytes: countAt(memory, 'total_swap'),
    disks: usedDisks(numbers, devices, (number) => ({
      reads: countAt(operations, `${number} Read`),
      writes: countAt(operations, `${number} Write`),
      readBytes: countAt(bytes, `${number} Read`),
      writtenBytes: countAt(bytes, `${number} Write`),
    })),
  };
}

/** Returns undefined if the cgroup is missing, or has never run a process. */
export function v2Counters(read: ReadCgroupFile, devices: Devices): CgroupCounters | undefined {
  const cpu = read('cpu', 'cpu.stat');
  const cpuNanos = countAt(cpu, 'usage_usec') * 1_000;
  const memory = cpuNanos > 0 ? read('memory', 'memory.stat') : '';
  if (memory === '') return undefined;
  const usageBytes = countOf(read('memory', 'memory.current'));
  const io = read('io', 'io.stat');
  return {
    cpuNanos,
    periods: countAt(cpu, 'nr_periods'),
    throttledPeriods: countAt(cpu, 'nr_throttled'),
    throttledNanos: countAt(cpu, 'throttled_usec') * 1_000,
    usageBytes,
    workingSetBytes: Math.max(0, usageBytes - countAt(memory, 'inactive_file')),
    rssBytes: countAt(memory, 'anon'),
    cacheBytes: countAt(memory, 'file'),
    swapBytes: countOf(read('memory', 'memory.swap.current')),
    disks: usedDisks(deviceNumbersIn(io), devices, (number) => {
      const fields = restOfLine(io, number).replaceAll(' ', '\n').replaceAll('=', ' ');
      return {
        reads: countAt(fields, 'rios'),
        writes: countAt(fields, 'wios'),
        readBytes: countAt(fields, 'rbytes'),
        writtenBytes: countAt(fields, 'wbytes'),
      };
    }),
  };
}

/** Parses /proc/partitions. */
export function parseDevices(text: string): Devices {
  const rows = [...text.matchAll(/^ *(\d+) +(\d+) +\d+ +(\S+)$/gm)];
  return new Map(rows.map(([, major, minor, name]) => [`${major}:${minor}`, `/dev/${name}`]));
}

/** Parses /proc/PID/net/dev, without the loopback interface. */
export function parseInterfaces(text: string): InterfaceCounters[] {
  const rows = [...text.matchAll(/^ *(?!lo:)([^\s:]+): *((?:\d+ +){15}\d+)$/gm)];
  return rows.slice(0, MAX_DEVICES).map(([, name, columns]) => {
    const values = columns!.split(/ +/).map(countOf);
    return {
      name: name!,
      receivedBytes: values[0]!,
      receivedPackets: values[1]!,
      receiveDrops: values[3]!,
      sentBytes: values[8]!,
      sentPackets: values[9]!,
      sendDrops: values[11]!,
    };
  });
}

function deviceNumbersIn(text: string): string[] {
  return [...new Set(text.match(/^\d+:\d+(?= )/gm))];
}

function usedDisks(
  numbers: readonly string[],
  devices: Devices,
  countersOf: (number: string) => Omit<DiskCounters, 'device'>,
): DiskCounters[] {
  return numbers
    .map((number) => ({ device: devices.get(number) ?? number, ...countersOf(number) }))
    .filter(({ reads, writes }) => reads + writes > 0)
    .slice(0, MAX_DEVICES);
}

/** The number after `key` at the start of a line, or 0. */
function countAt(text: string, key: string): number {
  return countOf(restOfLine(text, key));
}

function restOfLine(text: string, key: string): string {
  const start = `\n${text}`.indexOf(`\n${key} `);
  if (start < 0) return '';
  const end = text.indexOf('\n', start);
  return text.slice(start + key.length + 1, end < 0 ? undefined : end);
}

function countOf(text: string): number {
  const count = Number(text);
  return Number.isFinite(count) && count > 0 ? count : 0;
}
