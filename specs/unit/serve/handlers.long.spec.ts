// `defineHandlers`: state and async functions as a kind.
import { defineHandlers, serve } from 'troupe/actors';
import { remoteActor } from 'troupe/browser';
import { z } from 'zod';
import { MemoryBucket } from '../../../messaging/memory/bucket.ts';
import { startKinds } from '../../support/user-kinds.ts';

const Cart = defineHandlers({
  kind: 'Cart',
  state: { cents: 0, tags: new Set<string>(), extra: undefined as unknown },
  inputs: { add: z.number() },
  handlers: {
    add: async ({ state }, cents: number) => (state.cents += cents),
    async tag({ state, id }, { name, at }: { name: string; at: Date }) {
      state.tags.add(name);
      return { id, year: at.getUTCFullYear(), tags: state.tags };
    },
    async fail({ state }) {
      state.cents = -1;
      throw new RangeError('out of stock');
    },
    async keep({ state }, what: 'NaN' | 'URL' | 'large') {
      state.extra = { NaN: Number.NaN, URL: new URL('a:b'), large: 'x'.repeat(300_000) }[what];
    },
    text: async (_, length: number) => 'x'.repeat(length),
  },
  publicState: ({ cents }) => ({ cents }),
});

async function started(warnings: unknown[] = []) {
  const ignore = () => {};
  const logger = {
    debug: ignore,
    info: ignore,
    error: ignore,
    warn: (...args: unknown[]) => warnings.push(args),
  };
  const app = await serve({ kinds: [Cart], time: 'virtual', logger });
  const state = async () => (await app.actor(Cart, 'Ada').get()).status.state;
  return {
    app,
    state,
    cart: Cart.of(app, 'Ada'),
    [Symbol.asyncDispose]: () => app.close(),
  };
}

test('a handler commits its changes when it returns, and none if it throws', async () => {
  await using it = await started();
  const total: number = await it.cart.add(5);
  expect([total, await it.cart.add(7)]).toEqual([5, 12]);
  await expect(it.cart.fail()).rejects.toMatchObject({
    code: 'STEP_FAILED',
    message: 'out of stock',
    details: { name: 'RangeError' },
  });
  await it.cart.tag({ name: 'a', at: new Date(0) });
  expect(await it.cart.tag({ name: 'b', at: new Date(0) })).toEqual({
    id: 'Ada',
    year: 1970,
    tags: ['a', 'b'],
  });
  expect(await it.state()).toEqual({ cents: 12, tags: ['a', 'b'] });
  // @ts-expect-error: the input is a number.
  void (() => it.cart.add('1'));
  // @ts-expect-error: the input is required.
  void (() => it.cart.add());
});

test('a value that cannot be stored fails its call, and the actor goes on', async () => {
  await using it = await started();
  await expect(it.cart.keep('NaN')).rejects.toThrow('state.extra is NaN, which cannot be stored');
  await expect(it.cart.keep('URL')).rejects.toThrow('state.extra is a URL');
  await expect(it.cart.keep('large')).rejects.toThrow(/^state has 3000\d\d bytes, and the limit is 262144$/);
  await expect(it.cart.text(300_000)).rejects.toThrow('the result has 300002 bytes');
  for (let count = 0; count < 6; count++) expect(await it.cart.text(250_000)).toHaveLength(250_000);
  expect(await it.cart.add(1)).toBe(1);
});

test('a repeated requestId gets the first result, however many calls have followed', async () => {
  await using it = await started();
  expect(await it.cart.add(1, { requestId: 'first' })).toBe(1);
  for (let count = 0; count < 100; count++) await it.cart.add(1);
  expect(await it.cart.add(1, { requestId: 'first' })).toBe(1);
  for (let count = 0; count < 100; count++) await it.cart.text(1_000);
  expect(await it.cart.add(1, { requestId: 'first' })).toBe(1);
  expect((await it.state()).cents).toBe(101);
});

test('sent events run in order, and the failure of one is logged', async () => {
  const warnings: unknown[] = [];
  await using it = await started(warnings);
  const actor = it.app.actor(Cart, 'Ada');
  await Promise.all([actor.send({ type: 'fail' }), actor.send({ type: 'add', input: 2 })]);
  expect(await it.cart.add(1)).toBe(3);
  expect(JSON.stringify(warnings)).toContain('the handler \\"fail\\" failed: out of stock');
});

test('over HTTP a call has its result, and the snapshot has only the public state', async () => {
  await using it = await started();
  const handler = it.app.handler({ authorize: () => true });
  const url = 'http://localhost/actors/carts/Ada';
  const body = JSON.stringify({ type: 'add', input: 3, call: 'c1' });
  const headers = { 'content-type': 'application/json' };
  const answer = await handler(new Request(`${url}/ask?until=returned`, { method: 'POST', body, headers }));
  expect(await answer.json()).toEqual({ reply: { call: 'c1', output: 3 } });
  expect((await (await handler(new Request(url))).json()).context).toEqual({ cents: 3 });
});

test('remoteActor is typed from the handlers and the public state', async () => {
  await using it = await started();
  const handler = it.app.handler({ authorize: () => true });
  const cart = remoteActor<typeof Cart>('http://localhost/actors/carts/Ada', {
    fetch: (url, init) => handler(new Request(url, init)),
  });
  const { output } = await cart.ask({ type: 'add', input: 3, call: 'c1' }, { until: 'returned' });
  const cents = await new Promise<number>((resolve) => {
    const subscription = cart.subscribe((snapshot) => {
      if (snapshot.status !== 'active') return;
      resolve(snapshot.context.cents);
      subscription.unsubscribe();
    });
  });
  expect([output satisfies number | undefined, cents]).toEqual([3, 3]);
});

test('a caller that waits after later calls gets its own result, without a read of the history', async () => {
  const Echo = defineHandlers({
    kind: 'Echo',
    state: {},
    handlers: { echo: (_, text: string) => text.repeat(9_000), hang: () => new Promise(() => {}) },
  });
  await using app = await serve({ kinds: [Echo], time: 'virtual' });
  const echo = (text: string) => Echo.of(app, 'a').echo(text, { requestId: text });
  const [first, second] = [await echo('a'), await echo('b'), await echo('c')];
  const history = jest.spyOn(MemoryBucket.prototype, 'history');
  expect(await echo('a')).toBe(first);
  await app.actor(Echo, 'a').send({ type: 'hang' });
  expect(await echo('b')).toBe(second);
  expect(history.mock.calls.filter(([key]) => key.startsWith('echo'))).toEqual([]);
});

test('200 callers each get their own result through a crash, one at a time and with one key', async () => {
  const keys = new Map<number, string[]>();
  const Till = defineHandlers({
    kind: 'Till',
    state: { served: [] as number[] },
    handlers: {
      async serve({ state, key }, caller: number) {
        keys.set(caller, [...(keys.get(caller) ?? []), key]);
        const place = state.served.length;
        await world.clock.sleep(20);
        state.served[place] = caller;
        return [caller, place];
      },
    },
  });
  const { world, run, serve, service, api } = await startKinds(Till);
  const callers = Array.from({ length: 200 }, (_, caller) => caller);
  const results = Promise.all(
    callers.map((caller) => Till.of(world.client(`c${caller}`), 'a').serve(caller)),
  );
  await world.clock.advance(1_010);
  service.crash();
  await serve('s2');
  const answers = await run(results);
  const { served } = (await run(api.actor(Till, 'a').get())).status.state;
  expect(served.toSorted((a, b) => a - b)).toEqual(callers);
  expect(answers).toEqual(callers.map((caller) => [caller, served.indexOf(caller)]));
  const runs = [...keys.values()];
  expect([runs.flat().length, new Set(runs.flat()).size]).toEqual([201, 200]);
});

test('a deploy keeps the key of a running handler, and adds handlers, fields and retries', async () => {
  const runs: unknown[] = [];
  const Old = defineHandlers({
    kind: 'Job',
    state: { runs: 0 },
    handlers: { work: ({ key }) => new Promise(() => runs.push([key, 1])) },
  });
  const New = defineHandlers({
    kind: 'Job',
    state: { runs: 0, owner: 'nobody' },
    retry: { attempts: 2 },
    handlers: {
      read: async ({ state }) => state,
      async work({ state, key, attempt }) {
        runs.push([key, attempt]);
        state.runs += 1;
        if (attempt === 1) throw new Error('busy');
      },
    },
  });
  const { run, serve, service, api } = await startKinds(Old);
  await run(api.actor(Old, 'a').send({ type: 'work' }));
  await serve('s2', [New]);
  await run(service.stop());
  expect(await run(New.of(api, 'a').read())).toEqual({ runs: 1, owner: 'nobody' });
  const [[key]] = runs as [[string]];
  expect(runs).toEqual([1, 1, 2].map((attempt) => [key, attempt]));
});

test.each([
  [{ machine: {} }, 'A: unknown option "machine"'],
  [{ state: [] }, 'state must be a plain object'],
  [{ state: { url: new URL('a:b') } }, 'state.url is a URL'],
  [{ handlers: {} }, 'at least one function'],
  [{ handlers: { a: 1 } }, 'the handler "a" must be a function'],
  [{ handlers: { '*': () => {} } }, '"*" cannot name a handler'],
  [{ handlers: { a: (_: object, b: number, c: number) => b + c } }, 'takes several inputs'],
  [{ retry: { tries: 2 } }, 'unknown option "tries"'],
])('defineHandlers refuses %j', (options, message) => {
  const valid = { kind: 'A', state: {}, handlers: { a: () => {} } };
  expect(() => defineHandlers({ ...valid, ...options } as never)).toThrow(message);
});
