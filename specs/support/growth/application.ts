// The application of the growth spec, filled to given sizes.
import { assign, createMachine, enqueueActions } from 'xstate';
import { App } from '../../../library/actors/app.ts';
import { actorOf, defineHandlers, defineKind, defineLog } from '../../../library/actors/index.ts';
import { createHandler } from '../../../library/http/handler.ts';
import { silentTrace } from '../../../messaging/system/index.ts';
import { unchecked } from '../unchecked-inputs.ts';
import { meteredService } from './service.ts';

export const SIZES = {
  /** Idle actors of the same kind. */
  actors: 30,
  /** The bytes in the context of the actor `main`. */
  context: 3_000,
  /** Actors that send to it, and that it sends to. */
  senders: 30,
  /** Its open event streams. */
  followers: 5,
  /** The request IDs that it retains. */
  requestIds: 30,
  /** The entries in the log of the actor `chat`. */
  entries: 160,
  /** Other kinds of the same service. */
  kinds: 1,
  /** The past commits of the actor `aged`, and the actors that were deleted. */
  age: 6,
};

export type Sizes = typeof SIZES;

export const range = (length: number) => Array.from({ length }, (_, at) => at);

const add = { actions: assign({ count: ({ context }: any) => context.count + 1 }) };
/** Throws until the note has an owner. */
const settle = { actions: assign({ count: ({ context }: any) => context.owner[0].length }) };
const tell = (kind: () => any) => ({
  actions: enqueueActions(({ enqueue, event }: any) => {
    for (const id of event.ids) enqueue.sendTo(actorOf(kind(), id), { type: event.as ?? 'add' });
  }),
});

export function noteKind(fields = {}, states = {}): any {
  return defineKind({
    kind: 'Note',
    machine: createMachine({
      context: { owner: '', text: '', count: 0, ...fields },
      initial: 'open',
      on: { add, settle, tell: tell(() => Peer), set: { actions: assign(({ event }: any) => event.fields) } },
      states: { open: { on: { snooze: 'snoozed' } }, snoozed: { after: { 1000: 'open' } }, ...states },
    } as any),
    status: ({ context }: any) => ({ owner: context.owner, count: context.count }),
    publicContext: ({ context }: any) => ({ count: context.count }),
    selectableFields: ['status.owner'],
    // Only the larger number of senders exceeds it.
    limits: { mailbox: 64 },
    requestIds: { retention: '24h' },
  });
}

export const Note = noteKind();
export const Peer: any = defineKind({
  kind: 'Peer',
  machine: createMachine({ context: { count: 0 }, on: { add, tell: tell(() => Note) } } as any),
});
const Bank = defineHandlers({
  kind: 'Bank',
  state: {},
  mutations: { credit: ({ refuse }) => refuse('closed') },
});
const Tally = defineHandlers({
  kind: 'Tally',
  state: { count: 0, text: '', marks: 0, refunds: 0 },
  mutations: {
    mark: ({ state }) => (state.marks += 1),
    markLater: ({ timers }) => timers.set('mark', 100).mark(),
    pay({ send }: any, ids: string[]) {
      for (const id of ids) send(Bank, id, { onRefused: 'refund' }).credit();
    },
    refund: ({ state }) => (state.refunds += 1),
  },
  handlers: {
    fail: () => Promise.reject(new Error('a bug')),
    add: async ({ state }) => (state.count += 1),
    poll: async ({ call }: any, ids: string[]) =>
      (await Promise.all(ids.map((id) => call(Peer, id).add()))).length,
    write: async ({ state }, text: string) => void Object.assign(state, { text }),
  },
  queries: { count: ({ state }) => state.count, refunds: ({ state }) => state.refunds },
});

export const Room = defineHandlers({
  kind: 'Room',
  state: { online: 0 },
  presence: { joined: 'joined', left: 'left' },
  mutations: { joined: ({ state }) => ++state.online, left: ({ state }) => --state.online },
  queries: { online: ({ state }) => state.online },
});

const storyKind = (pause: () => Promise<unknown>) =>
  defineHandlers({
    kind: 'Story',
    state: {},
    inputs: unchecked('post'),
    log: defineLog<string>(),
    publicLog: (text) => text,
    publicProgress: true,
    handlers: {
      post: ({ log }, count: number) => log.append(...range(count).map(() => 'x'.repeat(200))),
      trim: ({ log }, through: number) => log.trim({ through }),
      regenerate({ log }, count: number) {
        for (const _ of range(count)) {
          log.trim({ newest: 1 });
          log.append('answer'.padEnd(200), 'draft'.padEnd(200));
        }
      },
      async tell({ progress, log }, text: string) {
        for (const letter of text) progress('text').append(letter);
        await pause();
        log.append(text);
      },
    },
  });

export type Application = Awaited<ReturnType<typeof startApplication>>;

export async function startApplication(sizes: Sizes) {
  const service = meteredService();
  const { clock, client, replicas, run } = service;
  const others = range(sizes.kinds).map((at) =>
    defineKind({ kind: `Other${at}`, machine: createMachine({}) }),
  );
  const Story = storyKind(() => clock.sleep(500));
  const story = Story.of(client, 'main');
  /** What the followers of its progress and of its log have received. */
  const heard: string[] = [];
  const start = (release = Note) => service.start([release, Peer, Bank, Tally, Story, Room, ...others]);
  await run(start().then(() => start()));
  const note = (id: string): any => client.actor(Note, id);
  const [main, tally] = [note('main'), Tally.of(client, 'main')];
  const chat = { ...Story.of(client, 'chat'), actor: client.actor(Story, 'chat') };
  const closing = new AbortController();
  const parts = {
    client,
    clock,
    kinds: [Note, Story, Room],
    trace: silentTrace,
    terminating: closing.signal,
    source: () => replicas[0]!.replica.source,
    inTime: <T>(work: Promise<T>) => work,
  };
  const handler = createHandler(parts, {
    authorize: ({ headers }) => ({ caller: headers.get('user') ?? 'ann' }),
    // These followers do not resume, so they would leave during some other operation.
    limits: { streamMs: 3_600_000 },
  });
  const http = (path: string, init?: RequestInit) =>
    handler(new Request(`http://localhost/actors/notes/${path}`, init));

  async function fill() {
    const set = (id: string, owner: string, text = '') =>
      note(id).send({ type: 'set', fields: { owner, text } });
    await Promise.all(range(sizes.actors).map((at) => set(`n${at}`, at < 3 ? 'ann' : `user${at}`)));
    for (const at of range(sizes.requestIds)) await main.send({ type: 'add' }, { requestId: `id-${at}` });
    for (const at of range(sizes.age)) {
      await Promise.all([note('aged').send({ type: 'add' }), tally.add(), set(`gone${at}`, 'ann')]);
      await note(`gone${at}`).delete();
    }
    for (const _ of range(sizes.entries / 80)) await chat.post(80);
    const text = 'x'.repeat(sizes.context);
    await Promise.all([set('main', 'me', text), tally.write(text)]);
    for (const _ of range(sizes.followers)) void (await http('main/watch')).text();
    for (const at of range(sizes.followers))
      void (await http('../rooms/main/watch', { headers: { user: `u${at}` } })).text();
    for (const _ of range(sizes.age)) await story.tell('once');
    for (const path of range(sizes.followers).flatMap(() => ['watch', 'log/watch?last=0'])) {
      const write = (part: Uint8Array) => void heard.push(Buffer.from(part).toString());
      void (await http(`../stories/main/${path}`)).body!.pipeTo(new WritableStream({ write }));
    }
  }
  await run(fill());
  const notes = client.resource(Note, { namespace: 'default' });
  return {
    ...service,
    api: new App({ ...parts, client: Object.assign(client, { dashboard() {} }) } as any),
    chat,
    handler,
    sizes,
    start,
    note,
    notes,
    main,
    tally,
    story,
    heard,
    http,
    endStreams: () => closing.abort(),
  };
}
