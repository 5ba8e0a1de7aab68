// The container state machine as a graph: every state is reachable, can be stopped, and cannot get stuck.

import { Stepper } from '../../../../actors/machines/index.ts';
import type { Step } from '../../../../actors/machines/xstate/step.ts';
import { containerMachine } from '../../../../actors/node/agent/container/machine.ts';
import type { ContainerContext, ContainerSettings } from '../../../../actors/node/agent/container/run.ts';

const stepper = new Stepper<ContainerContext>(containerMachine);
const settings: ContainerSettings = {
  restartPolicy: 'Always',
  restartRules: [],
  init: false,
  graceSeconds: 30,
  hasPostStart: true,
  hasPreStop: true,
  hasStartupProbe: true,
  hasReadinessProbe: true,
  backOffBaseMs: 10_000,
  backOffMaxMs: 300_000,
  errorDisplayMs: 1_000,
  podLabel: 'web_default(u)',
  name: 'main',
  image: 'nginx',
};
const run = (state: string, more: object = {}) => ({
  observation: {
    ...{
      id: 'c1',
      state,
      attempt: 0,
      image: 'nginx',
      imageRef: 'r',
      startedAt: 1,
      finishedAt: 2,
      exitCode: 1,
    },
    ...{ reason: '', message: '', logPath: '', ...more },
  },
  at: 2,
});

const START = { type: 'container.start' };
const IMAGE = [START, { type: 'image.ready', imageRef: 'r' }];
const CREATED = [...IMAGE, { type: 'container.created', ...run('created') }];
const UP = [...CREATED, { type: 'container.started', ...run('running') }];
const RUNNING = [...UP, { type: 'postStart.done' }];
const STOP = { type: 'container.stop', deadline: 30_000, at: 2 };

const PATHS: Record<string, object[]> = {
  idle: [],
  pulling: [START],
  pullBackOff: [START, { type: 'image.failed', reason: 'ErrImagePull', message: 'no' }],
  refused: [START, { type: 'container.refused', reason: 'R', message: 'no', permanent: true }],
  creating: IMAGE,
  configBackOff: [...IMAGE, { type: 'container.refused', reason: 'R', message: 'no', permanent: false }],
  starting: CREATED,
  postStarting: UP,
  running: RUNNING,
  inspecting: [...RUNNING, { type: 'container.exited' }],
  crashBackOff: [{ type: 'container.adopted', crashCount: 1, ...run('exited', { finishedAt: 2 }) }],
  preStopping: [...RUNNING, STOP],
  stopping: [...RUNNING, STOP, { type: 'preStop.done', at: 5_000 }],
  terminated: [{ ...STOP }],
};

function walk(events: object[]): Step<ContainerContext> {
  let state: Step<ContainerContext> = stepper.start({ settings });
  for (const event of events) state = stepper.step(state, event as never);
  return state;
}

const typesOf = ({ effects }: Step) => effects.map(({ type }) => type);

test('the test paths cover every state of the machine', () => {
  // `up` and `deciding` are transient.
  const stable = Object.keys(containerMachine.states).filter((state) => !['up', 'deciding'].includes(state));
  expect(Object.keys(PATHS).sort()).toEqual(stable.sort());
});

test.each(Object.entries(PATHS))('%s is reachable', (state, events) => {
  expect(walk(events).value).toBe(state);
});

test.each(Object.keys(PATHS))('%s is settled or has a pending effect or timer', (state) => {
  const step = stepper.resume(walk(PATHS[state]!));
  const waits = step.settled || step.arm.size > 0 || step.effects.length > 0 || state === 'idle';
  expect([state, waits]).toEqual([state, true]);
});

/** The event that completes each effect while the container is being stopped. */
const EFFECT_RESULTS: Record<string, object> = {
  ensureImage: { type: 'image.ready', imageRef: 'r' },
  createContainer: { type: 'container.created', ...run('created') },
  startContainer: { type: 'container.started', ...run('running') },
  runPreStop: { type: 'preStop.done', at: 3 },
  stopContainer: { type: 'container.exited' },
  inspect: { type: 'container.observed', ...run('exited') },
};

test.each(Object.keys(PATHS))('a stop request in %s terminates the container', (state) => {
  let now = stepper.step(walk(PATHS[state]!), STOP as never);
  for (
    let pending = stepper.resume(now).effects;
    !now.done && pending.length > 0;
    pending = stepper.resume(now).effects
  ) {
    const result = EFFECT_RESULTS[pending.findLast(({ type }) => type in EFFECT_RESULTS)?.type ?? ''];
    expect([now.value, result]).not.toEqual([now.value, undefined]);
    now = stepper.step(now, result as never);
  }
  expect([state, now.value]).toEqual([state, 'terminated']);
});

test('runs probes only while the container is running', () => {
  const probeEffects = (state: string) => typesOf(walk(PATHS[state]!)).filter((type) => /watch/.test(type));
  expect(probeEffects('running')).toEqual(['watch']);
  expect(probeEffects('postStarting')).toEqual([]);
  expect(probeEffects('preStopping')).toEqual(['watchReadinessOnly']);
  expect(probeEffects('stopping')).toEqual(['watchReadinessOnly']);
  expect(probeEffects('terminated')).toEqual([]);
  const ended = stepper.step(walk(PATHS.inspecting!), EFFECT_RESULTS.inspect as never);
  expect(typesOf(ended)).toContain('unwatch');
});

test('keeps probe results that arrive while a reported exit is being inspected', () => {
  const inspecting = walk([
    ...PATHS.inspecting!,
    { type: 'probe.changed', probe: 'startup', ok: true, graceSeconds: 30, at: 3 },
  ]);
  const ready = stepper.step(inspecting, {
    type: 'probe.changed',
    probe: 'readiness',
    ok: true,
    graceSeconds: 30,
    at: 3,
  } as never);
  expect([ready.value, ready.context.isStarted, ready.context.isReady]).toEqual(['inspecting', true, true]);
  const unhealthy = stepper.step(ready, {
    type: 'probe.changed',
    probe: 'liveness',
    ok: false,
    graceSeconds: 4,
    at: 9,
  } as never);
  expect([unhealthy.value, unhealthy.context.graceSeconds, unhealthy.context.graceEndsAt]).toEqual([
    'preStopping',
    4,
    4_009,
  ]);
});

test('does not restart a container that is stopped while a liveness failure is terminating it', () => {
  const unhealthy = [
    ...RUNNING,
    { type: 'probe.changed', probe: 'liveness', ok: false, graceSeconds: 30, at: 3 },
  ];
  let now = stepper.step(walk(unhealthy), { ...STOP, deadline: 90_000 } as never);
  expect([now.value, now.context.graceEndsAt]).toEqual(['preStopping', 30_003]);
  for (const type of ['runPreStop', 'stopContainer', 'inspect'])
    now = stepper.step(now, EFFECT_RESULTS[type] as never);
  expect(now.value).toBe('terminated');
});

test('inspects again when the stop call returns, if the exit event came before the status had changed', () => {
  const early = [
    ...PATHS.stopping!,
    { type: 'container.exited' },
    { type: 'container.observed', ...run('running') },
  ];
  expect(typesOf(walk([...early, { type: 'container.exited' }]))).toEqual(['inspect']);
});
