// Deploys that change the subject of a subscription.
import { defineHandlers } from 'troupe/actors';
import { encode } from '../../../messaging/envelope.ts';
import { jetStreamOf } from '../../../messaging/jetstream.ts';
import { startKinds } from '../../support/user-kinds.ts';

const walletWith = (...subjects: string[]) =>
  defineHandlers({
    kind: 'Wallet',
    state: { payments: [] as number[] },
    queries: { payments: ({ state }) => state.payments },
    mutations: { credit: ({ state }, payment: number) => state.payments.push(payment) },
    subscribes: subjects.map((subject) => ({
      stream: 'PAYMENTS',
      subject,
      actor: ({ tokens }) => tokens[2],
      event: (message) => ({ type: 'credit', input: message.json<number>() }),
    })),
  });
const Wallet = walletWith();

async function start(...subjects: string[]) {
  const { world, run, serve, api, service } = await startKinds(Wallet);
  const { bus, store } = world.of('publisher');
  await jetStreamOf(store).createStream('PAYMENTS', ['payments.>']);
  let [running, replicas, count] = [[service], 1, 0];
  const settle = () => world.clock.advance(12_000);
  async function add(...next: string[]) {
    running.push(await serve(`s${++replicas}`, [walletWith(...next)]));
  }
  async function stopOlder(kept = 1) {
    for (const one of running.splice(0, running.length - kept)) await run(one.stop());
  }
  async function deploy(...next: string[]) {
    await stopOlder(0);
    await add(...next);
    await settle();
  }
  await deploy(...subjects);
  return {
    world,
    run,
    api,
    add,
    stopOlder,
    deploy,
    settle,
    jetStream: jetStreamOf(store),
    /** The payments are numbered from 1. */
    async pay(...names: string[]) {
      for (const name of names) bus.publish(`payments.${name}`, encode(++count));
      await world.clock.advance(300);
    },
    payments: async (id: string) => (await run(Wallet.of(api, id).payments())).sort((a, b) => a - b),
  };
}

test('a wider subject applies only the messages that the earlier ones did not, also after rollbacks', async () => {
  const { pay, deploy, payments } = await start('payments.card.*', 'payments.cash.*');
  await pay('card.ada', 'transfer.ada', 'cash.ada');
  await deploy('payments.*.*');
  await pay('card.ada', 'transfer.ada');
  expect(await payments('ada')).toEqual([1, 2, 3, 4, 5]);
  await deploy('payments.card.*', 'payments.cash.*');
  await pay('transfer.ada', 'card.ada');
  expect(await payments('ada')).toEqual([1, 2, 3, 4, 5, 7]);
  await deploy('payments.>');
  expect(await payments('ada')).toEqual([1, 2, 3, 4, 5, 6, 7]);
});

test('a rolling update to a wider subject applies each message once', async () => {
  const { pay, add, stopOlder, settle, payments } = await start('payments.card.*');
  const names = ['card.ada', 'transfer.ada'];
  await pay(...names);
  for (let replica = 0; replica < 2; replica += 1) {
    await add('payments.>');
    for (let round = 0; round < 10; round += 1) await pay(...names);
  }
  await stopOlder();
  await settle();
  expect(await payments('ada')).toEqual(Array.from({ length: 42 }, (_, at) => at + 1));
});

test('neither a wider subject nor its rollback brings back a deleted actor', async () => {
  const { pay, deploy, run, api } = await start('payments.card.*');
  for (const subject of ['payments.>', 'payments.card.*']) {
    await pay('card.ada');
    await run(api.actor(Wallet, 'ada').erase());
    await deploy(subject);
    await expect(run(api.actor(Wallet, 'ada').get())).rejects.toMatchObject({ code: 'NOT_FOUND' });
  }
});

test('a dead letter stays one, and the wider subscription redelivers it', async () => {
  const { world, deploy, run, api } = await start('payments.card.*');
  world.of('other').bus.publish('payments.card.ada', Buffer.from('{'));
  await world.clock.advance(1_000);
  await deploy('payments.>');
  const { items } = await run(api.list('deadletters'));
  expect(items).toHaveLength(1);
  const redelivery = run(api.redeliver(items[0]!.metadata.name));
  await expect(redelivery).rejects.toThrow('the data is not JSON');
});

test.each(['payments.card.eur', 'payments.*.ada'])(
  'the overlapping subject %s is refused until the former consumer is deleted',
  async (subject) => {
    const { deploy, jetStream, run } = await start('payments.card.*');
    const error = await deploy(subject).catch((thrown) => thrown);
    expect(error.code).toBe('INVALID');
    expect(error.message).toContain('an earlier release subscribed to payments.card.*');
    // A release without the subscription does not make the kind forget it.
    await deploy('payments.cash.*');
    await expect(deploy(subject)).rejects.toThrow('an earlier release subscribed to payments.card.*');
    const [, stream, consumer] = /nats consumer rm (\S+) (\S+)`/.exec(error.message)!;
    await run(jetStream.manage({ account: 'Cluster', verb: 'DELETE', stream: stream!, consumer }));
    await deploy(subject, 'payments.cash.*');
  },
);

test('two subscriptions cannot continue one, and a later one is a second subscription', async () => {
  const { pay, deploy, payments } = await start('payments.card.*');
  await expect(deploy('payments.>', 'payments.*.*')).rejects.toThrow('and so would the one to payments.*.*');
  await deploy('payments.>');
  await expect(deploy('payments.>', 'payments.card.*')).rejects.toThrow('and so would the one to');
  await deploy('payments.>', 'payments.*.*');
  await pay('card.ada');
  expect(await payments('ada')).toEqual([1, 1]);
});
