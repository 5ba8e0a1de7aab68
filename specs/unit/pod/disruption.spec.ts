// How long pods tolerate their node's NoExecute taints, as Kubernetes' taint manager computes it.
import { bearsMs, leavesAt, type NodeSeen, readyOn, seenOf } from '../../../actors/pod/disruption.ts';
import type { Taint, Toleration } from '../../../schemas/pod/affinity.ts';

const taint = (key: string, value = ''): Taint => ({ key, value, effect: 'NoExecute' });
const bears = (key: string, seconds?: number): Toleration => ({
  key,
  operator: 'Exists',
  effect: 'NoExecute',
  ...(seconds === undefined ? {} : { tolerationSeconds: seconds }),
});

test.each([
  ['nothing to bear', [], [], undefined],
  ['a taint that is not borne', [taint('a')], [], 0],
  ['one borne for ever', [taint('a')], [bears('a')], undefined],
  ['one borne for a while', [taint('a')], [bears('a', 300)], 300_000],
  ['the shortest time counts', [taint('a'), taint('b')], [bears('a', 300), bears('b', 20)], 20_000],
  ['one of two is not borne', [taint('a'), taint('b')], [bears('a')], 0],
  ['a time of less than nothing is none', [taint('a')], [bears('a', -1)], 0],
  ['the first toleration that matches counts', [taint('a')], [bears('a', 7), bears('a')], 7_000],
  ['everything is borne', [taint('a')], [{ operator: 'Exists' } as Toleration], undefined],
  ['another value is another taint', [taint('a', 'x')], [{ key: 'a', value: 'y' } as Toleration], 0],
] as const)("toleration time: %s", (_what, taints, tolerations, ms) => {
  expect(bearsMs(taints, tolerations)).toBe(ms);
});

test("counts from the first taint that requires eviction, and restarts after that taint was cleared", () => {
  const unwell = (...keys: string[]) => ({
    exists: true,
    ready: false,
    taints: keys.map((key) => taint(key)),
  });
  const tolerations = [bears('not-ready', 20), bears('unreachable', 10), bears('dedicated')];
  const seen = (state: ReturnType<typeof unwell>, before: NodeSeen | undefined, at: number) =>
    seenOf(state, before, at, tolerations);
  const first = seen(unwell('not-ready'), undefined, 1_000);
  const swapped = seen(unwell('unreachable'), first, 9_000);
  expect(leavesAt(swapped, tolerations)).toBe(11_000);
  expect(leavesAt(seen(unwell(), swapped, 12_000), tolerations)).toBeUndefined();
  expect(seen({ exists: true, ready: true, taints: [] }, swapped, 12_000)).toBeUndefined();
  const borne = seen(unwell('dedicated'), swapped, 12_000);
  expect(leavesAt(borne, tolerations)).toBeUndefined();
  expect(seen(unwell('dedicated'), borne, 15_000)).toEqual(borne);
  const again = seen(unwell('dedicated', 'unreachable'), borne, 20_000);
  expect(leavesAt(again, tolerations)).toBe(30_000);
});

test("a pod on a NotReady node is not ready", () => {
  const ready = { type: 'Ready', status: 'True', lastTransitionTime: '2026-01-01T00:00:00Z' };
  expect(readyOn(undefined, ready)).toBe(ready);
  expect(readyOn({ exists: true, ready: true, taints: [] }, ready)).toBe(ready);
  expect(readyOn({ exists: true, ready: false, taints: [] }, ready)).toEqual({
    type: 'Ready',
    status: 'False',
  });
  expect(readyOn({ exists: true, ready: false, taints: [] }, undefined)).toBeUndefined();
});
