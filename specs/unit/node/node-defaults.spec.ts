// The defaults of new and existing nodes, and the settings that override them.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { DEFAULT_EVICTION_HARD, diskEvictionBytes } from '../../../actors/node/agent/eviction/thresholds.ts';
import { NODE_FILE } from '../../../actors/node/agent/registration/node-checkpoint.ts';
import { parseNodeFlags } from '../../../cli/up/node-flags.ts';
import { overrideConfig } from '../../../drivers/computer/node-config.ts';
import {
  evictionThresholdsOf,
  metricsPortOf,
  newNodeDefaults,
  proxyOf,
  settleNodeDefaults,
} from '../../../drivers/computer/node-defaults.ts';
import { selectOciRuntimes } from '../../../drivers/runtime/containerd/oci-runtimes.ts';
import { reserveBytes } from '../../../messaging/nats-server/disk-space.ts';
import { storeEarlierNodeDefaults } from '../../../migrations/state-directory/node-defaults.ts';

const GIB = 2 ** 30;
let directory: string;
beforeEach(() => {
  directory = mkdtempSync('/tmp/troupe-defaults-');
});
afterEach(() => rmSync(directory, { recursive: true }));

function write(name: string, text = ''): void {
  mkdirSync(dirname(join(directory, name)), { recursive: true });
  writeFileSync(join(directory, name), text);
}

test('a node keeps what it chose at its first start, and refuses the file of a later release', async () => {
  const first = await settleNodeDefaults(directory, async () => 'native');
  expect(first).toMatchObject({ proxyMode: 'nftables', snapshotter: 'native', generatesPauseImage: true });
  write(`agent/${NODE_FILE}`);
  expect(await settleNodeDefaults(directory, async () => 'overlayfs')).toEqual(first);
  write('defaults.json', '{ "version": 2 }');
  await expect(settleNodeDefaults(directory)).rejects.toThrow('reads only version 1');
});

test.each([`agent/${NODE_FILE}`, 'containerd/root/io.containerd.metadata.v1.bolt/meta.db'])(
  'a node that has only %s keeps the defaults of 0.8',
  async (name) => {
    write(name);
    storeEarlierNodeDefaults(directory);
    const withoutOverlay = await settleNodeDefaults(directory, async () => 'native');
    const defaults = await settleNodeDefaults(directory, async () => 'overlayfs');
    expect(withoutOverlay).toEqual({ ...defaults, snapshotter: 'native' });
    expect(defaults).toEqual({ proxyMode: 'auto', ociRuntime: 'crun', snapshotter: 'overlayfs' });
    expect(evictionThresholdsOf({}, defaults, 100 * GIB)).toEqual(DEFAULT_EVICTION_HARD);
  },
);

test("a new node keeps 5% of the disk and the store's reserve free, but never more than kubelet", () => {
  const kept = (size: number, flags = {}) =>
    diskEvictionBytes(size, evictionThresholdsOf(parseNodeFlags(flags, 'up'), newNodeDefaults(), size));
  expect(kept(100 * GIB)).toBe(5 * GIB);
  expect(kept(100 * GIB, { evictionHard: 'nodefs.available<1Gi,imagefs.available<2%' })).toBe(2 * GIB);
  for (let size = 0; size < 20 * GIB; size += GIB / 4) {
    const kubelet = diskEvictionBytes(size, DEFAULT_EVICTION_HARD);
    expect(kept(size)).toBeLessThanOrEqual(kubelet);
    expect(kept(size)).toBeGreaterThanOrEqual(
      Math.min(kubelet, reserveBytes({ freeBytes: size, totalBytes: size }, 0)),
    );
  }
});

test.each([0.5, 1, 2, 3])('on a disk of %d GiB, pods are evicted before they reach the reserve', (gib) => {
  const totalBytes = gib * GIB;
  const freeBytes = diskEvictionBytes(totalBytes, evictionThresholdsOf({}, newNodeDefaults(), totalBytes));
  expect(freeBytes).toBeGreaterThan(reserveBytes({ freeBytes, totalBytes }, 0));
});

test("a node keeps its own defaults for the other signals, also if a plan of 0.11 lists kubelet's", () => {
  const { evictionHard: given } = parseNodeFlags({ evictionHard: 'pid.available<9' }, 'up');
  expect(given).toMatchObject([{ signal: 'pid.available' }]);
  const listed = DEFAULT_EVICTION_HARD.map((one) => ({ ...one, isDefault: true }));
  for (const evictionHard of [given, [...given!, ...listed]]) {
    const thresholds = evictionThresholdsOf({ evictionHard }, newNodeDefaults(), 100 * GIB);
    expect(diskEvictionBytes(100 * GIB, thresholds)).toBe(5 * GIB);
  }
});

test.each([
  [{}, { mode: 'nftables' }],
  [{ proxyMode: 'ipvs' }, { mode: 'ipvs' }],
  [{ ipvsScheduler: 'lc' }, { mode: 'auto', scheduler: 'lc' }],
])('with the flags %j, a new node has the proxy %j', (flags, proxy) => {
  expect(proxyOf(parseNodeFlags(flags, 'up'), newNodeDefaults())).toEqual(proxy);
});

test.each([
  [true, ['runc', 'crun']],
  [false, ['crun', 'runc']],
])('if AppArmor is %s, a new node has the runtimes %j', async (hasAppArmor, names) => {
  const programs = {
    program: async (name: string) => name,
    run: async () => ({ exitCode: 0, stdout: '', stderr: '' }),
  };
  const { ociRuntimes } = await selectOciRuntimes(programs, newNodeDefaults(hasAppArmor).ociRuntime);
  expect(ociRuntimes.map(({ name }) => name)).toEqual(names);
});

test('only a new node opens a metrics port, unless the setting says otherwise', async () => {
  write('defaults.json', '{ "version": 1, "proxyMode": "nftables", "forwardChain": true }');
  const nodes = [newNodeDefaults(), await settleNodeDefaults(directory)];
  const ports = (flags: object) => nodes.map((node) => metricsPortOf(parseNodeFlags(flags, 'up'), node));
  expect([{}, { metricsPort: '0' }, { metricsPort: '9250' }].flatMap(ports)).toEqual([
    10_250, 0, 0, 0, 9_250, 9_250,
  ]);
  for (const metricsPort of ['65536', '-1', 'on', ''])
    expect(() => ports({ metricsPort })).toThrow('must be in range [0-65535]');
  expect(() => ports({ metricsPort: '10250', runtime: 'simulated' })).toThrow(
    'a simulated node opens no port',
  );
});

test('the flags of "troupe node" replace only their own settings in the plan', () => {
  const plan = parseNodeFlags({ maxPods: '5', podMaxPids: '9', registryMirror: ['http://a'] }, 'up');
  expect(overrideConfig(plan, parseNodeFlags({ maxPods: '7', containerLogMaxFiles: '3' }, 'node'))).toEqual({
    maxPods: 7,
    limits: { podProcesses: 9, logFiles: 3 },
    registryMirrors: { _default: 'http://a' },
  });
});
