// Overdue timers, kinds without a replica and large numbers of failures: in the list, in the metrics, and their cost.
import { assign, createMachine, fromPromise, sendTo } from 'xstate';
import { FAILURE_LIMITS } from '../../../actors/resources/api/failure-pages.ts';
import { failurePages, GROUP_LIMITS } from '../../../client/failures.ts';
import { actorOf, defineKind, refuse, withRetry } from '../../../library/actors/index.ts';
import { decode, encode } from '../../../messaging/envelope.ts';
import { render } from '../../../messaging/telemetry/exposition.ts';
import { meteredService } from '../../support/growth/service.ts';
import { injectLimits } from '../../support/limits.ts';

const range = (length: number) => Array.from({ length }, (_, at) => at);
const fail = assign(({ context, event }: any) => {
  throw new Error(event.why ?? context.why);
});
const broken: any = fromPromise(() => Promise.reject(new Error('down')));
const Order: any = defineKind({
  kind: 'Order',
  machine: createMachine({
    context: { why: '' },
    initial: 'new',
    on: {
      crash: { actions: fail },
      decline: { actions: refuse('no') },
      tell: {
        actions: sendTo(
          ({ event }: any) => actorOf(Order, event.to),
          ({ event }: any) => event.event,
        ),
      },
    },
    states: {
      new: {
        on: {
          touch: { actions: assign({ why: 'none' }) },
          remind: 'waiting',
          ship: 'shipping',
          charge: 'charging',
          jam: { target: 'jammed', actions: assign({ why: ({ event }: any) => event.why }) },
        },
      },
      waiting: { after: { 600000: 'new' } },
      shipping: { invoke: { src: broken } },
      charging: { invoke: { src: withRetry(broken, { attempts: 100 }), onError: 'new' } },
      jammed: { after: { 1: { actions: fail } } },
    },
  } as any),
});
const Other = defineKind({ kind: 'Other', machine: createMachine({}) });
const ORDERS = { plural: Order.kind.plural, namespace: '', name: '' };

async function start(idleRecordBytes?: number) {
  const service = meteredService(idleRecordBytes);
  const { run, client, replicas } = service;
  await run(service.start([Order]).then(() => service.start([Order])));
  const send = (ids: string[], event: object) =>
    run(Promise.allSettled(ids.map((id) => client.actor(Order, id).send(event as never))));
  const listed = async () => (await run(client.failures())).map(({ sort, actors }) => `${actors} ${sort}`);
  const counted = async () => {
    const families = await run(Promise.all(replicas.map(({ replica }) => replica.families())));
    const sums: Record<string, number> = {};
    const text = families.map(render).join('');
    for (const [, sort, value] of text.matchAll(/^troupe_failures\{.*sort="(\w+)"\} ([1-9]\d*)$/gm))
      sums[sort!] = (sums[sort!] ?? 0) + Number(value);
    return sums;
  };
  return { ...service, send, listed, counted };
}

const ids = (prefix: string, count: number) => range(count).map((at) => `${prefix}${at}`);

test.each([
  ['small', 2 ** 24],
  ['large', 16_000],
])('each sort is listed and counted in a %s kind', async (_, idleRecordBytes) => {
  const app = await start(idleRecordBytes);
  const { run, client, clock, send } = app;
  await send([...ids('fine', 40), 'edited'], { type: 'touch' });
  await send(['paused', 'punctual', 'late0', 'late1'], { type: 'remind' });
  await run(client.actor(Order, 'paused').pause());
  expect([await app.listed(), await app.counted()]).toEqual([[], {}]);

  // No replica can read a record of a later version, so its timer does not fire. The deadline of an edit is no timer.
  const bucket = await run(app.network.store('spec').bucket('troupe_dev'));
  for (const id of ['late0', 'late1', 'edited']) {
    const { key, value, revision } = (await run(bucket.get(`${ORDERS.plural}.default.${id}`)))!;
    const { object, actor }: any = decode(value);
    if (id !== 'late0') actor.deadlines['troupe.edited'] = revision;
    await run(bucket.update(key, encode({ object, actor: { ...actor, version: 9 } }), revision));
  }
  await send(ids('jam', 3), { type: 'jam', why: 'rust' });
  await send(ids('ship', 4), { type: 'ship' });
  await send(['charge'], { type: 'charge' });
  for (const to of [...ids('fine', 30), 'fine0'])
    await send(['teller'], { type: 'tell', to, event: { type: 'crash', why: 'no address' } });
  // A refusal is counted apart from bugs, and a caller has seen its error.
  await send(['teller'], { type: 'tell', to: 'fine1', event: { type: 'decline' } });
  await send(['fine2'], { type: 'crash', why: 'seen' });
  await clock.advance(700_000);
  expect((await app.listed()).sort()).toEqual([
    '1 deadLetter',
    '1 failing',
    '2 overdue',
    '3 stuck',
    '30 deadLetter',
    '4 failed',
  ]);
  expect(await app.counted()).toEqual({
    overdue: 2,
    stuck: 3,
    deadLetter: 31,
    refused: 1,
    failed: 4,
    failing: 1,
  });

  const letters = (await run(client.list('deadletters'))).items;
  await run(Promise.all(letters.map(({ metadata }) => client.delete('deadletters', metadata.name))));
  for (const id of [...ids('jam', 3), ...ids('ship', 4), 'charge'])
    await run(client.actor(Order, id).edit({ state: 'new' }));
  expect([await app.listed(), await app.counted()]).toEqual([['2 overdue'], { overdue: 2 }]);
});

test('without a replica, the kind and its overdue timers are listed, but not those of paused actors', async () => {
  const app = await start();
  const { run, client, clock, send } = app;
  await send(['paused', 'a b', 'c'], { type: 'remind' });
  await run(client.actor(Order, 'paused').pause());
  await run(app.start([Other]).then(app.stop).then(app.stop));
  expect(await app.listed()).toEqual(['0 unserved']);
  await clock.advance(700_000);
  expect(await run(client.failures())).toMatchObject([
    { sort: 'unserved', reason: 'NoHost', kind: 'orders.actors.troupe.dev' },
    { sort: 'overdue', name: 'after 600 s in waiting', actors: 2, command: "troupe why 'orders/a~20b'" },
  ]);
  expect(await app.counted()).toEqual({ unserved: 1 });
  await run(app.start([Order]));
  expect([await app.listed(), await app.counted()]).toEqual([[], {}]);
});

test('a listing resumes on any replica and at any time, and has each actor once while others are repaired', async () => {
  injectLimits(FAILURE_LIMITS, { keyBytes: 500, pageKeys: 8 });
  const app = await start();
  const { run, client, send } = app;
  await send(ids('o', 60), { type: 'jam', why: 'rust' });
  await send(ids('o1x', 9), { type: 'jam', why: 'dust' });
  const { cause } = (await run(client.failures())).find(({ actors }) => actors === 60)!;
  const seen: string[] = [];
  let token: string | undefined;
  do {
    const { value } = await run(failurePages(client, ORDERS, { cause, limit: 5, continue: token }).next());
    expect(value.items.length).toBeLessThanOrEqual(5);
    for (const { actor } of value.items) {
      seen.push(actor.name);
      // It is repaired, and fails again.
      await run(client.actor(Order, actor.name).edit({ state: 'new' }));
      await send([actor.name], { type: 'jam', why: 'rust' });
    }
    if (seen.length % 4 === 0) await run(app.start([Order]).then(app.stop));
    token = value.metadata.continue;
  } while (token);
  expect(seen).toEqual(ids('o', 60).sort());
  await expect(run(failurePages(client, ORDERS, { continue: 'x' }).next())).rejects.toThrow(
    'continue: Invalid',
  );
});

test('causes beyond the limit are counted together', async () => {
  injectLimits(GROUP_LIMITS, { causes: 2 });
  const { run, client, send } = await start();
  for (const why of ['rust', 'dust', 'sand', 'mud']) await send([`${why}-1`], { type: 'jam', why });
  const failures = await run(client.failures());
  expect(failures.map(({ actors }) => actors).sort()).toEqual([1, 1, 2]);
  expect(failures.find(({ actors }) => actors === 2)!.cause).toBe('other');
});

test('healthy actors with timers add nothing to the cost', async () => {
  const costs = [];
  for (const healthy of [200, 2_000]) {
    const app = await start();
    await app.send(ids('jam', 5), { type: 'jam', why: 'rust' });
    await app.send(ids('fine', healthy), { type: 'remind' });
    await app.clock.advance(60_000);
    const idle = await app.cost(async () => {});
    const { bytes } = await app.cost(async () => expect(await app.client.failures()).toHaveLength(1));
    costs.push(bytes - idle.bytes);
  }
  expect(costs[1]).toBeLessThan(2 * costs[0]!);
});
