// An invocation that is running during a deploy keeps its idempotency key and its input, or the release is refused.
import { createMachine, fromPromise, spawnChild } from 'xstate';
import {
  askActor,
  defineKind,
  invocationOf,
  renameInvokes,
  renameStates,
  withRetry,
} from '../../../index.ts';
import { startKinds } from '../../support/user-kinds.ts';

let runs: { name: string; key: string; input: unknown; finish: () => void }[];

const record = (name: string, { self, input }: any) =>
  new Promise<void>((finish) => runs.push({ name, key: invocationOf(self).key, input, finish }));
const charge = fromPromise((args) => record('charge', args));
const editedCharge = fromPromise(async (args) => await record('charge', args));
const other = fromPromise((args) => record('other', args));
const input = ({ event }: any) => ({ card: event.card });
const pay = (src: unknown, more = {}) => ({ src, input, onDone: '#paid', ...more });

function release(charging: object, { actors = { charge, other }, id, ...options }: any = {}) {
  const states = { idle: { on: { pay: 'charging' } }, charging, paid: { id: 'paid' } };
  const machine = createMachine({ id, initial: 'idle', on: { poke: {} }, states } as any, { actors });
  return defineKind({ kind: 'Payment', machine, ...options });
}

async function startPayment(first: ReturnType<typeof release>) {
  runs = [];
  const { run, api, serve, service } = await startKinds(first);
  const payment = api.actor(first, 'a');
  await run(payment.send({ type: 'pay', card: 'visa' }));
  let [current, count] = [service, 0];
  const deploy = async (next: ReturnType<typeof release>) => {
    await run(current.stop());
    current = await serve(`next-${++count}`, [next]);
  };
  const charges = () => runs.filter(({ name }) => name === 'charge');
  const phase = async () => (await run(payment.get())).status.phase;
  return { deploy, charges, phase, run, payment, serve };
}

const named = () => release({ invoke: pay('charge') });
const inline = () => release({ invoke: pay(charge) });
const worker = (id: string, states = {}) =>
  createMachine({
    id,
    invoke: { src: charge, input: { card: 'visa' }, onDone: '.done' },
    initial: 'busy',
    states: { busy: {}, done: { type: 'final' }, ...states },
  });

test.each<[string, typeof named, typeof named]>([
  [
    'withRetry is added',
    named,
    () => release({ invoke: pay('charge') }, { actors: { charge: withRetry(charge) } }),
  ],
  ['another invoke is listed first', named, () => release({ invoke: [{ src: 'other' }, pay('charge')] })],
  ['the machine gets an ID', named, () => release({ invoke: pay('charge') }, { id: 'order' })],
  ['the invoke gets an ID', named, () => release({ invoke: pay('charge', { id: 'pay' }) })],
  [
    'the logic is edited',
    named,
    () => release({ invoke: pay('charge') }, { actors: { charge: editedCharge } }),
  ],
  [
    'the logic is renamed and edited under its ID',
    () => release({ invoke: pay('charge', { id: 'pay' }) }),
    () => release({ invoke: pay('bill', { id: 'pay' }) }, { actors: { bill: editedCharge } }),
  ],
  [
    'the invoke moves to another state',
    () => release({ invoke: pay('charge'), initial: 'x', states: { x: {} } }),
    () => release({ initial: 'x', states: { x: { invoke: pay('charge') } } }),
  ],
  [
    'inline logic follows other inline logic',
    inline,
    () => release({ invoke: [{ src: other }, pay(charge)] }),
  ],
  [
    'its inline child machine gets another state',
    () => release({ invoke: pay(worker('a')) }),
    () => release({ invoke: pay(worker('a', { failed: {} })) }),
  ],
  [
    'two inline invokes change places',
    () => release({ invoke: [pay(charge), { src: other }] }),
    () => release({ invoke: [{ src: other }, pay(charge)] }),
  ],
  [
    'its child machine is renamed',
    () => release({ invoke: pay('a') }, { actors: { a: worker('a') } }),
    () => release({ invoke: pay('b') }, { id: 'order', actors: { b: worker('b') } }),
  ],
])('the key survives a deploy and a rollback when %s', async (_, first, second) => {
  const { deploy, charges, phase } = await startPayment(first());
  await deploy(second());
  await deploy(first());
  await deploy(second());
  expect(charges().map(({ key, input }) => [key, input])).toEqual(
    Array(4).fill([runs[0]!.key, { card: 'visa' }]),
  );
  expect(new Set(runs.filter(({ name }) => name === 'other').map(({ key }) => key)).size).toBeLessThan(2);
  charges().at(-1)!.finish();
  await phase();
  expect(await phase()).toBe('paid');
});

test('a rollback continues an invoke that the release removed, unless the state was entered again', async () => {
  const without = release({ on: { again: { target: 'charging', reenter: true } } });
  const constant = release({ invoke: { src: 'charge' } });
  const { deploy, charges, run, payment } = await startPayment(named());
  await deploy(without);
  await deploy(named());
  await deploy(without);
  await run(payment.send({ type: 'again' }));
  await deploy(constant);
  expect(charges().map(({ key }) => key === runs[0]!.key)).toEqual([true, true, false]);
});

test('a finished invoke does not run again under its new ID', async () => {
  const { deploy, charges, phase } = await startPayment(release({ invoke: { src: 'charge' } }));
  charges()[0]!.finish();
  await phase();
  await deploy(release({ invoke: [{ src: 'other' }, { src: 'charge' }] }, { id: 'order' }));
  expect(runs.map(({ name }) => name)).toEqual(['charge', 'other']);
});

/** The upgrades that a refusal prints: those for the same work, and then the one for other work. */
async function printedBy(deploying: Promise<void>): Promise<any[]> {
  const message = await deploying.then(() => 'accepted', String);
  expect(message).toContain('it is unclear whether the invoke');
  expect(message).not.toMatch(/the invoke (".*?") continues as \1;/);
  const texts = message.match(/renameInvokes\(\{.*?\}\)/g)!;
  return texts.map((text) => new Function('renameInvokes', `return ${text}`)(renameInvokes));
}

const step = (name: string) => fromPromise((args) => record(name, args));
const next = () => ({ card: 'next' });

describe.each<[string, object, object]>([
  [
    'ID, name, logic and input',
    pay('charge', { id: 'a', input: {} }),
    pay('other', { id: 'b', input: next }),
  ],
  ['ID', pay('charge', { id: 'a', input: { op: 1 } }), pay('charge', { id: 'b', input: { op: 2 } })],
  ['name for logic from one factory', pay('first', { input: next }), pay('second', { input: next })],
  ['inline logic', pay(charge, { input: next }), pay(other, { input: next })],
  ['input', pay('charge'), pay('charge', { input: next })],
])('an invoke with another %s', (_, before, after) => {
  const actors = { charge, other, first: step('first'), second: step('second') };
  const first = () => release({ invoke: before }, { actors });
  const second = (upgrades?: unknown) => release({ invoke: after }, { actors, upgrades });
  const keys = () => runs.map(({ key }) => runs.findIndex((one) => one.key === key));

  test('keeps the key only if the upgrade says that it is the same work', async () => {
    const { deploy } = await startPayment(first());
    const [same] = await printedBy(deploy(second()));
    await deploy(second([same]));
    await deploy(first());
    expect(keys()).toEqual([0, 0, 0]);
  });

  test('gets its own key as other work, and a rollback continues the former work', async () => {
    const { deploy } = await startPayment(first());
    const [, stopped] = await printedBy(deploy(second()));
    await deploy(second([stopped]));
    await deploy(first());
    expect(keys()).toEqual([0, 1, 0]);
  });
});

test.each([
  ['one ID', 'pay'],
  ['no ID', undefined],
])('three invokes with %s that replace each other keep their own keys through rollbacks', async (_, id) => {
  const stop = renameInvokes({ [id ?? '0.(machine).charging']: 'stopped' });
  const [first, second, third] = [charge, other, step('third')].map((src, at) =>
    release({ invoke: { id, src } }, { upgrades: Array(at).fill(stop) }),
  );
  const { deploy } = await startPayment(first!);
  for (const next of [second, third, second, first, second]) await deploy(next!);
  expect(runs.map(({ key }) => runs.findIndex((one) => one.key === key))).toEqual([0, 1, 2, 1, 0, 1]);
});

test('other logic under the same ID gets its own input', async () => {
  const { deploy } = await startPayment(release({ invoke: pay('charge', { id: 'pay' }) }));
  await deploy(release({ invoke: { id: 'pay', src: 'other', input: { order: 1 } } }, { actors: { other } }));
  expect(runs[1]).toMatchObject({ name: 'other', key: runs[0]!.key, input: { order: 1 } });
});

test('an inline askActor continues although its text has changed with Troupe, unless its input has', async () => {
  const asking = (text: string, input: unknown) => {
    const src: any = askActor(named() as any);
    src.config.toString = () => text;
    return release({ invoke: { src, input, onError: {} } });
  };
  const question = () => ({ id: 'b', event: { type: 'poke' } });
  const { deploy } = await startPayment(asking('0.12', question));
  await deploy(asking('0.13', question));
  await printedBy(deploy(asking('0.14', () => question())));
});

test('a spawned child continues with other inline logic only after an upgrade', async () => {
  const spawning = (all: unknown[], upgrades?: unknown) =>
    release({ entry: all.map((logic: any) => spawnChild(logic)) }, { actors: {}, upgrades });
  const { deploy, charges } = await startPayment(spawning([charge]));
  await deploy(spawning([other, charge]));
  const [from, to] = [1, 0].map((place) => `xstate.spawn.${place}.(machine).charging`);
  await expect(deploy(spawning([editedCharge]))).rejects.toThrow(`renameInvokes({ "${from}": "${to}" })`);
  await deploy(spawning([editedCharge], [renameInvokes({ [from!]: to! })]));
  await deploy(spawning([other, charge]));
  expect(charges().map(({ key }) => key)).toEqual(Array(4).fill(runs[0]!.key));
});

test('an ambiguous edit is refused with the upgrade that resolves it', async () => {
  const edited = (upgrades?: unknown) =>
    release({ invoke: [{ src: other }, pay(editedCharge, { input: { card: 'new' } })] }, { upgrades });
  const { deploy, charges } = await startPayment(inline());
  await expect(deploy(edited())).rejects.toThrow(
    'or renameInvokes({ "0.(machine).charging": "1.(machine).charging" }) to',
  );
  await deploy(edited([renameInvokes({ '0.(machine).charging': '1.(machine).charging' })]));
  await deploy(inline());
  expect(charges().map(({ key, input }) => [key, input])).toEqual(
    Array(3).fill([runs[0]!.key, { card: 'visa' }]),
  );
});

test('an ambiguous edit is refused while running replicas can still enter its state', async () => {
  const { serve, charges, phase } = await startPayment(inline());
  charges()[0]!.finish();
  await phase();
  await expect(serve('s2', [release({ invoke: [{ src: other }, { src: editedCharge }] })])).rejects.toThrow(
    /renameInvokes.*running replicas/,
  );
});

test('a machine cannot replace a running promise, unless an upgrade stops that', async () => {
  const replaced = (upgrades?: unknown) =>
    release({ invoke: { src: 'charge' } }, { actors: { charge: worker('w') }, upgrades });
  const { deploy, charges } = await startPayment(named());
  await expect(deploy(replaced())).rejects.toThrow('renameInvokes({ "0.(machine).charging": "stopped" })');
  await deploy(replaced([renameInvokes({ '0.(machine).charging': 'stopped' })]));
  expect(new Set(charges().map(({ key }) => key)).size).toBe(2);
});

test.each([
  ['constant', (who: string) => ({ who })],
  ['computed', (who: string) => () => ({ who })],
])(
  'invokes that differ only in a %s input keep their results when they change places',
  async (_, inputFor) => {
    const both = (...order: string[]) =>
      release({
        invoke: order.map((who) => ({
          src: 'charge',
          input: inputFor(who),
          ...(who === 'buyer' && { onDone: '#paid' }),
        })),
      });
    const { deploy, charges, phase } = await startPayment(both('buyer', 'seller'));
    await deploy(both('seller', 'buyer'));
    charges()
      .findLast(({ input }: any) => input.who === 'buyer')!
      .finish();
    await phase();
    expect([await phase(), new Set(runs.map(({ key }) => key)).size]).toEqual(['paid', 2]);
  },
);

test('a new step before a running invoke is refused, until an upgrade moves its actors past that step', async () => {
  const stepped = (upgrades?: unknown) =>
    release(
      {
        initial: 'check',
        states: { check: { invoke: { src: 'other', onDone: 'bill' } }, bill: { invoke: pay('charge') } },
      },
      { upgrades },
    );
  const { deploy } = await startPayment(named());
  await expect(deploy(stepped())).rejects.toThrow('has moved to the state "charging.bill"');
  await deploy(
    stepped([renameStates({ up: { charging: 'charging.bill' }, down: { 'charging.bill': 'charging' } })]),
  );
  expect(runs.map(({ name, key }) => [name, key])).toEqual(Array(2).fill(['charge', runs[0]!.key]));
});

test('an operator who moves an actor out of a state and back starts new work, and can store a Date', async () => {
  const { charges, run, payment } = await startPayment(
    release({ invoke: { src: 'charge', input: ({ context }: any) => context } }),
  );
  await run(payment.edit({ state: 'idle', context: { at: new Date(0) } } as any));
  await run(payment.edit({ state: 'charging' } as any));
  expect(charges().map(({ key, input }) => [key === runs[0]!.key, input])).toEqual([
    [true, {}],
    [false, { at: new Date(0) }],
  ]);
});

test('a caller who waits for a state that a deploy renames is not told that it is unreachable', async () => {
  const chart = (paid: string, upgrades?: unknown): any =>
    defineKind({
      kind: 'Payment',
      upgrades,
      machine: createMachine({
        initial: 'a',
        states: { a: { on: { go: { actions: () => {} } }, after: { 60000: paid } }, [paid]: {} },
      }),
    } as any);
  const first = chart('paid');
  const { run, api, serve, service } = await startKinds(first);
  await run(api.actor(first, 'a').apply({}));
  const asked = (api.actor(first, 'a') as any)
    .ask({ type: 'go' }, { until: 'paid' })
    .catch((error: unknown) => error);
  await run(Promise.resolve());
  await serve('s2', [
    chart('settled', [renameStates({ up: { paid: 'settled' }, down: { settled: 'paid' } })]),
  ]);
  await run(service.stop());
  expect(await run(asked)).toMatchObject({
    code: 'TIMEOUT',
    message: expect.stringContaining('has no state "paid"'),
  });
});
