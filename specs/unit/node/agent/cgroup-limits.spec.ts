import { containerCgroupLimits, podCgroupLimits } from '../../../../actors/node/agent/pod/cgroup-limits.ts';
import type { Container } from '../../../../schemas/pod/container.ts';
import type { PodSpec } from '../../../../schemas/pod/pod-spec.ts';
import { oomScoreAdjustOf, qosClassOf } from '../../../../schemas/pod/qos.ts';

const MEMORY = 8 * 1024 ** 3;
const container = (requests: object | undefined, limits?: object, more: object = {}) =>
  ({ name: 'main', resources: { requests, limits }, ...more }) as unknown as Container;
const spec = (...containers: Container[]) => ({ containers }) as unknown as PodSpec;

test.each([
  ['no requests', [container(undefined)], 'BestEffort', 1_000],
  ['a zero request', [container({ cpu: '0' })], 'BestEffort', 1_000],
  ['limits for both', [container(undefined, { cpu: '1', memory: '1Gi' })], 'Guaranteed', -997],
  [
    'requests equal to limits in other units',
    [container({ cpu: '1000m', memory: '1024Mi' }, { cpu: '1', memory: '1Gi' })],
    'Guaranteed',
    -997,
  ],
  ['requests below limits', [container({ cpu: '1' }, { cpu: '2', memory: '1Gi' })], 'Burstable', 875],
  ['a tenth of the memory', [container({ memory: '800Mi' })], 'Burstable', 903],
  ['nearly all memory', [container({ memory: '8191Mi' })], 'Burstable', 3],
  [
    'limits on one of two containers',
    [container(undefined, { cpu: '1', memory: '1Gi' }), container(undefined)],
    'Burstable',
    875,
  ],
])('QoS class and OOM score: %s', (_, containers, qos, adjust) => {
  expect(qosClassOf(spec(...containers))).toBe(qos);
  expect(oomScoreAdjustOf(spec(...containers), containers[0]!, MEMORY)).toBe(adjust);
});

test('gives a sidecar the OOM score of the main containers, and node-critical pods the lowest', () => {
  const pod = {
    ...spec(container({ memory: '4Gi' })),
    initContainers: [container({ memory: '1Gi' }, undefined, { restartPolicy: 'Always' })],
  } as PodSpec;
  expect(oomScoreAdjustOf(pod, pod.initContainers![0]!, MEMORY)).toBe(500);
  expect(oomScoreAdjustOf({ ...pod, priority: 2_000_001_000 }, pod.containers[0]!, MEMORY)).toBe(-997);
});

test('converts container resources to cgroup limits', () => {
  expect(
    containerCgroupLimits(container({ cpu: '250m', memory: '16Mi' }, { cpu: '500m', memory: '32Mi' }), 7),
  ).toEqual({
    cpuShares: 256,
    cpuPeriodMicros: 100_000,
    cpuQuotaMicros: 50_000,
    memoryLimitBytes: 32 * 2 ** 20,
    oomScoreAdj: 7,
  });
  expect(containerCgroupLimits(container(undefined), 1_000)).toEqual({ cpuShares: 2, oomScoreAdj: 1_000 });
  expect(containerCgroupLimits(container(undefined, { cpu: '1m' }), 0)).toMatchObject({
    cpuQuotaMicros: 1_000,
  });
});

test('converts pod resources to cgroup limits', () => {
  const limited = container({ cpu: '100m' }, { cpu: '500m', memory: '32Mi' });
  expect(podCgroupLimits(spec(limited, limited), 100)).toEqual({
    cpuShares: 204,
    cpuQuotaMicros: 100_000,
    memoryBytes: 64 * 2 ** 20,
    processes: 100,
  });
  expect(podCgroupLimits(spec(limited, container(undefined)), undefined)).toEqual({
    cpuShares: 102,
    cpuQuotaMicros: undefined,
    memoryBytes: undefined,
    processes: undefined,
  });
});
