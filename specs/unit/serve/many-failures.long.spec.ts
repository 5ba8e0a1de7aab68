// The list of failures at its full size. ACTORS=10000 runs it at another.
import { createMachine, fromPromise } from 'xstate';
import { defineKind } from '../../../library/actors/index.ts';
import { decode, encode } from '../../../messaging/envelope.ts';
import { meteredService } from '../../support/growth/service.ts';

const ACTORS = Number(process.env.ACTORS ?? 100_000);
const BATCH = 1_000;

const ship: any = fromPromise(() => Promise.reject(new Error('no truck for order o-0')));
const Order = defineKind({ kind: 'Order', machine: createMachine({ invoke: { src: ship } }) });

test('all the actors of one bug are counted as one cause, in pages of bounded size', async () => {
  const { run, clock, client, network, start, cost } = meteredService();
  await run(start([Order]));
  await run(client.actor(Order, 'o-0').send({ type: 'start' } as never));
  const bucket = await run(network.store('spec').bucket('troupe_dev'));
  const first = (await run(bucket.get(`${Order.kind.plural}.default.o-0`)))!;
  const text = JSON.stringify(decode(first.value));
  const copy = (at: number) => {
    const [key, record] = [first.key, text].map((one) => one.replaceAll('o-0', `o-${at}`));
    return at < ACTORS && bucket.update(key!, encode(JSON.parse(record!)), 0, first.terms);
  };
  for (let at = 1; at < ACTORS; at += BATCH)
    await clock.until(Promise.all(Array.from({ length: BATCH }, (_, offset) => copy(at + offset))));
  await clock.advance(20_000);
  const ask = jest.spyOn(client.raw, 'ask');
  const { messages } = await cost(async () =>
    expect(await client.failures()).toMatchObject([
      { sort: 'failed', actors: ACTORS, samples: { length: 5 } },
    ]),
  );
  const replies = await Promise.all(ask.mock.results.map(({ value }) => value));
  expect(Math.max(...replies.map(({ value }) => value.items?.length ?? 0))).toBeLessThanOrEqual(1_024);
  // Its index entry, and the request and reply for its record.
  expect(messages / ACTORS).toBeLessThan(4);
}, 600_000);
