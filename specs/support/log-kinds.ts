// A machine and a kind of handlers that keep a log.
import { assign, enqueueActions, fromPromise, setup } from 'xstate';
import {
  defineHandlers,
  defineKind,
  defineLog,
  type HandlerScope,
  refuse,
} from '../../library/actors/index.ts';
import type { Edit } from './log-model.ts';

export const Lines = defineLog<string>();

type RoomEvent =
  | { type: 'post'; lines: string[] }
  | { type: 'trim'; how: { keep: number } | { through: number } }
  | { type: 'edit'; input: Edit[] }
  | { type: 'veto' }
  | { type: 'quote'; last: number };

export const Room = defineKind({
  kind: 'Room',
  log: Lines,
  machine: setup({
    types: {} as { context: { posts: number }; events: RoomEvent },
    actors: {
      quote: fromPromise<string, number>(async ({ self, input }) => {
        const { entries } = await Lines.read(self, { last: input });
        return entries.map(({ value }) => value.trim()).join();
      }),
    },
  }).createMachine({
    context: { posts: 0 },
    initial: 'open',
    on: {
      post: {
        actions: [
          assign({ posts: ({ context, event }) => context.posts + event.lines.length }),
          enqueueActions(({ event, enqueue }) => {
            for (const line of event.lines) enqueue(Lines.append(line));
          }),
        ],
      },
      trim: { actions: Lines.trim(({ event }) => event.how) },
      edit: {
        actions: enqueueActions(({ event, enqueue }) => {
          for (const edit of event.input) {
            if (typeof edit === 'string') enqueue(Lines.append(edit));
            else enqueue(Lines.trim(edit));
          }
        }),
      },
      veto: { actions: [Lines.append('vetoed'), refuse('no')] },
    },
    states: {
      open: { on: { quote: 'quoting' } },
      quoting: {
        invoke: {
          src: 'quote',
          input: ({ event }) => (event.type === 'quote' ? event.last : 0),
          onDone: { target: 'open', actions: Lines.append(({ event }) => event.output) },
        },
      },
    },
  }),
});

export function editLog(
  { log }: { log: Omit<HandlerScope<object, string>['log'], 'read'> },
  edits: Edit[],
): void {
  for (const edit of edits) {
    if (typeof edit === 'string') log.append(edit);
    else log.trim(edit);
  }
}

export const Journal = defineHandlers({
  kind: 'Journal',
  state: { posts: 0 },
  log: Lines,
  mutations: { change: editLog },
  handlers: {
    post({ state, log }, lines: string[]) {
      log.append(...lines);
      state.posts += lines.length;
    },
    edit: editLog,
    keep: ({ log }, keep: number) => log.trim({ keep }),
    newest: async ({ log }) => (await log.read({ last: 1 })).entries[0]?.value.trim(),
    relay({ log, send, id }, line: string) {
      log.append(line);
      send(Room, id).post({ lines: [line] });
    },
    fail({ log }) {
      log.append('failed');
      // @ts-expect-error: the entries are strings.
      log.append(undefined);
    },
  },
});

export const linesOf = (count: number, bytes = 200, from = 1) =>
  Array.from({ length: count }, (_, index) => `${from + index}`.padEnd(bytes));
