// `retry` and `cancel` of a cause, after a bug in an invocation and in a receiver.
import { actorOf, defineKind, serve } from 'troupe/actors';
import { assign, createMachine, fromPromise, sendTo, setup } from 'xstate';
import { resultOf } from '../../support/bulk-result.ts';

const logger = { debug() {}, info() {}, warn() {}, error() {} };

async function shop() {
  const bugs = new Set(['street', 'truck', 'wallet']);
  const runs: string[] = [];
  const ship = fromPromise(async ({ input }: any) => {
    runs.push(input.id);
    if (bugs.has(input.needs)) throw new Error(`no ${input.needs}`);
  });
  const Order: any = defineKind({
    kind: 'Order',
    machine: setup({ actors: { ship } }).createMachine({
      initial: 'new',
      states: {
        new: { on: { ship: 'shipping' } },
        shipping: { invoke: { src: 'ship', input: ({ event }: any) => event, onDone: 'shipped' } },
        shipped: {},
      },
    }),
  });
  const credit: any = assign(({ context, event }: any) => {
    if (bugs.has('wallet')) throw new Error('bad sum');
    return { credits: [...context.credits, event.cents] };
  });
  const Wallet: any = defineKind({
    kind: 'Wallet',
    machine: createMachine({ context: { credits: [] }, on: { credit: { actions: credit } } }),
  });
  const pay: any = sendTo(
    ({ event }: any) => actorOf(Wallet, event.to),
    ({ event }: any) => ({ type: 'credit', cents: event.cents }),
  );
  const Till: any = defineKind({ kind: 'Till', machine: createMachine({ on: { pay: { actions: pay } } }) });
  const app = await serve({ kinds: [Order, Wallet, Till], time: 'virtual', logger });
  return Object.assign(app, { bugs, runs, Order, Wallet, Till });
}

test('retry runs the failed work of one cause once, also if it fails again', async () => {
  await using app = await shop();
  const { bugs, runs, Order } = app;
  for (const [id, needs] of Object.entries({ a: 'street', b: 'truck', c: 'street', d: 'nothing' }))
    await app.actor(Order, id).send({ type: 'ship', id, needs });
  await app.advance('1s');
  const { cause } = (await app.failures(Order)).find(({ message }) => message.includes('street'))!;
  const orders = app.actors(Order, { cause });
  expect(await orders.retry({ dryRun: true })).toMatchObject({ actors: 2, messages: 0 });
  expect(await app.actors(Order, { all: true }).retry({ dryRun: true })).toMatchObject({ actors: 3 });
  runs.length = 0;
  expect(await orders.retry({ rate: 1 })).toMatchObject({ phase: 'Succeeded', succeeded: 2 });
  await app.advance('1m');
  expect(runs).toEqual(['a', 'c']);
  bugs.clear();
  expect(await orders.retry()).toMatchObject({ succeeded: 2 });
  await app.advance('1s');
  expect(await app.failures(Order)).toMatchObject([{ actors: 1, samples: [{ id: 'b' }] }]);
  expect(await app.actors(Order, { all: true }).cancel()).toMatchObject({ actors: 1, succeeded: 1 });
  expect(await app.failures(Order)).toEqual([]);
});

test('retry redelivers in order to receivers that do not exist yet, and names those that fail again', async () => {
  await using app = await shop();
  const { bugs, Wallet, Till } = app;
  const amounts = Array.from({ length: 150 }, (_, at) => at);
  for (const cents of amounts) await app.actor(Till, 't').send({ type: 'pay', to: 'ann', cents });
  await app.actor(Till, 't').send({ type: 'pay', to: 'bob', cents: 7 });
  await app.advance('1m');
  const [{ cause }] = (await app.failures(Wallet)) as [any];
  const wallets = app.actors(Wallet, { cause });
  expect(await wallets.retry({ dryRun: true })).toMatchObject({ actors: 2, messages: 151 });
  expect(await wallets.pause({ dryRun: true })).toMatchObject({ actors: 0 });
  expect(await resultOf(wallets.retry())).toMatchObject({
    phase: 'Failed',
    failures: [{ name: 'ann' }, { name: 'bob' }],
  });
  bugs.clear();
  expect(await wallets.retry()).toMatchObject({ phase: 'Succeeded', actors: 2, messages: 151, succeeded: 2 });
  expect((await app.actor(Wallet, 'ann').get()).status.context.credits).toEqual(amounts);
  expect(await app.failures()).toEqual([]);

  bugs.add('wallet');
  await app.actor(Till, 't').send({ type: 'pay', to: 'bob', cents: 8 });
  await app.advance('1m');
  const [{ metadata }] = (await app.resource('deadletters').list()).items as [any];
  await app
    .resource('deadletters')
    .ref(metadata.name)
    .patch({ spec: { event: '{"type":"unknown"}' } });
  const failures = [{ name: 'bob', message: 'it did not accept 1 of its 1 dead letters, which are kept' }];
  expect(await resultOf(app.actors(Wallet, { all: true }).retry())).toMatchObject({
    phase: 'Failed',
    failures,
  });
});

test('an operation on a cause skips a receiver whose dead letter is redelivered before its turn', async () => {
  await using app = await shop();
  const { bugs, Wallet, Till } = app;
  const ids = ['a', 'b', 'c', 'd', 'e'];
  for (const to of ids) await app.resource(Wallet).create({ metadata: { name: to } });
  for (const to of ids) await app.actor(Till, 't').send({ type: 'pay', to, cents: 1 });
  await app.advance('1m');
  const [{ cause }] = (await app.failures(Wallet)) as [any];
  bugs.clear();
  let repaired: Promise<unknown> | undefined;
  const onProgress = ({ succeeded }: any) => {
    if (succeeded > 0) repaired ??= app.actor(Wallet, 'e').retry();
  };
  const result = await app.actors(Wallet, { cause }).erase({ rate: 1, onProgress });
  expect(await repaired).toMatchObject({ messages: 1 });
  expect(result).toMatchObject({ actors: 5, succeeded: 4, skipped: 1 });
  expect((await app.actor(Wallet, 'e').get()).status.context.credits).toEqual([1]);
});

test('retry publishes the dead letters without a receiver in their order, except forbidden ones', async () => {
  const note: any = assign(({ context, event }: any) => ({ seen: [...context.seen, event.name] }));
  const Reader: any = defineKind({
    kind: 'Reader',
    machine: createMachine({ context: { seen: [] }, on: { note: { actions: note } } }),
    subscribes: [{ stream: 'NOTES', actor: () => 'main' }],
  });
  await using app = await serve({ kinds: [Reader], time: 'virtual', logger, streams: { NOTES: ['notes'] } });
  for (const [name, code] of Object.entries({ z: 'UNAVAILABLE', y: 'FORBIDDEN', x: 'UNAVAILABLE' })) {
    const publication = JSON.stringify({ subject: 'notes', stream: 'NOTES', data: { type: 'note', name } });
    const spec = { kind: 'readers.actors.troupe.dev', origin: 'actor', code, publication } as const;
    await app.resource('deadletters').create({ metadata: { name }, spec });
  }
  const result = await app.actors(Reader, { all: true }).retry();
  expect(result).toMatchObject({ phase: 'Succeeded', messages: 2, succeeded: 2 });
  await app.streams.drained();
  expect((await app.actor(Reader, 'main').get()).status.context.seen).toEqual(['z', 'x']);
});
