// How a receiver learns that it may forget a sender.
import { FORGET } from '../../../../actors/runtime/index.ts';
import { decode, encode, HEADER } from '../../../../messaging/envelope.ts';
import type { Message } from '../../../../messaging/ports.ts';
import { STOCK, Stock, startShop } from '../../../support/many-senders.ts';

const PLACE = { type: 'place' };

/** One order has sent its event, and its ack is still in memory. */
async function placed() {
  const shop = await startShop();
  const { world, run } = shop;
  let copy: Message | undefined;
  world.network.faults = {
    onMessage(from, _to, subject, message) {
      if (from === 's1' && subject.endsWith(STOCK)) copy ??= message;
      return 'deliver';
    },
  };
  await run(shop.order(0).send(PLACE));
  const resend = async (data = copy!.data, more = {}) => {
    const options = { headers: { ...copy!.headers, ...more }, timeoutMs: 1_000 };
    return decode((await run(world.network.bus('late').request(copy!.subject, data, options))).data);
  };
  return { ...shop, resend };
}

test('acks travel with later messages, so only the last needs a request and a commit', async () => {
  const { world, run, order, measure, stored } = await startShop();
  const counts = measure(0);
  for (let index = 0; index < 10; index += 1) await run(order(index).send(PLACE));
  await world.clock.advance(30_000);
  expect(counts).toMatchObject({ requests: 11, commits: 31 });
  expect(await stored()).toEqual({ taken: 10, entries: 0 });
});

test('a replica that stops sends its acks first', async () => {
  const { run, service, stored } = await placed();
  await run(service.stop());
  expect(await stored()).toEqual({ taken: 1, entries: 0 });
});

test.each(['kept', 'deleted', 'created again'])(
  'a receiver recovers a lost ack from a sender that is %s, and rejects a late copy',
  async (fate) => {
    const { world, run, service, order, stored, resend } = await placed();
    if (fate !== 'kept') await run(order(0).delete());
    if (fate === 'created again') await run(order(0).apply({}));
    service.crash();
    await world.clock.advance(4_000);
    expect(await stored()).toEqual({ taken: 1, entries: 1 });
    await world.clock.advance(10_000);
    expect(await resend()).toMatchObject({ code: 410 });
    expect(await stored()).toEqual({ taken: 1, entries: 0 });
  },
);

test('compaction recovers the lost ack of a deleted receiver, and removes its tombstone', async () => {
  const { world, run, api, service, stocks } = await placed();
  service.crash();
  await run(api.actor(Stock, 'main').delete());
  stocks.crash();
  await world.host('h2', { historyRetention: { maxAgeMs: 30_000 } });
  await world.clock.advance(600_000);
  const bucket = await run(world.network.store('reader').bucket('troupe_spec'));
  expect(await run(bucket.history(STOCK))).toEqual([]);
});

test.each([
  [{ list: 'a', epoch: 0 }, 400],
  [{ list: [null], epoch: 0 }, 400],
  [{ list: [['a', '1', 1]], epoch: 0 }, 400],
  [{ list: Array(129).fill(['a', 1, 1]), epoch: 0 }, 400],
  [{ list: [['a', 1, 1]], epoch: -1 }, 503],
  [{ list: [], epoch: -1 }, 503],
])('malformed acks, and those of an earlier epoch, remove nothing: %#', async (acks, code) => {
  const { service, stored, resend } = await placed();
  service.crash();
  const reply = await resend(encode({ type: FORGET }), { [HEADER.options]: JSON.stringify({ acks }) });
  expect(reply).toMatchObject({ code });
  expect(await stored()).toEqual({ taken: 1, entries: 1 });
});
