// The decisions of an Endpoint set: it lists the pods that its Service selects, and publishes them as EndpointSlices.
import { enqueueActions, setup } from 'xstate';
import { kernelEffects, machineTypes, transitionsBetween } from '../../kernel/registry/machine-types.ts';
import { type BackendsObserved, type EndpointsContext, planEndpoints } from './plan.ts';

const STATES = ['unbound', 'ready', 'unavailable'] as const;
type EndpointsState = (typeof STATES)[number];
const leave = transitionsBetween(STATES);

export function stateFor({ object: { subsets = [] }, selector }: EndpointsContext): EndpointsState {
  if (!selector) return 'unbound';
  return subsets.some(({ addresses = [] }) => addresses.length > 0) ? 'ready' : 'unavailable';
}

export const endpointsMachine = setup({
  types: machineTypes<EndpointsContext, BackendsObserved>(),
  actions: kernelEffects,
  guards: { is: ({ context }, state: EndpointsState) => stateFor(context) === state },
}).createMachine({
  id: 'endpoints',
  context: ({ input }) => input,
  initial: 'unbound',
  tags: 'settled',
  on: {
    'backends.observed': {
      actions: enqueueActions(({ context, event, enqueue }) => {
        const { writes, ...after } = planEndpoints(context.object, event);
        enqueue.assign(after);
        if (writes.length > 0) enqueue({ type: 'writeObjects', params: { writes } });
        if (after.object !== context.object) enqueue({ type: 'announce', params: { fact: 'changed' } });
      }),
    },
    'dependents.outdated': { actions: { type: 'writeObjects', params: ({ event }) => event } },
    'object.deleted': '.gone',
  },
  states: {
    unbound: { always: leave('unbound') },
    ready: {
      entry: { type: 'announce', params: { fact: 'ready' } },
      always: { guard: { type: 'is', params: 'unavailable' }, target: 'unavailable' },
    },
    unavailable: {
      entry: { type: 'announce', params: { fact: 'unavailable' } },
      always: { guard: { type: 'is', params: 'ready' }, target: 'ready' },
    },
    gone: { type: 'final' },
  },
});
