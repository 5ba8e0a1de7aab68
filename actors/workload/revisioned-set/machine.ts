// The decisions of a DaemonSet or StatefulSet: it creates and deletes the pods that its plan calls for.
import { enqueueActions, setup } from 'xstate';
import {
  effect,
  kernelEffects,
  machineTypes,
  transitionsBetween,
} from '../../kernel/registry/machine-types.ts';
import { renameStates } from '../../kernel/registry/rename-states.ts';
import type { RecordUpgrade } from '../../kernel/store/record.ts';
import { refusedAgain } from '../back-off.ts';
import { REPEAT_MS } from '../batches.ts';
import { addedTo } from '../pods.ts';
import { rolloutComplete } from '../rollout.ts';
import type { PodsSeen, UpkeepEvent } from './events.ts';
import { isNews, type Plan, type UpkeepContext } from './plan.ts';

/** What differs between the two kinds. */
export interface Strategy<C extends UpkeepContext = any> {
  readonly id: string;
  readonly initial: Omit<UpkeepContext, 'object'>;
  plan(before: C, seen: PodsSeen, at: number): Plan<C>;
  /** True when every desired pod is updated and available. */
  isComplete(context: C): boolean;
}

const STATES = ['scaling', 'progressing', 'available', 'failing'] as const;
type UpkeepState = (typeof STATES)[number];
const leave = transitionsBetween(STATES);

function stateFor(context: UpkeepContext, strategy: Strategy): UpkeepState {
  const { object, making, ending, refusal, generation } = context;
  if (Object.keys(making).length + Object.keys(ending).length > 0) return 'scaling';
  if (generation === object.metadata.generation && strategy.isComplete(context)) return 'available';
  return refusal ? 'failing' : 'progressing';
}

export function upkeepUpgrade(strategy: Strategy): RecordUpgrade {
  return renameStates<UpkeepContext>({
    up: { working: 'scaling', resting: (context) => stateFor(context, strategy) },
    down: { scaling: 'working', progressing: 'resting', available: 'resting', failing: 'resting' },
    added: ['completedGeneration'],
  });
}

function setupFor(strategy: Strategy) {
  return setup({
    types: machineTypes<UpkeepContext, UpkeepEvent>(),
    actions: {
      ...kernelEffects,
      createPods: effect<{ pods: UpkeepContext['making'] }>(),
      deletePods: effect<{ pods: UpkeepContext['ending'] }>(),
    },
    guards: { is: ({ context }, state: UpkeepState) => stateFor(context, strategy) === state },
  });
}

export function upkeepMachine(strategy: Strategy) {
  return setupFor(strategy).createMachine({
    id: strategy.id,
    context: ({ input }) => ({ ...input, ...strategy.initial }),
    initial: 'progressing',
    on: {
      'pods.seen': {
        guard: ({ context, event }) =>
          isNews(context, event, strategy.plan(context, event, event.at).context),
        actions: enqueueActions(({ context, event, enqueue }) => {
          const after: UpkeepContext = strategy.plan(context, event, event.at).context;
          enqueue.assign({ refusal: undefined, ...after });
          if (event.history) enqueue({ type: 'writeObjects', params: event.history });
          // Entering `scaling` requests all outstanding work. Within it, only the new work is requested.
          if (stateFor(context, strategy) !== 'scaling') return;
          enqueue({ type: 'createPods', params: { pods: addedTo(context.making, after.making) } });
          enqueue({ type: 'deletePods', params: { pods: addedTo(context.ending, after.ending) } });
        }),
      },
      'dependents.outdated': { actions: { type: 'writeObjects', params: ({ event }) => event } },
      'object.deleted': '.gone',
    },
    states: {
      scaling: {
        entry: [
          { type: 'createPods', params: ({ context }) => ({ pods: context.making }) },
          { type: 'deletePods', params: ({ context }) => ({ pods: context.ending }) },
        ],
        always: leave('scaling'),
        after: { [REPEAT_MS]: { target: 'scaling', reenter: true } },
        on: {
          'pods.unmade': {
            actions: enqueueActions(({ context, event: { names, message, at }, enqueue }) => {
              const others = Object.entries(context.making).filter(([name]) => !names.includes(name));
              enqueue.assign({ making: Object.fromEntries(others) });
              if (message !== undefined) enqueue.assign({ refusal: refusedAgain(context.refusal, at) });
            }),
          },
        },
      },
      progressing: { tags: 'settled', always: leave('progressing') },
      available: {
        tags: 'settled',
        entry: enqueueActions(({ context, enqueue }) => {
          const announcement = rolloutComplete(context);
          if (announcement) enqueue(announcement);
          enqueue.assign({ completedGeneration: context.generation });
        }),
        always: leave('available'),
      },
      failing: { tags: 'settled', always: leave('failing') },
      gone: { type: 'final' },
    },
  });
}
