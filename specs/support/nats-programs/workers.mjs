// `node workers.mjs SOURCE EFFECT [TRAIT...]` takes orders from a source, and has one effect for each.
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { connect as dial } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import { Kvm } from '@nats-io/kv';
import { connect } from '@nats-io/transport-node';

const [source, effect, ...traits] = process.argv.slice(2);
const has = (trait) => traits.includes(trait);
const { NATS_URL, HTTP_URL, STATE_DIR, PEER_PORT, PEER_PATH } = process.env;
// The first request loads the HTTP client. On a busy computer, that blocks the progress timer beyond a short ack_wait.
if (has('progress')) await fetch(HTTP_URL);
const nats = await connect({ servers: NATS_URL }).catch(async (error) => {
  if (has('quits')) process.exit(0);
  if (has('hangs')) await sleep(600_000);
  if (has('redials')) return connect({ servers: NATS_URL });
  throw error;
});
const js = jetstream(nats);
const manager = await jetstreamManager(nats);
const shutdown = new AbortController();
const seen = new Set();
const running = new Set();
const POSITION = `${STATE_DIR}/position`;
let position = existsSync(POSITION) ? Number(readFileSync(POSITION)) : 0;
const save = () => writeFileSync(POSITION, `${position}`);
let batch;

async function post(url, data, headers) {
  const signal = has('aborts') ? shutdown.signal : undefined;
  const { ok } = await fetch(url, { method: 'POST', body: JSON.stringify(data), headers, signal });
  if (!ok && has('retries')) return sleep(300).then(() => post(url, data, headers));
  if (!ok) throw new Error('the request failed');
}

const effects = {
  mail: (order) => post(order.url ?? `${HTTP_URL}/mail`, order),
  charge: (order) => post(`${HTTP_URL}/charges`, order, { 'Idempotency-Key': order.id }),
  async quote({ id }) {
    await nats.request('stock.check', '', { timeout: 20_000 });
    nats.publish('quoted', `${id}`);
  },
  async track({ id }) {
    const send = (state) => js.publish(`parcels.${state}`, `${id}`, { msgID: `${state}-${id}` });
    if (has('races')) await Promise.all([send('packed'), send('sent')]);
    else await send('packed').then(() => send('sent'));
  },
  async announce({ id }) {
    await sleep(id === 1 ? 250 : 0);
    nats.publish('announced', `${id}`);
  },
  batch(order) {
    batch ??= { orders: [] };
    const { orders } = batch;
    orders.push(order);
    batch.sent ??= sleep(150).then(() => {
      batch = undefined;
      return post(`${HTTP_URL}/write`, orders);
    });
    return batch.sent;
  },
  file({ id }) {
    if (!seen.has(id)) appendFileSync(`${STATE_DIR}/ledger`, `${id}|${process.pid}\n`);
    seen.add(id);
  },
  async hidden(order) {
    for (const peer of [{ host: '127.0.0.1', port: PEER_PORT }, { path: PEER_PATH }])
      await once(dial(peer).end('charge').resume(), 'close');
    execFileSync('sh', ['-c', 'cd "$STATE_DIR"; echo charge >> ledger']);
    await effects.charge(order);
  },
};

async function handle(message) {
  if (has('crashes') || (has('crashes-once') && mkdirSync(`${STATE_DIR}/crashed`, { recursive: true }))) {
    console.error('out of luck');
    process.exit(7);
  }
  if (has('asks')) await nats.request('stock.check');
  const timer = has('progress') && setInterval(() => message.working(), 200);
  try {
    if (has('slow')) await sleep(1_500);
    if (has('pauses')) await sleep(600);
    await effects[effect](message.json());
    if (!has('no-ack')) message.ack?.();
    message.respond?.('done');
    position = message.seq;
    if (has('saves-late')) setTimeout(save, 7_000);
  } catch {
    if (has('spills')) appendFileSync(`${STATE_DIR}/failed`, message.data);
    if (has('acks-errors')) message.ack();
    else message.nak?.(100);
  }
  clearInterval(timer);
}

const take = (message) =>
  void running.add(has('serial') ? Promise.all(running).then(() => handle(message)) : handle(message));

async function consume(config) {
  const create = () =>
    manager.consumers.add('ORDERS', {
      ack_policy: 'explicit',
      ...(has('medium-wait') && { ack_wait: 10e9 }),
      ...(has('short-wait') && { ack_wait: 1e9 }),
      ...(has('two-tries') && { max_deliver: 2 }),
      ...(has('few') && { max_ack_pending: 2 }),
      ...config,
    });
  const { name } = await create();
  const consumer = await js.consumers[config.deliver_subject ? 'getPushConsumer' : 'get']('ORDERS', name);
  const messages = await consumer.consume({
    callback: take,
    ...(!config.deliver_subject && { expires: 1_000 }),
  });
  void (async () => {
    for await (const { type } of nats.status()) if (type === 'reconnect' && has('recreates')) await create();
  })();
  return () => messages.stop();
}

const sources = {
  pull: () => consume({ durable_name: 'worker' }),
  push: () => consume({ durable_name: 'worker', deliver_subject: 'deliver', deliver_group: 'workers' }),
  async poll() {
    await manager.consumers.add('ORDERS', { durable_name: 'worker', ack_policy: 'explicit' });
    const inbox = nats.subscribe(`_INBOX.${process.pid}`);
    const body = JSON.stringify({ batch: 1, expires: 2e9 });
    const pull = () =>
      nats.publish('$JS.API.CONSUMER.MSG.NEXT.ORDERS.worker', body, { reply: inbox.getSubject() });
    const timer = setInterval(pull, 300);
    for await (const message of inbox) {
      if (message.reply) {
        // Only a request that is waiting gets the status of a shutdown.
        pull();
        await effects[effect](message.json()).then(() => message.respond('+ACK'));
      } else if (message.headers.code === 409 && has('gives-up')) clearInterval(timer);
    }
  },
  ephemeral: () => consume({}),
  resume: () =>
    consume(
      position
        ? { deliver_policy: 'by_start_sequence', opt_start_seq: position + 1 }
        : { deliver_policy: has('saves-at-exit') ? 'new' : 'all' },
    ),
  queue() {
    const subscription = nats.subscribe('orders.*', { queue: 'workers', callback: (_, one) => take(one) });
    return () => subscription.drain();
  },
  async watch() {
    const entries = await (await new Kvm(js).create('orders')).watch();
    void (async () => {
      for await (const entry of entries) take(entry);
    })();
    return () => entries.stop();
  },
};

if (has('saves-at-exit')) process.once('exit', save);
if (has('stays')) process.on('SIGTERM', () => {});
if (has('exits')) process.once('SIGTERM', () => nats.close().then(() => process.exit()));
if (has('drains'))
  process.once('SIGTERM', async () => {
    shutdown.abort();
    await stop();
    await Promise.all(running);
    if (has('deletes')) await manager.consumers.delete('ORDERS', 'worker');
    nats.publish('goodbye');
    await nats.drain();
    process.exit();
  });
const stop = await sources[source]();
