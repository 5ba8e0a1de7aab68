// Takes the price of each order from a balance. It has two bugs, which docs/guides/testing-nats-programs.md finds.
import { jetstream } from '@nats-io/jetstream';
import { Kvm } from '@nats-io/kv';
import { connect } from '@nats-io/transport-node';

const nats = await connect({ servers: process.env.NATS_URL, maxReconnectAttempts: -1 });
const balances = await new Kvm(nats).open('balances');
const consumer = await jetstream(nats).consumers.get('ORDERS', 'billing');

for await (const message of await consumer.consume()) {
  const order = message.json();
  const { cents } = (await balances.get(order.user)).json();
  await balances.put(order.user, JSON.stringify({ cents: cents - order.cents }));
  message.ack();
}
