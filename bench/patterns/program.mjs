// The usual patterns of NATS programs, with the default options of nats.js and no code for SIGTERM. It runs unchanged
// in a pod and on a plain nats-server, and prints the lines that records.ts reads.
//
//   program.mjs call PATTERN=INTERVAL_MS...   starts one operation of each pattern in each interval
//   program.mjs serve PATTERN...              answers requests and handles messages
//   program.mjs flood                         publishes on 200 connections
import { createHash, randomUUID } from 'node:crypto';
import { existsSync, readFileSync, rmSync, writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import { Kvm } from '@nats-io/kv';
import { Svcm } from '@nats-io/services';
import { connect, createInbox, credsAuthenticator, headers } from '@nats-io/transport-node';

const { NATS_URL, NATS_CREDS, NATS_INBOX_PREFIX: inboxPrefix, HOSTNAME: self, RECORDS } = process.env;
/** Long enough that a request fails only if it is lost. */
const TIMEOUT = { timeout: 10_000 };
/** The time of a handler, so that some requests are always in progress. */
const WORK_MS = 50;
const SLOW_MS = 1_500;
const BLOCKED_MS = 25_000;
const FLOOD_MS = 10_000;

const record = (event, fields) => writeSync(1, `${JSON.stringify({ event, at: Date.now(), ...fields })}\n`);

function open() {
  const authenticator = NATS_CREDS ? credsAuthenticator(() => readFileSync(NATS_CREDS)) : undefined;
  return connect({ servers: NATS_URL, authenticator, inboxPrefix });
}

const nats = await open();
const js = jetstream(nats);
const buckets = new Kvm(nats);
const bucketOf = (name) => buckets.open(name);

async function send(pattern, id) {
  if (pattern === 'watch') return { sequence: await (await bucketOf('news')).put(id, id, TIMEOUT) };
  if (pattern === 'ordered') return { sequence: (await js.publish('feed', id, TIMEOUT)).seq };
  if (/(pull|push|slow)$/.test(pattern))
    return { sequence: (await js.publish(`jobs.${pattern}`, id, TIMEOUT)).seq };
  const [echo, replier] = (await nats.request(`ask.${pattern}`, id, TIMEOUT)).string().split(' ');
  if (echo !== id) throw new Error(`the reply is "${echo}"`);
  return { replier };
}

function call(pattern, intervalMs) {
  const startedAt = Date.now();
  let count = 0;
  // A timer that is late does not lower the rate.
  setInterval(() => {
    while (count < Math.floor((Date.now() - startedAt) / intervalMs)) {
      const id = `${self}_${startedAt}_${pattern}_${count++}`;
      record('sent', { pattern, id });
      send(pattern, id).then(
        (result) => record('answered', { id, ...result }),
        (error) => record('failed', { id, error: error.message }),
      );
    }
  }, intervalMs);
}

/** Replies with what `work` returns. After an error, the caller gets a reply that it does not expect. */
async function reply(request, work = (id) => sleep(WORK_MS, id)) {
  const result = await work(request.string()).catch((error) => error.message.replaceAll(' ', '_'));
  request.respond(`${result} ${self}`);
}

async function answer(pattern, work) {
  for await (const request of nats.subscribe(`ask.${pattern}`, { queue: 'q' })) void reply(request, work);
}

async function handle(pattern, messages, work = () => sleep(WORK_MS)) {
  for await (const message of messages) {
    await work();
    record('handled', { pattern, id: message.string() });
    message.ack();
  }
}

/** Blocks the whole program. The file `block` asks for one long block. */
function block() {
  const isLong = existsSync(`${RECORDS}/block`);
  rmSync(`${RECORDS}/block`, { force: true });
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, isLong ? BLOCKED_MS : SLOW_MS);
}

/** Puts and gets an object with the messages of an object store's client, which is not among the dependencies. */
async function putAndGet(name) {
  const nuid = randomUUID();
  const [chunks, meta] = [`$O.files.C.${nuid}`, `$O.files.M.${Buffer.from(name).toString('base64url')}`];
  const parts = [Buffer.alloc(32_768, name), Buffer.from(name)];
  const digestOf = (data) => createHash('sha256').update(Buffer.concat(data)).digest('base64url');
  await Promise.all(parts.map((part) => js.publish(chunks, part)));
  const rollup = headers();
  rollup.set('Nats-Rollup', 'sub');
  await js.publish(meta, JSON.stringify({ name, nuid, digest: digestOf(parts) }), { headers: rollup });

  const { streams, consumers } = await jetstreamManager(nats, { checkAPI: false });
  const { digest } = (await streams.getMessage('OBJ_files', { last_by_subj: meta })).json();
  const inbox = nats.subscribe(createInbox(inboxPrefix), { max: parts.length, ...TIMEOUT });
  const config = { filter_subject: chunks, ack_policy: 'none', mem_storage: true, num_replicas: 1 };
  await consumers.add('OBJ_files', { ...config, deliver_subject: inbox.getSubject() });
  const read = [];
  for await (const { data } of inbox) read.push(data);
  return digestOf(read) === digest ? name : 'damaged';
}

const SERVICES = {
  request: () => answer('request'),

  async micro() {
    const service = await new Svcm(nats).add({ name: 'prices', version: '1.0.0' });
    service.addEndpoint('get', { subject: 'ask.micro', handler: (_, request) => void reply(request) });
    await service.stopped;
  },

  bucket: () =>
    answer('bucket', async (id) => {
      const cache = await bucketOf('cache');
      await cache.put(id, id);
      return (await cache.get(id)).string();
    }),

  object: () => answer('object', putAndGet),

  pull: async () => handle('pull', await (await js.consumers.get('JOBS', 'pull')).consume()),

  /** The first replica creates the consumer, with a deliver subject in its own inbox. */
  async push() {
    const { consumers } = await jetstreamManager(nats);
    const config = { durable_name: 'push', deliver_group: 'push', filter_subject: 'jobs.push' };
    const delivery = { deliver_subject: createInbox(inboxPrefix), ack_policy: 'explicit', ack_wait: 5e9 };
    await consumers.info('JOBS', 'push').catch(() => consumers.add('JOBS', { ...config, ...delivery }));
    await handle('push', await (await js.consumers.getPushConsumer('JOBS', 'push')).consume());
  },

  async slow() {
    const consumer = await js.consumers.get('JOBS', 'slow');
    await handle('slow', await consumer.consume({ max_messages: 1 }), block);
  },

  async ordered() {
    for await (const message of await (await js.consumers.get('FEED')).consume())
      record('read', { pattern: 'ordered', id: message.string(), sequence: message.seq });
  },

  async watch() {
    for await (const { key, revision } of await (await bucketOf('news')).watch())
      record('read', { pattern: 'watch', id: key, sequence: revision });
  },
};

async function serve(pattern) {
  for (; ; await sleep(1_000))
    await SERVICES[pattern]().catch((error) => record('error', { pattern, error: error.message }));
}

async function flood() {
  const sockets = [];
  while (sockets.length < 200) sockets.push((await open()).protocol.transport.socket);
  // A client in Go or C writes its messages in such blocks.
  const messages = Buffer.from('PUB bulk 16\r\n0123456789abcdef\r\n'.repeat(1_800));
  const endsAt = Date.now() + FLOOD_MS;
  const write = async (socket) => {
    while (Date.now() < endsAt && !socket.destroyed) {
      await new Promise((resolve) => socket.write(messages, resolve));
      await sleep(0);
    }
  };
  await Promise.all(sockets.map(write));
  record('flooded');
}

const [role, ...patterns] = process.argv.slice(2);
if (role === 'flood') void flood();
for (const [pattern, intervalMs] of patterns.map((one) => one.split('=')))
  if (role === 'call') call(pattern, Number(intervalMs));
  else void serve(pattern);

record('connected', { server: nats.info.server_name });
for await (const { type } of nats.status()) {
  if (type === 'disconnect') record('disconnected');
  if (type === 'reconnect') record('connected', { server: nats.info.server_name });
}
record('closed', { error: (await nats.closed())?.message });
process.exit(1);
