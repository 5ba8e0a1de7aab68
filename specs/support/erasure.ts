// Two kinds that store a text in every place where an actor can leave one.
import { assign, createMachine, emit, fromPromise, sendTo } from 'xstate';
import { actorOf, defineHandlers, defineKind, defineLog } from '../../library/actors/index.ts';

const fail = assign(({ event }: any) => {
  throw new Error(`cannot use ${event.text ?? 'it'}`);
});

export const Person: any = defineKind({
  kind: 'Person',
  machine: createMachine({
    context: { text: '', count: 0 },
    initial: 'idle',
    on: {
      set: {
        actions: [
          assign({ text: ({ event }: any) => event.text, count: ({ context }: any) => context.count + 1 }),
          emit(({ event }: any) => ({ type: 'noted', text: event.text })),
        ],
      },
      fail: { actions: fail },
      tell: {
        actions: sendTo(
          ({ event }: any) => actorOf(Person, event.to),
          ({ event }: any) => event.event,
        ),
      },
      work: '.working',
      rest: '.idle',
      break: '.broken',
    },
    states: {
      idle: { after: { 86400000: 'idle' } },
      working: {
        invoke: { src: fromPromise(() => new Promise(() => {})), input: ({ event }: any) => event.input },
      },
      broken: { after: { 1: { actions: fail } } },
    },
  } as any),
  status: ({ value, context }: any) => ({ phase: value, ...context }),
  replies: { set: ({ context }: any) => context.text.repeat(20) },
  selectableFields: ['status.text'],
  requestIds: { retention: '24h' },
});

export const Chat: any = defineHandlers({
  kind: 'Chat',
  state: { last: '' },
  log: defineLog<string>(),
  handlers: {
    post({ state, log }, { text, count }: { text: string; count: number }) {
      state.last = text;
      log.append(...Array(count).fill(text));
      return text;
    },
    trim: ({ log }, keep: number) => log.trim({ keep }),
    drop: ({ log }, newest: number) => log.trim({ newest }),
  },
});

export const ERASURE_KINDS = [Person, Chat];

/**
 * Stores `text` with the Person and the Chat of this name: in records, history, log and input pages, receipts and their
 * pages, facts, Events, and dead letters in both directions.
 * The Person `other` refuses one of those, and keeps nothing of it.
 */
export async function leaveTraces(client: any, name: string, text: string, commits = 20): Promise<void> {
  const person = client.actor(Person, name);
  const chat = Chat.of(client, name);
  const work = (salt: number) => person.send({ type: 'work', input: `${text} ${salt}`.padEnd(50_000, '.') });
  await client.actor(Person, 'other').send({ type: 'rest' });
  await work(1);
  // The input moves to a page when its record is written again.
  for (const at of [1, 2, 3]) await person.send({ type: 'set', text }, { requestId: `early-${at}` });
  await person.send({ type: 'rest' });
  await chat.post({ text, count: 70 });
  await chat.trim(30);
  await chat.drop(20);
  for (let at = 0; at < commits; at += 1) {
    await person.ask({ type: 'set', text }, { requestId: `set-${at}` });
    await chat.post({ text, count: 1 });
  }
  await expect(person.send({ type: 'fail', text })).rejects.toThrow(text);
  await person.send({ type: 'tell', to: 'other', event: { type: 'fail', detail: text } });
  await work(2);
  for (const _ of [1, 2, 3]) await person.send({ type: 'set', text });
}

export async function eraseBoth(client: any, name: string): Promise<void> {
  for (const kind of ERASURE_KINDS) await client.actor(kind, name).erase();
}

/** The first token of each key, without its number or digest. */
export function sortsOf(keys: Iterable<string>): string[] {
  const sorts = [...keys].map((key) =>
    key
      .split(/[._]/)[0]!
      .replace(/-[0-9a-f]{24}$/, '')
      .replace(/\d+$/, ''),
  );
  return [...new Set(sorts)].sort();
}
