// State machine of a Service. It waits for its load balancer IP, recreates its Endpoint set when that is missing, and
// releases the IPs and ports that it no longer needs.
//
// `service.addressesFree` lists load balancer IPs to try to allocate, and `service.balanced` stores the assignment. The
// `note` effect records an Event.

import { assign, enqueueActions, setup } from 'xstate';
import type { Service } from '../../schemas/service/kind.ts';
import { effect } from '../machines/index.ts';
import { builtInTypes, kernelEffects } from '../resources/index.ts';
import { type Allocation, allocationsOf, withoutAllocations } from './allocations.ts';
import type { ServiceEvent } from './events.ts';
import type { TrackedAllocation } from './leak-detector.ts';
import {
  hasAssignmentChanged,
  loadBalancerEvent,
  type StoredAssignment,
  usesBuiltInBalancer,
} from './load-balancer/assignment.ts';
import { type AddressMoves, moveEvent, movesAfter } from './load-balancer/moves.ts';

export interface ServiceContext {
  readonly object: Service;
  /** The allocations that the current spec uses. */
  readonly held: readonly Allocation[];
  /** Allocations that are no longer needed and not yet released. */
  readonly surplus: readonly Allocation[];
  /**
   * The load balancer assignment. Undefined until the first one, and for Services without the built-in load balancer.
   */
  readonly balanced?: StoredAssignment;
  readonly moves?: AddressMoves;
}

/** True while a LoadBalancer Service has no external address, from the built-in load balancer or another. */
function isPending({ object: { spec, status }, balanced }: ServiceContext): boolean {
  if (spec?.type !== 'LoadBalancer') return false;
  return usesBuiltInBalancer(spec) ? balanced?.address === undefined : !status?.loadBalancer?.ingress?.length;
}

export const serviceMachine = setup({
  types: builtInTypes<ServiceContext, ServiceEvent>(),
  actions: {
    ...kernelEffects,
    allocateAddress: effect<{ addresses: readonly string[]; node?: string }>(),
    release: effect<{ surplus: readonly Allocation[] }>(),
    freeLeaked: effect<{ leaked: readonly TrackedAllocation[] }>(),
    trackAllocations: assign(({ context }) => {
      const balanced = usesBuiltInBalancer(context.object.spec) ? context.balanced : undefined;
      const held = allocationsOf(context.object.spec, balanced);
      const surplus = withoutAllocations([...context.surplus, ...context.held], held);
      return { held, surplus, balanced };
    }),
  },
  guards: {
    hasSurplus: ({ context }) => context.surplus.length > 0,
    isPending: ({ context }) => isPending(context),
    hasAddress: ({ context }) => !isPending(context),
  },
}).createMachine({
  id: 'service',
  context: ({ input }) => ({ ...input, held: [], surplus: [] }),
  initial: 'active',
  on: {
    'object.created': { actions: 'trackAllocations' },
    'object.changed': { actions: 'trackAllocations' },
    'object.deleted': '.terminating',
    'service.addressesFree': { actions: { type: 'allocateAddress', params: ({ event }) => event } },
    'service.balanced': {
      // The type or class may have changed while the address was allocated.
      guard: ({ context }) => usesBuiltInBalancer(context.object.spec),
      actions: enqueueActions(({ context, event, enqueue }) => {
        const { balanced: before } = context;
        const { balanced, at } = event;
        const moves = movesAfter(context.moves, before, event);
        if (moves !== context.moves) enqueue.assign({ moves });
        if (moves?.last && moves.last !== context.moves?.last)
          enqueue({ type: 'note', params: moveEvent(moves.last) });
        if (hasAssignmentChanged(before, balanced)) {
          enqueue({ type: 'note', params: loadBalancerEvent(balanced) });
          enqueue({ type: 'announce', params: { fact: 'balanced', ...balanced } });
        }
        const hasSameStatus = before && (before.address === undefined) === (balanced.address === undefined);
        enqueue.assign({ balanced: { ...balanced, since: hasSameStatus ? before.since : at } });
        enqueue('trackAllocations');
      }),
    },
    'service.leaked': { actions: { type: 'freeLeaked', params: ({ event }) => event } },
    'dependents.outdated': { actions: { type: 'writeObjects', params: ({ event }) => event } },
  },
  states: {
    active: {
      tags: 'settled',
      always: [
        { guard: 'hasSurplus', target: 'releasing' },
        { guard: 'isPending', target: 'pending' },
      ],
    },
    pending: {
      tags: 'settled',
      always: [
        { guard: 'hasSurplus', target: 'releasing' },
        { guard: 'hasAddress', target: 'active' },
      ],
    },
    releasing: {
      entry: { type: 'release', params: ({ context }) => ({ surplus: context.surplus }) },
      after: { 5000: { target: 'releasing', reenter: true } },
      on: {
        'service.released': {
          target: 'active',
          actions: assign({
            surplus: ({ context, event }) => withoutAllocations(context.surplus, event.released),
          }),
        },
        'object.changed': { target: 'releasing', reenter: true, actions: 'trackAllocations' },
      },
    },
    terminating: {
      entry: {
        type: 'release',
        params: ({ context }) => ({ surplus: [...context.held, ...context.surplus] }),
      },
      always: 'gone',
    },
    gone: { type: 'final' },
  },
});
