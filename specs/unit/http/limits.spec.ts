// The limits of `app.handler()`, at small sizes.
import { type App, defer, defineKind, serve } from 'troupe/actors';
import { createMachine } from 'xstate';
import { READER_LIMITS } from '../../../library/http/event-stream.ts';
import { injectLimits } from '../../support/limits.ts';
import { Cart, call, ORIGIN } from './cart.ts';
import { eventually } from './site.ts';

const Gate = defineKind({
  kind: 'Gate',
  machine: createMachine({
    initial: 'new',
    states: {
      new: { on: { close: 'closed' } },
      closed: { on: { enter: { actions: defer() } }, after: { 40000: 'open' } },
      open: { on: { enter: 'entered' } },
      entered: { after: { 19000: 'left' } },
      left: {},
    },
  }),
});

let app: App;
beforeAll(async () => {
  app = await serve({ kinds: [Cart, Gate], time: 'virtual' });
});
afterAll(() => app.close());

const add = (cents: number) => ({ type: 'add', cents });

test('a body beyond the limit gets 413', async () => {
  const small = app.handler({ authorize: () => true, limits: { bodyBytes: JSON.stringify(add(1)).length } });
  expect((await call(small, 'carts/b/send', add(1))).status).toBe(200);
  expect((await call(small, 'carts/b/send', add(10))).status).toBe(413);
});

test('requests and streams beyond their limits get 429, until others end', async () => {
  const small = app.handler({ authorize: () => true, limits: { requests: 1, streams: 1 } });
  const both = await Promise.all([call(small, 'carts/l/send', add(1)), call(small, 'carts/l/send', add(1))]);
  expect(both.map(({ status, headers }) => [status, headers.get('retry-after')])).toEqual([
    [200, null],
    [429, '1'],
  ]);
  const first = await call(small, 'carts/l/watch');
  expect((await call(small, 'carts/l/watch')).status).toBe(429);
  await first.body!.cancel();
  const left = new AbortController();
  expect((await small(new Request(`${ORIGIN}/actors/carts/l/watch`, { signal: left.signal }))).status).toBe(
    200,
  );
  left.abort();
  expect((await call(small, 'carts/l/watch')).status).toBe(200);
});

test('a stalled reader is dropped soon after its stream has ended, or once its place is needed', async () => {
  const small = app.handler({ authorize: () => true, limits: { streams: 2, streamMs: 1_000 } });
  const dropped: string[] = [];
  const stall = async (name: string) => {
    const reader = (await call(small, 'carts/s/watch')).body!.getReader();
    reader.closed.catch(() => dropped.push(name));
    await reader.read();
    await app.advance('2s');
    return reader;
  };
  await stall('first');
  await stall('second');
  expect(dropped).toEqual([]);
  const slow = await stall('slow');
  expect(dropped).toEqual(['first']);
  expect((await slow.read()).done).toBe(true);
  injectLimits(READER_LIMITS, { lastReadMs: 1 });
  await stall('last');
  await eventually(() => expect(dropped).toEqual(['first', 'last']));
});

test.each([
  ['', 504],
  ['&withinMs=60000', 200],
])(
  'a request whose event was deferred is silent for 59 s only if it asks for that (%j)',
  async (query, status) => {
    const handler = app.handler({ authorize: () => true });
    await call(handler, `gates/${status}/send`, { type: 'close' });
    expect((await call(handler, `gates/${status}/ask?until=left${query}`, { type: 'enter' })).status).toBe(
      status,
    );
  },
);
