// A `cancel` that has answered "no work" gives up nothing later, however many copies of it arrive.
import { createMachine, fromPromise } from 'xstate';
import { clientOf } from '../../../client/index.ts';
import { defineKind } from '../../../library/actors/index.ts';
import { meteredService } from '../../support/growth/service.ts';

const Order: any = defineKind({
  kind: 'Order',
  machine: createMachine({
    initial: 'idle',
    states: {
      idle: { on: { pay: 'paying' } },
      paying: { invoke: { src: fromPromise(() => Promise.reject(new Error('no bank'))) } },
    },
  }),
} as any);

async function idleOrder() {
  const service = meteredService();
  await service.run(service.start([Order]));
  const order: any = service.client.actor(Order, 'a');
  const created = await service.run(order.apply({}).then(() => order.get()));
  return { ...service, order, created };
}

test('a delayed copy of cancel leaves work alone that has failed after the reply', async () => {
  const { client, clock, network, order, run, world } = await idleOrder();
  const delays = [2_500];
  network.faults = {
    onMessage: (_from, _to, subject) => ({
      delayMs: (subject.includes('.api.cancel.') && delays.pop()) || 0,
    }),
  };
  expect(await clock.until(order.cancel())).toMatchObject({ work: 0 });
  // A later request of the same client would make the actor refuse the copy.
  const shop: any = clientOf({ ...world('shop'), cluster: 'dev' });
  await run(shop.actor(Order, 'a').send({ type: 'pay' }));
  expect(await run(client.failures())).toMatchObject([{ reason: 'Failed' }]);
});

test('a cancel that has found no work finds none when its request ID is repeated', async () => {
  const { created, order, run } = await idleOrder();
  const cancel = async (requestId: string) => (await run<any>(order.cancel({ requestId }))).work;
  expect([await cancel('first'), await cancel('first')]).toEqual([0, 0]);
  expect(await run(order.get())).toEqual(created);
  await run(order.send({ type: 'pay' }));
  expect([await cancel('first'), await cancel('second')]).toEqual([0, 1]);
});
