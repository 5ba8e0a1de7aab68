// State machine of a Namespace. A deleted namespace stays until it contains no objects and `spec.finalizers` is empty.
// Pure.

import { assign, enqueueActions, setup } from 'xstate';
import { backOff } from '../../schemas/back-off.ts';
import { CONTENT_FINALIZER, type Namespace } from '../../schemas/namespace.ts';
import { effect } from '../machines/index.ts';
import { builtInTypes, kernelEffects } from '../resources/index.ts';
import {
  type NamespaceCondition,
  type NamespaceContent,
  namespaceConditions,
} from './namespace-conditions.ts';

export interface NamespaceContext {
  readonly object: Namespace;
  /** Number of attempts to delete the namespace's objects. */
  readonly rounds?: number;
  readonly conditions?: readonly NamespaceCondition[];
  // COMPAT(0.2.0): a namespace that was already terminating has no finalizer, and still waits for its objects.
  /** True if the deletion added the finalizer. */
  readonly hasFinalizer?: true;
}

/** As in Kubernetes, a client has this long to delete the objects itself, as `kubectl delete -f` does. */
const GRACE_MS = 5_000;

const NO_CONTENT = { resources: {}, finalizers: {}, failures: [] };

function withContentFinalizer(namespace: Namespace, isPresent: boolean): Namespace {
  const before = namespace.spec?.finalizers ?? [];
  if (before.includes(CONTENT_FINALIZER) === isPresent) return namespace;
  const finalizers = isPresent
    ? [...before, CONTENT_FINALIZER]
    : before.filter((one) => one !== CONTENT_FINALIZER);
  return { ...namespace, spec: finalizers.length > 0 ? { finalizers } : {} };
}

export const namespaceMachine = setup({
  types: builtInTypes<NamespaceContext, { type: 'namespace.empty' } | NamespaceContent>(),
  actions: {
    ...kernelEffects,
    drain: effect(),
    addFinalizer: assign({
      object: ({ context }) => withContentFinalizer(context.object, true),
      hasFinalizer: true,
    }),
    count: assign({ rounds: ({ context }) => (context.rounds ?? 0) + 1 }),
  },
  guards: {
    isFinalized: ({ context }) => !!context.hasFinalizer && !context.object.spec?.finalizers?.length,
  },
  delays: { again: ({ context: { rounds } }) => (rounds ? backOff(rounds - 1, 250, 10_000) : GRACE_MS) },
}).createMachine({
  id: 'namespace',
  context: ({ input }) => input,
  initial: 'present',
  states: {
    present: {
      tags: 'settled',
      on: {
        'dependents.outdated': { actions: { type: 'writeObjects', params: ({ event }) => event } },
        'object.created': {
          actions: assign({ object: ({ context }) => withContentFinalizer(context.object, true) }),
        },
        'object.deleted': { target: 'draining', actions: 'addFinalizer' },
      },
    },
    // Deletes the namespace's objects repeatedly, with the backoff delay `again`, since some may be created late or be
    // slow to terminate.
    draining: {
      entry: enqueueActions(({ context, enqueue }) => {
        if (context.rounds) enqueue('drain');
      }),
      always: { guard: 'isFinalized', target: 'gone' },
      after: { again: { target: 'draining', reenter: true, actions: 'count' } },
      on: {
        'namespace.content': {
          actions: assign({
            conditions: ({ context, event }) => namespaceConditions(context.conditions, event, event.at),
          }),
        },
        'namespace.empty': {
          actions: assign(({ context, event }) => ({
            object: withContentFinalizer(context.object, false),
            conditions: namespaceConditions(context.conditions, NO_CONTENT, event.at),
            hasFinalizer: true as const,
          })),
        },
      },
    },
    gone: { type: 'final' },
  },
});
