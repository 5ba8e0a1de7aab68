// The state machine of DaemonSets and StatefulSets as a graph, and its effects: each pod is requested once, with a
// back-off after a refusal and a retry after a timeout.

import { Stepper } from '../../../actors/machines/index.ts';
import type { Step } from '../../../actors/machines/xstate/step.ts';
import type { ObservedPod } from '../../../actors/workload/revisioned-set/events.ts';
import { templateHash } from '../../../actors/workload/revisioned-set/hash.ts';
import { StatefulSet } from '../../../actors/workload/statefulset/actor.ts';
import { planStatefulSet, type StatefulContext } from '../../../actors/workload/statefulset/plan.ts';
import { statefulSet } from '../../support/workloads.ts';

const stepper = new Stepper<StatefulContext>(StatefulSet.machine);
const manifest = statefulSet(2, { podManagementPolicy: 'Parallel' });
const object = { ...manifest, metadata: { ...manifest.metadata, uid: 'set', generation: 1 } };

const pod = (name: string, more: Partial<ObservedPod> = {}): ObservedPod => ({
  name,
  uid: `uid-${name}`,
  node: 'n1',
  template: templateHash(object as StatefulContext['object']),
  phase: 'Running',
  isTerminating: false,
  createdAt: 1_000,
  readySince: 1_000,
  ...more,
});
let revision = 1;
const observation = (at: number, ...pods: ObservedPod[]) => {
  revision += 1;
  return { type: 'pods.seen', uid: 'set', generation: 1, revision, pods, at } as const;
};
const creationFailed = (at: number) => ({
  type: 'pods.unmade',
  names: ['web-0', 'web-1'],
  message: 'no',
  at,
});

function walk(...events: object[]): Step<StatefulContext> {
  let state = stepper.start({ object } as never);
  for (const event of events) state = stepper.step(state, event as never);
  return state;
}

const requestedPods = ({ effects }: Step) =>
  effects
    .filter(({ type }) => type === 'createPods' || type === 'deletePods')
    .flatMap(({ type, params }) => Object.keys((params as any).pods).map((name) => `${type} ${name}`));

test.each<[string, object[]]>([
  ['progressing', []],
  ['scaling', [observation(1_000)]],
  ['available', [observation(1_000), observation(2_000, pod('web-0'), pod('web-1'))]],
])('%s is reachable and can be deleted', (value, events) => {
  expect(walk(...events).value).toBe(value);
  expect(walk(...events, { type: 'object.deleted', at: 9_000 })).toMatchObject({ value: 'gone', done: true });
});

test('repeats a pod request only after it times out', () => {
  expect(requestedPods(walk(observation(1_000)))).toEqual(['createPods web-0', 'createPods web-1']);
  expect(requestedPods(walk(observation(1_000), observation(2_000, pod('web-0'))))).toEqual([]);
  const [[again, afterMs]] = walk(observation(1_000)).arm as any;
  expect(afterMs).toBe(20_000);
  expect(requestedPods(walk(observation(1_000), { type: again, at: 21_000 }))).toEqual([
    'createPods web-0',
    'createPods web-1',
  ]);
});

test('after a refusal, backs off exponentially and then creates a single pod', () => {
  const refused = walk(observation(1_000), creationFailed(1_500));
  expect(requestedPods(refused)).toEqual([]);
  const plan = (at: number, { context }: Step<StatefulContext>) =>
    planStatefulSet(context, observation(at), at);
  expect(plan(2_000, refused)).toMatchObject({ dueAt: 2_500, context: { podsToCreate: {} } });
  expect(Object.keys(plan(2_500, refused).context.podsToCreate)).toEqual(['web-0']);
  const twice = walk(observation(1_000), creationFailed(1_500), observation(2_500), creationFailed(2_600));
  expect(plan(3_000, twice).dueAt).toBe(4_600);
});

test('counts a pod as available after minReadySeconds', () => {
  const withMinReady = {
    ...object,
    spec: { ...object.spec, minReadySeconds: 10 },
  } as StatefulContext['object'];
  const { context } = walk();
  const all = observation(5_000, pod('web-0'), pod('web-1', { readySince: 3_000 }));
  const { context: next, dueAt } = planStatefulSet({ ...context, object: withMinReady }, all, 11_000);
  expect([next.counts.available, next.counts.ready, dueAt]).toEqual([1, 2, 13_000]);
});
