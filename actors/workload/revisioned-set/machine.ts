// The state machine shared by DaemonSets and StatefulSets. It creates and deletes the pods that the kind's plan
// specifies.

import { type AnyStateMachine, enqueueActions, setup } from 'xstate';
import { effect } from '../../machines/index.ts';
import { builtInTypes, derivedStates, kernelEffects, type WithContext } from '../../resources/index.ts';
import { recordRefusal } from '../back-off.ts';
import { pendingWrites } from '../pending-writes.ts';
import { addedEntries } from '../pods.ts';
import { rolloutComplete } from '../rollout.ts';
import type { ControllerEvent, PodsObserved } from './events.ts';
import { type ControllerContext, type ControllerPlan, needsControllerUpdate } from './plan.ts';

/** The behaviour that differs between the two kinds. */
export interface ControllerStrategy<C extends ControllerContext = ControllerContext> {
  readonly id: string;
  readonly initial: Omit<ControllerContext, 'object'>;
  plan(before: C, observed: PodsObserved, at: number): ControllerPlan<C>;
  /** True when every desired pod is updated and available. */
  isComplete(context: C): boolean;
}

function hasPendingWrites({ podsToCreate, podsToDelete }: ControllerContext): boolean {
  return Object.keys(podsToCreate).length + Object.keys(podsToDelete).length > 0;
}

function statesOf(strategy: ControllerStrategy) {
  const isRolledOut = (context: ControllerContext) =>
    context.generation === context.object.metadata.generation && strategy.isComplete(context);
  return derivedStates<ControllerContext>()([
    { state: 'scaling', guard: 'hasPendingWrites', when: hasPendingWrites },
    { state: 'available', guard: 'isRolledOut', when: isRolledOut },
    { state: 'failing', guard: 'isCreationRefused', when: ({ refusal }) => !!refusal },
    { state: 'progressing', guard: 'isRollingOut' },
  ]);
}

function setupFor(strategy: ControllerStrategy) {
  return setup({
    types: builtInTypes<ControllerContext, ControllerEvent>(),
    actions: {
      ...kernelEffects,
      restartPods: effect<{ digest: string }>(),
      createPods: effect<{ pods: ControllerContext['podsToCreate'] }>(),
      deletePods: effect<{ pods: ControllerContext['podsToDelete'] }>(),
    },
    guards: statesOf(strategy).guards,
  });
}

/** The machine is typed with the context of the strategy's kind. */
export function controllerMachine<C extends ControllerContext>(strategy: ControllerStrategy<C>) {
  const states = statesOf(strategy);
  const writes = pendingWrites(states, 'scaling', {
    createPods: ({ podsToCreate }) => ({ pods: podsToCreate }),
    deletePods: ({ podsToDelete }) => ({ pods: podsToDelete }),
  });
  const machine = setupFor(strategy).createMachine({
    id: strategy.id,
    context: ({ input }) => ({ ...input, ...strategy.initial }),
    initial: 'progressing',
    on: {
      'pods.seen': {
        guard: ({ context, event }) =>
          needsControllerUpdate(context, event, strategy.plan(context as C, event, event.at).context),
        actions: enqueueActions(({ context, event, enqueue }) => {
          const after: ControllerContext = strategy.plan(context as C, event, event.at).context;
          enqueue.assign({ refusal: undefined, ...after });
          if (event.history) enqueue({ type: 'writeObjects', params: event.history });
          const added = writes.added(context, {
            createPods: { pods: addedEntries(context.podsToCreate, after.podsToCreate) },
            deletePods: { pods: addedEntries(context.podsToDelete, after.podsToDelete) },
          });
          for (const write of added) enqueue(write);
        }),
      },
      'configuration.changed': { actions: { type: 'restartPods', params: ({ event }) => event } },
      'dependents.outdated': { actions: { type: 'writeObjects', params: ({ event }) => event } },
      'object.deleted': '.gone',
    },
    states: {
      scaling: {
        ...writes.stateConfig,
        on: {
          'pods.unmade': {
            actions: enqueueActions(({ context, event: { names, message, at }, enqueue }) => {
              const others = Object.entries(context.podsToCreate).filter(([name]) => !names.includes(name));
              enqueue.assign({ podsToCreate: Object.fromEntries(others) });
              if (message !== undefined) enqueue.assign({ refusal: recordRefusal(context.refusal, at) });
            }),
          },
        },
      },
      progressing: { tags: 'settled', always: states.leave('progressing') },
      available: {
        tags: 'settled',
        entry: enqueueActions(({ context, enqueue }) => {
          const { announcement, completed } = rolloutComplete(context);
          if (announcement) enqueue(announcement);
          enqueue.assign(completed);
        }),
        always: states.leave('available'),
      },
      failing: { tags: 'settled', always: states.leave('failing') },
      gone: { type: 'final' },
    },
  });
  return machine as AnyStateMachine as WithContext<typeof machine, C>;
}
