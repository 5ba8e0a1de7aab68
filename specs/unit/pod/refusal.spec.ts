// A node's refusal unbinds a pod only if it answers the latest run request. A late refusal could unbind a pod that is
// already running, and make it run twice.

import { Stepper } from '../../../actors/machines/index.ts';
import type { Step } from '../../../actors/machines/xstate/step.ts';
import { podMachine } from '../../../actors/pod/machine.ts';

const object = { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'w', uid: 'u' }, spec: {} };
const stepper = new Stepper(podMachine);
const REORDER = 'xstate.after.reorder.pod.bound';
const REPLACE = 'xstate.after.replace.pod.unschedulable';

function runRequestIdOf({ effects }: Step): string {
  const run = effects.find(({ type }) => type === 'run');
  return (run!.params as { order: string }).order;
}

function apply(state: Step, event: object): Step {
  return stepper.step(state, event as never);
}

const refused = (order: string) => ({ type: 'pod.refused', message: 'full', order, at: 9 });

test('a refusal of the latest run request unbinds the pod', () => {
  const bound = apply(stepper.start({ object } as never), { type: 'pod.granted', node: 'n1', at: 1 });
  const after = apply(bound, refused(runRequestIdOf(bound)));
  expect([after.value, after.context.object.spec]).toEqual(['unschedulable', {}]);
});

test('ignores a late refusal of a run request that was resent', () => {
  const first = apply(stepper.start({ object } as never), { type: 'pod.granted', node: 'n1', at: 1 });
  const again = apply(first, { type: REORDER, at: 2 });
  expect(again.value).toBe('bound');
  expect(apply(again, refused(runRequestIdOf(first))).changed).toBe(false);
});

test('ignores a late refusal from the previous node', () => {
  const first = apply(stepper.start({ object } as never), { type: 'pod.granted', node: 'n1', at: 1 });
  const unbound = apply(first, refused(runRequestIdOf(first)));
  const placing = apply(unbound, { type: REPLACE, at: 3 });
  const second = apply(placing, { type: 'pod.granted', node: 'n2', at: 4 });
  expect(second.value).toBe('bound');
  expect(apply(second, refused(runRequestIdOf(first))).changed).toBe(false);
});
