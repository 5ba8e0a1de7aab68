// Troupe's counter beside a text of 20 KB.
import { assign, createMachine } from 'xstate';
import { defineKind } from '../../library/actors/index.ts';
import { PAGE_TEXT } from './side.ts';

export const Page = defineKind({
  kind: 'Page',
  machine: createMachine({
    context: { text: PAGE_TEXT, count: 0 },
    on: { add: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
  }),
});
