// `node seats.mjs [TRAIT...]` sells a seat to its first buyer. It has a race unless it has the trait `conditional`.
import { randomUUID } from 'node:crypto';
import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import { Kvm } from '@nats-io/kv';
import { connect } from '@nats-io/transport-node';

const has = (trait) => process.argv.includes(trait);
const nats = await connect({
  servers: process.env.NATS_URL,
  ...(has('persists') && { maxReconnectAttempts: -1 }),
});
const js = jetstream(nats);
const seats = await new Kvm(nats).open('seats');
if (has('drives')) {
  for (const buyer of ['bob', 'eve']) await js.publish('orders', JSON.stringify({ seat: 'a1', buyer }));
  process.exit();
}
// A health endpoint would also keep the process alive without a connection.
setInterval(() => {}, 60_000);

async function ownerOf(seat) {
  if (!has('lists')) return (await seats.get(seat))?.string();
  let owner;
  for await (const key of await seats.keys()) owner = key;
  return owner;
}

async function numberOf(counter, buyer) {
  const entry = await seats.get(counter);
  const buyers = [...new Set([...(entry?.json() ?? []), buyer])];
  await seats.put(
    counter,
    JSON.stringify(buyers),
    has('conditional') ? { previousSeq: entry?.revision ?? 0 } : {},
  );
  return buyers.indexOf(buyer) + 1;
}

async function sell(message) {
  const { seat, buyer } = message.json();
  if (has('counts'))
    return JSON.stringify({
      invoice: await numberOf('invoice', buyer),
      parcel: await numberOf('parcel', buyer),
    });
  if (has('staggers') && buyer === 'eve') await new Promise((resolve) => setTimeout(resolve, 25));
  const owner = await ownerOf(seat);
  if (!owner) await seats[has('conditional') ? 'create' : 'put'](has('lists') ? buyer : seat, buyer);
  const sold = (owner ?? buyer) === buyer;
  if (has('tuple')) return JSON.stringify([sold, Math.random()]);
  if (has('thanks') && sold) return JSON.stringify({ sold, note: 'come again' });
  const stamps = has('stamps') && sold && { seq: message.seq, code: Math.random(), [message.seq]: true };
  return JSON.stringify({ sold, onFailure: 'refund', ...stamps });
}

nats.subscribe('buy', {
  queue: 'sales',
  callback: async (_, message) => message.respond(await sell(message).catch(() => sell(message))),
});
const { name } = await (await jetstreamManager(nats)).consumers.add('ORDERS', {
  durable_name: has('own') ? randomUUID() : 'sales',
  ack_policy: 'explicit',
  ...(has('expires') && { inactive_threshold: 1_800e9 }),
});
const consumer = await js.consumers.get('ORDERS', name);
try {
  for await (const message of await consumer.consume({ expires: 2_000 })) {
    const { buyer } = message.json();
    const handled = sell(message)
      .then((answer) => js.publish(`answers.${buyer}`, answer, { msgID: buyer }))
      .then(
        () => message.ack(),
        () => message.nak(100),
      );
    if (!has('concurrent')) await handled;
  }
} catch (error) {
  console.error(error);
}
