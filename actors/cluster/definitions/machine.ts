// State machine of a CustomResourceDefinition. It is established until deleted, and then waits until its objects are
// deleted. A finalizer shows that wait, and removing it ends the wait.

import { assign, setup } from 'xstate';
import { backOff } from '../../../schemas/back-off.ts';
import type { CustomResourceDefinition } from '../../../schemas/custom/definition.ts';
import { effect } from '../../machines/index.ts';
import { builtInTypes } from '../../resources/index.ts';

export interface DefinitionContext {
  readonly object: CustomResourceDefinition;
  /** Every version that has been the storage version, until a client removes it from the status. */
  readonly storedVersions: readonly string[];
  /** Retries of the deletion of the definition's objects. */
  readonly rounds: number;
  /** The cleanup finalizer has been added. */
  readonly isFinalizing?: boolean;
}

const CLEANUP_FINALIZER = 'customresourcecleanup.apiextensions.k8s.io';

function withCleanupFinalizer(object: CustomResourceDefinition, isSet: boolean): CustomResourceDefinition {
  const { finalizers: all = [], ...metadata } = object.metadata;
  const finalizers = [
    ...all.filter((name) => name !== CLEANUP_FINALIZER),
    ...(isSet ? [CLEANUP_FINALIZER] : []),
  ];
  return { ...object, metadata: finalizers.length > 0 ? { ...metadata, finalizers } : metadata };
}

/** A client has removed the cleanup finalizer. */
function isForced({ object, isFinalizing = false }: DefinitionContext): boolean {
  return isFinalizing && !object.metadata.finalizers?.includes(CLEANUP_FINALIZER);
}

export const definitionMachine = setup({
  types: builtInTypes<DefinitionContext, { type: 'definition.drained'; isEmpty: boolean }>(),
  actions: {
    deleteObjects: effect<{ force: boolean }>(),
    addFinalizer: assign(({ context: { object, isFinalizing } }) =>
      isFinalizing ? {} : { object: withCleanupFinalizer(object, true), isFinalizing: true },
    ),
    removeFinalizer: assign(({ context }) => ({ object: withCleanupFinalizer(context.object, false) })),
    takeStoredVersions: assign(({ context }) => ({
      storedVersions: context.object.status?.storedVersions ?? [],
    })),
    recordStorageVersion: assign(({ context: { object, storedVersions } }) => {
      const { name } = object.spec!.versions.find(({ storage }) => storage)!;
      return { storedVersions: [...new Set([...storedVersions, name])] };
    }),
  },
  guards: { isForced: ({ context }) => isForced(context) },
  delays: { retry: ({ context }) => backOff(context.rounds, 250, 10_000) },
}).createMachine({
  id: 'customresourcedefinition',
  context: ({ input }) => ({ ...input, storedVersions: [], rounds: 0 }),
  initial: 'established',
  states: {
    established: {
      tags: 'settled',
      on: {
        'object.created': { actions: 'recordStorageVersion' },
        'object.changed': { actions: 'recordStorageVersion' },
        'object.statusChanged': { actions: ['takeStoredVersions', 'recordStorageVersion'] },
        'object.deleted': 'terminating',
      },
    },
    terminating: {
      entry: [
        'addFinalizer',
        { type: 'deleteObjects', params: ({ context }) => ({ force: isForced(context) }) },
      ],
      on: {
        'definition.drained': [
          { guard: ({ event }) => event.isEmpty, target: 'gone' },
          { target: 'waiting' },
        ],
        'effect.failed': 'waiting',
      },
      after: { 60000: 'waiting' },
    },
    waiting: {
      tags: 'settled',
      on: { 'object.changed': { guard: 'isForced', target: 'terminating' } },
      after: {
        retry: { target: 'terminating', actions: assign({ rounds: ({ context }) => context.rounds + 1 }) },
      },
    },
    gone: { type: 'final', entry: 'removeFinalizer' },
  },
});
