// The one stream of a page, whose requests reach two handlers in turn.
import { type App, defineHandlers, type Handler, type HandlerOptions, serve } from 'troupe/actors';
import { remoteActor } from 'troupe/browser';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { PAGE } from '../../../schemas/custom/page-protocol.ts';
import { unchecked } from '../../support/unchecked-inputs.ts';
import { answer, Cart, call, ORIGIN } from './cart.ts';
import { eventually, follow, SILENT, siteOf, unfollowAll } from './site.ts';

const jobs: (() => void)[] = [];
const Desk = defineHandlers({
  kind: 'Desk',
  state: { done: 0 },
  inputs: unchecked('done', 'work', 'double'),
  queries: { done: ({ state }) => state.done },
  handlers: {
    async work({ state }) {
      await new Promise<void>((finish) => jobs.push(finish));
      return ++state.done;
    },
    double: async ({ state }) => (state.done *= 2),
  },
});

let app: App;
beforeAll(async () => {
  app = await serve({ kinds: [Cart, Desk], logger: SILENT });
});
afterEach(unfollowAll);
afterAll(() => app.close());

const two = (options: Partial<HandlerOptions> = {}) =>
  [0, 1].map(() => app.handler({ authorize: () => true, ...options }));
const ids = (prefix: string, length = 10) => Array.from({ length }, (_, index) => `${prefix}${index}`);
const add = (id: string, cents = 1) => app.actor(Cart, id).send({ type: 'add', cents });
const cartOf = (site: ReturnType<typeof siteOf>, id: string, user = '') =>
  remoteActor<typeof Cart>(`${site.url}/carts/${id}`, {
    fetch: (url, init) => site.fetch(url, { ...init, headers: { ...init.headers, user } }),
  });
const shows = (carts: ReturnType<typeof cartOf>[], cents: number) =>
  eventually(() =>
    expect(carts.map((cart) => cart.getSnapshot())).toMatchObject(
      carts.map(() => ({ connected: true, context: { cents } })),
    ),
  );

test('followed actors and waits share one connection, which closes after the last', async () => {
  const site = siteOf(...two());
  const carts = ids('many').map((id) => cartOf(site, id));
  for (const cart of carts) follow(cart);
  const waits = Promise.all(carts.map((cart) => cart.ask({ type: 'pay' }, { until: 'shipped' })));
  await eventually(() => expect(site).toMatchObject({ requests: 30, open: 1 }));
  await Promise.all(carts.map((cart) => cart.send({ type: 'ship' })));
  expect((await waits).map(({ value }) => value)).toEqual(carts.map(() => 'shipped'));
  await eventually(() =>
    expect(carts.filter((cart) => cart.getSnapshot().matches('shipped'))).toHaveLength(10),
  );
  unfollowAll();
  await eventually(() => expect(site).toMatchObject({ requests: 40, open: 0 }));
});

test('each actor is authorized at its own URL with its own credentials, and again after streamMs', async () => {
  const users = new Set(['ada', 'bob']);
  const authorize = ({ url, headers }: Request) =>
    users.has(headers.get('user')!) && url.endsWith(`/carts/${headers.get('user')}/watch`);
  const site = siteOf(...two({ authorize, limits: { streamMs: 300 } }));
  const [ada, bob, other] = [
    cartOf(site, 'ada', 'ada'),
    cartOf(site, 'bob', 'bob'),
    cartOf(site, 'ada', 'bob'),
  ];
  const seen = [ada, bob, other].map(follow);
  await shows([ada, bob], 0);
  users.delete('ada');
  await eventually(() => expect(ada.getSnapshot().error).toMatchObject({ code: 'FORBIDDEN' }));
  await add('bob');
  await shows([bob], 1);
  expect(seen[1]).toHaveLength(2);
  expect(seen[2]).toMatchObject([{ error: { code: 'FORBIDDEN' }, revision: 0 }]);
});

test('a joined follower is authorized again before it sees the next actor with the ID', async () => {
  let isGuest = true;
  const site = siteOf(...two({ authorize: (_, { id }) => id === 'hall' || isGuest }));
  await add('suite', 100);
  follow(cartOf(site, 'hall'));
  const seen = follow(cartOf(site, 'suite'));
  await eventually(() => expect(seen).toHaveLength(1));
  isGuest = false;
  await app.actor(Cart, 'suite').delete();
  await add('suite', 7);
  await eventually(() => expect(seen.at(-1)!.status).toBe('error'));
  expect(seen.map(({ context }) => context.cents)).toEqual([100, 0, 0]);
});

test('a follower does not get the longer streamMs of the handler that has the stream', async () => {
  let isLoggedIn = true;
  const [lax] = two() as [Handler];
  const strict = app.handler({ authorize: () => isLoggedIn, limits: { streamMs: 200 } });
  const site = siteOf((request) => (request.url.includes('/vault/') ? strict : lax)(request));
  const carts = [cartOf(site, 'lobby'), cartOf(site, 'vault')];
  for (const cart of carts) follow(cart);
  await shows(carts, 0);
  isLoggedIn = false;
  await eventually(() => expect(carts[1]!.getSnapshot().error).toMatchObject({ code: 'FORBIDDEN' }));
});

test('a channel does not join the stream of a handler at another path', async () => {
  const staff = app.handler({ authorize: () => true, basePath: '/staff' });
  const headers = { accept: `${PAGE};channel=1` };
  const reader = (await staff(new Request(`${ORIGIN}/staff/carts/a/watch`, { headers }))).body!.getReader();
  const [, address] = `${Buffer.from((await reader.read()).value!)}`.split('"');
  const accept = `${PAGE};channel=2;join=${address}`;
  expect(await answer(two()[0]!, 'carts/b/watch', undefined, { accept })).toEqual([202, { joined: false }]);
  await reader.cancel();
});

test.each<[string, Handler]>([
  ['CORS', () => Promise.reject(new TypeError('Failed to fetch'))],
  ['a body parser', async () => new Response('empty body', { status: 400 })],
  ['a proxy', async () => new Response('unsupported type', { status: 415 })],
])('each actor gets its own stream if %s refuses a GET with a Content-Type', async (_, refuse) => {
  const [handler] = two() as [Handler];
  const site = siteOf((request) => (request.headers.has('content-type') ? refuse : handler)(request));
  const carts = ids('own', 3).map((id) => cartOf(site, id));
  for (const cart of carts) follow(cart);
  await shows(carts, 0);
});

test('followers and waits recover after a 500', async () => {
  let failures = 0;
  const site = siteOf(
    ...two({ authorize: () => failures-- <= 0 || Promise.reject(new Error('no database')) }),
  );
  const cart = cartOf(site, 'recovers');
  follow(cart);
  const wait = cart.ask({ type: 'add', cents: 1 }, { until: 'shipping' });
  await eventually(() => expect(site).toMatchObject({ requests: 3, open: 1 }));
  failures = 4;
  site.cut();
  await eventually(() => expect(failures).toBeLessThan(0));
  await app.actor(Cart, 'recovers').send({ type: 'pay' });
  expect((await wait).context).toEqual({ cents: 1 });
  await shows([cart], 1);
});

test('each followed actor counts towards limits.streams until the page leaves it', async () => {
  const site = siteOf(...two({ limits: { streams: 2 } }));
  const carts = ids('limit', 3).map((id) => cartOf(site, id));
  const first = carts[0]!.subscribe(() => {});
  follow(carts[1]!);
  await shows(carts.slice(0, 2), 0);
  const third = follow(carts[2]!);
  await eventually(() => expect(site.requests).toBeGreaterThan(4));
  expect(third).toEqual([]);
  first.unsubscribe();
  await shows(carts.slice(1), 0);
});

test('slow handlers hold no connection, and only queries overtake them', async () => {
  const site = siteOf(...two());
  const desks = ids('desk').map((id) =>
    remoteActor<typeof Desk>(`${site.url}/desks/${id}`, { fetch: site.fetch }),
  );
  const calls = desks.map((desk) => Promise.all([desk.ask({ type: 'work' }), desk.ask({ type: 'double' })]));
  for (const _ of ['queued', 'known']) expect(await desks[0]!.ask({ type: 'done' })).toBe(0);
  await eventually(() => expect([site.requests, site.open, jobs.length]).toEqual([22, 1, 10]));
  for (const finish of jobs) finish();
  expect(await Promise.all(calls)).toEqual(desks.map(() => [{ output: 1 }, { output: 2 }]));
  expect(jobs).toHaveLength(10);
});

test('a request to join needs a preflight, and the address of an open stream', async () => {
  const [handler] = two() as [Handler];
  const accept = `${PAGE};channel=1;join=${'a'.repeat(12)}.${'0'.repeat(36)}`;
  expect((await handler(new Request(`${ORIGIN}/actors/carts/a/watch`, { headers: { accept } }))).status).toBe(
    415,
  );
  expect(await answer(handler, 'carts/a/watch', undefined, { accept })).toEqual([202, { joined: false }]);
  expect(
    (await call(handler, 'carts/a/watch', undefined, { accept: `${PAGE};channel=1;join=*.>` })).status,
  ).toBe(400);
});

test.each([1, 2, 3])(
  'snapshots stay in order, and the last one arrives, under random faults (seed %i)',
  async (seed) => {
    const random = seededRandom(seed);
    let isFaulty = true;
    const faulty = (handler: Handler) => async (request: Request) => {
      const fault = isFaulty ? random.below(10) : -1;
      // As a replica without shared streams.
      if (fault === 0) request.headers.delete('accept');
      const response = await handler(request);
      if (fault !== 1) return response;
      await response.body!.cancel();
      return new Response('Bad Gateway', { status: 502 });
    };
    const site = siteOf(...two({ limits: { streamMs: 150 } }).map(faulty));
    const names = ids(`fault${seed}-`, 6);
    const carts = names.map((id) => cartOf(site, id));
    const seen = carts.map(follow);
    await shows(carts, 0);
    for (let cents = 1; cents <= 12; cents++) {
      if (random.below(2) === 0) site.cut();
      await Promise.all(names.map((id) => add(id)));
      await shows([carts[random.below(6)]!], cents);
    }
    isFaulty = false;
    await shows(carts, 12);
    for (const snapshots of seen) {
      const counts = snapshots.map(({ context }) => context.cents).filter((n, at, all) => n !== all[at - 1]);
      expect(counts).toEqual([...new Set([0, ...counts, 12])].sort((a, b) => a! - b!));
    }
    await eventually(() => expect(site.open).toBe(1));
  },
);
