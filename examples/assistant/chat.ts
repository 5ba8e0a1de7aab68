// One chat with an assistant. Its messages are in the actor's log, so a long chat costs no more than a short one.
import { defer, defineKind, defineLog, invocationOf, progressOf, withRetry } from 'troupe/actors';
import { assign, fromPromise, setup } from 'xstate';
import { z } from 'zod';
import { type Mail, sendMail } from './mail.ts';
import { complete, type Message } from './model.ts';

const text = z.string().max(16_000);
const events = z.discriminatedUnion('type', [
  z.object({ type: z.literal('say'), text: text.min(1) }),
  // Progress is not stored, so the page says how much of the answer its user has seen.
  z.object({ type: z.literal('stop'), shown: text }),
  z.object({ type: z.literal('approve'), call: z.number() }),
  z.object({ type: z.literal('decline'), call: z.number() }),
  z.object({ type: z.literal('close') }),
  z.object({ type: z.literal('notice'), text }),
  z.object({
    type: z.literal('import'),
    message: z.object({ role: z.enum(['user', 'assistant']), text }),
  }),
]);

interface Context {
  readonly owner: string;
  readonly title: string;
  /** Numbers the tool calls, so that a late click in another tab cannot approve the next one. */
  readonly call: number;
  readonly mail?: Mail;
}

/** A chat's ID is `USER:RANDOM`. */
export const ownerOf = (id: string): string => id.slice(0, Math.max(0, id.lastIndexOf(':')));

const Messages = defineLog<Message>();

const answer = fromPromise<{ text: string; mail?: Mail }>(async ({ self, signal }) => {
  const progress = progressOf(self, 'answer');
  let range = await Messages.read(self, { last: 20 });
  const entries = [...range.entries];
  while (range.next) {
    range = await Messages.read(self, range.next);
    entries.unshift(...range.entries);
  }
  const messages = entries.map(({ value }) => value);
  for await (const piece of complete(messages, signal)) {
    if (typeof piece !== 'string') return { text: progress.text, mail: piece };
    progress.append(piece);
  }
  return { text: progress.text };
});

const mail = fromPromise<void, Mail>(({ input, self, signal }) =>
  sendMail(input, invocationOf(self).key, signal),
);

const machine = setup({
  types: { context: {} as Context, events: {} as z.infer<typeof events> },
  actors: {
    answer: withRetry(answer, { attempts: 3 }),
    mail: withRetry(mail, { attempts: 5, timeoutMs: 30_000 }),
  },
  guards: { isThisCall: ({ context, event }) => 'call' in event && event.call === context.call },
}).createMachine({
  context: ({ self }) => ({ owner: ownerOf(self.id), title: '', call: 0, mail: undefined }),
  initial: 'idle',
  on: {
    notice: { actions: Messages.append(({ event }) => ({ role: 'notice', text: event.text })) },
    // While the assistant is busy, these wait for their turn.
    say: { actions: defer() },
    close: { actions: defer() },
  },
  states: {
    idle: {
      on: {
        say: {
          target: 'answering',
          actions: [
            Messages.append(({ event }) => ({ role: 'user', text: event.text })),
            assign({ title: ({ context, event }) => context.title || event.text.slice(0, 60) }),
          ],
        },
        import: { actions: Messages.append(({ event }) => event.message) },
        close: 'closed',
      },
    },
    answering: {
      invoke: {
        src: 'answer',
        onDone: {
          target: 'answered',
          actions: [
            Messages.append(({ event }) => ({ role: 'assistant', text: event.output.text })),
            assign({ mail: ({ event }) => event.output.mail }),
          ],
        },
        onError: {
          target: 'idle',
          actions: Messages.append({ role: 'notice', text: 'The model did not answer.' }),
        },
      },
      on: {
        notice: { actions: defer() },
        stop: {
          target: 'idle',
          actions: Messages.append(({ event }) => ({ role: 'assistant', text: `${event.shown} …` })),
        },
      },
    },
    answered: {
      always: [
        { guard: ({ context }) => context.mail !== undefined, target: 'approving' },
        { target: 'idle' },
      ],
    },
    approving: {
      entry: assign(({ context }) => ({ call: context.call + 1 })),
      on: {
        approve: { guard: 'isThisCall', target: 'mailing' },
        decline: {
          guard: 'isThisCall',
          target: 'answering',
          actions: Messages.append({ role: 'tool', text: 'The mail was declined.' }),
        },
        close: 'closed',
      },
    },
    mailing: {
      invoke: {
        src: 'mail',
        input: ({ context }) => context.mail!,
        onDone: {
          target: 'answering',
          actions: Messages.append({ role: 'tool', text: 'The mail was sent.' }),
        },
        onError: {
          target: 'answering',
          actions: Messages.append({ role: 'tool', text: 'The provider did not confirm the mail.' }),
        },
      },
    },
    closed: { type: 'final' },
  },
});

export const Chat = defineKind({
  kind: 'Chat',
  machine,
  events,
  log: Messages,
  // Other services add a notice to a chat by publishing its text to `notices.ID`.
  subscribes: [
    {
      stream: 'NOTICES',
      subject: 'notices.*',
      actor: ({ tokens }) => tokens[1],
      event: (message) => ({ type: 'notice', text: message.string() }),
    },
  ],
  status: ({ value, context: { owner, title } }) => ({ phase: `${value}`, owner, title }),
  selectableFields: ['status.owner'],
  publicContext: ({ context: { title, call, mail } }) => ({ title, call, mail }),
  publicLog: (message) => message,
  publicProgress: true,
});
