// The chart of DaemonSets and StatefulSets as a graph, and what it asks for: each pod once, nothing for a while after a
// refusal, and again what nothing has come of.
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
])('%s is reached, and can be deleted', (value, events) => {
  expect(walk(...events).value).toBe(value);
  expect(walk(...events, { type: 'object.deleted', at: 9_000 })).toMatchObject({ value: 'gone', done: true });
});

test('what was asked for is asked for again only when nothing has come of it for long', () => {
  expect(asked(walk(seen(1_000)))).toEqual(['createPods web-0', 'createPods web-1']);
  expect(asked(walk(seen(1_000), seen(2_000, pod('web-0'))))).toEqual([]);
  const [[again, afterMs]] = walk(seen(1_000)).arm as any;
  expect(afterMs).toBe(20_000);
  expect(asked(walk(seen(1_000), { type: again, at: 21_000 }))).toEqual([
    'createPods web-0',
    'createPods web-1',
  ]);
});

test('after a refusal nothing is asked for, then one alone, later each time', () => {
  const refused = walk(seen(1_000), unmade(1_500));
  expect(asked(refused)).toEqual([]);
  const plan = (at: number, { context }: Step<StatefulContext>) => planOf(context, seen(at), at);
  expect(plan(2_000, refused)).toMatchObject({ dueAt: 2_500, context: { making: {} } });
  expect(Object.keys(plan(2_500, refused).context.making)).toEqual(['web-0']);
  const twice = walk(seen(1_000), unmade(1_500), seen(2_500), unmade(2_600));
  expect(plan(3_000, twice).dueAt).toBe(4_600);
});

test('a pod counts as available when it has been ready for as long as is asked', () => {
  const patient = { ...object, spec: { ...object.spec, minReadySeconds: 10 } } as StatefulContext['object'];
  const { context } = walk();
  const all = seen(5_000, pod('web-0'), pod('web-1', { readySince: 3_000 }));
  const { context: next, dueAt } = planOf({ ...context, object: patient }, all, 11_000);
  expect([next.tally.available, next.tally.ready, dueAt]).toEqual([1, 2, 13_000]);
});
