// The rules of PodDisruptionBudgets: the status counts, which evictions are granted, and the messages for refused ones.

import { Stepper } from '../../../../actors/machines/index.ts';
import {
  type BudgetContext,
  budgetTotals,
  decideEviction,
  expectedPodCount,
  stillDisrupted,
} from '../../../../actors/pod/disruption/budget.ts';
import { budgetMachine } from '../../../../actors/pod/disruption/machine.ts';
import type { KubeObject } from '../../../../schemas/object.ts';
import { validate } from '../../../../schemas/validate.ts';

const budget = (spec: object, generation = 1): KubeObject => ({
  apiVersion: 'policy/v1',
  kind: 'PodDisruptionBudget',
  metadata: { name: 'b', namespace: 'default', generation },
  spec: spec as Record<string, unknown>,
});

/** Pods `p0`, `p1`, …, the first `healthy` of which are healthy. */
function podCount(healthy: number, unhealthy = 0, revision = 5) {
  const names = Array.from({ length: healthy + unhealthy }, (_, index) => `p${index}`);
  return {
    generation: 1,
    revision,
    expected: names.length,
    activePods: Object.fromEntries(names.map((name) => [name, `uid-${name}`])),
    healthy: names.slice(0, healthy),
    error: '',
  };
}

const context = (spec: object, healthy: number, unhealthy = 0, disrupted = {}): BudgetContext => ({
  object: budget(spec),
  podCount: podCount(healthy, unhealthy),
  disrupted,
});
const claim = (pod: string, ready = true) => ({ pod, uid: `uid-${pod}`, ready });

test.each([
  [{ minAvailable: 2 }, 3, 0, 2, 1],
  [{ minAvailable: 2 }, 2, 0, 2, 0],
  [{ minAvailable: 5 }, 3, 0, 5, 0],
  [{ minAvailable: '50%' }, 3, 0, 2, 1],
  [{ minAvailable: '100%' }, 3, 0, 3, 0],
  [{ maxUnavailable: 1 }, 3, 0, 2, 1],
  [{ maxUnavailable: 1 }, 2, 1, 2, 0],
  [{ maxUnavailable: '30%' }, 4, 0, 2, 2],
  [{ maxUnavailable: 9 }, 3, 0, 0, 3],
  [{ maxUnavailable: 0 }, 3, 0, 3, 0],
  [{}, 3, 0, 0, 3],
  [{ minAvailable: 0 }, 0, 0, 0, 0],
] as [object, number, number, number, number][])(
  '%j with %i healthy and %i unhealthy pods: desiredHealthy %i, disruptionsAllowed %i',
  (spec, healthy, unhealthy, desiredHealthy, disruptionsAllowed) => {
    expect(budgetTotals(context(spec, healthy, unhealthy))).toEqual({
      expectedPods: healthy + unhealthy,
      currentHealthy: healthy,
      desiredHealthy,
      disruptionsAllowed,
    });
  },
);

test("percentages and maxUnavailable use the controllers' replica counts", () => {
  const controller = (uid: string, replicas?: number) => ({ uid, replicas });
  const pods = [
    { name: 'a', controller: controller('one', 4) },
    { name: 'b', controller: controller('one', 4) },
    { name: 'c', controller: controller('two', 2) },
  ];
  for (const spec of [{ maxUnavailable: 1 }, { maxUnavailable: '10%' }, { minAvailable: '10%' }]) {
    expect(expectedPodCount(spec, pods)).toEqual({ expected: 6, error: '' });
    for (const bare of [{ name: 'd' }, { name: 'd', controller: controller('three') }]) {
      const error = 'found no controllers for pod "d"';
      expect(expectedPodCount(spec, [...pods, bare])).toEqual({ expected: 0, error });
    }
  }
  expect(expectedPodCount({ minAvailable: 1 }, [...pods, { name: 'd' }])).toEqual({ expected: 4, error: '' });
});

test('a pod with a granted eviction is not counted as healthy, and a repeated request is granted again', () => {
  const granted = context({ minAvailable: 2 }, 3, 0, { p0: { uid: 'uid-p0', at: 1 } });
  expect(budgetTotals(granted)).toMatchObject({ currentHealthy: 2, disruptionsAllowed: 0 });
  expect(decideEviction(claim('p0'), granted)).toEqual({ granted: true, consumesBudget: false });
  expect(decideEviction({ ...claim('p0'), uid: 'another' }, granted).granted).toBe(false);
  expect(decideEviction(claim('p1'), granted)).toEqual({
    granted: false,
    consumesBudget: false,
    cause: 'The disruption budget b needs 2 healthy pods and has 2 currently',
  });
});

test('allows evicting an unready pod if the budget is met or the policy is AlwaysAllow', () => {
  expect(decideEviction(claim('p2', false), context({ minAvailable: 2 }, 2, 1)).granted).toBe(true);
  expect(decideEviction(claim('p2', false), context({ minAvailable: 3 }, 2, 1)).granted).toBe(false);
  const always = { minAvailable: 3, unhealthyPodEvictionPolicy: 'AlwaysAllow' };
  expect(decideEviction(claim('p2', false), context(always, 2, 1))).toEqual({
    granted: true,
    consumesBudget: false,
  });
  expect(decideEviction(claim('p1'), context(always, 2, 1)).granted).toBe(false);
});

test("refuses evictions until the budget's current generation has been counted", () => {
  const changed = { ...context({ minAvailable: 0 }, 3), object: budget({ minAvailable: 0 }, 2) };
  expect(decideEviction(claim('p0'), changed)).toMatchObject({
    granted: false,
    cause: 'The disruption budget b is still being processed by the server.',
    retryAfterSeconds: 10,
  });
});

test('a grant expires when the pod is deleted or replaced, or after two minutes', () => {
  const disrupted = { p0: { uid: 'uid-p0', at: 0 }, p1: { uid: 'before', at: 0 }, gone: { uid: 'g', at: 0 } };
  expect(Object.keys(stillDisrupted(disrupted, podCount(3), 119_000))).toEqual(['p0']);
  expect(stillDisrupted(disrupted, podCount(3), 120_000)).toEqual({});
});

describe('budget state machine', () => {
  const stepper = new Stepper(budgetMachine);
  const start = () => {
    const initial = stepper.start({ object: budget({ minAvailable: 2 }), disrupted: {} } as never);
    return stepper.step(initial, { type: 'budget.counted', podCount: podCount(3), at: 1_000 } as never);
  };
  const claimed = { type: 'budget.claim', ...claim('p0'), at: 2_000 };

  test('grants one eviction, and clears the grant when the pod is deleted', () => {
    const granted = stepper.step(start(), claimed as never);
    expect([...granted.arm]).toEqual([['disruption.expired', 120_000]]);
    expect(stepper.step(granted, claimed as never).changed).toBe(false);
    const other = { ...claimed, ...claim('p1') };
    expect(stepper.step(granted, other as never).changed).toBe(false);
    const remaining = {
      ...podCount(2),
      activePods: { p1: 'uid-p1', p2: 'uid-p2' },
      healthy: ['p1', 'p2'],
      revision: 9,
    };
    const after = stepper.step(granted, { type: 'budget.counted', podCount: remaining, at: 3_000 } as never);
    expect([after.context as BudgetContext, after.disarm]).toMatchObject([
      { disrupted: {} },
      ['disruption.expired'],
    ]);
  });

  test('ignores a count from an older revision', () => {
    const now = start();
    const old = { type: 'budget.counted', podCount: podCount(4, 0, 4), at: 2_000 };
    expect(stepper.step(now, old as never).changed).toBe(false);
    const newer = { ...old, podCount: podCount(4, 0, 6) };
    expect(stepper.step(now, newer as never).changed).toBe(true);
    const same = { ...old, podCount: podCount(3, 0, 7) };
    expect(stepper.step(now, same as never).changed).toBe(false);
  });

  test('records a NotDeleted Event and counts the pod again when a grant expires', () => {
    const granted = stepper.step(start(), claimed as never);
    const expired = stepper.step(granted, { type: 'disruption.expired', at: 122_000 } as never);
    expect(expired.effects).toEqual([
      {
        type: 'note',
        params: {
          type: 'Warning',
          reason: 'NotDeleted',
          message: "Pod p0 was expected by PDB default/b to be deleted but it wasn't",
        },
      },
    ]);
    expect(budgetTotals(expired.context as BudgetContext).disruptionsAllowed).toBe(1);
  });
});

test.each([
  [
    { minAvailable: 1, maxUnavailable: 1 },
    /spec: Invalid value: .*: minAvailable and maxUnavailable cannot be both set/,
  ],
  [{ minAvailable: -1 }, /spec.minAvailable: Invalid value: -1: must be greater than or equal to 0/],
  [
    { maxUnavailable: 'half' },
    /spec.maxUnavailable: Invalid value: "half": a valid percent string must be a numeric string/,
  ],
  [{ maxUnavailable: '101%' }, /spec.maxUnavailable: Invalid value: "101%": must not be greater than 100%/],
  [
    { selector: { matchExpressions: [{ key: 'a', operator: 'Near' }] } },
    /spec.selector.matchExpressions\[0\].operator: Invalid/,
  ],
  [{ unhealthyPodEvictionPolicy: 'Never' }, /spec.unhealthyPodEvictionPolicy: Unsupported value: "Never"/],
])('rejects the spec %j', (spec, message) => {
  const outcome: any = validate(budget(spec), { strict: true });
  expect(outcome.left?.message).toMatch(message);
});
