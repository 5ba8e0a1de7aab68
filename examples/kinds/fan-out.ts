// A post notifies each of its followers once. Its record holds a cursor and at most a few pages of messages.
import { actorOf, defineKind } from 'troupe/actors';
import { assign, createMachine, enqueueActions, fromPromise, setup } from 'xstate';

/** Stands for a query of your database, which has 10,000 followers. */
const followersAfter = async (cursor: number) =>
  Array.from({ length: Math.min(500, 10_000 - cursor) }, (_, index) => `user-${cursor + index}`);

export const Inbox = defineKind({
  kind: 'Inbox',
  machine: createMachine({
    context: { unread: 0 },
    on: { notify: { actions: assign({ unread: ({ context }) => context.unread + 1 }) } },
  }),
});

export const Post = defineKind({
  kind: 'Post',
  machine: setup({
    actors: { page: fromPromise<string[], number>(({ input }) => followersAfter(input)) },
  }).createMachine({
    context: { cursor: 0 },
    initial: 'draft',
    states: {
      draft: { on: { publish: 'sending' } },
      sending: {
        invoke: {
          src: 'page',
          input: ({ context }) => context.cursor,
          onDone: [
            { guard: ({ event }) => event.output.length === 0, target: 'sent' },
            {
              target: 'sending',
              reenter: true,
              actions: enqueueActions(({ context, event, enqueue }) => {
                for (const id of event.output) enqueue.sendTo(actorOf(Inbox, id), { type: 'notify' });
                enqueue.assign({ cursor: context.cursor + event.output.length });
              }),
            },
          ],
        },
      },
      sent: {},
    },
  }),
});
