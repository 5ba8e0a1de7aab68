// How long pods tolerate their node's NoExecute taints, as Kubernetes' taint manager computes it.
import {
  applyNodeReadiness,
  type ObservedNode,
  observedNodeOf,
  taintEvictionDeadline,
  tolerationMs,
} from '../../../actors/pod/disruption.ts';
import type { Taint, Toleration } from '../../../schemas/pod/affinity.ts';

const taint = (key: string, value = ''): Taint => ({ key, value, effect: 'NoExecute' });
const tolerating = (key: string, seconds?: number): Toleration => ({
  key,
  operator: 'Exists',
  effect: 'NoExecute',
  ...(seconds === undefined ? {} : { tolerationSeconds: seconds }),
});

test.each([
  ['no taints', [], [], undefined],
  ['a taint that is not tolerated', [taint('a')], [], 0],
  ['a taint that is tolerated forever', [taint('a')], [tolerating('a')], undefined],
  ['a taint that is tolerated for a time', [taint('a')], [tolerating('a', 300)], 300_000],
  ['the shortest time counts', [taint('a'), taint('b')], [tolerating('a', 300), tolerating('b', 20)], 20_000],
  ['one of two taints is not tolerated', [taint('a'), taint('b')], [tolerating('a')], 0],
  ['negative seconds count as zero', [taint('a')], [tolerating('a', -1)], 0],
  ['the first toleration that matches counts', [taint('a')], [tolerating('a', 7), tolerating('a')], 7_000],
  ['a toleration for all taints', [taint('a')], [{ operator: 'Exists' } as Toleration], undefined],
  ['a different value does not match', [taint('a', 'x')], [{ key: 'a', value: 'y' } as Toleration], 0],
] as const)('toleration time: %s', (_what, taints, tolerations, ms) => {
  expect(tolerationMs(taints, tolerations)).toBe(ms);
});

test('counts from the first taint that requires eviction, and restarts after that taint was cleared', () => {
  const tainted = (...keys: string[]) => ({
    exists: true,
    ready: false,
    taints: keys.map((key) => taint(key)),
  });
  const tolerations = [tolerating('not-ready', 20), tolerating('unreachable', 10), tolerating('dedicated')];
  const seen = (state: ReturnType<typeof tainted>, before: ObservedNode | undefined, at: number) =>
    observedNodeOf(state, before, at, tolerations);
  const first = seen(tainted('not-ready'), undefined, 1_000);
  const swapped = seen(tainted('unreachable'), first, 9_000);
  expect(taintEvictionDeadline(swapped, tolerations)).toBe(11_000);
  expect(taintEvictionDeadline(seen(tainted(), swapped, 12_000), tolerations)).toBeUndefined();
  expect(seen({ exists: true, ready: true, taints: [] }, swapped, 12_000)).toBeUndefined();
  const tolerated = seen(tainted('dedicated'), swapped, 12_000);
  expect(taintEvictionDeadline(tolerated, tolerations)).toBeUndefined();
  expect(seen(tainted('dedicated'), tolerated, 15_000)).toEqual(tolerated);
  const again = seen(tainted('dedicated', 'unreachable'), tolerated, 20_000);
  expect(taintEvictionDeadline(again, tolerations)).toBe(30_000);
});

test('a pod on a NotReady node is not ready', () => {
  const ready = { type: 'Ready', status: 'True', lastTransitionTime: '2026-01-01T00:00:00Z' };
  expect(applyNodeReadiness(undefined, ready)).toBe(ready);
  expect(applyNodeReadiness({ exists: true, ready: true, taints: [] }, ready)).toBe(ready);
  expect(applyNodeReadiness({ exists: true, ready: false, taints: [] }, ready)).toEqual({
    type: 'Ready',
    status: 'False',
  });
  expect(applyNodeReadiness({ exists: true, ready: false, taints: [] }, undefined)).toBeUndefined();
});
