// The taints that are derived from a node's conditions, next to user-defined taints.
import { withTaints } from '../../../actors/node/taints.ts';
import type { KubeObject } from '../../../schemas/object.ts';

const AT = Date.UTC(2026, 0, 1);
const timeAdded = '2026-01-01T00:00:00Z';
const node = (spec: object = {}): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Node',
  metadata: { name: 'n1' },
  spec: spec as Record<string, unknown>,
});
const ready = (status: string) => [{ type: 'Ready', status }];
const taintsOf = (object: KubeObject) => (object.spec as { taints?: object[] }).taints;

test('leaves a healthy node unchanged', () => {
  const healthy = node({ taints: [{ key: 'mine', effect: 'NoExecute' }] });
  expect(withTaints(healthy, ready('True'), false, AT)).toBe(healthy);
  expect(taintsOf(withTaints(node(), ready('True'), false, AT))).toBeUndefined();
});

test.each([
  ['False', 'node.kubernetes.io/not-ready'],
  ['Unknown', 'node.kubernetes.io/unreachable'],
])('Ready=%s adds %s as NoSchedule, and as NoExecute once eviction starts', (status, key) => {
  const tainted = withTaints(node(), ready(status), false, AT);
  expect(taintsOf(tainted)).toEqual([{ key, effect: 'NoSchedule', timeAdded }]);
  const later = withTaints(tainted, ready(status), true, AT + 60_000);
  expect(taintsOf(later)).toEqual([
    { key, effect: 'NoSchedule', timeAdded },
    { key, effect: 'NoExecute', timeAdded: '2026-01-01T00:01:00Z' },
  ]);
  expect(taintsOf(withTaints(later, ready('True'), false, AT))).toBeUndefined();
});

test('a node without conditions gets the not-ready taint', () => {
  expect(taintsOf(withTaints(node(), [], false, AT))).toEqual([
    { key: 'node.kubernetes.io/not-ready', effect: 'NoSchedule', timeAdded },
  ]);
});

test.each([
  ['MemoryPressure', 'memory-pressure'],
  ['DiskPressure', 'disk-pressure'],
  ['PIDPressure', 'pid-pressure'],
  ['NetworkUnavailable', 'network-unavailable'],
])('%s adds a NoSchedule taint while it is True', (type, name) => {
  const conditions = (status: string) => [...ready('True'), { type, status }];
  const underPressure = withTaints(node(), conditions('True'), false, AT);
  expect(taintsOf(underPressure)).toEqual([
    { key: `node.kubernetes.io/${name}`, effect: 'NoSchedule', timeAdded },
  ]);
  for (const status of ['False', 'Unknown']) {
    expect(taintsOf(withTaints(underPressure, conditions(status), false, AT))).toBeUndefined();
  }
});

test('taints a cordoned node as unschedulable, and keeps user-defined taints', () => {
  const mine = { key: 'gpu', value: 'yes', effect: 'NoSchedule' };
  const cordoned = withTaints(node({ unschedulable: true, taints: [mine] }), ready('True'), false, AT);
  expect(taintsOf(cordoned)).toEqual([
    mine,
    { key: 'node.kubernetes.io/unschedulable', effect: 'NoSchedule', timeAdded },
  ]);
  const forged = node({ taints: [{ key: 'node.kubernetes.io/unreachable', effect: 'NoExecute' }, mine] });
  expect(taintsOf(withTaints(forged, ready('True'), false, AT))).toEqual([mine]);
});
