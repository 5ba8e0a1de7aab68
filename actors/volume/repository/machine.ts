// State machine of a VolumeSnapshotClass. It has the states of a passive kind, and requests a check when one is due.
import * as t from 'io-ts';
import { setup } from 'xstate';
import { effect } from '../../machines/index.ts';

export const CheckDue = t.type({ type: t.literal('class.checkDue'), revision: t.number }, 'ClassCheckDue');

export const snapshotClassMachine = setup({
  types: { events: {} as t.TypeOf<typeof CheckDue> | { type: 'object.deleted' }, tags: {} as 'settled' },
  actions: { check: effect<{ revision: number }>() },
}).createMachine({
  id: 'volumesnapshotclass',
  initial: 'present',
  states: {
    present: {
      tags: 'settled',
      on: {
        'class.checkDue': {
          actions: { type: 'check', params: ({ event }) => ({ revision: event.revision }) },
        },
        'object.deleted': 'gone',
      },
    },
    gone: { type: 'final' },
  },
});
