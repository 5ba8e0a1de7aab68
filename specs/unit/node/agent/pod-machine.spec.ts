// The agent's pod state machine as a graph: every state is reachable and can be stopped. Also covers the stop order.

import { Stepper } from '../../../../actors/machines/index.ts';
import type { Step } from '../../../../actors/machines/xstate/step.ts';
import type { PodContext } from '../../../../actors/node/agent/pod/events.ts';
import { podMachine } from '../../../../actors/node/agent/pod/machine.ts';
import { containersToStopNow } from '../../../../actors/node/agent/pod/stop-order.ts';

const stepper = new Stepper<PodContext>(podMachine);
const settings = {
  init: ['first', 'proxy'],
  sidecars: ['proxy'],
  main: ['main'],
  restartPolicy: 'Always' as const,
  graceSeconds: 30,
};
const sandbox = { id: 's', attempt: 0, ips: ['10.0.0.1'], createdAt: 1 };
const ended = (name: string, ok = true, at = 2) => ({ type: 'container.ended', name, ok, at });

const RUN = [{ type: 'pod.run' }];
const MOUNTED = [...RUN, { type: 'volumes.ready' }];
const READY = [...MOUNTED, { type: 'sandbox.ready', sandbox }];
const RUNNING = [...READY, ended('first'), { type: 'container.started', name: 'proxy' }];
const STOP = { type: 'pod.stop', graceSeconds: 30, deadline: 30_001, at: 1 };

const REMOVED_FROM_SERVICES = { type: 'services.left', at: 1 };

const PATHS: Record<string, object[]> = {
  idle: [],
  mounting: RUN,
  mountBackOff: [...RUN, { type: 'volumes.failed', message: 'no' }],
  creatingSandbox: MOUNTED,
  sandboxBackOff: [...MOUNTED, { type: 'sandbox.failed', message: 'no' }],
  initialising: READY,
  running: RUNNING,
  leaving: [...RUNNING, STOP],
  stopping: [...RUNNING, STOP, REMOVED_FROM_SERVICES],
  ended: [...RUNNING, ended('main'), ended('proxy')],
  removing: [...RUNNING, STOP, ended('main'), ended('proxy')],
  removeBackOff: [...RUNNING, STOP, ended('main'), ended('proxy'), { type: 'effect.failed', message: 'no' }],
  gone: [...RUNNING, STOP, ended('main'), ended('proxy'), { type: 'pod.removed' }],
};

function walk(events: object[]): Step<PodContext> {
  let state: Step<PodContext> = stepper.start({ settings });
  for (const event of events) state = stepper.step(state, event as never);
  return state;
}

test('the test paths cover every state of the machine', () => {
  // `next` is transient.
  const stable = Object.keys(podMachine.states).filter((state) => state !== 'next');
  expect(Object.keys(PATHS).sort()).toEqual(stable.sort());
});

test.each(Object.entries(PATHS))('%s is reachable', (state, events) => {
  expect(walk(events).value).toBe(state);
});

test.each(Object.keys(PATHS))('a stop request in %s removes the pod', (state) => {
  let now = stepper.step(walk(PATHS[state]!), STOP as never);
  const results = [
    { type: 'volumes.ready' },
    { type: 'sandbox.ready', sandbox },
    ...['first', 'main', 'proxy'].map((name) => ended(name)),
    { type: 'pod.removed' },
  ];
  for (const result of results) now = stepper.step(now, result as never);
  for (const id of stepper.resume(now).arm.keys()) now = stepper.step(now, { type: id } as never);
  if (!now.done) now = stepper.step(now, { type: 'pod.removed' } as never);
  expect([state, now.value]).toEqual([state, 'gone']);
});

test('starts the main containers once a sidecar has started, and ignores its restarts', () => {
  const now = walk(RUNNING);
  expect(now.effects.map(({ params }) => params)).toEqual([{ names: ['first', 'proxy', 'main'] }]);
  expect(stepper.step(now, { type: 'container.started', name: 'proxy' } as never).changed).toBe(false);
});

test('stops main containers first, then sidecars in reverse order, and all at once after the deadline', () => {
  const context = {
    ...walk(RUNNING).context,
    settings: { ...settings, sidecars: ['a', 'b', 'c'] },
    graceEndsAt: 1_000,
    at: 0,
  };
  expect(containersToStopNow({ ...context, live: ['a', 'b', 'c', 'main'] })).toEqual(['main']);
  expect(containersToStopNow({ ...context, live: ['a', 'b', 'c'] })).toEqual(['c']);
  expect(containersToStopNow({ ...context, live: ['a', 'b'] })).toEqual(['b']);
  expect(containersToStopNow({ ...context, live: ['a', 'b'], at: 1_000 })).toEqual(['a', 'b']);
  expect(containersToStopNow({ ...context, live: [] })).toEqual([]);
});

test('deleting a pod that is already finishing does not extend its deadline', () => {
  const now = stepper.step(walk([...RUNNING, ended('main', true, 1_000)]), {
    ...STOP,
    deadline: 99_000,
    at: 2_000,
  } as never);
  expect([now.value, now.context.graceEndsAt]).toEqual(['stopping', 31_000]);
});

test("stops retrying sandbox creation after the pod's active deadline", () => {
  const failure = { reason: 'DeadlineExceeded', message: 'late' };
  const now = walk([
    ...MOUNTED,
    { type: 'pod.expired', failure, at: 5 },
    { type: 'sandbox.failed', message: 'no' },
  ]);
  expect([now.value, now.context.failure]).toEqual(['ended', failure]);
});
