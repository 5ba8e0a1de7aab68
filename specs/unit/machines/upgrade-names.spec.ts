// The entries of `upgrades` have names, and each release must continue the list that is deployed.
import { defineHandlers, renameInvokes, renameStates, renameTimers, upgradeState } from 'troupe/actors';
import { keepingValues } from '../../../actors/machines/index.ts';
import { requestRollback } from '../../../client/actor-rollback.ts';
import { CHECKED_RELEASE } from '../../../schemas/custom/definition.ts';
import { startKinds } from '../../support/user-kinds.ts';

const scale = (name: string, factor: number) =>
  upgradeState({
    name,
    up: ({ price }) => ({ price: price * factor }),
    down: ({ price }) => ({ price: price / factor }),
  });
const [double, triple, tenfold] = [scale('double', 2), scale('triple', 3), scale('tenfold', 10)];

const plans = (...upgrades: any[]): any =>
  defineHandlers({
    kind: 'Plan',
    state: { price: 9 },
    upgrades,
    mutations: { add: ({ state }, amount: number) => (state.price += amount) },
  });

async function start() {
  const { world, run, serve, api, service } = await startKinds(plans());
  let running = service;
  let replicas = 1;
  const price = (amount = 0) => run(plans().of(api, 'pro').add(amount));
  const add = (...upgrades: unknown[]) => serve(`s${++replicas}`, [plans(...upgrades)]);
  const stop = () => run(running.stop());
  async function deploy(...upgrades: unknown[]) {
    await stop();
    running = await add(...upgrades);
    await world.clock.advance(10_000);
    return running;
  }
  const rollBack = (version?: number) => run(requestRollback(api, plans().kind, { version }));
  await price(1);
  return { run, api, price, add, stop, deploy, rollBack };
}

test.each([
  ['reordered', [triple, double], 'upgrades[0] is "triple", and was deployed as "double"', ''],
  ['shortened at its start', [triple], 'upgrades[0] is "triple", and was deployed as "double"', ''],
  ['merged wrongly', [double, tenfold, triple], 'upgrades[1] is "tenfold"', ', "tenfold"'],
])('a list that is %s is refused, with the right order', async (_, upgrades, problem, added) => {
  const { price, deploy } = await start();
  await deploy(double, triple);
  const error = await deploy(...upgrades).catch((thrown) => thrown);
  expect(error).toMatchObject({ code: 'INVALID', message: expect.stringContaining(problem) });
  expect(error.message).toContain(`in this order: "double", "triple"${added}.`);
  await expect(deploy(double)).rejects.toThrow('--record-version 2');
  await deploy(double, triple, tenfold);
  expect(await price()).toBe(600);
});

test('an entry that has converted no actor keeps its position until a rollback', async () => {
  const { run, price, add, deploy, rollBack } = await start();
  await run((await add(double)).stop());
  // A replica of the former release restarts.
  await deploy();
  await expect(add(triple)).rejects.toThrow(
    'troupe actor rollback plans.actors.troupe.dev --record-version 1',
  );
  await rollBack(2);
  await expect(add(triple)).rejects.toThrow('was deployed as "double"');
  await rollBack(1);
  await deploy(triple);
  await deploy(triple);
  expect(await price()).toBe(30);
  await expect(deploy(double)).rejects.toThrow('was deployed as "triple"');
});

test('a rollback frees a position once its records are converted and its release is replaced', async () => {
  const { price, add, stop, deploy, rollBack } = await start();
  await deploy(double);
  await stop();
  await rollBack();
  await expect(add(triple)).rejects.toThrow('was deployed as "double"');
  await deploy(double);
  await expect(add(triple)).rejects.toThrow('was deployed as "double"');
  await deploy(triple);
  expect(await price(1)).toBe(31);
});

test('a rollback does not free the position of a release that is deployed again', async () => {
  const { run, add, deploy, rollBack } = await start();
  await deploy(double);
  await rollBack();
  await deploy();
  await run((await add(double)).stop());
  await deploy();
  await expect(deploy(triple)).rejects.toThrow('was deployed as "double"');
});

test('a replica stops hosting the kind when another entry takes the position of its own', async () => {
  const { run, price, add, deploy, rollBack } = await start();
  const undone = await deploy(double);
  await rollBack();
  const earlier = await add();
  expect(undone.hosts[0]!.stopped.aborted).toBe(false);
  await add(triple);
  expect([undone, earlier].map(({ hosts }) => hosts[0]!.stopped.aborted)).toEqual([true, false]);
  await run(undone.stop());
  await run(earlier.stop());
  expect(await price(1)).toBe(31);
});

test('positions that Troupe 0.12 has stored get their names once', async () => {
  const { run, api, price, deploy } = await start();
  await deploy(scale('unnamed', 2));
  const name = 'plans.actors.troupe.dev';
  const { metadata } = await run(api.get('customresourcedefinitions', name));
  const stored = JSON.parse(metadata.annotations![CHECKED_RELEASE]!);
  for (const release of stored.releases) delete release.upgrades;
  const annotations = { [CHECKED_RELEASE]: JSON.stringify(stored) };
  await run(api.patch('customresourcedefinitions', name, { metadata: { annotations } }));
  await deploy(double);
  expect(await price()).toBe(20);
  await expect(deploy(scale('unnamed', 2))).rejects.toThrow('was deployed as "double"');
});

test('an entry needs a name of its own', () => {
  const { up, down } = double;
  const advice = "name must be a non-empty string, as in { name: 'cents-to-total', up, down }";
  expect(() => plans(double, { up, down })).toThrow(`Plan: upgrades[1].${advice}`);
  expect(() => upgradeState({ up, down } as never)).toThrow(`upgradeState: ${advice}`);
  expect(() => plans(double, triple, double)).toThrow('upgrades[2] repeats the name "double"');
  expect(() => plans(scale('x'.repeat(101), 2))).toThrow('more than 100 characters');
  const renaming = renameStates({ up: { a: 'b' }, down: {} });
  expect(plans(scale('x'.repeat(100), 2), renaming, renaming).upgrades).toHaveLength(3);
});

test('the helpers derive a name from what they rename', () => {
  const long = (last: string) => renameInvokes({ ['x'.repeat(200)]: last }).name;
  expect([
    renameStates({ up: { b: () => 'c', a: 'b' }, down: {}, actor: 'child' }).name,
    renameInvokes({ a: 'b' }, { state: 'paid' }).name,
    renameTimers({ 'xstate.after.1.m.a': 'stopped' }).name,
  ]).toEqual([
    'renameStates(a=b, b=*, actor child)',
    'renameInvokes(a=b, state paid)',
    'renameTimers(xstate.after.1.m.a=stopped)',
  ]);
  expect(long('a')).not.toBe(long('b'));
  expect(long('a').length).toBeLessThanOrEqual(100);
});

test('the values that an undone entry has kept do not return through another one', () => {
  const entry = (name: string) =>
    keepingValues(upgradeState({ name, up: () => ({ tip: 0 }), down: () => ({}) }), 0);
  const older = entry('tip').down({ object: {}, actor: { context: { state: { tip: 5 } } } } as any);
  expect(entry('tip').up(older).actor.context.state).toEqual({ tip: 5 });
  expect(entry('other').up(older).actor.context.state).toEqual({ tip: 0 });
});

test('a field that `down` has dropped does not count as deleted by the actor', () => {
  const entry = upgradeState({
    name: 'tip',
    up: ({ sum }) => ({ total: sum }),
    down: ({ total }) => ({ sum: total }),
  });
  const context = { state: { total: 1, tip: 5 }, fields: ['total', 'coupon', 'tip'] };
  const record: any = { object: {}, actor: { context } };
  const { up, down } = keepingValues(entry, 0, () => ({ initial: { total: 0, coupon: '', tip: 0 } }) as any);
  expect(down(record).actor.context.fields).toEqual(['total', 'coupon']);
  expect(up(down(record)).actor.context).toEqual(context);
  expect(keepingValues(entry, 0).down(record).actor.context.fields).toEqual(context.fields);
});
