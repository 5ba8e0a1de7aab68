// The cost of a message does not grow with the number of actors that send to its receiver.
import { startShop } from '../../../support/many-senders.ts';

test('1,000 senders on 3 replicas need at most 3 requests for each event', async () => {
  const { world, serve, order, measure, stored } = await startShop();
  const { clock } = world;
  for (const name of ['s2', 's3']) await serve(name);
  const sendAt = clock.now() + 10_000;
  for (let index = 0; index < 1_000; index += 1)
    await clock.until(order(index).send({ type: 'schedule', ms: sendAt - clock.now() }));
  const counts = measure(10);
  await clock.advance(sendAt - clock.now() + 15_000);
  expect(await stored()).toEqual({ taken: 1_000, entries: 0 });
  expect(counts.requests).toBeLessThanOrEqual(3_000);
  expect(counts.reads).toBeLessThanOrEqual(1_000);
});

test('25 events a second arrive without a backlog over a round trip of 50 ms', async () => {
  const { world, order, measure, stored } = await startShop();
  const counts = measure(50);
  for (let index = 0; index < 250; index += 1) {
    void order(index).send({ type: 'place' });
    await world.clock.advance(40);
  }
  await world.clock.advance(1_000);
  expect(await stored()).toMatchObject({ taken: 250 });
  expect(counts.requests).toBeLessThanOrEqual(1.1 * 250);
});
