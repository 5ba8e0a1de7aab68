// The plan that a Job derives from its observed pods, and the states of its machine.
import { Stepper } from '../../../actors/kernel/activation/step.ts';
import type { JobSeen, PodSeen } from '../../../actors/workload/job/events.ts';
import { freeIndexes, textOfIndexes, withIndex } from '../../../actors/workload/job/indexes.ts';
import { jobMachine } from '../../../actors/workload/job/machine.ts';
import { isNews, type JobContext, planOf } from '../../../actors/workload/job/plan.ts';
import { podNameOf } from '../../../actors/workload/job/pod.ts';
import { job } from '../../support/workloads.ts';

const AT = 1_000_000;
const stepper = new Stepper<JobContext>(jobMachine);
const context = (spec: object, more: Partial<JobContext> = {}): JobContext => {
  const object: any = job({ parallelism: 2, completions: 3, ...spec });
  const metadata = { ...object.metadata, uid: 'job', generation: 1 };
  return { ...stepper.start({ object }).context, object: { ...object, metadata }, ...more };
};
const running: Omit<PodSeen, 'name' | 'uid'> = {
  state: 'running',
  leaving: false,
  ready: true,
  held: true,
  restarts: 0,
};
/** Builds an observation. `a` is running, `a+` has succeeded, `a-` has failed, and `a~` is terminating. */
const seen = (text: string, revision = 5): JobSeen => {
  const pods = text
    .split(' ')
    .filter(Boolean)
    .map(([name = '', mark]): PodSeen => {
      const state = mark === '+' ? 'succeeded' : mark === '-' ? 'failed' : 'running';
      return { ...running, name, uid: `uid-${name}`, state, leaving: mark === '~' };
    });
  return { type: 'job.seen', uid: 'job', generation: 1, revision, pods };
};
const open = (names: string) => Object.fromEntries(names.split('').map((name) => [name, {}]));

test.each<[string, object, Partial<JobContext>, string, object]>([
  ['nothing is there', {}, {}, '', { made: 2 }],
  [
    'one has succeeded: another is made',
    {},
    { pods: open('ab') },
    'a+ b',
    { made: 1, succeeded: 1, let: 'a' },
  ],
  [
    'one has counted already',
    {},
    { pods: open('b'), succeeded: 1 },
    'a+ b',
    { made: 1, succeeded: 1, let: 'a' },
  ],
  [
    'no more than are still to be done',
    {},
    { pods: open('b'), succeeded: 2 },
    'b',
    { made: 0, succeeded: 2 },
  ],
  ['one has failed: the next one waits', {}, { pods: open('ab') }, 'a- b', { made: 0, failed: 1, let: 'a' }],
  ['one is on its way out', {}, { pods: open('ab') }, 'a~ b', { made: 0, failed: 1, let: 'a' }],
  [
    'and has its place until it has ended',
    { podReplacementPolicy: 'Failed' },
    { pods: open('ab') },
    'a~ b',
    { made: 0 },
  ],
  ['too many: the last one goes', { parallelism: 1 }, { pods: open('ab') }, 'a b', { made: 0, ended: 'b' }],
  ['who is not shown yet has its place', {}, { pods: open('ab') }, 'a', { made: 0 }],
  ['suspended', { suspend: true }, { pods: open('ab') }, 'a b', { made: 0, ended: 'ba' }],
  ['done', {}, { pods: open('a'), succeeded: 2 }, 'a+', { made: 0, succeeded: 3, let: 'a', end: 'Complete' }],
  [
    'failed too often: the others go',
    { backoffLimit: 0 },
    { pods: open('ab') },
    'a- b',
    { made: 0, failed: 1, let: 'a', ended: 'b' },
  ],
])("Job plan: %s", (_what, spec, before, pods, expected) => {
  const after = planOf(context(spec, before), seen(pods), AT);
  const names = (of: object) => Object.keys(of).join('');
  expect({
    made: after.drawn,
    succeeded: after.succeeded,
    failed: after.failed,
    ended: names(after.ending),
    let: names(after.releasing),
    end: after.conditions.at(-1)?.type === 'Complete' ? 'Complete' : undefined,
  }).toEqual({ succeeded: 0, failed: 0, ended: '', let: '', end: undefined, ...expected });
});

test("an observation is relevant only if it changes the plan and matches the Job's UID and generation", () => {
  const now = planOf(context({}, { pods: open('ab') }), seen('a b'), AT);
  expect(isNews(now, seen('a b', 9), AT)).toBe(false);
  expect(isNews(now, seen('a+ b', 9), AT)).toBe(true);
  expect(isNews(now, seen('a+ b', 4), AT)).toBe(false);
  expect(isNews(now, { ...seen('a+ b', 9), uid: 'another' }, AT)).toBe(false);
  expect(isNews(now, { ...seen('a+ b', 9), generation: 2 }, AT)).toBe(false);
});

test("generates unique, valid pod names", () => {
  const { metadata } = job({}, 'x'.repeat(63));
  const names = Array.from({ length: 50_000 }, (_, number) =>
    podNameOf({ ...metadata, uid: 'u' }, number, 99),
  );
  expect(new Set(names).size).toBe(names.length);
  expect(names.every((name) => /^x{54}-99-[0-9a-z]{5}$/.test(name))).toBe(true);
});

test("formats completed indexes as ranges like Kubernetes, and finds free indexes", () => {
  const all = [5, 0, 2, 1, 7, 8].reduce(withIndex, [] as ReturnType<typeof withIndex>);
  expect(textOfIndexes(all)).toBe('0-2,5,7,8');
  expect(freeIndexes(all, new Set([3]), 12, 3)).toEqual([4, 6, 9]);
  expect(freeIndexes(all, new Set(), 4, 3)).toEqual([3]);
});

test("every state is reachable and can be deleted", () => {
  const at = { at: AT };
  const running = stepper.start({ object: context({}).object });
  const scaling = stepper.step(running, { ...seen(''), ...at });
  const after = (spec: object, ...events: object[]) =>
    [...events, seen('')].reduce<any>(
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
