// System and kube reserved resources: kubelet's flags and errors, and the cgroup limit on all pods together.

import { parseEvictionThresholds } from '../../../../actors/node/agent/eviction/thresholds.ts';
import { allocatableOf } from '../../../../actors/node/agent/resources/allocatable.ts';
import {
  limitPodsCgroup,
  parseReserved,
  reservedProblem,
  sumReserved,
} from '../../../../actors/node/agent/resources/reserved.ts';
import { MemoryCgroups } from '../../../../actors/node/ports/memory-cgroups.ts';
import { parseNodeFlags } from '../../../../cli/up/node-flags.ts';

const MEBIBYTE = 2 ** 20;
const GIBIBYTE = 2 ** 30;
const CAPACITY = { cpuMillis: 4_000, memoryBytes: 8 * GIBIBYTE, pods: 110, storageBytes: 100 * GIBIBYTE };

test('subtracts both reservations and the hard eviction thresholds from allocatable', () => {
  const flags = {
    systemReserved: 'cpu=200m,memory=500Mi,ephemeral-storage=1Gi,pid=1000',
    kubeReserved: 'cpu=0.3, memory=524Mi',
  };
  const reserved = parseNodeFlags(flags, 'up').reserved!;
  expect(reserved).toEqual({
    cpuMillis: 500,
    memoryBytes: GIBIBYTE,
    storageBytes: GIBIBYTE,
    processes: 1_000,
  });
  const thresholds = parseEvictionThresholds('memory.available<1Gi,nodefs.available<10%');
  expect(allocatableOf(CAPACITY, thresholds, reserved)).toEqual({
    cpuMillis: 3_500,
    memoryBytes: 6 * GIBIBYTE,
    pods: 110,
    storageBytes: 89 * GIBIBYTE,
  });
  expect(parseNodeFlags({}, 'up').reserved).toBeUndefined();
});

test.each([
  ['gpu=1', 'cannot reserve "gpu" resource'],
  ['cpu=-1', 'resource quantity for "cpu" cannot be negative: -1'],
  ['memory=much', 'failed to parse quantity "much" for "memory" resource: '],
  ['memory', 'malformed pair, expect string=string'],
])("rejects %s with kubelet's message", (text, message) => {
  expect(() => parseReserved(text)).toThrow(message);
  expect(() => parseNodeFlags({ systemReserved: text }, 'node').reserved).toThrow(
    `invalid argument ${JSON.stringify(text)} for "--system-reserved" flag: ${message}`,
  );
});

test('rejects a reservation above capacity, naming the resource and amounts', () => {
  const capacity = { ...CAPACITY, processes: 32_768 };
  expect(reservedProblem(capacity, parseReserved('cpu=4,memory=8Gi,pid=32768'))).toBeUndefined();
  expect(reservedProblem(capacity, parseReserved('cpu=5,pid=40k'))).toBe(
    'invalid Node Allocatable configuration. ' +
      'Resource "cpu" has a reservation of 5000m but capacity of 4000m. Expected capacity >= reservation. ' +
      'Resource "pid" has a reservation of 40000 but capacity of 32768. Expected capacity >= reservation.',
  );
});

test('sums the two reservations, and omits resources that neither reserves', () => {
  expect(sumReserved(parseReserved('pid=100'), parseReserved('pid=50,cpu=0'))).toEqual({ processes: 150 });
});

test("limits the pods' cgroup to the unreserved capacity, and lifts the limit when nothing is reserved", async () => {
  const cgroups = new MemoryCgroups();
  const capacity = { ...CAPACITY, processes: 32_768 };
  await limitPodsCgroup(cgroups, '/troupe', capacity, {});
  expect(await cgroups.boundsOf('/troupe')).toEqual({ cpuShares: 4_096 });
  await limitPodsCgroup(cgroups, '/troupe', capacity, parseReserved('cpu=1,memory=512Mi,pid=768'));
  expect(await cgroups.boundsOf('/troupe')).toEqual({
    cpuShares: 3_072,
    cpuQuotaMicros: undefined,
    memoryBytes: 8 * GIBIBYTE - 512 * MEBIBYTE,
    processes: 32_000,
  });
  await limitPodsCgroup(cgroups, '/troupe', capacity, {});
  expect(await cgroups.boundsOf('/troupe')).toMatchObject({ memoryBytes: undefined, processes: undefined });
});
