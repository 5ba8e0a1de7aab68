// The probe state machine: thresholds, periods and verdicts.

import { Stepper } from '../../../../actors/machines/index.ts';
import type { Step } from '../../../../actors/machines/xstate/step.ts';
import {
  type ProbeContext,
  type ProbeName,
  probeMachine,
} from '../../../../actors/node/agent/probes/machine.ts';

const stepper = new Stepper<ProbeContext>(probeMachine);

function probe(name: ProbeName, more: object = {}, verdict?: boolean): Step<ProbeContext> {
  const settings = { name, delayMs: 0, periodMs: 10_000, successes: 1, failures: 3, ...more };
  return stepper.start({ settings, verdict });
}

const ok = { type: 'probe.answered', ok: true, output: '' };
const bad = { type: 'probe.answered', ok: false, output: 'no' };
const delay = 'xstate.after.delay.probe.waiting';
const period = 'xstate.after.period.probe.probing';

/** Feeds probe results to the machine. Returns the verdicts that it emits and its final state. */
function runProbes(name: ProbeName, list: readonly boolean[], more: object = {}, verdict?: boolean) {
  let now: Step<ProbeContext> = stepper.step(probe(name, more, verdict), { type: delay });
  const verdicts: boolean[] = [];
  for (const good of list) {
    now = stepper.step(now, good ? ok : bad);
    for (const { type, params } of now.effects) if (type === 'turn') verdicts.push((params as any).ok);
    if (!now.done) now = stepper.step(now, { type: period });
  }
  return { verdicts, value: now.value };
}

test('runs the first probe after the initial delay, and the next ones every period', () => {
  const first = probe('readiness', { delayMs: 5_000 });
  expect([first.value, [...first.arm.values()]]).toEqual(['waiting', [5_000]]);
  const probing = stepper.step(first, { type: delay });
  expect([probing.value, probing.effects, [...probing.arm.values()]]).toEqual([
    'probing',
    [{ type: 'ask', params: undefined }],
    [10_000],
  ]);
});

test.each([
  ['readiness', [true], {}, false, [true]],
  ['readiness', [true, true, false, false, true], {}, false, [true]],
  ['readiness', [true, false, false, false], {}, false, [true, false]],
  ['readiness', [true, false, true, true, true], { successes: 3 }, false, [true]],
  ['readiness', [false, false, false, false], {}, false, []],
  ['readiness', [true, true], {}, true, []],
  ['liveness', [true, false, false, true], {}, true, []],
] as const)(
  '%s probe with results %j, settings %j and prior verdict %s emits %j',
  (name, list, more, verdict, verdicts) => {
    expect(runProbes(name, list, more, verdict)).toEqual({ verdicts, value: 'probing' });
  },
);

test.each([
  ['liveness', [true, false, false, false], {}, true, [false]],
  ['liveness', [false], { failures: 1 }, true, [false]],
  ['startup', [false, false, true], {}, undefined, [true]],
  ['startup', [false, false, false], {}, undefined, [false]],
] as const)('%s probe with results %j and settings %j finishes', (name, list, more, verdict, verdicts) => {
  expect(runProbes(name, list, more, verdict)).toEqual({ verdicts, value: 'over' });
});

test('does not overlap probes that take longer than the period', () => {
  const probing = stepper.step(probe('readiness'), { type: delay });
  const late = stepper.step(probing, { type: period });
  expect(late.effects).toEqual([]);
  expect(stepper.step(late, ok).effects.map(({ type }) => type)).toEqual(['turn', 'ask']);
});

test('a probe error counts as neither success nor failure', () => {
  const probing = stepper.step(probe('readiness', { failures: 1 }, true), { type: delay });
  const unknown = stepper.step(probing, { type: 'probe.failed', output: 'the runtime is away' });
  expect(unknown.effects).toEqual([
    { type: 'recordFailure', params: { output: 'the runtime is away', isUnknown: true } },
  ]);
  expect(stepper.step(unknown, { type: period }).effects.map(({ type }) => type)).toEqual(['ask']);
});
