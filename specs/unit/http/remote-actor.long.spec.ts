// `remoteActor` against a handler, through a `fetch` that can lose requests, responses and streams.
import { resolve } from 'node:path';
import { gzipSync } from 'node:zlib';
import { useSelector } from '@xstate/react';
import { build } from 'esbuild';
import { type App, type Handler, serve } from 'troupe/actors';
import { type RemoteActor, RemoteError, type RemoteSnapshot, remoteActor } from 'troupe/browser';
import { Cart, cartMachine, ORIGIN } from './cart.ts';

type Snapshot = RemoteSnapshot<typeof Cart>;
type Fault = (request: Request, handler: Handler) => Promise<Response>;

let app: App;
let handler: Handler;

beforeAll(async () => {
  app = await serve({ kinds: [Cart] });
  handler = app.handler({ authorize: (_, { id }) => id !== 'private' });
});
afterAll(() => app.close());

const cartOf = (id: string, fault: Fault = (request) => handler(request)) =>
  remoteActor<typeof Cart>(`${ORIGIN}/actors/carts/${id}`, {
    fetch: (url, init) => fault(new Request(url, init), handler),
  });

function until(actor: RemoteActor<typeof Cart>, isTrue: (snapshot: Snapshot) => boolean): Promise<Snapshot> {
  return new Promise((resolve) => {
    if (isTrue(actor.getSnapshot())) return resolve(actor.getSnapshot());
    const { unsubscribe } = actor.subscribe((snapshot) => {
      if (!isTrue(snapshot)) return;
      resolve(snapshot);
      unsubscribe();
    });
  });
}

test('events are applied once and in order while requests and responses are lost', async () => {
  let count = 0;
  const cart = cartOf('lossy', async (request) => {
    count += 1;
    if (count % 3 === 1) return new Response('Bad Gateway', { status: 502 });
    const response = await handler(request);
    if (count % 3 === 2) throw new TypeError('Failed to fetch');
    return response;
  });
  const results = await Promise.all([
    cart.send({ type: 'add', cents: 1 }),
    cart.ask({ type: 'total' }),
    cart.send({ type: 'pay' }),
    cart.send({ type: 'add', cents: 10 }),
  ]);
  expect([results, count]).toEqual([[true, 1, true, false], 12]);
  expect(await app.actor(Cart, 'lossy').ask({ type: 'total' })).toBe(1);
});

test('a refusal is not repeated, and does not stop later events', async () => {
  const cart = cartOf('refused');
  const [refused, next] = [
    cart.send({ type: 'add', cents: -1 }).catch((error) => error),
    cart.ask({ type: 'total' }),
  ];
  expect(await refused).toBeInstanceOf(RemoteError);
  expect(await refused).toMatchObject({
    code: 'CONFLICT',
    status: 409,
    message: 'no refunds',
    applied: false,
  });
  expect(await next).toBe(0);
});

test('a wait for a state does not delay later events, and its timeout says that the event was applied', async () => {
  const cart = cartOf('waiting');
  const [packed] = await Promise.all([
    cart.ask({ type: 'pay' }, { until: 'shipping.packed' }),
    cart.send({ type: 'pack' }),
  ]);
  expect(packed.value).toEqual({ shipping: 'packed' });
  const late = cartOf('late').ask({ type: 'pay' }, { until: ['shipped'], withinMs: 20 });
  await expect(late).rejects.toMatchObject({ code: 'TIMEOUT', applied: true });
});

test('a subscriber gets the current snapshot after an outage, and the last one closes the stream', async () => {
  const streams: AbortSignal[] = [];
  const cut = new AbortController();
  let isDown = false;
  const cart = cartOf('followed', async (request) => {
    if (isDown) throw new TypeError('Failed to fetch');
    const { body, headers } = await handler(request);
    const signal = streams.push(request.signal) === 1 ? cut.signal : undefined;
    return new Response(body!.pipeThrough(new TransformStream(), { signal }), { headers });
  });
  expect(cart.getSnapshot()).toMatchObject({ status: 'loading', context: {}, connected: false });
  const seen: string[] = [];
  const { unsubscribe } = cart.subscribe(({ context, connected }) =>
    seen.push(`${context.cents} ${connected}`),
  );
  await until(cart, ({ connected }) => connected);
  isDown = true;
  cut.abort();
  await until(cart, ({ connected }) => !connected);
  for (const cents of [1, 2]) await app.actor(Cart, 'followed').send({ type: 'add', cents });
  isDown = false;
  await until(cart, ({ context }) => context.cents === 3);
  expect(seen).toEqual(['0 true', '0 false', '3 true']);
  unsubscribe();
  expect(streams.map(({ aborted }) => aborted)).toEqual([true, true]);
});

test('a refused stream, or a URL that is not an actor, is an error', async () => {
  const page = async () => new Response('<html>', { headers: { 'content-type': 'text/html' } });
  for (const [cart, code] of [
    [cartOf('private'), 'FORBIDDEN'],
    [cartOf('a', page), 'BAD_REQUEST'],
  ] as const) {
    expect(await new Promise((error) => cart.subscribe({ error }))).toMatchObject({ code });
    expect(cart.getSnapshot()).toMatchObject({ status: 'error', error: { code } });
  }
  await expect(cartOf('a', page).send({ type: 'pay' })).rejects.toMatchObject({ code: 'BAD_REQUEST' });
});

test('matches and hasTag agree with xstate', async () => {
  const remote = await cartOf('nested').ask({ type: 'pay' });
  const local = cartMachine.resolveState({ value: remote.value as never, context: { cents: 0, secret: '' } });
  const states = [
    'open',
    'shipping',
    'shipping.picking',
    'shipping.packed',
    { shipping: 'picking' },
    { shipping: 'packed' },
  ] as const;
  expect(states.map((state) => remote.matches(state))).toEqual(
    states.map((state) => local.matches(state as never)),
  );
  expect([remote.matches('shipping.picking'), remote.hasTag('busy')]).toEqual([true, true]);
});

test('it is typed from the kind, and small', async () => {
  const typed = async (cart: RemoteActor<typeof Cart>) => {
    useSelector(cart, (snapshot) => snapshot.context.cents) satisfies number | undefined;
    useSelector(cart, (snapshot) =>
      snapshot.status === 'active' ? snapshot.context.cents : 0,
    ) satisfies number;
    (await cart.ask({ type: 'total' })) satisfies number;
    // @ts-expect-error: the field is private.
    cart.getSnapshot().context.secret;
    // @ts-expect-error: there is no such state.
    cart.getSnapshot().matches('shipping.lost');
    // @ts-expect-error: there is no such tag.
    cart.getSnapshot().hasTag('idle');
    // @ts-expect-error: the event lacks a field.
    await cart.send({ type: 'add' });
    // @ts-expect-error: there is no such state.
    await cart.ask({ type: 'pay' }, { until: 'lost' });
  };
  void typed;
  const entryPoints = [resolve(import.meta.dirname, '../../../browser/index.ts')];
  const { outputFiles } = await build({
    entryPoints,
    bundle: true,
    minify: true,
    format: 'esm',
    write: false,
  });
  expect(outputFiles[0]!.contents.length).toBeLessThan(12_000);
  expect(gzipSync(outputFiles[0]!.contents).length).toBeLessThan(5_200);
});
