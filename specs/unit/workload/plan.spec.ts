// The plan that a ReplicaSet derives from its counted pods, and the order in which it deletes them.
import type { Member } from '../../../actors/workload/replicaset/events.ts';
import { isNews, NOT_COUNTED, planOf, type SetContext } from '../../../actors/workload/replicaset/plan.ts';
import { type KnownPod, ranked } from '../../../actors/workload/replicaset/ranking.ts';
import { replicaSet } from '../../support/workloads.ts';

const context = (replicas: number, more: Partial<SetContext> = {}): SetContext => {
  const object: any = replicaSet(replicas);
  return {
    object: { ...object, metadata: { ...object.metadata, uid: 'set', generation: 1 } },
    drawn: 0,
    making: [],
    ending: {},
    tally: NOT_COUNTED,
    attempts: 0,
    ...more,
  };
};
const member = (name: string, more: Partial<Member> = {}): Member => ({
  name,
  uid: `uid-${name}`,
  ready: true,
  available: true,
  labelled: true,
  ...more,
});
const count = (names: string, leaving: string[] = [], revision = 5) => ({
  type: 'replicaset.counted' as const,
  uid: 'set',
  generation: 1,
  revision,
  members: names.split('').map((name) => member(name)),
  leaving,
  terminating: leaving.length,
});

test.each([
  ['nothing is there', 3, '', {}, 3, ''],
  ['one is missing', 3, 'ab', {}, 1, ''],
  ['two are too many: the first go', 1, 'abc', {}, 0, 'ab'],
  ['what was asked for is not asked for again', 3, 'a', { making: ['x', 'y'] }, 0, ''],
  ['who was told to end counts until it leaves', 3, 'abc', { ending: { a: 'uid-a' } }, 0, ''],
  ['another pod of that name is another one', 1, 'ab', { ending: { a: 'former' } }, 0, 'a'],
  ['who is still to come is not made up for by those there', 2, 'ab', { making: ['x'] }, 0, ''],
  [
    'after a failure nothing for a while',
    3,
    'a',
    { isHeldBack: true, failure: { message: 'no', at: 1 }, tally: { ...NOT_COUNTED, generation: 1 } },
    0,
    '',
  ],
  ['and then one alone', 9, 'a', { failure: { message: 'no', at: 1 } }, 1, ''],
  [
    'and no second while that one is outstanding',
    9,
    'a',
    { failure: { message: 'no', at: 1 }, making: ['x'] },
    0,
    '',
  ],
] as [string, number, string, Partial<SetContext>, number, string][])(
  "ReplicaSet plan: %s",
  (_what, replicas, there, before, made, ended) => {
    const { make, end, context: after } = planOf(context(replicas, before), count(there));
    expect([make.length, Object.keys(end).join('')]).toEqual([made, ended]);
    expect(there.length + after.making.length).toBeLessThanOrEqual(
      Math.max(replicas, there.length + (before.making?.length ?? 0)),
    );
  },
);

test("generates unique pod names in the generateName format", () => {
  const first = planOf(context(3), count(''));
  expect(first.make).toEqual([...new Set(first.make)]);
  for (const name of first.make) expect(name).toMatch(/^web-[a-z0-9]{5}$/);
  const seen = count('', [first.make[0]!], 6);
  const second = planOf(first.context, seen);
  expect(second.make).toHaveLength(1);
  expect(first.make).not.toContain(second.make[0]);
});

test("a count is relevant only if it changes the plan and matches the ReplicaSet's UID and generation", () => {
  const { context: now } = planOf(context(1), count('a'));
  expect(isNews(context(1), count('a'))).toBe(true);
  expect(isNews(now, count('a', [], 9))).toBe(false);
  expect(isNews(now, count('', [], 9))).toBe(true);
  expect(isNews(now, count('', [], 4))).toBe(false);
  expect(isNews(now, { ...count('', [], 9), uid: 'another' })).toBe(false);
  expect(isNews(now, { ...count('', [], 9), generation: 2 })).toBe(false);
});

const pod = (uid: string, more: Partial<KnownPod> = {}): KnownPod => ({
  name: uid,
  uid,
  labels: {},
  node: uid,
  phase: 'Running',
  isReady: true,
  readySince: 1_000,
  createdAt: 1_000,
  restarts: 0,
  cost: 0,
  isLeaving: false,
  isTerminating: false,
  ...more,
});

test.each([
  ['without a node before waiting', { node: undefined }, { phase: 'Pending' }],
  ['waiting before running', { phase: 'Pending' }, { isReady: false }],
  ['not ready before ready', { isReady: false }, { cost: -5 }],
  ['cheaper before dearer', { cost: -1 }, { readySince: 2_000 }],
  ['ready for less long', { readySince: 2_000 }, { restarts: 3 }],
  ['restarted more often', { restarts: 1 }, { createdAt: 2_000 }],
  ['newer before older', { createdAt: 2_000 }, {}],
] as [string, Partial<KnownPod>, Partial<KnownPod>][])("scale-down order: %s", (_what, sooner, later) => {
  expect(ranked([pod('b', later), pod('c', sooner)]).map(({ uid }) => uid)).toEqual(['c', 'b']);
});

test("deletes a pod that is not yet available first, regardless of its deletion cost", () => {
  const pods = [pod('a', { cost: -5 }), pod('b', { readySince: 2_000 })];
  const isAvailable = ({ uid }: KnownPod) => uid === 'a';
  expect(ranked(pods, pods, isAvailable).map(({ uid }) => uid)).toEqual(['b', 'a']);
});

test("deletes pods that share a node before pods that are alone on theirs", () => {
  const pods = [pod('a'), pod('b', { node: 'n' }), pod('c', { node: 'n' })];
  expect(ranked(pods).map(({ uid }) => uid)).toEqual(['b', 'c', 'a']);
  const newer = [pod('d', { node: 'm' }), pod('e', { node: 'm' })];
  const old = [pod('a', { node: 'n' }), pod('b', { node: 'm' })];
  expect(ranked(old, [...old, ...newer]).map(({ uid }) => uid)).toEqual(['b', 'a']);
});
