// `erase` leaves no copy of an actor's data in the store or in a reply, and disturbs no other actor.
import { objectBucket } from '../../../actors/runtime/index.ts';
import { clientOf } from '../../../client/index.ts';
import { Chat, ERASURE_KINDS, eraseBoth, leaveTraces, Person, sortsOf } from '../../support/erasure.ts';
import { meteredService } from '../../support/growth/service.ts';

const TEXT = 'the-secret-of-ann';
const KEPT = 'the-secret-of-bob';
const SORTS = ['chats', 'deadletters', 'events', 'logpages', 'logpages-inputs', 'persons', 'requestids'];

async function startPeople({ commits = 20, idleRecordBytes = 1e7 } = {}) {
  const service = meteredService(idleRecordBytes);
  const { clock, network, run, start } = service;
  const client: any = clientOf({ ...service.world('operator'), cluster: 'dev' });
  await run(start(ERASURE_KINDS).then(() => start(ERASURE_KINDS)));
  await run(leaveTraces(client, 'bob', KEPT, 20));
  await run(leaveTraces(client, 'ann', TEXT, commits));
  // The outbox gives its message up.
  await clock.advance(60_000);

  /** The key of each retained entry that has the text. */
  async function keysWith(text: string): Promise<string[]> {
    const keys: string[] = [];
    const read = async (name: string) => {
      const bucket = await network.store('reader').bucket(name, {
        create: false,
        history: name.endsWith('events') ? 1 : 64,
        ...(name.endsWith('events') && { storage: 'memory', maxAgeMs: 3_600_000 }),
      });
      const { firstRevision: fromRevision } = await bucket.usage();
      for await (const event of bucket.watch({ fromRevision })) {
        if (event.type === 'current') return;
        if (`${event.entry.key} ${Buffer.from(event.entry.value)}`.includes(text)) keys.push(event.entry.key);
      }
    };
    await clock.until(Promise.all(['troupe_dev', 'troupe_dev_events'].map(read)));
    return keys;
  }
  const people = client.resource(Person, { namespace: 'default' });
  const failure = (request: Promise<unknown>) =>
    clock.until(request.then(JSON.stringify, ({ code }) => code));
  return { ...service, client, people, ann: client.actor(Person, 'ann'), keysWith, failure };
}

type People = Awaited<ReturnType<typeof startPeople>>;

const STATES: Record<string, (app: People) => Promise<unknown>> = {
  running: async () => {},
  paused: ({ ann }) => ann.pause(),
  async stuck({ ann }) {
    await ann.send({ type: 'break' });
    await ann.until(({ status }: any) => status.conditions?.[0].type === 'Stuck');
  },
  deleted: ({ client }) => Promise.all(ERASURE_KINDS.map((kind) => client.actor(kind, 'ann').delete())),
  async 'deleted and created again'(app) {
    await STATES.deleted!(app);
    await app.ann.send({ type: 'rest' });
    await Chat.of(app.client, 'ann').post({ text: 'hello', count: 1 });
  },
  async 'without its dead letters'({ client }) {
    const { items } = await client.list('deadletters');
    for (const { metadata, spec } of items)
      if (spec.event.includes(TEXT)) await client.delete('deadletters', `default/${metadata.name}`);
  },
  erased: ({ client }) => eraseBoth(client, 'ann'),
};

test('the fixture stores its text in every sort of key', async () => {
  const { keysWith, client, run } = await startPeople();
  expect(sortsOf(await keysWith(TEXT))).toEqual(SORTS);
  const { items } = await run<any>(client.list('deadletters'));
  expect(items.map(({ spec }: any) => spec.receiver.name).sort()).toEqual(['ann', 'bob', 'other', 'other']);
});

describe.each([20, 70])('after %i commits', (commits) => {
  test.each(Object.keys(STATES))('nothing is left of an actor that is %s', async (state) => {
    const app = await startPeople({ commits });
    const { clock, run, client, keysWith } = app;
    const kept = await keysWith(KEPT);
    await run(STATES[state]!(app));
    await clock.until(eraseBoth(client, 'ann'));
    expect(await keysWith(TEXT)).toEqual([]);
    await run(app.ann.send({ type: 'set', text: 'new' }, { requestId: 'set-1' }));
    expect((await run<any>(app.ann.get())).status).toMatchObject({ text: 'new', count: 1 });
    expect(await keysWith(TEXT)).toEqual([]);
    expect(await keysWith(KEPT)).toEqual(kept);
  });
});

test.each([1e7, 1_000])(
  'no read returns it, with %i bytes of idle records in memory',
  async (idleRecordBytes) => {
    const { clock, run, client, people, ann, failure } = await startPeople({ idleRecordBytes });
    const id = { plural: Person.kind.plural, namespace: 'default', name: 'ann' };
    await run(client.raw.ask('inspect', id));
    await run(Promise.all(['a', 'b'].map((name) => client.actor(Person, name).send({ type: 'rest' }))));
    const watch = people.watch({ fieldSelector: 'metadata.name=ann' })[Symbol.asyncIterator]();
    const { resourceVersion } = (await clock.until<any>(people.list())).metadata;
    await clock.until(watch.next());
    await run(ann.send({ type: 'set', text: TEXT }));
    const firstPage = await clock.until<any>(people.list({ limit: 1 }));
    const asOf = firstPage.metadata.resourceVersion;
    await clock.until(eraseBoth(client, 'ann'));

    expect(await failure(people.get('ann', { asOf }))).toBe('NOT_FOUND');
    expect(await failure(people.get('ann', { resourceVersion: asOf }))).toBe('NOT_FOUND');
    expect(await failure(client.raw.ask('history', id))).toBe('NOT_FOUND');
    expect(await failure(client.actor(Chat, 'ann').readLog())).toBe('NOT_FOUND');
    const names = async (options: object) =>
      (await clock.until<any>(people.list(options))).items.map(({ metadata }: any) => metadata.name);
    expect(await names({ asOf })).toEqual(['a', 'b', 'bob', 'other']);
    expect(await names({ continue: firstPage.metadata.continue })).toHaveLength(3);
    expect(await names({ fieldSelector: `status.text=${TEXT}` })).toEqual([]);
    const { owner } = (await clock.until<any>(client.raw.ask('inspect', id))).value;
    expect(owner.messages.filter(({ name }: any) => name === 'set')).toEqual([]);
    const live = [await clock.until<any>(watch.next()), await clock.until<any>(watch.next())];
    expect(live.map(({ value }) => value.type)).toEqual(['MODIFIED', 'DELETED']);
    for (const _replica of [1, 2, 3, 4]) {
      const changes = client.raw.changes({ ...id, name: '' }, { resourceVersion });
      const { value } = await clock.until<any>(changes.next());
      expect(value).toMatchObject({ type: 'DELETED', object: { metadata: { name: 'ann' } } });
      expect(JSON.stringify(value)).not.toContain(TEXT);
      await clock.until(changes.return());
    }
  },
);

test('the index keeps only tombstones of it, and compaction removes those', async () => {
  const { clock, run, client, keysWith, people } = await startPeople();
  const entries = async () => (await keysWith('=2Fann')).filter((key) => key.startsWith('index-'));
  const indexed = new Set(await entries());
  expect(indexed.size).toBeGreaterThan(0);
  await run(eraseBoth(client, 'ann'));
  expect(await entries()).toHaveLength(indexed.size);
  expect(await keysWith('=2Fann {"object"')).toEqual([]);
  for (let minute = 0; minute < 75; minute += 1) await clock.advance(60_000);
  expect([...(await entries()), ...(await keysWith('.default.ann '))]).toEqual([]);
  expect((await run<any>(people.list({ fieldSelector: `status.text=${KEPT}` }))).items).toHaveLength(1);
});

test('it finds the stored replies of a deleted actor whose versions were compacted', async () => {
  const { clock, world, run, client, ann, keysWith } = await startPeople({ commits: 200 });
  await run(client.actor(Chat, 'ann').erase());
  await run(ann.delete());
  const bucket = await clock.until(objectBucket({ world: world('reader'), cluster: 'dev' }));
  const pages = [...new Set(await keysWith(TEXT))].filter((key) => key.startsWith('requestids.')).sort();
  expect(pages.length).toBeGreaterThan(1);
  // The first page of a busy actor expires before the others.
  await clock.until(bucket.get(pages[0]!).then((page) => bucket.delete(page!.key, page!.revision)));
  for (let minute = 0; minute < 75; minute += 1) await clock.advance(60_000);
  await run(ann.erase());
  expect(await keysWith(TEXT)).toEqual([]);
});

test.each([1, 2, 4, 7, 11])('another replica finishes after a crash at write %i', async (write) => {
  const { clock, network, replicas, ann, client, keysWith } = await startPeople();
  const { onWrite } = network.faults;
  let writes = 0;
  network.faults.onWrite = (name: string, bucket: string, ...rest: any[]) => {
    if (!bucket.endsWith('leases') && ++writes === write) clock.after(3, () => network.crash(name));
    return (onWrite as any)(name, bucket, ...rest);
  };
  await clock.until(ann.erase().then(() => client.actor(Chat, 'ann').erase()));
  expect([writes > write, replicas.length]).toEqual([true, 2]);
  expect(await keysWith(TEXT)).toEqual([]);
});

test('a repeated request spares the next actor of the name, and a dry run changes nothing', async () => {
  const { run, client, keysWith } = await startPeople();
  const id = { plural: Person.kind.plural, namespace: 'default', name: 'ann' };
  const before = await keysWith(TEXT);
  await run(client.raw.ask('erase', id, { options: { dryRun: true } }));
  expect(await keysWith(TEXT)).toEqual(before);
  const eraseOnce = () =>
    Promise.all(ERASURE_KINDS.map((kind) => client.actor(kind, 'ann').erase({ requestId: 'once' })));
  await run(eraseOnce());
  await run(leaveTraces(client, 'ann', 'a-new-text', 70));
  const next = await keysWith('a-new-text');
  await run(eraseOnce());
  expect(await keysWith('a-new-text')).toEqual(next);
});

test("a sender's message is not applied again after its receiver was erased", async () => {
  const { clock, network, run, client, ann } = await startPeople();
  const bob = client.actor(Person, 'bob');
  const { onWrite } = network.faults;
  await clock.until(bob.send({ type: 'tell', to: 'ann', event: { type: 'set', text: 'hello' } }));
  // Bob cannot store that the message was delivered, and sends it again after his replica's restart.
  network.faults.onWrite = (name: string, bucket: string, key: string, ...rest: any[]) =>
    key.endsWith('.bob') ? 'loseRequest' : (onWrite as any)(name, bucket, key, ...rest);
  await clock.until(ann.until(({ status }: any) => status.text === 'hello'));
  await run(ann.erase());
  network.faults.onWrite = onWrite;
  await run(bob.send({ type: 'rest' }));
  await clock.advance(30_000);
  await expect(clock.until(ann.get())).rejects.toMatchObject({ code: 'NOT_FOUND' });
});
