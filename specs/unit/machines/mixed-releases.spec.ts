// Replicas of two releases run side by side during a deploy or a rollback, and lose no message.
import { assign, createMachine, raise, sendTo } from 'xstate';
import { z } from 'zod';
import { requestRollback } from '../../../client/actor-rollback.ts';
import { actorOf, defineKind, renameStates } from '../../../index.ts';
import { encode } from '../../../messaging/envelope.ts';
import { jetStreamOf } from '../../../messaging/jetstream.ts';
import { recordAt, startKinds } from '../../support/user-kinds.ts';

const IDS = Array.from({ length: 6 }, (_, at) => `w${at}`);
const count = { actions: assign({ n: ({ context }: any) => context.n + 1 }) };

const wallet = (config: object, options: object = {}): any =>
  defineKind({ kind: 'Wallet', machine: createMachine({ context: { n: 0 }, ...config } as any), ...options });

const Order: any = defineKind({
  kind: 'Order',
  machine: createMachine({
    on: { cancel: { actions: sendTo(({ self }) => actorOf(wallet({}), self.id), { type: 'refund' }) } },
  }),
});

async function start(first: unknown) {
  const fixture = await startKinds(first as any);
  const { run, api } = fixture;
  const statuses = async () =>
    (await run(api.resource(first as any).list())).items.map(({ status }: any) => status);
  const sendAll = (kind: any, event: object) =>
    run(Promise.all(IDS.map((id) => api.actor(kind, id).send(event as any))));
  const counts = async () => (await statuses()).map(({ context }) => context.n);
  return { ...fixture, statuses, sendAll, counts };
}

const typed = (...types: string[]) => ({ events: z.object({ type: z.enum(types) }) });
const inStates = (a: object) => ({ initial: 'a', states: { a: { on: a }, b: { on: { refund: count } } } });

describe.each([
  ['a new event', wallet({ on: { open: {} } }), wallet({ on: { refund: count } })],
  ['a new transition', wallet(inStates({})), wallet(inStates({ refund: count }))],
  [
    'an event that the old schema refuses',
    wallet({ on: { refund: count } }, typed('open')),
    wallet({ on: { refund: count, other: {} } }, typed('refund')),
  ],
])('%s', (_, first, second) => {
  test('of a client or an outbox moves its actor to a newer replica', async () => {
    const { world, serve, sendAll, counts } = await start(first);
    await serve('s2', [second, Order]);
    expect(await sendAll(second, { type: 'refund' })).toEqual(IDS.map(() => true));
    await sendAll(Order, { type: 'cancel' });
    await world.clock.advance(2_000);
    expect(await counts()).toEqual(IDS.map(() => 2));
  });

  test('waits in the outbox while the newer replica restarts [long]', async () => {
    const { world, serve, sendAll, counts } = await start(first);
    await serve('orders', [Order]);
    (await serve('s2', [second])).crash();
    await sendAll(Order, { type: 'cancel' });
    await world.clock.advance(30_000);
    await serve('s3', [second]);
    await world.clock.advance(15_000);
    expect(await counts()).toEqual(IDS.map(() => 1));
  });
});

test('an event that the newer release has removed moves to an older replica, and one that none knows is refused', async () => {
  const [first, second] = [wallet({ on: { refund: count } }), wallet({ on: { credit: count } })];
  const { run, api, serve, sendAll, counts } = await start(first);
  await serve('s2', [second]);
  await sendAll(first, { type: 'refund' });
  await sendAll(second, { type: 'credit' });
  expect(await counts()).toEqual(IDS.map(() => 2));
  await expect(run(api.actor(first, 'w0').ask({ type: 'typo' }))).rejects.toMatchObject({ code: 'CONFLICT' });
});

test('a stream message that the old release would skip is read by the newer one', async () => {
  const subscribes = (event: unknown) =>
    IDS.map((id) => ({ stream: 'S', subject: `s.${id}`, actor: () => id, event }));
  const first = wallet({ on: { count } }, { subscribes: subscribes(() => null) });
  const second = wallet({ on: { count } }, { subscribes: subscribes(() => ({ type: 'count' })) });
  const { world, run, api, serve } = await startKinds(Order);
  const { bus, store } = world.of('publisher');
  await jetStreamOf(store).createStream('S', ['s.*']);
  await serve('s2', [first]);
  await serve('s3', [second]);
  for (const id of IDS) bus.publish(`s.${id}`, encode({}));
  await world.clock.advance(5_000);
  const { items } = await run(api.resource(first).list());
  expect(items.map(({ status }: any) => status.context.n)).toEqual(IDS.map(() => 1));
});

test('a write with a new field of the spec reaches the newer release', async () => {
  const [first, second] = [{}, { note: z.string() }].map((more) =>
    wallet({}, { spec: z.object({ cents: z.number(), ...more }) }),
  );
  const { run, api, serve } = await start(first);
  await serve('s2', [second]);
  const stored = await run(Promise.all(IDS.map((id) => api.actor(second, id).apply({ cents: 1, note: id }))));
  expect(stored.map(({ spec }: any) => spec.note)).toEqual(IDS);
});

test('a new state and a new delayed event survive the restart of the only newer replica [long]', async () => {
  const first = wallet({ initial: 'a', states: { a: {} } });
  const second = wallet({
    initial: 'a',
    on: { later: { actions: raise({ type: 'due' }, { delay: 10_000 }) }, due: count, enter: '.b' },
    states: { a: {}, b: { after: { 10000: count } } },
  });
  const { world, run, api, serve, counts } = await start(first);
  const newer = await serve('s2', [second]);
  await run(
    Promise.all(IDS.map((id, at) => api.actor(second, id).send({ type: at % 2 ? 'later' : 'enter' }))),
  );
  newer.crash();
  await world.clock.advance(20_000);
  await serve('s3', [second]);
  await world.clock.advance(60_000);
  expect(await counts()).toEqual(IDS.map(() => 1));
});

describe('a rollback', () => {
  const chart = (state: string, more = {}) => ({
    initial: state,
    on: { count },
    states: {
      [state]: { after: { 40000: 'expired' }, on: 'refunding' in more ? { refund: 'refunding' } : {} },
      expired: {},
      ...more,
    },
  });
  const first = wallet(chart('held'));
  const COMMAND = 'troupe actor rollback wallets.actors.troupe.dev';

  test('is refused until the newer release has run `down`, and that stops when it is deployed again', async () => {
    const second = wallet(chart('reserved'), {
      upgrades: [renameStates({ up: { held: 'reserved' }, down: { reserved: 'held' } })],
    });
    const { world, run, api, serve, service, sendAll, statuses } = await start(first);
    const version = async () =>
      (await recordAt(world, 'wallets_actors_troupe_dev.default.w0'))!.actor.version;
    await run(service.stop());
    const newer = await serve('s2', [second]);
    await world.clock.advance(6_000);
    await sendAll(second, { type: 'count' });
    await expect(serve('s3', [first])).rejects.toThrow(`run \`${COMMAND} --record-version 1\` (6 actors`);
    expect((await run(api.resource(second).list({ fieldSelector: 'recordVersion=2' }))).items).toHaveLength(
      6,
    );
    await run(api.actor(second, 'w0').pause());
    expect(await run(requestRollback(api, second.kind, {}))).toEqual({
      version: 1,
      newer: [2],
      unknownStates: [],
    });
    expect(await version()).toBeUndefined();
    await run(api.actor(second, 'w0').resume());
    await sendAll(second, { type: 'count' });
    expect(await version()).toBeUndefined();
    await run(newer.stop());
    const older = await serve('s3', [first]);
    await world.clock.advance(40_000);
    expect(await statuses()).toEqual(IDS.map(() => ({ phase: 'expired', context: { n: 2 } })));
    await run(older.stop());
    await serve('s4', [second]);
    await world.clock.advance(6_000);
    await sendAll(second, { type: 'count' });
    expect(await version()).toBe(2);
  });

  test('is refused until the actors in an added state have a state to move to', async () => {
    const second = wallet(chart('held', { refunding: {} }));
    const { run, api, serve, service, sendAll, statuses } = await start(first);
    await run(service.stop());
    const newer = await serve('s2', [second]);
    await sendAll(second, { type: 'refund' });
    await run(newer.stop());
    await expect(serve('s3', [first])).rejects.toThrow(
      `to roll back, run \`${COMMAND} --move refunding=STATE\``,
    );
    for (const [moves, unknownStates] of [
      [{ refundng: 'expired' }, ['refundng']],
      [{ refunding: 'expird' }, ['expird']],
      [{ refunding: 'expired' }, []],
    ] as const)
      expect(await run(requestRollback(api, second.kind, { moves }))).toMatchObject({ unknownStates });
    await serve('s3', [first]);
    await sendAll(first, { type: 'count' });
    expect(await statuses()).toEqual(IDS.map(() => ({ phase: 'expired', context: { n: 1 } })));
  });

  test('can still move the actors that entered an added state after its check [long]', async () => {
    const second = wallet(chart('held', { refunding: {} }));
    const { world, run, api, serve, service, sendAll, statuses } = await start(first);
    const newer = await serve('s2', [second]);
    await run(service.stop());
    await serve('s3', [first]);
    await sendAll(second, { type: 'refund' });
    await run(newer.stop());
    await world.clock.advance(125_000);
    const errors = IDS.map((id) =>
      api
        .actor(first, id)
        .send({ type: 'count' })
        .catch(({ code }) => code),
    );
    expect(await run(Promise.all(errors))).toEqual(IDS.map(() => 'STEP_FAILED'));
    await run(requestRollback(api, second.kind, { moves: { refunding: 'expired' } }));
    expect(await statuses()).toEqual(IDS.map(() => ({ phase: 'expired', context: { n: 0 } })));
  });
});
