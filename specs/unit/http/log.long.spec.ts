// An actor's log over HTTP, and in a page.
import { useSelector } from '@xstate/react';
import { type App, defineHandlers, defineKind, defineLog, type Handler, serve } from 'troupe/actors';
import { type RemoteLogOptions, remoteLog } from 'troupe/browser';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { editLog, Journal, Lines } from '../../support/log-kinds.ts';
import { LogCopy, LogModel } from '../../support/log-model.ts';
import { unchecked } from '../../support/unchecked-inputs.ts';
import { answer, call, cartMachine } from './cart.ts';
import { eventually, follow, SILENT, siteOf, unfollowAll } from './site.ts';

const Posts = defineLog<{ text: string; address: string }>();
const Board = defineHandlers({
  kind: 'Board',
  state: {},
  log: Posts,
  publicLog: ({ text }) => (text === 'hidden' ? undefined : { text }),
  inputs: unchecked('post', 'keep'),
  handlers: {
    post: ({ log }, texts: string[]) => log.append(...texts.map((text) => ({ text, address: 'private' }))),
    keep: ({ log }, keep: number) => log.trim({ keep }),
  },
});

const isShown = (line: string) => Number(line) % 7 > 0;
const Draft = defineHandlers({
  kind: 'Draft',
  state: {},
  log: Lines,
  publicLog: (line) => (isShown(line) ? line : undefined),
  inputs: unchecked('edit'),
  handlers: { edit: editLog },
});

let app: App;
let handler: Handler;
let other: Handler;
const refused = new Set<unknown>(['closed']);
beforeAll(async () => {
  app = await serve({ kinds: [Board, Draft, Journal], logger: SILENT });
  handler = app.handler({ authorize: (_, { id }) => !refused.has(id) });
  other = app.handler({ authorize: (_, { id }) => !refused.has(id) });
});
afterEach(unfollowAll);
afterAll(() => app.close());

const numbers = (from: number, through: number, bytes = 0) =>
  Array.from({ length: through - from + 1 }, (_, index) => `${from + index}`.padEnd(bytes, '.'));
const post = (id: string, ...texts: string[]) => Board.of(app, id).post(texts);

function pageOf(id: string, options: RemoteLogOptions = {}, site = siteOf(handler, other)) {
  const log = remoteLog<typeof Board>(`${site.url}/boards/${id}`, { fetch: site.fetch, ...options });
  const shows = (texts: string[], hasEarlier = false) =>
    eventually(() => {
      expect(log.getSnapshot()).toMatchObject({ status: 'active', hasEarlier });
      expect(log.getSnapshot().entries.map(({ value }) => value.text)).toEqual(texts);
    });
  return { site, log, shows, seen: follow(log) };
}

test('only what publicLog returns is shown, to callers who may read the actor', async () => {
  await post('shown', 'a', 'hidden', 'c', 'hidden');
  const entries = [{ position: 3, value: { text: 'c' } }];
  const range = { uid: expect.any(String), first: 1, last: 4, from: 2, through: 4, entries };
  expect(await answer(handler, 'boards/shown/log?after=1')).toEqual([200, range]);
  const statuses = {
    'journals/a/log': 404,
    'journals/a/log/watch': 404,
    'boards/closed/log': 403,
    'boards/closed/log/watch': 403,
    'boards/shown/log?last=1001': 400,
    'boards/shown/log?after=': 400,
    'boards/shown/log/watch?before=2': 400,
    'boards/shown/log?uid=another': 410,
    'boards/shown/log/watch?after=5': 410,
  };
  for (const [path, status] of Object.entries(statuses))
    expect([path, (await call(handler, path)).status]).toEqual([path, status]);
  const [, { paths }] = await answer(handler, 'openapi.json');
  expect(Object.keys(paths).filter((path) => /(boards|journals).*log/.test(path))).toEqual([
    '/boards/{id}/log',
    '/boards/{id}/log/watch',
  ]);
  expect(() => defineKind({ kind: 'A', machine: cartMachine, publicLog: String })).toThrow(
    'needs the option log',
  );
});

test('50 posts to 100 readers of a long log send under 2 MB', async () => {
  await post('busy', ...numbers(1, 500, 100));
  const pages = Array.from({ length: 100 }, () => pageOf('busy', { after: 500 }));
  for (const { shows } of pages) await shows([], true);
  for (const text of numbers(501, 550, 100)) {
    await post('busy', text);
    await eventually(() => expect(pages[99]!.log.getSnapshot().entries.at(-1)?.value).toEqual({ text }));
  }
  for (const { shows } of pages) await shows(numbers(501, 550, 100), true);
  expect(pages.reduce((sum, { site }) => sum + site.bytes, 0)).toBeLessThan(2_000_000);
});

test('a page starts at the end, loads earlier entries, and drops those beyond keep or trimmed', async () => {
  await post('paged', 'hidden', ...numbers(2, 10));
  const { log, shows, site } = pageOf('paged', { last: 2 });
  const short = pageOf('paged', { keep: 3 }, site);
  await shows(['9', '10'], true);
  await Promise.all([log.loadEarlier(3), log.loadEarlier(3), post('paged', '11')]);
  await shows(numbers(6, 11), true);
  await short.shows(numbers(9, 11), true);
  await log.loadEarlier();
  await shows(numbers(2, 11));
  await Board.of(app, 'paged').keep(1);
  await post('paged', '12');
  await shows(['11', '12']);
  expect(site.open).toBe(1);
});

test('last and loadEarlier get all their entries, in as many ranges as it takes', async () => {
  for (const text of numbers(1, 12, 100_000)) await post('large', text);
  const { log, shows } = pageOf('large', { last: 5 });
  await shows(numbers(8, 12, 100_000), true);
  await log.loadEarlier(5);
  await shows(numbers(3, 12, 100_000), true);
  const [, { next }] = await answer(handler, 'boards/large/log?last=3');
  const [, rest] = await answer(handler, `boards/large/log?${new URLSearchParams(next)}`);
  expect([rest.from, rest.through, rest.next]).toEqual([10, 10, undefined]);
});

test.each([1, 2, 3])(
  'seed %i: pages and streams that resume agree with a log that drops entries',
  async (seed) => {
    const random = seededRandom(seed);
    const model = new LogModel();
    const sites = [siteOf(handler), siteOf(handler, other), siteOf(other)];
    const [steady, cut, short] = sites.map(({ url, fetch }, at) =>
      remoteLog<typeof Draft>(`${url}/drafts/${seed}`, { fetch, ...(at < 2 ? { after: 0 } : { keep: 2 }) }),
    );
    for (const page of [steady, cut, short]) follow(page!);
    const copy = new LogCopy();
    let lastId = '';
    for (let round = 1; round <= 60; round++) {
      if (random.below(6) === 0) sites[1]!.cut();
      await Promise.all([
        Draft.of(app, `${seed}`).edit(model.edit(random)),
        short!.loadEarlier(random.below(2)),
      ]);
      const shown = model.entries.filter(({ value }) => isShown(value));
      // A page learns of a trim with the next append.
      const agrees = (page: typeof steady) => {
        const { entries, hasEarlier } = page!.getSnapshot();
        const kept = entries.filter(({ position }) => position >= model.first);
        expect(kept).toEqual(hasEarlier && page === short ? shown.slice(shown.length - kept.length) : shown);
      };
      await eventually(() => (round % 10 ? [steady] : [steady, cut, short]).forEach(agrees));
      if (random.below(5) > 0) continue;
      const { body } = await call(other, `drafts/${seed}/log/watch`, undefined, { 'last-event-id': lastId });
      const reader = body!.getReader();
      const [, id, data] = /^id: (.*)\ndata: (.*)/.exec(
        Buffer.from((await reader.read()).value!).toString(),
      )!;
      await reader.cancel();
      lastId = id!;
      copy.add(JSON.parse(data!));
      expect(copy.entries).toEqual(shown);
    }
  },
);

test('each entry arrives once while streams are cut, from before the actor exists', async () => {
  const random = seededRandom(1);
  const { site, shows, seen } = pageOf('cut', { last: 1 });
  await shows([]);
  site.cut();
  for (let count = 0; count < 60; count += 3) {
    await post('cut', ...numbers(count + 1, count + 3));
    if (random.below(2) === 0) site.cut();
    if (random.below(3) === 0) await shows(numbers(1, count + 3));
  }
  await shows(numbers(1, 60));
  for (const { entries } of seen)
    expect(entries.map(({ value }) => value.text)).toEqual(numbers(1, entries.length));
});

test('a slow reader misses nothing, and Last-Event-ID replaces the query', async () => {
  const open = async (headers = {}) =>
    (await call(handler, 'boards/slow/log/watch?last=0', undefined, headers)).body!.getReader();
  const next = async (reader: ReadableStreamDefaultReader) =>
    /^id: (.*)\ndata: (.*)/.exec(Buffer.from((await reader.read()).value).toString()) ?? [
      '',
      '',
      '{"entries":[]}',
    ];
  const slow = await open();
  for (const text of numbers(1, 20, 50_000)) await post('slow', text);
  const positions: string[] = [];
  let lastId = '';
  while (positions.length < 20) {
    const [, id, data] = await next(slow);
    expect(data!.length).toBeLessThan(400_000);
    positions.push(...JSON.parse(data!).entries.map(({ position }: any) => `${position}`));
    lastId = id!;
  }
  expect(positions).toEqual(numbers(1, 20));
  await post('slow', 'new');
  const resumed = await open({ 'last-event-id': lastId });
  expect(JSON.parse((await next(resumed))[2]!).entries).toEqual([{ position: 21, value: { text: 'new' } }]);
  await Promise.all([slow.cancel(), resumed.cancel()]);
});

test('the log of the next actor with the ID replaces the entries, if the page is still authorized', async () => {
  await post('reused', 'a', 'b');
  const { shows, log, seen } = pageOf('reused');
  await shows(['a', 'b']);
  await app.actor(Board, 'reused').delete();
  await shows([]);
  await post('reused', 'c');
  await shows(['c']);
  refused.add('reused');
  await app.actor(Board, 'reused').delete();
  await post('reused', 'secret', 'secret');
  await eventually(() => expect(log.getSnapshot().error).toMatchObject({ code: 'FORBIDDEN' }));
  expect(JSON.stringify(seen)).not.toContain('secret');
});

test('a page that has seen the deletion is authorized again before it gets the next log', async () => {
  await post('vacant', 'a');
  const first = pageOf('vacant');
  const pages = [first, pageOf('vacant', {}, first.site)];
  for (const { shows } of pages) await shows(['a']);
  await app.actor(Board, 'vacant').delete();
  for (const { shows } of pages) await shows([]);
  refused.add('vacant');
  await post('vacant', 'secret');
  for (const { log } of pages)
    await eventually(() =>
      expect(log.getSnapshot()).toMatchObject({ entries: [], error: { code: 'FORBIDDEN' } }),
    );
});

test('entries are typed from publicLog', () => {
  const Wall = defineKind({
    kind: 'Wall',
    machine: cartMachine,
    log: Posts,
    publicLog: ({ text }) => ({ text }),
  });
  const log = remoteLog<typeof Wall>('/actors/walls/a');
  void (() => useSelector(log, ({ entries }) => entries[0]!.value.text) satisfies string);
  // @ts-expect-error: the field is private.
  expect(log.getSnapshot().entries[0]?.value.address).toBeUndefined();
});
