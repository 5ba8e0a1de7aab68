// The shortcut for the usual steps of a call never skips a feature that the machine of `defineHandlers` has.
import { defineHandlers, defineKind } from 'troupe/actors';
import { assign, createMachine } from 'xstate';
import { stepsOfCalls } from '../../../actors/machines/handlers/call-steps.ts';
import { asDurable } from '../../../actors/machines/index.ts';
import { REPORT } from '../../../actors/machines/xstate/protocol.ts';

const Wallet = asDurable(defineHandlers({ kind: 'Wallet', state: {}, handlers: { pay: async () => {} } }));
const origin: any = { message: { id: 'm', origin: { type: 'request' } } };

test.each([
  [{}, 0],
  [{ sends: undefined, cancels: undefined, changes: [] }, 0],
  [{ sends: [{ to: { address: {} }, event: { type: 'a' } }] }, 1],
  [{ cancels: ['reminder'] }, 1],
])('a result with %j takes %d steps of the machine', (fields, count) => {
  const steps = stepsOfCalls(Wallet.stepper, Wallet.handlers!);
  const running = steps.step(steps.start({}, 0, 'a'), { type: 'pay' }, 0, origin);
  const step = jest.spyOn(Wallet.stepper, 'step').mockClear();
  const report = {
    type: 'done',
    from: running.machine!.children!.handler,
    id: 'r',
    value: { state: {}, ...fields },
  };
  expect(steps.step(running, { type: 'xstate.done.actor.handler', [REPORT]: report }, 0, origin).value).toBe(
    'idle',
  );
  expect(step).toHaveBeenCalledTimes(count);
});

const mark = assign({ isMarked: true });
const FEATURES: Record<string, (states: any) => unknown> = {
  nothing: () => {},
  'an action on the start': ({ idle }) => (idle.on = { pay: { target: 'running', actions: mark } }),
  'a guard on the start': ({ idle }) => (idle.on = { pay: { target: 'running', guard: () => true } }),
  'an entry action': ({ running }) => (running.entry = [running.entry, mark]),
  'an exit action': ({ running }) => (running.exit = mark),
  'a timer': ({ idle }) => (idle.after = { 1000: { actions: mark } }),
  'a second invoke': ({ running }) => (running.invoke = [running.invoke, { src: 'handler' }]),
  'an action on the result': ({ running }) => {
    const { onDone } = running.invoke;
    running.invoke = { ...running.invoke, onDone: { ...onDone, actions: [onDone.actions, mark] } };
  },
  'an action after the result': ({ returned }) => (returned.always = { target: 'idle', actions: mark }),
};

test.each(Object.keys(FEATURES))(
  'a machine that gains %s has the shortcut only if it is unchanged',
  (feature) => {
    const { config, implementations } = Wallet.stepper.charts.root.machine;
    const states = Object.fromEntries(
      Object.entries(config.states!).map(([name, state]) => [name, { ...state }]),
    );
    FEATURES[feature]!(states);
    const machine = createMachine({ ...config, states } as any, implementations as any);
    const { stepper } = asDurable(defineKind({ kind: 'Wallet', machine }));
    expect(stepsOfCalls(stepper, Wallet.handlers!) !== stepper).toBe(feature === 'nothing');
  },
);
