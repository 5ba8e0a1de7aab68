// Kinds without behaviour of their own: their objects are only stored, and change only through the API verbs.

import { setup } from 'xstate';
import type { Kind } from '../../../schemas/kind.ts';
import type { ControllerKind } from '../definition/definition.ts';
import { defineKind } from './define-kind.ts';

export const passiveMachine = setup({ types: { tags: {} as 'settled' } }).createMachine({
  id: 'passive',
  initial: 'present',
  states: {
    present: { tags: 'settled', on: { 'object.deleted': 'gone' } },
    gone: { type: 'final' },
  },
});

export function passiveActor(kind: Kind): ControllerKind {
  return defineKind({ schema: kind, machine: passiveMachine });
}
