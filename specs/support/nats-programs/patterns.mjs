// The usual patterns with nats.js. See specs/system/nats-clients.spec.ts.
import { readFileSync } from 'node:fs';
import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import { Kvm } from '@nats-io/kv';
import { Svcm } from '@nats-io/services';
import { connect, credsAuthenticator } from '@nats-io/transport-node';

const { NATS_URL: servers, NATS_CREDS: creds, NATS_INBOX_PREFIX: inboxPrefix } = process.env;
const WAIT = { timeout: 10_000 };
const show = (pattern, message) => process.stdout.write(`${pattern}: ${message.string()}\n`);
const firstOf = async (messages) => (await messages[Symbol.asyncIterator]().next()).value;

const nats = await connect({ servers, inboxPrefix, authenticator: credsAuthenticator(readFileSync(creds)) });
const js = jetstream(nats);
const manager = await jetstreamManager(nats);

await js.publish('orders.new', 'order');
const order = await (await js.consumers.get('ORDERS', 'worker')).next();
await order.ackAck();
show('pull', order);
for (const [pattern, subject] of Object.entries({
  push: `${inboxPrefix}.orders`,
  'named push': 'mine.orders',
})) {
  const { name } = await manager.consumers.add('ORDERS', {
    deliver_subject: subject,
    ack_policy: 'explicit',
  });
  show(pattern, await firstOf(await (await js.consumers.getPushConsumer('ORDERS', name)).consume()));
}

const cache = await new Kvm(nats).open('cache');
await cache.put('key', 'value');
show('bucket', await cache.get('key'));
show('watch', await firstOf(await cache.watch({ key: 'key' })));

const answers = nats.subscribe('mine.answers');
nats.publish('echo', 'hello', { reply: 'mine.answers' });
show('named reply', await firstOf(answers));

nats.subscribe('front', { callback: (_, { data, reply }) => nats.publish('echo', data, { reply }) });
show('router', await nats.request('call.front', 'routed', WAIT));

const service = await new Svcm(nats).add({ name: 'prices', version: '1.0.0' });
service.addEndpoint('get', {
  subject: 'mine.prices',
  handler: (_, request) =>
    request.data.length > 0 ? request.respond('5') : request.respondError(400, 'no item'),
});
await nats.request('mine.prices', '', WAIT);
show('service', await nats.request('mine.prices', 'tea', WAIT));
process.exit(0);
