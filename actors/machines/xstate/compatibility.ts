// Checks the installed xstate when the library loads. xstate is a peer dependency, and Troupe replaces private members
// of its actors (internals.ts). If a release of xstate stopped calling them, actions would run before their commit and
// timers would not be stored, without any error. So a probe runs a small machine and looks at what xstate calls.

import * as xstate from 'xstate';
import { TroupeError } from '../../../schemas/errors.ts';
import {
  type ActionInternals,
  isMachine,
  isRunning,
  isStopped,
  type XActor,
  type XInspection,
} from './internals.ts';

/** The first version with `maxIterations`, and the last one that the differential spec runs on. */
export const XSTATE_VERSIONS = { oldest: '5.31.0', newest: '5.33.4' } as const;

type XState = Pick<typeof xstate, 'createActor' | 'createMachine'>;

/** Errors: `SETUP` if the private members of this xstate differ from those that Troupe uses. */
export function checkXstate(library: XState): void {
  let difference: string;
  try {
    const missing = Object.entries(probe(library)).flatMap(([member, works]) => (works ? [] : [member]));
    if (missing.length === 0) return;
    difference = `it differs in ${missing.join(', ')}`;
  } catch (error) {
    difference = `a test machine failed with "${(error as Error)?.message}"`;
  }
  const { oldest, newest } = XSTATE_VERSIONS;
  throw new TroupeError(
    'SETUP',
    `Troupe cannot run on the installed xstate: ${difference}. ` +
      `It is tested with xstate ${oldest} to ${newest}: run "npm install xstate@${newest}"`,
  );
}

/** For each member that Troupe depends on, whether it behaves as expected. */
function probe({ createActor, createMachine }: XState): Record<string, boolean> {
  const seen = new Set<string>();
  const machine = createMachine({
    initial: 'first',
    states: {
      first: { on: { next: 'second' } },
      second: {
        entry: 'effect',
        invoke: { id: 'child', src: createMachine({}), onSnapshot: {} },
        after: { 1: 'first' },
      },
    },
  });
  const takeOver = (event: unknown) => {
    const { system, _actorScope: scope } = (event as XInspection).actorRef;
    const execute = scope.actionExecutor;
    scope.actionExecutor = (action) => {
      seen.add(action.type);
      execute(action);
    };
    system._bookId = () => 'probe';
    system._relay = (_source, _target, { type }) => seen.add(type);
    system._sendInspectionEvent = ({ type, _transitions: transitions }) =>
      seen.add(transitions?.[0]?.target ? `${type} with a target` : type);
    const record = (name: string) => [name, () => seen.add(name)];
    system.scheduler = Object.fromEntries(['schedule', 'cancel', 'cancelAll'].map(record));
  };
  const select = machine.getTransitionData;
  machine.getTransitionData = (snapshot, event) => {
    seen.add('getTransitionData');
    return select.call(machine, snapshot, event);
  };
  const root = createActor(machine, { inspect: takeOver }) as unknown as XActor;
  let failure: unknown;
  root.subscribe({ error: (error: unknown) => (failure = error) });
  root.start();
  root.send({ type: 'relayed' });
  root._send({ type: 'next' });
  if (failure) throw failure;
  const { children, _nodes: nodes } = root.getSnapshot();
  const child = children.child as XActor | undefined;
  const wasRunning = isRunning(root);
  root._stop();
  const timer = machine.states.second!.entry.at(-1) as ActionInternals;
  return {
    'options.maxIterations': machine.options?.maxIterations !== undefined,
    __xstatenode: isMachine(machine),
    _nodes: nodes?.length === 2,
    _processingStatus: wasRunning && isStopped(root),
    _parent: child?._parent === root,
    _syncSnapshot: child?._syncSnapshot === true,
    _bookId: child?.sessionId === 'probe',
    _relay: seen.has('relayed'),
    _sendInspectionEvent: seen.has('@xstate.actor') && seen.has('@xstate.microstep with a target'),
    getTransitionData: seen.has('getTransitionData'),
    actionExecutor: seen.has('effect') && seen.has('xstate.raise'),
    scheduler: seen.has('schedule') && seen.has('cancelAll'),
    'the actions of `after`': timer.type === 'xstate.raise' && timer.delay === 1 && !!timer.resolve,
  };
}

checkXstate(xstate);
