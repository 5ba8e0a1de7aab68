// The public operations of the growth spec. They run in this order on one application, and each checks its result.
import { remoteActor } from '../../../browser/index.ts';
import { Projections } from '../../../library/projection/projections.ts';
import { storedActors } from '../../../library/projection/stored-actors.ts';
import { type Application, Note, noteKind, Peer, Room, range, type Sizes } from './application.ts';
import type { Counts } from './meter.ts';

export interface Operation {
  /** The counts that the job itself makes proportional to a size. No other count may grow. */
  readonly grows?: Partial<Record<keyof Sizes, readonly (keyof Counts)[]>>;
  run(app: Application): Promise<unknown>;
}

const ALL = ['messages', 'bytes', 'writes'] as const;
const READS = ['messages', 'bytes'] as const;
/** A record is read and written whole. */
const RECORD = { context: ['bytes'] } as const;
const KIND = { ...RECORD, actors: READS };
/** Each kind has its own definition and shards. */
const REPLICA = { kinds: ALL };
const ADD = { type: 'add' };

const countOf = async (actor: any) => (await actor.get()).status.count;
const peersOf = ({ sizes }: Application) => range(sizes.senders).map((at) => `p${at}`);

async function until({ clock }: Application, isDone: () => Promise<boolean>) {
  do await clock.sleep(2_000);
  while (!(await isDone()));
}

async function firstSnapshot({ body }: Response) {
  for await (const chunk of body!) {
    const data = /^data: ?(.*)/m.exec(Buffer.from(chunk).toString());
    if (data) return JSON.parse(data[1]!);
  }
}

function startProjection({ world }: Application, apply: (ids: string[]) => unknown) {
  const options = { world: world('projector'), cluster: 'dev', credential: undefined };
  const projections = new Projections({ ...options, inTime: (work) => work });
  return projections.start(Note, { name: 'ids', prune() {} }, (all) => apply(all.map(({ id }) => id)));
}

/** The IDs that a projection of the notes delivers until it has caught up. */
async function project(app: Application) {
  const ids: string[] = [];
  await using notes = await startProjection(app, (batch) => ids.push(...batch));
  await notes.caughtUp();
  return ids;
}

const listing = (options: object, length: (sizes: Sizes) => number) => async (app: Application) =>
  expect((await app.notes.list(options)).items).toHaveLength(length(app.sizes));

const deploying = (release: unknown) => async (app: Application) => {
  for (const _ of range(app.replicas.length)) await app.start(release).then(app.stop);
};

const WITH_TIMER = noteKind(
  { isPinned: false },
  { snoozed: {}, archived: {}, open: { after: { 1e9: 'archived' } } },
);

export const OPERATIONS: Record<string, Operation> = {
  'do nothing': { run: ({ clock }) => clock.sleep(10_000) },
  'send from many actors': {
    grows: { ...RECORD, senders: ALL },
    async run(app) {
      const expected = (await countOf(app.main)) + app.sizes.senders;
      const event = { type: 'tell', ids: ['main'] };
      await Promise.all(peersOf(app).map((id) => app.client.actor(Peer, id).send(event)));
      await until(app, async () => (await countOf(app.main)) === expected);
    },
  },
  'send to many actors': {
    grows: { ...RECORD, senders: ALL },
    async run(app) {
      const ids = peersOf(app);
      const last: any = app.client.actor(Peer, ids.at(-1)!);
      await app.main.send({ type: 'tell', ids });
      await until(app, async () => (await last.get()).status.context.count === 1);
    },
  },
  create: { run: async ({ note }) => expect((await note('new').ask(ADD)).status.count).toBe(1) },
  delete: { run: ({ note }) => note('new').delete() },
  get: { grows: RECORD, run: async ({ main }) => expect((await main.get()).status.owner).toBe('me') },
  send: { grows: RECORD, run: async ({ main }) => expect(await main.send(ADD)).toBe(true) },
  'send with a request ID': { grows: RECORD, run: ({ main }) => main.send(ADD, { requestId: 'new' }) },
  'repeat a request ID': { grows: RECORD, run: ({ main }) => main.send(ADD, { requestId: 'id-0' }) },
  'ask until a timer': { grows: RECORD, run: ({ main }) => main.ask({ type: 'snooze' }, { until: 'open' }) },
  patch: { grows: RECORD, run: ({ notes }) => notes.patch('main', { metadata: { labels: { a: 'b' } } }) },
  'pause, edit and resume': {
    grows: RECORD,
    async run({ main }) {
      await main.pause();
      await main.edit({ context: { count: 0 } });
      await main.resume();
    },
  },
  'call a handler': {
    grows: RECORD,
    run: async (app) => expect(await app.tally.add()).toBe(app.sizes.age + 1),
  },
  'call many actors': {
    grows: { ...RECORD, senders: ALL },
    run: async (app) => expect(await app.tally.poll(peersOf(app))).toBe(app.sizes.senders),
  },
  'call one actor many times': {
    grows: { ...RECORD, senders: ALL },
    run: async (app) => expect(await app.tally.poll(peersOf(app).fill('p0'))).toBe(app.sizes.senders),
  },
  'call a mutation': { grows: RECORD, run: async (app) => expect(await app.tally.mark()).toBe(1) },
  'call a handler that fails': {
    grows: RECORD,
    run: ({ tally }) => expect(tally.fail()).rejects.toThrow('a bug'),
  },
  'get the refusals of many sends': {
    grows: { ...RECORD, senders: ALL },
    async run(app) {
      await app.tally.pay(peersOf(app));
      await until(app, async () => (await app.tally.refunds()) === app.sizes.senders);
    },
  },
  'fire a named timer': {
    grows: RECORD,
    async run({ tally, clock }) {
      await tally.markLater();
      await clock.sleep(500);
      expect(await tally.mark()).toBe(3);
    },
  },
  query: { grows: RECORD, run: async (app) => expect(await app.tally.count()).toBe(app.sizes.age + 1) },
  'check health': { run: ({ replicas }) => replicas[0]!.replica.confirm() },
  'collect metrics': {
    run: async ({ replicas }) => expect(await replicas[0]!.replica.families()).not.toEqual([]),
  },
  'append to a log': { run: ({ chat }) => chat.post(1) },
  'read a log': {
    run: async ({ chat, sizes }) =>
      expect((await chat.actor.readLog({ after: sizes.entries / 2, limit: 20 })).entries).toHaveLength(20),
  },
  'follow a log': {
    async run({ chat, sizes }) {
      const ranges = chat.actor.followLog({ last: 0 });
      await ranges.next();
      const [{ value }] = await Promise.all([ranges.next(), chat.post(1)]);
      expect(value.entries).toMatchObject([{ position: sizes.entries + 2 }]);
    },
  },
  'trim a log': { run: ({ chat }) => chat.trim(32) },
  'drop the newest entries of a log, and resume a follower': {
    async run({ chat }) {
      const { uid, last: after } = await chat.actor.readLog({ last: 0 });
      await chat.regenerate(20);
      const { value } = await chat.actor.followLog({ uid, after }).next();
      expect([value.droppedAfter, value.entries.length]).toEqual([after - 1, 21]);
    },
  },
  "call a page's method": {
    async run({ handler }) {
      const fetch = (url: string, init: RequestInit) => handler(new Request(url, init));
      const { call }: any = remoteActor('http://localhost/actors/stories/chat', { fetch });
      expect(await call.post(1)).toBeUndefined();
    },
  },
  'send over HTTP': {
    grows: RECORD,
    async run({ http }) {
      const headers = { 'Content-Type': 'application/json' };
      expect((await http('main/send', { method: 'POST', headers, body: JSON.stringify(ADD) })).ok).toBe(true);
    },
  },
  follow: {
    run: async ({ http, sizes }) =>
      expect((await firstSnapshot(await http('aged/watch'))).context).toEqual({ count: sizes.age }),
  },
  'join and leave': {
    // The record has the names of the members.
    grows: { followers: ['bytes'] },
    async run({ http, client, clock, sizes }) {
      const online = () => clock.sleep(4_000).then(() => Room.of(client, 'main').online());
      const { body } = await http('../rooms/main/watch');
      expect(await online()).toBe(sizes.followers + 1);
      await body!.cancel();
      expect(await online()).toBe(sizes.followers);
    },
  },
  'resume a follower': {
    async run({ http, note, sizes }) {
      const { revision } = (await (await http('aged')).json()) as any;
      await note('aged').send(ADD);
      const response = await http('aged/watch', { headers: { 'Last-Event-ID': `${revision}` } });
      expect((await firstSnapshot(response)).context).toEqual({ count: sizes.age + 1 });
    },
  },
  'show progress and a log entry to followers': {
    async run({ story, heard, sizes, clock }) {
      const text = 'word '.repeat(200);
      await story.tell(text);
      await clock.sleep(1_000);
      expect(heard.filter((message) => message.includes(text))).toHaveLength(2 * sizes.followers);
    },
  },
  'watch one actor': {
    async run({ notes }) {
      for await (const { type } of notes.watch({ fieldSelector: 'metadata.name=aged' }))
        return expect(type).toBe('ADDED');
    },
  },
  'read a history': {
    run: async ({ api }) => expect((await api.history(Note, 'n0')).complete).toBe(true),
  },
  'read the end of a history': {
    async run({ api, note }) {
      const since = (await note('aged').get()).metadata.resourceVersion;
      await note('aged').send(ADD);
      expect((await api.history(Note, 'aged', { since })).changes).toHaveLength(1);
    },
  },
  'get a past version': {
    async run({ note, notes }) {
      const { metadata, status } = await note('aged').get();
      await note('aged').send(ADD);
      expect((await notes.get('aged', { asOf: metadata.resourceVersion })).status).toEqual(status);
    },
  },
  'follow facts': {
    async run({ api, note }) {
      await using facts = api.facts(Note);
      const [{ value }] = await Promise.all([facts.next(), note('aged').send({ type: 'snooze' })]);
      expect(value.data).toMatchObject({ state: 'snoozed' });
    },
  },
  'store a dead letter': {
    async run({ note }) {
      await note('unowned').send(ADD);
      await expect(note('unowned').send({ type: 'settle' })).rejects.toThrow('length');
    },
  },
  'list failures': {
    // Each kind is searched, and the dead letter is read. It only repeats an error that its client has got.
    grows: { kinds: READS },
    run: async ({ api }) => expect(await api.failures()).toEqual([]),
  },
  redeliver: {
    async run({ api, note }) {
      await note('unowned').send({ type: 'set', fields: { owner: 'bob', count: 0 } });
      const { items } = await api.resource('deadletters').list();
      await api.redeliver(items[0]!.metadata.name);
      expect(await countOf(note('unowned'))).toBe(1);
    },
  },
  retry: {
    async run({ api, note, clock }) {
      await note('failed').send(ADD);
      await api.actor(Peer, 'broken').send({ type: 'tell', ids: ['failed'], as: 'settle' });
      await clock.sleep(100);
      await note('failed').send({ type: 'set', fields: { owner: 'bob' } });
      expect(await note('failed').retry()).toMatchObject({ messages: 1 });
    },
  },
  cancel: {
    async run({ api, note }) {
      await api.actor(Peer, 'broken').delete();
      expect(await note('failed').cancel()).toMatchObject({ work: 0 });
      await note('failed').delete();
    },
  },
  'apply and replace': {
    async run({ notes }) {
      const { metadata, ...rest } = await notes.apply({ metadata: { name: 'unowned', labels: { c: 'd' } } });
      const replaced = await notes.replace({ ...rest, metadata: { ...metadata, labels: { c: 'e' } } });
      expect(replaced.metadata.labels).toEqual({ c: 'e' });
    },
  },
  why: { run: ({ note }) => note('unowned').why() },
  'force a deletion': { run: ({ note }) => note('unowned').forceDelete() },
  erase: { run: ({ note }) => note('unowned').erase() },
  'list by a declared field': { run: listing({ fieldSelector: 'status.owner=ann' }, () => 3) },
  'list by name': { run: listing({ fieldSelector: 'metadata.name=aged' }, () => 1) },
  'list stuck actors': { run: listing({ fieldSelector: 'stuck=true' }, () => 0) },
  'list one page': { run: listing({ limit: 5 }, () => 5) },
  'list by label': { grows: KIND, run: listing({ labelSelector: 'a=b' }, () => 1) },
  'list in pages': {
    grows: KIND,
    async run({ notes, sizes }) {
      const pages = [await notes.list({ limit: 10 })];
      while (pages.at(-1)!.metadata.continue)
        pages.push(await notes.list({ limit: 10, continue: pages.at(-1)!.metadata.continue }));
      expect(pages.flatMap(({ items }) => items)).toHaveLength(sizes.actors + 2);
    },
  },
  'watch a kind': {
    grows: KIND,
    async run({ notes }) {
      for await (const { object } of notes.watch({ labelSelector: 'a=b' }))
        return expect(object.metadata.name).toBe('main');
    },
  },
  'list the past': {
    grows: { senders: READS },
    async run({ client, clock, sizes }) {
      const { items } = await client.resource(Peer).list({ asOf: new Date(clock.now() - 1) });
      expect(items).toHaveLength(sizes.senders);
    },
  },
  'start a projection': {
    // It reads the headers of the history.
    grows: { ...KIND, age: READS, senders: READS, requestIds: READS },
    async run(app) {
      const ids = await project(app);
      expect(ids).toEqual(expect.arrayContaining(range(app.sizes.actors).map((at) => `n${at}`)));
    },
  },
  'resume a projection': {
    async run(app) {
      await app.note('aged').send(ADD);
      expect(await project(app)).toEqual(['aged']);
    },
  },
  'set aside and retry an actor that a projection refuses': {
    async run(app) {
      const refused = new Set(['aged']);
      const delivered: string[] = [];
      for (const id of ['aged', 'n0']) await app.note(id).send(ADD);
      await using notes = await startProjection(app, (ids) => {
        if (ids.some((id) => refused.has(id))) throw new Error('out of range');
        delivered.push(...ids);
      });
      await until(app, async () => delivered.includes('n0'));
      expect(await app.note('aged').cancel()).toMatchObject({ work: 1 });
      refused.clear();
      expect(await app.note('aged').retry()).toMatchObject({ work: 1 });
      await notes.caughtUp();
      expect(delivered).toContain('aged');
    },
  },
  export: {
    grows: { ...KIND, age: READS, senders: READS, requestIds: READS },
    async run({ replicas, sizes, client }) {
      const { bucket } = replicas[0]!.replica.source;
      let count = 0;
      for await (const _ of storedActors(bucket, `${Note.kind.plural}.>`, client.raw.requester.signal))
        count += 1;
      expect(count).toBeGreaterThan(sizes.actors);
    },
  },
  'edit a selected actor': {
    grows: RECORD,
    async run({ client }) {
      const one = client.actors(Note, { fieldSelector: 'metadata.name=aged' });
      expect(await one.edit({ context: { count: 0 } })).toMatchObject({ phase: 'Succeeded', actors: 1 });
    },
  },
  'send to all actors': {
    grows: { senders: ALL },
    async run({ client, sizes }) {
      expect(await client.actors(Peer, { all: true }).send(ADD)).toMatchObject({ succeeded: sizes.senders });
    },
  },
  'end the event streams': {
    grows: { followers: ALL },
    async run({ endStreams, clock, client }) {
      endStreams();
      await clock.sleep(30_000);
      expect(await Room.of(client, 'main').online()).toBe(0);
    },
  },
  'start a replica': { grows: REPLICA, run: (app) => app.start() },
  'stop a replica': { grows: REPLICA, run: (app) => app.stop() },
  'take over after a crash': {
    grows: REPLICA,
    async run({ kill, clock, note }) {
      kill();
      await clock.sleep(10_000);
      await note('aged').send(ADD);
    },
  },
  'deploy a field': { grows: REPLICA, run: deploying(noteKind({ isPinned: false })) },
  'deploy a state': { grows: REPLICA, run: deploying(noteKind({ isPinned: false }, { archived: {} })) },
  'deploy a timer': { grows: { ...REPLICA, ...RECORD, actors: ALL }, run: deploying(WITH_TIMER) },
};
