// Troupe's actors with much data: a counter beside a text of 20 KB, and a chat whose messages are in its log.
import { assign, createMachine } from 'xstate';
import { defineKind, defineLog } from '../../library/actors/index.ts';
import { PAGE_TEXT } from './side.ts';

export const Page = defineKind({
  kind: 'Page',
  machine: createMachine({
    context: { text: PAGE_TEXT, count: 0 },
    on: { add: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
  }),
});

const messages = defineLog<string>();

export const Chat = defineKind({
  kind: 'Chat',
  log: messages,
  machine: createMachine({ on: { say: { actions: messages.append(({ event }) => event.text) } } }),
});
