// State machine of an Endpoint set. It lists the pods that its Service selects, and publishes them as EndpointSlices.
import { enqueueActions, setup } from 'xstate';
import { builtInTypes, derivedStates, kernelEffects } from '../../resources/index.ts';
import { type BackendsObserved, type EndpointsContext, planEndpoints } from './plan.ts';

function hasReadyAddresses({ object: { subsets = [] } }: EndpointsContext): boolean {
  return subsets.some(({ addresses = [] }) => addresses.length > 0);
}

const states = derivedStates<EndpointsContext>()([
  { state: 'unbound', guard: 'hasNoSelector', when: ({ selector }) => !selector },
  { state: 'ready', guard: 'hasReadyAddresses', when: hasReadyAddresses },
  { state: 'unavailable', guard: 'hasNoReadyAddresses' },
]);

export const endpointsMachine = setup({
  types: builtInTypes<EndpointsContext, BackendsObserved>(),
  actions: kernelEffects,
  guards: states.guards,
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
    unbound: { always: states.leave('unbound') },
    ready: {
      entry: { type: 'announce', params: { fact: 'ready' } },
      always: states.enter('unavailable'),
    },
    unavailable: {
      entry: { type: 'announce', params: { fact: 'unavailable' } },
      always: states.enter('ready'),
    },
    gone: { type: 'final' },
  },
});
