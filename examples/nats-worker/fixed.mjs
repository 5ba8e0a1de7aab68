// Takes the price of each order from a balance, once: one conditional write stores the balance and the order's ID.
import { jetstream } from '@nats-io/jetstream';
import { Kvm } from '@nats-io/kv';
import { connect } from '@nats-io/transport-node';

const nats = await connect({ servers: process.env.NATS_URL, maxReconnectAttempts: -1 });
const balances = await new Kvm(nats).open('balances');
const consumer = await jetstream(nats).consumers.get('ORDERS', 'billing');

for await (const message of await consumer.consume()) {
  const order = message.json();
  try {
    const entry = await balances.get(order.user);
    const { cents, paid = {} } = entry.json();
    const next = { cents: cents - order.cents, paid: { ...paid, [order.id]: true } };
    if (!paid[order.id]) await balances.update(order.user, JSON.stringify(next), entry.revision);
    message.ack();
  } catch {
    message.nak(100);
  }
}
