// What one HTTP caller can learn of another's requests and actors, and what a page knows after a lost reply.
import { type App, defineHandlers, type Handler, serve } from 'troupe/actors';
import { remoteActor } from 'troupe/browser';
import { unchecked } from '../../support/unchecked-inputs.ts';
import { answer, Cart, call, ORIGIN, snapshotsIn } from './cart.ts';

const Shop = defineHandlers({
  kind: 'Shop',
  state: { issued: 0 },
  inputs: unchecked('issue', 'like', 'fail'),
  handlers: {
    issue: async ({ state }) => `voucher ${++state.issued}`,
    like: async () => 'liked',
    async fail() {
      throw Object.assign(new Error('out of stock'), { supplier: 'hunter2' });
    },
  },
});

let app: App;
let open: Handler;
let named: Handler;

beforeAll(async () => {
  app = await serve({ kinds: [Cart, Shop], logger: { debug() {}, info() {}, warn() {}, error() {} } });
  open = app.handler({ authorize: () => true });
  named = app.handler({ authorize: ({ headers }) => ({ caller: headers.get('user')! }) });
});
afterAll(() => app.close());

const add = (cents: number) => ({ type: 'add', cents }) as const;
const total = (id: string) => app.actor(Cart, id).ask({ type: 'total' });

test.each(['ask', 'ask?until=open'])(
  '%s shows its own commit, even if the status hides the change',
  async (route) => {
    const ask = async (key: string) =>
      (await answer(open, `carts/${route.length}/${route}`, add(1), { 'idempotency-key': key }))[1].snapshot;
    const all = async () => [await ask('a'), await ask('b'), await ask('c')];
    const first = await all();
    expect(first.map(({ context }) => context.cents)).toEqual([1, 2, 3]);
    expect(await all()).toEqual(first);
  },
);

describe('a named caller', () => {
  test('has keys of its own', async () => {
    const cents = async (handler: Handler, user: string) =>
      (await answer(handler, 'carts/keys/ask', add(1), { user, 'idempotency-key': 'k' }))[1].snapshot.context
        .cents;
    for (const _ of ['first', 'repeated'])
      expect([await cents(named, 'ada'), await cents(named, 'bob'), await cents(open, '')]).toEqual([
        1, 2, 3,
      ]);
  });

  test.each([
    [{ caller: undefined }, 403],
    [{ caller: '' }, 403],
    [{ caller: 'ada', isAllowed: false }, 403],
    [{ caller: 7 }, 500],
  ])('is not %j', async (verdict, status) => {
    const handler = app.handler({ authorize: () => verdict as never });
    expect((await call(handler, 'carts/unnamed/send', add(1))).status).toBe(status);
    expect(await total('unnamed')).toBe(0);
  });
});

describe.each(['ask', 'ask?until=returned'])('%s of a handler', (route) => {
  const path = `shops/${route.length}/${route}`;

  test("never gets another call's result by its name", async () => {
    await Shop.of(app, `${route.length}`).issue(undefined, { requestId: 'order' });
    const ask = async (user: string, type: string) =>
      (await answer(named, path, { type, call: 'order' }, { user, 'idempotency-key': 'order' }))[1].reply;
    for (const _ of ['first', 'repeated'])
      expect([await ask('ada', 'like'), await ask('ada', 'issue'), await ask('bob', 'issue')]).toEqual(
        ['liked', 'voucher 2', 'voucher 3'].map((output) => ({ call: 'order', output })),
      );
  });

  test('shows no field of an exception, and no text without `call`', async () => {
    const [status, body] = await answer(open, path, { type: 'fail' });
    expect([status, body]).toEqual([
      422,
      { code: 'STEP_FAILED', message: expect.not.stringContaining('stock') },
    ]);
    expect(await (await call(open, path, { type: 'fail', call: 'c' })).text()).not.toContain('hunter2');
  });
});

describe('a follower', () => {
  test('gets nothing of a deleted actor, whatever Last-Event-ID says', async () => {
    const cart = app.actor(Cart, 'room');
    const first = Number((await cart.ask(add(100))).metadata.resourceVersion);
    await cart.send(add(100));
    await cart.delete();
    const resume = async (id: number) =>
      snapshotsIn(await call(open, 'carts/room/watch', undefined, { 'last-event-id': `${id}` }));
    expect(await (await resume(0)).next()).toMatchObject({ exists: false, context: { cents: 0 } });
    await cart.send(add(1));
    await cart.send(add(1));
    for (const id of [0, first - 1, first, first + 1])
      expect((await (await resume(id)).next()).context).toEqual({ cents: 2 });
    const current = await cart.get();
    expect(await cart.until(() => true)).toEqual(current);
    for (const options of [{}, { resourceVersion: '0' }]) {
      const events = cart.watch(options)[Symbol.asyncIterator]();
      expect((await events.next()).value).toMatchObject({ type: 'ADDED', object: current });
      await events.return?.();
    }
  });

  test('is authorized again before it sees the next actor with the ID', async () => {
    const guests = new Set(['ada', 'porter']);
    const handler = app.handler({ authorize: ({ headers }) => guests.has(headers.get('user')!) });
    const cart = app.actor(Cart, 'suite');
    await cart.send(add(100));
    const follow = async (user: string) =>
      snapshotsIn(await call(handler, 'carts/suite/watch', undefined, { user }));
    const streams = [await follow('ada'), await follow('porter')];
    await cart.delete();
    guests.delete('ada');
    await cart.send(add(1));
    const seen = streams.map(async ({ next }) =>
      [await next(), await next(), await next()].map((one) => one?.context.cents),
    );
    expect(await Promise.all(seen)).toEqual([
      [100, 0, undefined],
      [100, 0, 1],
    ]);
  });
});

describe('a page', () => {
  let pages = 0;
  const pageOf = (...attempts: Handler[]) =>
    remoteActor<typeof Cart>(`${ORIGIN}/actors/carts/page-${++pages}`, {
      fetch: (url, init) => attempts.shift()!(new Request(url, init)),
    });
  const answers = (status: number, code?: string) => async () =>
    Response.json({ code, message: 'no' }, { status });
  const lost = (status: number) => (request: Request) =>
    open(request).then(status ? answers(status) : () => Promise.reject(new TypeError('Failed to fetch')));

  test.each([
    [0, 401, undefined],
    [502, 403, 'FORBIDDEN'],
    [503, 404, 'NOT_FOUND'],
    [504, 409, 'CONFLICT'],
    [408, 413, 'TOO_LARGE'],
  ])('does not know the outcome after a lost reply (%d) and a %d', async (first, status, code) => {
    const sent = pageOf(lost(first), answers(429), answers(status, code)).send(add(1));
    await expect(sent).rejects.toMatchObject({
      code: 'TIMEOUT',
      status: 0,
      applied: false,
      cause: { status },
    });
    expect(await total(`page-${pages}`)).toBe(1);
  });

  test.each([
    [add(-1), 'CONFLICT'],
    [add(0.5), 'BAD_REQUEST'],
    [{ type: 'throw' } as const, 'STEP_FAILED'],
  ])('gets the stored refusal of %j after a lost reply', async (event, code) => {
    await expect(pageOf(lost(0), open).send(event)).rejects.toMatchObject({ code, applied: false });
    await expect(pageOf(lost(0), open).ask(event, { until: 'open' })).rejects.toMatchObject({
      code,
      applied: false,
    });
  });

  test('gets a 401 if it knows what its earlier attempts did', async () => {
    const refused = pageOf(answers(503, 'UNAVAILABLE'), answers(429), answers(401)).send(add(1));
    await expect(refused).rejects.toMatchObject({ status: 401, applied: false });
    const waiting = pageOf(open, answers(502), answers(401)).ask(add(1), { until: 'shipped' });
    await expect(waiting).rejects.toMatchObject({ status: 401, applied: true });
  });
});
