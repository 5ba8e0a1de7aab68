// The state machine of DaemonSets and StatefulSets as a graph, and its effects: each pod is requested once, with a
// back-off after a refusal and a retry after a timeout.
import { type Step, Stepper } from '../../../actors/kernel/activation/step.ts';
import type { PodSeen } from '../../../actors/workload/revisioned-set/events.ts';
import { templateHash } from '../../../actors/workload/revisioned-set/hash.ts';
import { StatefulSet } from '../../../actors/workload/statefulset/actor.ts';
import { planOf, type StatefulContext } from '../../../actors/workload/statefulset/plan.ts';
import { statefulSet } from '../../support/workloads.ts';

const stepper = new Stepper(StatefulSet.machine);
const made = statefulSet(2, { podManagementPolicy: 'Parallel' });
const object = { ...made, metadata: { ...made.metadata, uid: 'set', generation: 1 } };

const pod = (name: string, more: Partial<PodSeen> = {}): PodSeen => ({
  name,
  uid: `uid-${name}`,
  node: 'n1',
  template: templateHash(object),
  phase: 'Running',
  leaving: false,
  createdAt: 1_000,
  readySince: 1_000,
  ...more,
});
let revision = 1;
const seen = (at: number, ...pods: PodSeen[]) => {
  revision += 1;
  return { type: 'pods.seen', uid: 'set', generation: 1, revision, pods, at } as const;
};
const unmade = (at: number) => ({ type: 'pods.unmade', names: ['web-0', 'web-1'], message: 'no', at });

function walk(...events: object[]): Step<StatefulContext> {
  let state = stepper.start({ object } as never);
  for (const event of events) state = stepper.step(state, event as never);
  return state;
}

const asked = ({ effects }: Step) =>
  effects
    .filter(({ type }) => type === 'createPods' || type === 'deletePods')
    .flatMap(({ type, params }) => Object.keys((params as any).pods).map((name) => `${type} ${name}`));

test.each<[string, object[]]>([
  ['progressing', []],
  ['scaling', [seen(1_000)]],
  ['available', [seen(1_000), seen(2_000, pod('web-0'), pod('web-1'))]],
])("%s is reachable and can be deleted", (value, events) => {
  expect(walk(...events).value).toBe(value);
  expect(walk(...events, { type: 'object.deleted', at: 9_000 })).toMatchObject({ value: 'gone', done: true });
});

test("repeats a pod request only after it times out", () => {
  expect(asked(walk(seen(1_000)))).toEqual(['createPods web-0', 'createPods web-1']);
  expect(asked(walk(seen(1_000), seen(2_000, pod('web-0'))))).toEqual([]);
  const [[again, afterMs]] = walk(seen(1_000)).arm as any;
  expect(afterMs).toBe(20_000);
  expect(asked(walk(seen(1_000), { type: again, at: 21_000 }))).toEqual([
    'createPods web-0',
    'createPods web-1',
  ]);
});

test("after a refusal, backs off exponentially and then creates a single pod", () => {
  const refused = walk(seen(1_000), unmade(1_500));
  expect(asked(refused)).toEqual([]);
  const plan = (at: number, { context }: Step<StatefulContext>) => planOf(context, seen(at), at);
  expect(plan(2_000, refused)).toMatchObject({ dueAt: 2_500, context: { making: {} } });
  expect(Object.keys(plan(2_500, refused).context.making)).toEqual(['web-0']);
  const twice = walk(seen(1_000), unmade(1_500), seen(2_500), unmade(2_600));
  expect(plan(3_000, twice).dueAt).toBe(4_600);
});

test("counts a pod as available after minReadySeconds", () => {
  const patient = { ...object, spec: { ...object.spec, minReadySeconds: 10 } } as StatefulContext['object'];
  const { context } = walk();
  const all = seen(5_000, pod('web-0'), pod('web-1', { readySince: 3_000 }));
  const { context: next, dueAt } = planOf({ ...context, object: patient }, all, 11_000);
  expect([next.tally.available, next.tally.ready, dueAt]).toEqual([1, 2, 13_000]);
});
