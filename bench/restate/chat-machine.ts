// Troupe's chat, whose messages are in its log.
import { createMachine } from 'xstate';
import { defineKind, defineLog } from '../../library/actors/index.ts';

const messages = defineLog<string>();

export const Chat = defineKind({
  kind: 'Chat',
  log: messages,
  machine: createMachine({
    types: {} as { events: { type: 'say'; text: string } },
    on: { say: { actions: messages.append(({ event }) => event.text) } },
  }),
});
