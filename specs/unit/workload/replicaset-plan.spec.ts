// The plan that a ReplicaSet derives from its counted pods, and the order in which it deletes them.

import { ViewEntry } from '../../../actors/runtime/store/view/view-entry.ts';
import type { ObservedReplica } from '../../../actors/workload/replicaset/events.ts';
import { countedFields } from '../../../actors/workload/replicaset/observe.ts';
import {
  planIfChanged,
  planReplicaSet,
  type SetContext,
  ZERO_COUNTS,
} from '../../../actors/workload/replicaset/plan.ts';
import { type ReplicaPodSummary, sortForDeletion } from '../../../actors/workload/replicaset/ranking.ts';
import { replicaSet } from '../../support/workloads.ts';

const context = (replicas: number, more: Partial<SetContext> = {}): SetContext => {
  const object: any = replicaSet(replicas);
  return {
    object: { ...object, metadata: { ...object.metadata, uid: 'set', generation: 1 } },
    generatedNames: 0,
    podsToCreate: [],
    podsToDelete: {},
    counts: ZERO_COUNTS,
    attempts: 0,
    ...more,
  };
};
const member = (name: string, more: Partial<ObservedReplica> = {}): ObservedReplica => ({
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
  ['no pods exist', 3, '', {}, 3, ''],
  ['one is missing', 3, 'ab', {}, 1, ''],
  ['deletes two surplus pods in order', 1, 'abc', {}, 0, 'ab'],
  ['does not repeat pending creations', 3, 'a', { podsToCreate: ['x', 'y'] }, 0, ''],
  [
    'a pod with a pending deletion counts until it terminates',
    3,
    'abc',
    { podsToDelete: { a: 'uid-a' } },
    0,
    '',
  ],
  [
    'a pending deletion does not match a new pod with the same name',
    1,
    'ab',
    { podsToDelete: { a: 'former' } },
    0,
    'a',
  ],
  ['a pending creation does not cause a deletion', 2, 'ab', { podsToCreate: ['x'] }, 0, ''],
  [
    'creates nothing during the back-off',
    3,
    'a',
    { isBackingOff: true, failure: { message: 'no', at: 1 }, counts: { ...ZERO_COUNTS, generation: 1 } },
    0,
    '',
  ],
  ['creates a single pod after the back-off', 9, 'a', { failure: { message: 'no', at: 1 } }, 1, ''],
  [
    'creates no second pod while that one is pending',
    9,
    'a',
    { failure: { message: 'no', at: 1 }, podsToCreate: ['x'] },
    0,
    '',
  ],
] as [string, number, string, Partial<SetContext>, number, string][])(
  'ReplicaSet plan: %s',
  (_what, replicas, existing, before, created, deleted) => {
    const {
      toCreate: creations,
      toDelete: deletions,
      context: after,
    } = planReplicaSet(context(replicas, before), count(existing));
    expect([creations.length, Object.keys(deletions).join('')]).toEqual([created, deleted]);
    expect(existing.length + after.podsToCreate.length).toBeLessThanOrEqual(
      Math.max(replicas, existing.length + (before.podsToCreate?.length ?? 0)),
    );
  },
);

test('generates unique pod names in the generateName format', () => {
  const first = planReplicaSet(context(3), count(''));
  expect(first.toCreate).toEqual([...new Set(first.toCreate)]);
  for (const name of first.toCreate) expect(name).toMatch(/^web-[a-z0-9]{5}$/);
  const seen = count('', [first.toCreate[0]!], 6);
  const second = planReplicaSet(first.context, seen);
  expect(second.toCreate).toHaveLength(1);
  expect(first.toCreate).not.toContain(second.toCreate[0]);
});

test("a count is relevant only if it changes the plan and matches the ReplicaSet's UID and generation", () => {
  const { context: now } = planReplicaSet(context(1), count('a'));
  expect(planIfChanged(context(1), count('a'))).toBeDefined();
  expect(planIfChanged(now, count('a', [], 9))).toBeUndefined();
  expect(planIfChanged(now, count('', [], 9))).toBeDefined();
  expect(planIfChanged(now, count('', [], 4))).toBeUndefined();
  expect(planIfChanged(now, { ...count('', [], 9), uid: 'another' })).toBeUndefined();
  expect(planIfChanged(now, { ...count('', [], 9), generation: 2 })).toBeUndefined();
});

const pod = (uid: string, more: Partial<ReplicaPodSummary> = {}): ReplicaPodSummary => ({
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
  isInactive: false,
  isTerminating: false,
  ...more,
});

test.each([
  ['unscheduled before pending', { node: undefined }, { phase: 'Pending' }],
  ['pending before running', { phase: 'Pending' }, { isReady: false }],
  ['not ready before ready', { isReady: false }, { cost: -5 }],
  ['lower deletion cost first', { cost: -1 }, { readySince: 2_000 }],
  ['more recently ready first', { readySince: 2_000 }, { restarts: 3 }],
  ['more restarts first', { restarts: 1 }, { createdAt: 2_000 }],
  ['newer before older', { createdAt: 2_000 }, {}],
] as [string, Partial<ReplicaPodSummary>, Partial<ReplicaPodSummary>][])(
  'scale-down order: %s',
  (_what, sooner, later) => {
    expect(sortForDeletion([pod('b', later), pod('c', sooner)]).map(({ uid }) => uid)).toEqual(['c', 'b']);
  },
);

test('deletes a pod that is not yet available first, regardless of its deletion cost', () => {
  const pods = [pod('a', { cost: -5 }), pod('b', { readySince: 2_000 })];
  const isAvailable = ({ uid }: ReplicaPodSummary) => uid === 'a';
  expect(sortForDeletion(pods, pods, isAvailable).map(({ uid }) => uid)).toEqual(['b', 'a']);
});

test('deletes pods that share a node before pods that are alone on theirs', () => {
  const pods = [pod('a'), pod('b', { node: 'n' }), pod('c', { node: 'n' })];
  expect(sortForDeletion(pods).map(({ uid }) => uid)).toEqual(['b', 'c', 'a']);
  const newer = [pod('d', { node: 'm' }), pod('e', { node: 'm' })];
  const old = [pod('a', { node: 'n' }), pod('b', { node: 'm' })];
  expect(sortForDeletion(old, [...old, ...newer]).map(({ uid }) => uid)).toEqual(['b', 'a']);
});

test.each([
  ['binding', { spec: { nodeName: 'n1' } }, false],
  ['restart', { status: { phase: 'Running', containerStatuses: [{ restartCount: 1 }] } }, false],
  ['readiness', { status: { conditions: [{ type: 'Ready', status: 'True' }] } }, true],
  ['failure', { status: { phase: 'Failed' } }, true],
  ['deletion', { metadata: { deletionTimestamp: '2026-01-01T00:00:00Z' } }, true],
  ['new label', { metadata: { labels: { app: 'other' } } }, true],
  ['new UID', { metadata: { uid: 'other' } }, true],
])("a pod's %s causes a reconcile only if it can change the counts", (_name, change, isCounted) => {
  const fieldsOf = (pod: object) =>
    JSON.stringify(countedFields(new ViewEntry({} as never, { object: { metadata: {}, ...pod } } as never)));
  expect(fieldsOf(change) !== fieldsOf({})).toBe(isCounted);
});
