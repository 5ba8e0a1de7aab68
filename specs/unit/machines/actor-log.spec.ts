// Each actor can have a log, whose entries are stored outside its record.

import { createMachine } from 'xstate';
import { LOG_LIMITS } from '../../../actors/machines/record/stored-log.ts';
import { isLogKey } from '../../../actors/runtime/index.ts';
import { ObjectBucket } from '../../../actors/runtime/store/object-bucket.ts';
import { LogSweep } from '../../../actors/runtime/store/pages/log-removal.ts';
import { objectsPage, scanPage } from '../../../actors/user-kinds/hosting/feed-handler.ts';
import { defineLog } from '../../../index.ts';
import { seededRandom } from '../../../messaging/memory/seeded-random.ts';
import { injectLimits } from '../../support/limits.ts';
import { Journal, Lines, linesOf, Room } from '../../support/log-kinds.ts';
import { MachineHost } from '../../support/machine-host.ts';

const valuesOf = ({ entries }: any) => entries.map(({ value }: any) => value);

async function start() {
  const host = await MachineHost.start(Room, Journal);
  const room = host.api.actor(Room, 'r');
  const bucket = await host.run(host.world.network.store('reader').bucket('troupe_spec'));
  const scan = async () => {
    const found = [];
    for await (const event of bucket.watch()) {
      if (event.type === 'current') break;
      if (isLogKey(event.entry.key)) found.push(event.entry);
    }
    return found;
  };
  return {
    host,
    room,
    bucket,
    pages: () => host.run(scan()),
    post: (lines: string[]) => host.run(room.send({ type: 'post', lines })),
    read: async (query?: object) => valuesOf(await host.run(room.readLog(query))),
    losePages(isLost = true) {
      host.world.network.faults = {
        onWrite: (_c, _b, key) => (isLost && isLogKey(key) ? 'loseRequest' : 'ok'),
      };
    },
    follow(options?: object) {
      const seen = { values: [] as string[], end: undefined as unknown };
      const run = async () => {
        for await (const { entries } of room.followLog(options))
          for (const { value } of entries) seen.values.push(value);
        return 'ended';
      };
      void run()
        .catch(({ code }) => code)
        .then((end) => Object.assign(seen, { end }));
      return seen;
    },
  };
}

test.each([1, 2])('seed %i: each range equals that of an array', async (seed) => {
  const { host, room, post } = await start();
  const random = seededRandom(seed);
  const below = (limit: number) => Math.floor(random.next() * limit);
  const all: string[] = [];
  let first = 1;
  for (let round = 0; round < 40; round++) {
    const lines = linesOf(below(20), [1, 200, 2_000][below(3)], all.length + 1);
    await post(lines);
    all.push(...lines);
    if (round % 8 === 7) {
      const through = below(all.length);
      await host.run(
        room.send({ type: 'trim', how: below(2) ? { through } : { keep: all.length - through } }),
      );
      first = Math.max(first, through + 1);
    }
    const [after, before, count] = [below(all.length), below(2 * all.length), below(60)];
    const within = all
      .map((value, index) => ({ position: index + 1, value }))
      .filter(({ position }) => position >= first && position > after && position < before);
    const oldest = await host.run(room.readLog({ after, before, limit: count }));
    expect(oldest).toMatchObject({ first, last: all.length, entries: within.slice(0, count) });
    const newest = await host.run(room.readLog({ after, before, last: count }));
    expect(newest.entries).toEqual(within.slice(Math.max(0, within.length - count)));
  }
});

test('the record stays small, no view holds a page, and an invocation reads the log', async () => {
  const { host, room, post, read, bucket } = await start();
  await post(linesOf(300));
  await host.run(room.ask({ type: 'quote', last: 20 }, { until: 'open' }));
  expect(await read({ last: 1 })).toEqual([linesOf(20, 0, 281).join()]);
  expect((await host.run(bucket.get(`${Room.kind.plural}.default.r`)))!.value.length).toBeLessThan(3_000);
  const views = [
    ((await host.world.host('h2', { limits: { shards: 1 } })) as any).kernel,
    ...host.service.hosts,
  ];
  expect(views.flatMap(({ view }) => [...view.everything()].map(({ key }) => key)).filter(isLogKey)).toEqual(
    [],
  );
});

test('a service that only watches a kind gets its records without their logs', async () => {
  const { host, post } = await start();
  await post(['private']);
  const { kernel }: any = await host.world.host('h2', { limits: { shards: 1 } });
  const user = { username: 'service', groups: ['system:masters'] };
  for (const access of ['kinds', 'owns', 'watches'])
    for (const read of [objectsPage, scanPage]) {
      const grant: any = {
        kinds: [],
        owns: [],
        watches: [],
        sends: [],
        [access]: ['rooms.actors.troupe.dev'],
      };
      const head = { plurals: [Room.kind.plural], after: 0 };
      const [, record] = await host.run(read(kernel, { credential: 'c', user, grant }, { head }));
      expect(Buffer.from(record!.data!).includes('private')).toBe(access === 'kinds');
    }
});

test('a range of large entries ends early, on the side that it does not ask for', async () => {
  const { post, read } = await start();
  const lines = linesOf(4, 100_000);
  for (const line of lines) await post([line]);
  expect([await read(), await read({ last: 4 })]).toEqual([lines.slice(0, 2), lines.slice(2)]);
});

test('a range that ends early has the query for the rest, and a follower gets all of its last entries', async () => {
  const { host, room, post, read, follow } = await start();
  const lines = linesOf(4, 100_000);
  for (const line of lines) await post([line]);
  const { next, uid } = await host.run(room.readLog({ last: 3 }));
  expect(await read(next)).toEqual([lines[1]]);
  const followers = [{ last: 3 }, { last: 3, uid }, { after: 1, last: 9 }].map(follow);
  await host.clock.advance(200);
  for (const { values } of followers) expect(values).toEqual(lines.slice(1));
});

test('a range of 1,000 entries has the query for the rest', async () => {
  const { host, room, post, read } = await start();
  await post(linesOf(1_001, 0));
  expect(await read((await host.run(room.readLog())).next)).toEqual(['1001']);
});

test('a follower sees a drop at once, also if the log keeps its length, and ends if the store loses it', async () => {
  const { host, room, post, read, follow } = await start();
  const { network } = host.world;
  await post(linesOf(40));
  const goBack = network.buckets.get('troupe_spec')!.mark();
  const ranges = room.followLog();
  const edit = async (...input: any[]) =>
    (await host.run(Promise.all([ranges.next(), room.send({ type: 'edit', input })])))[0].value;
  await host.run(ranges.next());
  const since = host.clock.now();
  expect(await edit({ newest: 1 }, 'again')).toMatchObject({ droppedAfter: 39, entries: [{ position: 40 }] });
  const range = await edit({ after: 3 });
  expect(range).toMatchObject({ droppedAfter: 3, last: 3, entries: [] });
  expect(host.clock.now() - since).toBeLessThan(500);
  goBack();
  network.restart();
  await host.clock.advance(10_000);
  const resumed = follow({ uid: range.uid, after: 3 });
  expect(await read()).toEqual(linesOf(40));
  expect(resumed).toEqual({ values: [], end: 'GONE' });
});

test('mutations that arrive together drop the entries of each other', async () => {
  const { host } = await start();
  const { change } = Journal.of(host.api, 'j');
  await host.run(Promise.all(linesOf(30).map((line) => change([{ newest: 1 }, line, 'draft']))));
  expect(valuesOf(await host.run(host.api.actor(Journal, 'j').readLog()))).toEqual([...linesOf(30), 'draft']);
});

test('a step that fails appends nothing, and bad input names its cause', async () => {
  const { host, room, post, read } = await start();
  await expect(read()).rejects.toMatchObject({ code: 'NOT_FOUND' });
  await post(['a']);
  await expect(host.run(room.ask({ type: 'veto' }))).rejects.toThrow('no');
  injectLimits(LOG_LIMITS, { appendBytes: 131_072 });
  await expect(post(linesOf(2, 70_000))).rejects.toThrow('the limit is 131072');
  await expect(host.run(room.send({ type: 'trim', how: { keep: -1 } }))).rejects.toThrow('keep must be');
  await expect(host.run(room.send({ type: 'trim', how: {} as never }))).rejects.toThrow(
    'either keep or through',
  );
  await expect(read({ from: 1 })).rejects.toThrow('readLog.from: unknown option');
  await expect(read({ limit: 1, last: 1 })).rejects.toThrow('not both');
  await expect(read({ uid: 'other' })).rejects.toMatchObject({ code: 'GONE' });
  expect(await read()).toEqual(['a']);
});

test("an entry action appends once, and only to its kind's log", async () => {
  const machine = createMachine({
    entry: Lines.append('hello'),
    on: { other: { actions: defineLog().append(1) } },
  });
  const { host, actor, send } = await MachineHost.of(machine, { log: Lines });
  await host.crash();
  await expect(send({ type: 'other' })).rejects.toThrow('not the option `log` of Thing');
  expect(valuesOf(await host.run(actor.readLog()))).toEqual(['hello']);
});

test("a handler's changes are committed with its result", async () => {
  const { host, read } = await start();
  const journal = Journal.of(host.api, 'r');
  await host.run(Promise.all(linesOf(20).map((line) => journal.post([line]))));
  await expect(host.run(journal.fail())).rejects.toThrow('must be JSON');
  injectLimits(LOG_LIMITS, { appendBytes: 131_072 });
  await expect(host.run(journal.post(linesOf(2, 70_000)))).rejects.toThrow('the limit is 131072');
  expect(await host.run(journal.newest())).toBe('20');
  await host.run(journal.relay('both'));
  await host.run(journal.keep(2));
  const { entries } = await host.run(host.api.actor(Journal, 'r').readLog());
  expect(entries.map(({ position, value }) => `${position} ${value.trim()}`)).toEqual(['20 20', '21 both']);
  expect(await read()).toEqual(['both']);
});

test("the commits and pages of a handler's append of 200 bytes are under 5 KB", async () => {
  const { host, bucket } = await start();
  const journal = Journal.of(host.api, 'r');
  await host.run(journal.post(linesOf(16)));
  const revision = await host.run(bucket.lastRevision());
  for (const line of linesOf(16)) await host.run(journal.post([line]));
  const written = host.world.network.buckets.get('troupe_spec')!.since(revision + 1, '>', 0);
  expect(written.reduce((sum, { value }) => sum + value.length, 0) / 16).toBeLessThan(5_000);
});

test('a follower waits for the actor, continues after a crash, and ends with the actor', async () => {
  const { host, room, post, follow } = await start();
  const early = follow();
  await host.clock.advance(4_000);
  await post(linesOf(40));
  expect(early.values).toEqual(linesOf(40));
  const stop = new AbortController();
  const [late, beyond, other] = [{ last: 1, signal: stop.signal }, { after: 99 }, { uid: 'x' }].map(follow);
  await host.crash();
  await host.clock.advance(6_000);
  await post(linesOf(1, 200, 41));
  stop.abort();
  await host.run(room.delete());
  expect(early).toEqual({ values: linesOf(41), end: 'GONE' });
  expect(late).toEqual({ values: linesOf(2, 200, 40), end: 'ended' });
  expect([beyond!.end, other!.end]).toEqual(['GONE', 'GONE']);
});

test('while pages cannot be written, appends are refused, and the next owner writes them', async () => {
  const { host, post, read, losePages } = await start();
  const lines = linesOf(3, 70_000);
  losePages();
  for (const line of lines.slice(0, 2)) await post([line]);
  await expect(post(['more'])).rejects.toThrow('bytes to write');
  expect(await read()).toEqual(lines.slice(0, 2));
  await host.crash();
  losePages(false);
  await post(lines.slice(2));
  await host.run(host.service.stop());
  expect(await read()).toEqual(lines);
});

test.each(['delete', 'forceDelete'] as const)('pages go with a trim, and with %s', async (verb) => {
  const { host, room, post, read, pages } = await start();
  await post(linesOf(64));
  expect(await pages()).toHaveLength(1 + 16);
  await host.run(room.send({ type: 'trim', how: { keep: 20 } }));
  expect(await pages()).toHaveLength(1 + 8);
  await post(linesOf(30));
  await host.run<unknown>(room[verb]());
  await host.clock.advance(200);
  expect(await pages()).toEqual([]);
  await post(['again']);
  expect(await read()).toEqual(['again']);
});

test.each(['trim', 'delete', 'forceDelete'] as const)('pages stay if the store loses a %s', async (verb) => {
  const { host, room, post, read, pages } = await start();
  const { network } = host.world;
  await post(linesOf(64));
  await post(linesOf(1, 200, 65));
  const goBack = network.buckets.get('troupe_spec')!.mark();
  const { get } = ObjectBucket.prototype;
  const spy = jest.spyOn(ObjectBucket.prototype, 'get');
  spy.mockImplementation(async function (this: ObjectBucket, key, options) {
    if (isLogKey(key)) await host.clock.sleep(5_000);
    return get.call(this, key, options);
  });
  await host.run<unknown>(verb === 'trim' ? room.send({ type: 'trim', how: { keep: 0 } }) : room[verb]());
  spy.mockRestore();
  goBack();
  network.restart();
  await host.clock.advance(10_000);
  expect(await read()).toEqual(linesOf(65));
  expect(await pages()).toHaveLength(1 + 16);
});

test.each(['trim', 'delete'] as const)(
  'pages stay if their removal arrives after a %s is lost',
  async (verb) => {
    const { host, room, post, read } = await start();
    const { network } = host.world;
    await post(linesOf(64));
    await post(linesOf(1, 200, 65));
    const goBack = network.buckets.get('troupe_spec')!.mark();
    const remove = ObjectBucket.prototype.delete;
    const late: (() => Promise<unknown>)[] = [];
    const spy = jest.spyOn(ObjectBucket.prototype, 'delete');
    spy.mockImplementation(function (this: ObjectBucket, ...args) {
      if (!isLogKey(args[0])) return remove.apply(this, args);
      return new Promise((resolve, reject) =>
        late.push(() => this.raw.delete(...args).then(resolve, reject)),
      );
    });
    await host.run<unknown>(verb === 'trim' ? room.send({ type: 'trim', how: { keep: 0 } }) : room.delete());
    await host.clock.advance(200);
    spy.mockRestore();
    goBack();
    expect(await host.run(Promise.all(late.map((send) => send())))).not.toHaveLength(0);
    network.restart();
    await host.clock.advance(10_000);
    expect(await read()).toEqual(linesOf(65));
  },
);

test('a follower ends if the store goes back, although the log has its position again', async () => {
  const { host, room, post, follow } = await start();
  const { network } = host.world;
  await post(['kept']);
  const goBack = network.buckets.get('troupe_spec')!.mark();
  await post(['lost']);
  const slow = room.followLog()[Symbol.asyncIterator]();
  const { uid, last } = (await host.run(slow.next())).value;
  goBack();
  network.restart();
  await host.clock.advance(10_000);
  await post(['second', 'third']);
  await expect(host.run(slow.next())).rejects.toThrow('the store went back');
  const [resumed, fresh] = [{ uid, after: last }, {}].map(follow);
  await post(['fourth']);
  await post(['fifth']);
  expect(resumed).toEqual({ values: [], end: 'GONE' });
  expect(fresh!.values).toEqual(['kept', 'second', 'third', 'fourth', 'fifth']);
});

test.each([100, 4_000])('a follower of new entries that has waited %i ms gets the first ones', async (ms) => {
  const { host, post, follow } = await start();
  const [waiting, ...bad] = [{ last: 0 }, null as never, { signal: 1 }].map(follow);
  await host.clock.advance(ms);
  await post(['a', 'b']);
  expect(waiting!.values).toEqual(['a', 'b']);
  expect(bad.map(({ end }) => end)).toEqual(['BAD_REQUEST', 'BAD_REQUEST']);
});

test('pages go with a kind that no replica runs', async () => {
  const { host, post, pages } = await start();
  await post(linesOf(40));
  await host.run(host.service.stop());
  await host.run(host.api.delete('customresourcedefinitions', 'rooms.actors.troupe.dev'));
  await host.clock.advance(5_000);
  expect(await pages()).toEqual([]);
});

test('the sweep removes what a crash has left, and nothing else', async () => {
  const { host, room, post, pages, losePages, bucket } = await start();
  const journal = Journal.of(host.api, 'j');
  await post(linesOf(64));
  await host.run(journal.post(linesOf(64)));
  losePages();
  await host.run(Promise.all([room.delete(), journal.keep(16)]));
  await host.crash();
  await host.clock.advance(10_000);
  losePages(false);
  await post(['again']);
  expect(await pages()).toHaveLength(34);
  let hour = 0;
  const sweep = new LogSweep({ bucket, world: { clock: { now: () => hour * 3_600_000 } } as any });
  while (hour++ < 16) {
    sweep.startIfDue();
    await host.clock.advance(200);
  }
  expect(await pages()).toHaveLength(1 + 4);
  expect(valuesOf(await host.run(host.api.actor(Journal, 'j').readLog()))).toEqual(linesOf(16, 200, 49));
});

test('a page of lost commits is replaced, and a missing page is an error', async () => {
  const { host, post, read, pages, bucket } = await start();
  await post(linesOf(8));
  const [, { key, value, revision }] = (await pages()) as any;
  await host.run(bucket.put(key.replace(/1$/, '9'), value));
  await post(linesOf(8, 200, 9));
  await post(linesOf(1, 200, 17));
  expect(await read()).toEqual(linesOf(17));
  await host.run(bucket.delete(key, revision));
  await expect(read()).rejects.toThrow('the store has lost entry 1');
});
