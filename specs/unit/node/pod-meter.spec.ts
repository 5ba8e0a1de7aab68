// The kernel's counters of pods, read from files in the formats of cgroup v1 and v2.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import {
  MAX_DEVICES,
  parseInterfaces,
  v1Counters,
  v2Counters,
} from '../../../drivers/metrics/counter-files.ts';
import { realMeter } from '../../../drivers/metrics/real-meter.ts';
import { scopePath } from '../../../drivers/runtime/cgroups/systemd-cgroups.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';

const PROC = {
  partitions:
    'major minor  #blocks  name\n\n 259        0  500107608 nvme0n1\n   7        3      16384 loop3\n',
  '7/net/dev': `Inter-|   Receive                                                |  Transmit
 face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop fifo colls carrier compressed
    lo: 2117409     415    0    0    0     0          0         0  2117409     415    0    0    0     0       0          0
  eth0:2693404038   84725    1    2    3     4          5         6  9913573   67079    7    8    9    10      11         12
`,
};
const ETH0 = {
  name: 'eth0',
  receivedBytes: 2693404038,
  receivedPackets: 84725,
  receiveDrops: 2,
  sentBytes: 9913573,
  sentPackets: 67079,
  sendDrops: 8,
};

const blkio = (number: string, read: number, write: number) =>
  Object.entries({ Read: read, Write: write, Sync: read + write, Async: 0, Discard: 0, Total: read + write })
    .map(([operation, value]) => `${number} ${operation} ${value}\n`)
    .join('');
const V1: Record<string, string> = {
  'cpuacct/cpuacct.usage': '2500000000\n',
  'cpu/cpu.stat': 'nr_periods 120\nnr_throttled 30\nthrottled_time 1500000000\nnr_bursts 0\nburst_time 0\n',
  'memory/memory.usage_in_bytes': '9437184\n',
  'memory/memory.stat':
    'cache 4096\nrss 8192\nrss_huge 0\nswap 0\ninactive_file 0\nhierarchical_memory_limit 9223372036854771712\ntotal_cache 5242880\n' +
    'total_rss 3145728\ntotal_rss_huge 2097152\ntotal_swap 1048576\ntotal_inactive_file 4194304\ntotal_active_file 1048576\n',
  'blkio/blkio.throttle.io_service_bytes_recursive': `${blkio('7:3', 0, 0)}${blkio('259:0', 65536, 8388608)}Total 8454144\n`,
  'blkio/blkio.throttle.io_serviced_recursive': `${blkio('7:3', 0, 0)}${blkio('259:0', 16, 9)}Total 25\n`,
};
const V2: Record<string, string> = {
  'cpu.stat':
    'usage_usec 2500000\nuser_usec 2000000\nsystem_usec 500000\ncore_sched.force_idle_usec 0\nnr_periods 120\nnr_throttled 30\n' +
    'throttled_usec 1500000\nnr_bursts 0\nburst_usec 0\n',
  'memory.current': '9437184\n',
  'memory.swap.current': '1048576\n',
  'memory.stat':
    'anon 3145728\nfile 5242880\nkernel 1048576\nshmem 0\nfile_mapped 8192\nfile_dirty 4096\nswapcached 0\nanon_thp 2097152\n' +
    'inactive_anon 3145728\nactive_anon 0\ninactive_file 4194304\nactive_file 1048576\nworkingset_refault_file 3\n',
  // The kernel lists a device without I/O with no fields.
  'io.stat': '7:3 \n259:0 rbytes=65536 wbytes=8388608 rios=16 wios=9 dbytes=4096 dios=1\n',
};
const COUNTERS = {
  cpuNanos: 2.5e9,
  periods: 120,
  throttledPeriods: 30,
  throttledNanos: 1.5e9,
  usageBytes: 9 * 2 ** 20,
  workingSetBytes: 5 * 2 ** 20,
  rssBytes: 3 * 2 ** 20,
  cacheBytes: 5 * 2 ** 20,
  swapBytes: 2 ** 20,
  disks: [{ device: '/dev/nvme0n1', reads: 16, writes: 9, readBytes: 65536, writtenBytes: 8388608 }],
};

let directory: string;
beforeEach(() => {
  directory = mkdtempSync('/tmp/troupe-meter-');
  write(PROC, (name) => `proc/${name}`);
});
afterEach(() => rmSync(directory, { recursive: true }));

function write(files: Record<string, string>, pathOf: (name: string) => string): void {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, pathOf(name))), { recursive: true });
    writeFileSync(join(directory, pathOf(name)), text);
  }
}

const meterWith = (cgroupOf?: typeof scopePath) =>
  realMeter({ root: `${directory}/cgroup`, proc: `${directory}/proc`, cgroupOf });
const POD = { cgroup: '/troupe/pod1', containerIds: ['a', 'gone'], networkPid: 7 };

test.each([
  ['v1', V1, (name: string) => `cgroup/${name.replace('/', '/troupe/pod1/a/')}`, undefined],
  ['v2', V2, (name: string) => `cgroup/troupe/pod1/a/${name}`, undefined],
  [
    'v2 under systemd',
    V2,
    (name: string) => `cgroup/troupe.slice/troupe-pod1.slice/cri-containerd-a.scope/${name}`,
    scopePath,
  ],
])('reads the counters of a pod on cgroup %s', async (_, files, pathOf, cgroupOf) => {
  write(files, pathOf);
  if (files === V2) write({ 'cgroup.controllers': 'cpu io memory\n' }, (name) => `cgroup/${name}`);
  expect(await meterWith(cgroupOf)([POD, { ...POD, containerIds: [], networkPid: undefined }])).toEqual([
    { containers: new Map([['a', COUNTERS]]), interfaces: [ETH0] },
    { containers: new Map(), interfaces: undefined },
  ]);
});

test('leaves the empty cgroup of a sandboxed container to its runtime', () => {
  expect(
    v2Counters((_, name) => ({ ...V2, 'cpu.stat': 'usage_usec 0\n' })[name]!, new Map()),
  ).toBeUndefined();
  expect(
    v1Counters((tree, name) => (tree === 'cpuacct' ? '0\n' : V1[`${tree}/${name}`]!), new Map()),
  ).toBeUndefined();
});

test('lets other work run after each container', async () => {
  let turns = 0;
  const count = () => {
    turns += 1;
    timer = setImmediate(count);
  };
  let timer = setImmediate(count);
  await meterWith()(Array(50).fill(POD));
  clearImmediate(timer);
  expect(turns).toBeGreaterThanOrEqual(100);
});

test('damaged or repeated lines give a bounded number of devices, and only counts', () => {
  const random = seededRandom('counters');
  const below = (limit: number) => random.below(limit);
  const damage = (text = '') => {
    const repeated = Array.from({ length: 1 + below(40) }, (_, index) =>
      text.replaceAll('259:0', `259:${index}`),
    ).join('');
    const at = below(repeated.length);
    return (
      repeated.slice(0, at) + ['-', ' ', '\n', 'e999', '=', ':'][below(6)] + repeated.slice(at + below(8))
    );
  };
  for (let round = 0; round < 200; round += 1) {
    const cgroups = [
      v1Counters((tree, name) => damage(V1[`${tree}/${name}`]), new Map()),
      v2Counters((_, name) => damage(V2[name]), new Map()),
    ];
    const interfaces = parseInterfaces(damage(PROC['7/net/dev']));
    expect(Math.max(interfaces.length, ...cgroups.map((one) => one?.disks.length ?? 0))).toBeLessThanOrEqual(
      MAX_DEVICES,
    );
    const numbers = [...interfaces, ...cgroups.flatMap((one) => (one ? [one, ...one.disks] : []))].flatMap(
      Object.values,
    );
    expect(
      numbers.filter((value) => typeof value === 'number' && !(value >= 0 && Number.isFinite(value))),
    ).toEqual([]);
  }
});
