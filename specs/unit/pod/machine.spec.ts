// The Pod state machine as a graph: every state is reachable, can be deleted, and cannot get stuck.

import { Stepper } from '../../../actors/machines/index.ts';
import type { Step } from '../../../actors/machines/xstate/step.ts';
import { podMachine } from '../../../actors/pod/machine.ts';

const object = { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'w', uid: 'u' }, spec: {} };
const stepper = new Stepper(podMachine);
const report = (phase: string, counter: number, gone = false) => ({
  type: 'node.reported',
  node: 'n1',
  uid: 'u',
  counter,
  status: { phase },
  gone,
  at: 1,
});

const PATHS: Record<string, object[]> = {
  placing: [],
  held: [{ type: 'pod.held', at: 1 }],
  unschedulable: [{ type: 'pod.unplaced', message: 'full', at: 1 }],
  bound: [{ type: 'pod.granted', node: 'n1', at: 1 }],
  running: [{ type: 'pod.granted', node: 'n1', at: 1 }, report('Running', 1)],
  ended: [{ type: 'pod.granted', node: 'n1', at: 1 }, report('Succeeded', 1)],
  yielding: [
    { type: 'pod.granted', node: 'n1', at: 1 },
    { type: 'pod.gaveWay', message: 'too near', order: '1/0', at: 2 },
  ],
  stopping: [
    { type: 'pod.granted', node: 'n1', at: 1 },
    { type: 'object.deleted', at: 1 },
  ],
  gone: [{ type: 'object.deleted', at: 1 }],
};

function walk(events: object[]): Step {
  const spec = events === PATHS.held ? { schedulerName: 'other' } : object.spec;
  let state: Step = stepper.start({ object: { ...object, spec } } as never);
  for (const event of events) state = stepper.step(state, event as never);
  return state;
}

test('the test paths cover every state of the machine', () => {
  // `forced` is normally transient on the way to `gone`, and has its own test below.
  const stable = Object.keys(podMachine.states).filter((state) => state !== 'forced');
  expect(Object.keys(PATHS).sort()).toEqual(stable.sort());
});

test.each(Object.entries(PATHS))('%s is reachable', (state, events) => {
  expect(walk(events).value).toBe(state);
});

test.each(Object.keys(PATHS))('deleting a pod in %s leads to gone', (state) => {
  let now = stepper.step(walk(PATHS[state]!), { type: 'object.deleted', at: 2 } as never);
  if (!now.done) {
    expect(now.effects).toEqual([{ type: 'stop', params: { node: 'n1' } }]);
    now = stepper.step(now, { type: 'pod.gone', at: 3 } as never);
  }
  expect(now.value).toBe('gone');
});

test.each(Object.keys(PATHS))('%s is settled or has a pending deadline', (state) => {
  const { settled, arm, value } = { ...stepper.resume(walk(PATHS[state]!)), value: state };
  expect([value, settled || arm.size > 0]).toEqual([state, true]);
});

test('ignores reports from another node, for another UID, or with an old counter', () => {
  const running = walk(PATHS.running!);
  for (const mismatch of [{ node: 'n2' }, { uid: 'v' }, { counter: 1 }]) {
    const step = stepper.step(running, { ...report('Failed', 2), ...mismatch } as never);
    expect(step.changed).toBe(false);
  }
  expect(stepper.step(running, report('Failed', 2) as never).value).toBe('ended');
});

test('resends the run request when the node reports the pod as lost', () => {
  const step = stepper.step(walk(PATHS.running!), report('Running', 2, true) as never);
  expect(step).toMatchObject({ value: 'bound', effects: [{ type: 'run', params: { node: 'n1' } }] });
});

test('resends the stop request when a node that missed it reports the pod', () => {
  const stop = [{ type: 'stop', params: { node: 'n1' } }];
  const stopping = walk([...PATHS.running!, { type: 'object.deleted', at: 2 }]);
  const reportWith = (counter: number, more: object) =>
    stepper.step(stopping, { ...report('Running', counter), ...more } as never);
  // Both a new report and a repeated one, as a node sends after it reconnects.
  expect(reportWith(2, { ending: false })).toMatchObject({ value: 'stopping', effects: stop });
  expect(reportWith(1, { ending: false })).toMatchObject({ value: 'stopping', effects: stop });
  for (const more of [{ ending: true }, { ending: false, node: 'n2' }, {}]) {
    expect(reportWith(2, more)).toMatchObject({ value: 'stopping', effects: [] });
  }
});

test('keeps the final status from a report that also marks the pod as gone', () => {
  const stopping = walk([...PATHS.running!, { type: 'object.deleted', at: 2 }]);
  const last = (change: object) =>
    stepper.step(stopping, { ...report('Failed', 2, true), ...change } as never);
  expect(last({})).toMatchObject({ value: 'gone', context: { counter: 2, reported: { phase: 'Failed' } } });
  // For a pod that it has forgotten, the node sends an empty status.
  const { value, context } = last({ status: {} });
  expect([value, context.counter, context.reported]).toEqual(['gone', 2, stopping.context.reported]);
});

test('a zero grace period removes the pod immediately and sends stop to its node', () => {
  const running = walk(PATHS.running!);
  const metadata = { ...object.metadata, deletionGracePeriodSeconds: 0 };
  const forced = {
    ...running,
    context: { ...running.context, object: { ...running.context.object, metadata } },
  };
  const step = stepper.step(forced, { type: 'object.deleted', at: 2 } as never);
  expect(step).toMatchObject({ done: true, effects: [{ type: 'stop', params: { node: 'n1' } }] });
});

test('with a zero grace period and a finalizer, keeps taking status reports until the finalizer is removed', () => {
  const running = walk(PATHS.running!);
  const held = (finalizers: readonly string[]) => {
    const metadata = { ...object.metadata, deletionGracePeriodSeconds: 0, finalizers };
    return { object: { ...running.context.object, metadata } };
  };
  const context = { ...running.context, ...held(['example.com/hold']) };
  const forced = stepper.step({ ...running, context }, { type: 'object.deleted', at: 2 } as never);
  const stop = [{ type: 'stop', params: { node: 'n1' } }];
  expect(forced).toMatchObject({ value: 'forced', effects: stop });
  const again = stepper.step(forced, { type: 'xstate.after.restop.pod.forced', at: 3 } as never);
  expect(again).toMatchObject({ value: 'forced', effects: stop });
  const ended = stepper.step(again, report('Failed', 2, true) as never);
  expect(ended).toMatchObject({ value: 'gone', context: { reported: { phase: 'Failed' } } });
  // An unresponsive node does not block the removal.
  const free = { ...forced, context: { ...forced.context, ...held([]) } };
  expect(stepper.step(free, { type: 'object.changed', at: 3 } as never).done).toBe(true);
});

test('a pod that loses a scheduling conflict is stopped on its node before it is rescheduled', () => {
  const yielding = walk(PATHS.yielding!);
  const effects = [
    { type: 'announce', params: { fact: 'unscheduled', node: 'n1', message: 'too near' } },
    { type: 'stop', params: { node: 'n1' } },
  ];
  expect(yielding).toMatchObject({ value: 'yielding', effects });
  expect(specOf(yielding)).toEqual({ nodeName: 'n1' });
  const placing = stepper.step(yielding, { type: 'pod.gone', at: 3 } as never);
  expect(placing).toMatchObject({ value: 'placing', effects: [{ type: 'place' }] });
  expect(specOf(placing)).toEqual({});
});

test('ignores a scheduling conflict that was found for an earlier run request', () => {
  const again = stepper.step(walk(PATHS.bound!), { type: 'xstate.after.reorder.pod.bound', at: 2 } as never);
  expect(again.value).toBe('bound');
  expect(
    stepper.step(again, { type: 'pod.gaveWay', message: '', order: '1/0', at: 3 } as never).changed,
  ).toBe(false);
});

const refused = { type: 'pod.refused', message: 'the promise has lapsed', order: '1/0', at: 2 };
const specOf = (step: Step) => (step.context.object as { spec: { nodeName?: string } }).spec;

test('keeps a user-specified nodeName when that node refuses the run request', () => {
  const named = { ...object, spec: { nodeName: 'n1' } };
  let state: Step = stepper.start({ object: named } as never);
  for (const event of [...PATHS.bound!, refused]) state = stepper.step(state, event as never);
  expect(state.value).toBe('unschedulable');
  expect(specOf(state)).toEqual({ nodeName: 'n1' });
  expect(specOf(stepper.step(walk(PATHS.bound!), refused as never))).toEqual({});
});

test('accepts the first report from a new node after rescheduling', () => {
  const lost = walk([...PATHS.running!, report('Running', 7, true), refused]);
  expect((lost.context as { reported?: unknown }).reported).toBeUndefined();
  let state = stepper.step({ ...lost, value: 'placing' }, {
    type: 'pod.granted',
    node: 'n2',
    at: 3,
  } as never);
  state = stepper.step(state, { ...report('Running', 1), node: 'n2' } as never);
  expect(state.value).toBe('running');
});

test("ignores a node's old reports when the pod is bound to it again", () => {
  const lost = walk([...PATHS.running!, report('Running', 7, true), refused]);
  let state = stepper.step({ ...lost, value: 'placing' }, {
    type: 'pod.granted',
    node: 'n1',
    at: 3,
  } as never);
  state = stepper.step(state, report('Running', 7) as never);
  expect(state.value).toBe('bound');
});

test('a finished pod keeps its final status despite later reports', () => {
  const ended = walk(PATHS.ended!);
  for (const late of [report('Running', 2), { ...report('Succeeded', 2, true), status: {} }]) {
    const step = stepper.step(ended, late as never);
    expect(step.value).toBe('ended');
    expect((step.context as { reported: unknown }).reported).toEqual({ phase: 'Succeeded' });
  }
});
