// The plan that a Job derives from its observed pods, and the states of its machine.
import { Stepper } from '../../../actors/machines/index.ts';
import type { JobObserved, ObservedJobPod } from '../../../actors/workload/job/events.ts';
import { jobMachine } from '../../../actors/workload/job/machine.ts';
import { type JobContext, needsJobUpdate, planJob } from '../../../actors/workload/job/plan.ts';
import { jobPodName } from '../../../actors/workload/job/pod.ts';
import { formatIndexes, freeIndexes, withIndex } from '../../../schemas/workload/index-ranges.ts';
import { job } from '../../support/workloads.ts';

const AT = 1_000_000;
const stepper = new Stepper<JobContext>(jobMachine);
const context = (spec: object, more: Partial<JobContext> = {}): JobContext => {
  const object: any = job({ parallelism: 2, completions: 3, ...spec });
  const metadata = { ...object.metadata, uid: 'job', generation: 1 };
  return { ...stepper.start({ object }).context, object: { ...object, metadata }, ...more };
};
const running: Omit<ObservedJobPod, 'name' | 'uid'> = {
  state: 'running',
  isTerminating: false,
  ready: true,
  hasFinalizer: true,
  restarts: 0,
};
/** Builds an observation. `a` is running, `a+` has succeeded, `a-` has failed, and `a~` is terminating. */
const observation = (text: string, revision = 5): JobObserved => {
  const pods = text
    .split(' ')
    .filter(Boolean)
    .map(([name = '', mark]): ObservedJobPod => {
      const state = mark === '+' ? 'succeeded' : mark === '-' ? 'failed' : 'running';
      return { ...running, name, uid: `uid-${name}`, state, isTerminating: mark === '~' };
    });
  return { type: 'job.seen', uid: 'job', generation: 1, revision, pods };
};
const tracked = (names: string) => Object.fromEntries(names.split('').map((name) => [name, {}]));

test.each<[string, object, Partial<JobContext>, string, object]>([
  ['it has no pods', {}, {}, '', { made: 2 }],
  [
    'a pod has succeeded and another is needed',
    {},
    { pods: tracked('ab') },
    'a+ b',
    { made: 1, succeeded: 1, let: 'a' },
  ],
  [
    'a success was already counted',
    {},
    { pods: tracked('b'), succeeded: 1 },
    'a+ b',
    { made: 1, succeeded: 1, let: 'a' },
  ],
  ['only one completion remains', {}, { pods: tracked('b'), succeeded: 2 }, 'b', { made: 0, succeeded: 2 }],
  [
    'a pod has failed and the back-off applies',
    {},
    { pods: tracked('ab') },
    'a- b',
    { made: 0, failed: 1, let: 'a' },
  ],
  ['a pod is terminating', {}, { pods: tracked('ab') }, 'a~ b', { made: 0, failed: 1, let: 'a' }],
  [
    'a pod is terminating with podReplacementPolicy Failed',
    { podReplacementPolicy: 'Failed' },
    { pods: tracked('ab') },
    'a~ b',
    { made: 0 },
  ],
  [
    'it has more pods than its parallelism',
    { parallelism: 1 },
    { pods: tracked('ab') },
    'a b',
    { made: 0, ended: 'b' },
  ],
  ['a created pod is not in the view yet', {}, { pods: tracked('ab') }, 'a', { made: 0 }],
  ['suspended', { suspend: true }, { pods: tracked('ab') }, 'a b', { made: 0, ended: 'ba' }],
  [
    'done',
    {},
    { pods: tracked('a'), succeeded: 2 },
    'a+',
    { made: 0, succeeded: 3, let: 'a', end: 'Complete' },
  ],
  [
    'it exceeds its backoffLimit',
    { backoffLimit: 0 },
    { pods: tracked('ab') },
    'a- b',
    { made: 0, failed: 1, let: 'a', ended: 'b' },
  ],
])('Job plan: %s', (_what, spec, before, pods, expected) => {
  const after = planJob(context(spec, before), observation(pods), AT);
  const names = (of: object) => Object.keys(of).join('');
  expect({
    made: after.generatedNames,
    succeeded: after.succeeded,
    failed: after.failed,
    ended: names(after.podsToDelete),
    let: names(after.podsToRelease),
    end: after.conditions.at(-1)?.type === 'Complete' ? 'Complete' : undefined,
  }).toEqual({ succeeded: 0, failed: 0, ended: '', let: '', end: undefined, ...expected });
});

test("an observation is relevant only if it changes the plan and matches the Job's UID and generation", () => {
  const now = planJob(context({}, { pods: tracked('ab') }), observation('a b'), AT);
  expect(needsJobUpdate(now, observation('a b', 9), AT)).toBe(false);
  expect(needsJobUpdate(now, observation('a+ b', 9), AT)).toBe(true);
  expect(needsJobUpdate(now, observation('a+ b', 4), AT)).toBe(false);
  expect(needsJobUpdate(now, { ...observation('a+ b', 9), uid: 'another' }, AT)).toBe(false);
  expect(needsJobUpdate(now, { ...observation('a+ b', 9), generation: 2 }, AT)).toBe(false);
});

test('generates unique, valid pod names', () => {
  const { metadata } = job({}, 'x'.repeat(63));
  const names = Array.from({ length: 50_000 }, (_, number) =>
    jobPodName({ ...metadata, uid: 'u' }, number, 99),
  );
  expect(new Set(names).size).toBe(names.length);
  expect(names.every((name) => /^x{54}-99-[0-9a-z]{5}$/.test(name))).toBe(true);
});

test('formats completed indexes as ranges like Kubernetes, and finds free indexes', () => {
  const all = [5, 0, 2, 1, 7, 8].reduce(withIndex, [] as ReturnType<typeof withIndex>);
  expect(formatIndexes(all)).toBe('0-2,5,7,8');
  expect(freeIndexes(all, new Set([3]), 12, 3)).toEqual([4, 6, 9]);
  expect(freeIndexes(all, new Set(), 4, 3)).toEqual([3]);
});

test('every state is reachable and can be deleted', () => {
  const at = { at: AT };
  const running = stepper.start({ object: context({}).object });
  const scaling = stepper.step(running, { ...observation(''), ...at });
  const after = (spec: object, ...events: object[]) =>
    [...events, observation('')].reduce<any>(
      (state, event) => stepper.step(state, { ...event, ...at } as any),
      stepper.start({ object: context(spec).object }),
    );
  const expiring = stepper.step(scaling, { type: 'job.expired', ...at });
  const states = [
    scaling,
    running,
    after({ suspend: true }),
    after({ completions: 0 }),
    after({}, { type: 'job.overdue' }),
    expiring,
  ];
  const deleted = states.map((state) => stepper.step(state, { type: 'object.deleted', ...at }));
  expect(states.map(({ value }) => value)).toEqual([
    'scaling',
    'running',
    'suspended',
    'complete',
    'failed',
    'expiring',
  ]);
  expect(deleted.map(({ value, done }) => [value, done])).toEqual(Array(6).fill(['gone', true]));
  expect(Object.keys(jobMachine.states)).toEqual([...states.map(({ value }) => value), 'gone']);
});
