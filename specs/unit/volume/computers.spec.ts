// The state machines of claims, volumes, snapshots and snapshot contents as graphs: every state is reachable and can be
// deleted.

import { Stepper } from '../../../actors/machines/index.ts';
import type { Step } from '../../../actors/machines/xstate/step.ts';
import { claimMachine } from '../../../actors/volume/claim/machine.ts';
import { volumeMachine } from '../../../actors/volume/persistent-volume/machine.ts';
import { snapshotMachine } from '../../../actors/volume/snapshot/machine.ts';
import { contentMachine } from '../../../actors/volume/snapshot-content/machine.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { claim, snapshot, snapshotContent, volume } from '../../support/storage-world.ts';

const created = { type: 'object.created' };
const changed = { type: 'object.changed' };
const deleted = { type: 'object.deleted' };
const provisionPlan = {
  node: 'n1',
  storageClass: 'fast',
  provisioner: 'p',
  parameters: {},
  reclaimPolicy: 'Delete',
};
const match = { type: 'claim.match', volume: 'v' };
const provision = { type: 'claim.provision', provisionPlan };
const bound = { type: 'claim.bound', volume: 'v', capacity: { storage: '1Gi' }, accessModes: [] };
const unused = { type: 'claim.unused' };
const claimed = {
  type: 'volume.claim',
  claim: { namespace: 'default', name: 'c', uid: 'u' },
  spec: claim('c', '1Gi').spec,
};
const released = [claimed, { type: 'volume.look' }, { type: 'volume.released' }];
const removed = { type: 'volume.removed' };

interface StatePath {
  readonly events: object[];
  /** The events after its deletion that lead to `gone`. */
  readonly end: object[];
  readonly spec?: object;
}

const CLAIM: Record<string, StatePath> = {
  pending: { events: [], end: [unused] },
  binding: { events: [match], end: [unused] },
  provisioning: {
    events: [provision],
    end: [{ type: 'claim.provisioned', volume: 'v' }, bound, unused],
  },
  backingOff: {
    events: [provision, { type: 'claim.unprovisioned', message: 'full', node: 'n1' }],
    end: [unused],
  },
  bound: { events: [match, bound], end: [unused] },
  expanding: { events: [match, { ...bound, capacity: { storage: '1Mi' } }], end: [unused] },
  lost: { events: [match, bound, { type: 'claim.lost', message: 'gone' }], end: [unused] },
  terminating: { events: [deleted], end: [unused] },
  gone: { events: [deleted, unused], end: [] },
};

const DELETE = { persistentVolumeReclaimPolicy: 'Delete' };
const VOLUME: Record<string, StatePath> = {
  available: { events: [], end: [] },
  bound: { events: [claimed], end: released.slice(1) },
  verifying: { events: released.slice(0, 2), end: released.slice(2) },
  released: { events: released, end: [] },
  removing: { events: released, end: [removed], spec: DELETE },
  gone: { events: [...released, removed], end: [], spec: DELETE },
};

const take = { type: 'snapshot.match', content: 'c' };
const hasContent = { type: 'snapshot.bound', content: 'c' };
const free = { type: 'snapshot.free' };
const SNAPSHOT: Record<string, StatePath> = {
  pending: { events: [], end: [free] },
  binding: { events: [take], end: [free] },
  backingOff: { events: [take, { type: 'snapshot.refused', message: 'taken' }], end: [free] },
  bound: { events: [take, hasContent], end: [free] },
  terminating: { events: [deleted], end: [free] },
  gone: { events: [deleted, free], end: [] },
};

const isTaken = { type: 'content.taken', handle: 'h', isReady: true };
const isUnready = { ...isTaken, isReady: false };
const isFree = { type: 'content.free' };
const releaseAndRemove = [isFree, { type: 'content.removed' }];
const reconcile = { type: 'content.look' };
const CONTENT: Record<string, StatePath> = {
  taking: { events: [], end: [isTaken, ...releaseAndRemove] },
  backingOff: { events: [{ type: 'content.refused', message: 'full' }], end: releaseAndRemove },
  ready: { events: [isTaken], end: releaseAndRemove },
  preparing: { events: [isUnready], end: releaseAndRemove },
  verifying: { events: [isTaken, reconcile], end: releaseAndRemove },
  removing: { events: [isTaken, reconcile, isFree], end: releaseAndRemove.slice(1) },
  gone: { events: [isTaken, reconcile, ...releaseAndRemove], end: [] },
};

describe.each([
  ['snapshot', snapshotMachine, SNAPSHOT, snapshot('s', 'c')],
  ['content', contentMachine, CONTENT, snapshotContent('c', 's')],
  ['claim', claimMachine, CLAIM, claim('c', '1Gi')],
  ['volume', volumeMachine, VOLUME, volume('v', '1Gi')],
] as const)('%s state machine', (_what, machine, paths, manifest) => {
  const stepper = new Stepper(machine);
  /** Applies events as the kernel does: a deletion sets deletionTimestamp on the object. */
  const walk = (from: Step, events: readonly object[]) => {
    let state = from;
    for (const event of events) {
      const { object } = state.context as { object: KubeObject };
      const metadata = { ...object.metadata, ...(event === deleted && { deletionTimestamp: 'now' }) };
      const before = { ...state, context: { ...state.context, object: { ...object, metadata } } };
      state = stepper.step(before, { at: 1, ...event } as never);
    }
    return state;
  };
  const start = (spec: object = {}) => {
    const object = { ...manifest, spec: { ...manifest.spec, ...spec } };
    return walk(stepper.start({ object } as never), [created]);
  };

  test('the test paths cover every state', () => {
    expect(Object.keys(paths).sort()).toEqual(Object.keys(machine.states).sort());
  });

  test.each(Object.entries(paths))('%s is reachable and can be deleted', (state, { events, end, spec }) => {
    const reached = walk(start(spec), events);
    expect(reached.value).toBe(state);
    const ended = state === 'gone' ? reached : walk(reached, [deleted, ...end]);
    expect(ended.value).toBe('gone');
    expect((ended.context as { object: KubeObject }).object.metadata.finalizers).toEqual([]);
  });

  test.each(Object.keys(paths))(
    'a deleted object in %s is removed as soon as its finalizers are cleared',
    (state) => {
      const { events, spec } = paths[state as keyof typeof paths]!;
      const reached = walk(start(spec), [...events, deleted]);
      const { object } = reached.context as { object: KubeObject };
      const bare = { ...object, metadata: { ...object.metadata, finalizers: [] } };
      const free = { ...reached, context: { ...reached.context, object: bare } };
      expect(stepper.step(free, { at: 1, ...changed } as never).value).toBe('gone');
    },
  );
});
