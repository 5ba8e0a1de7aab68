// A client sends events straight to the actor's owner once a host has offered the route.
import { clientOf } from '../../../client/index.ts';
import { defineHandlers } from '../../../library/actors/index.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { add, Ledger } from '../../support/ledger.ts';
import { startKinds } from '../../support/user-kinds.ts';

async function start(kind = Ledger) {
  const started = await startKinds(kind);
  const { world } = started;
  /** The receivers of requests about the ledger, as `from>to`. */
  const hops: string[] = [];
  world.network.faults = {
    onMessage(from, to, subject) {
      if (/\.(api|mail)\..*\.main$|\.beat\.kind\.[^.]+$/.test(subject)) hops.push(`${from}>${to}`);
      return 'deliver';
    },
  };
  const clientWith = (options: object) => {
    const { bus, clock, random } = world.of('client');
    return clientOf({ bus, clock, random, cluster: 'spec', ...options }).actor(Ledger, 'main');
  };
  return { ...started, hops, clientWith, ledger: started.api.actor(Ledger, 'main') };
}

test('an event takes one hop after the first, until the route expires', async () => {
  const { world, run, hops, ledger } = await start();
  await run(ledger.send(add(1)));
  expect(hops.splice(0)).toEqual(['client>h1', 'h1>s1']);
  expect(await run(ledger.ask(add(2)))).toEqual({ position: 2 });
  expect(await run(ledger.send({ type: 'open' }))).toBe(false);
  await expect(run(ledger.ask({ type: 'open' }))).rejects.toMatchObject({ code: 'CONFLICT' });
  expect(hops.splice(0)).toEqual(['client>s1', 'client>s1', 'client>s1']);
  await world.clock.advance(10_000);
  await run(ledger.send(add(3)));
  expect(hops).toEqual(['client>h1', 'h1>s1']);
});

test('the object in a direct reply is the one that a read returns', async () => {
  const { run, ledger } = await start();
  await run(ledger.send(add(1)));
  expect(await run(ledger.ask({ type: 'close' }))).toEqual(await run(ledger.get()));
});

test("a handler's call takes one hop after the first", async () => {
  const Tally = defineHandlers({
    kind: 'Tally',
    state: { n: 0 },
    handlers: { add: async ({ state }) => ++state.n },
  });
  const { api, run, hops } = await start(Tally as never);
  for (const n of [1, 2]) expect(await run(Tally.of(api, 'main').add())).toBe(n);
  expect(hops).toEqual(['client>h1', 'h1>s1', 'client>s1']);
});

test('the first wait of a call takes one hop, and a later one goes through a host', async () => {
  const { run, hops, ledger } = await start();
  await run(ledger.send(add(1)));
  hops.length = 0;
  const asked = ledger.ask(add(2), { until: 'closed', withinMs: 4_000 });
  await expect(run(asked)).rejects.toMatchObject({ code: 'TIMEOUT', details: { applied: true } });
  expect(hops.splice(0)).toEqual(['client>s1', 'client>s1', 'client>h1', 'h1>s1']);
  const closed = await run(ledger.ask({ type: 'close' }, { until: 'closed' }));
  expect(hops).toEqual(['client>s1', 'client>s1']);
  expect(closed).toEqual(await run(ledger.get()));
});

test.each(['', 7, [], 'x'.repeat(2_000)].map((until) => [until]))(
  'a wrong until is refused with a route too (%#)',
  async (until) => {
    const { run, ledger } = await start();
    const refusal = () =>
      run(ledger.ask(add(1), { until } as never)).catch(({ code, message }) => ({ code, message }));
    const first = await refusal();
    expect(first).toHaveProperty('code');
    await run(ledger.send(add(1)));
    expect(await refusal()).toEqual(first);
  },
);

test('a host still refuses reserved and deeply nested events', async () => {
  const { run, ledger } = await start();
  await run(ledger.send(add(1)));
  const item = Array.from({ length: 500 }).reduce((inner) => [inner], []);
  for (const event of [{ type: 'object.delete' }, add(item as never)])
    await expect(run(ledger.send(event as never))).rejects.toMatchObject({ code: 'BAD_REQUEST' });
});

test('without a service the error is NO_HOST, and the next service is found', async () => {
  const { run, serve, service, ledger } = await start();
  await run(ledger.send(add(1)));
  await run(service.stop());
  await expect(run(ledger.send(add(2)))).rejects.toMatchObject({ code: 'NO_HOST' });
  await serve('s2');
  expect(await run(ledger.ask(add(3)))).toEqual({ position: 2 });
});

test('events are applied once and in order while the shard moves [long]', async () => {
  const { world, run, serve, service, ledger } = await start();
  await run(ledger.send(add(0)));
  world.network.faults = { onMessage: () => ({ delayMs: 5 }), onWrite: () => ({ delayMs: 20 }) };
  const items = Array.from({ length: 600 }, (_, index) => index + 1);
  const sent = Promise.all(items.map((item) => ledger.send(add(item))));
  await Promise.all([serve('s2').then(() => run(service.stop())), run(sent)]);
  expect((await run(ledger.get())).status.context.items.a).toEqual([0, ...items]);
});

test('a client that NATS denies the mailbox subject tries it once', async () => {
  const { world, run, clientWith } = await start();
  const bus = world.network.bus('limited');
  const request = bus.request.bind(bus);
  let denied = 0;
  bus.request = async (subject, ...rest) => {
    if (!subject.includes('.mail.')) return request(subject, ...rest);
    denied += 1;
    throw new TroupeError('FORBIDDEN', 'permissions violation');
  };
  const ledger = clientWith({ bus });
  for (const position of [1, 2, 3, 4]) expect(await run(ledger.ask(add(position)))).toEqual({ position });
  expect(denied).toBe(1);
});

test("a user's events always go through a host", async () => {
  const { run, hops, clientWith } = await start();
  const ledger = clientWith({ onBehalfOf: { username: 'ada', groups: ['system:masters'] } });
  for (const item of [1, 2]) await run(ledger.send(add(item)));
  expect(hops).toEqual(['client>h1', 'h1>s1', 'client>h1', 'h1>s1']);
});
