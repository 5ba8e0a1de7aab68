// `publish` without `stream`, against streams and subscribers that respond as NATS' do.
import { defineKind, publish, serve } from 'troupe/actors';
import { createMachine } from 'xstate';
import { publishOnce } from '../../../../actors/machines/outbox/publisher.ts';
import { Transport } from '../../../../actors/machines/outbox/transport.ts';
import { encode } from '../../../../messaging/envelope.ts';
import { ManualClock } from '../../../../messaging/memory/index.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { subjectsOverlap } from '../../../../schemas/subject-overlap.ts';
import { meteredService } from '../../../support/growth/service.ts';

const TIMEOUT_MS = 5_000;
const STORED = { stream: 'ORDERS', seq: 1 };
const INVALID = { stream: 'ORDERS', error: { code: 400, description: 'message size exceeds maximum' } };
const FULL = { stream: 'ORDERS', error: { code: 503, description: 'maximum messages exceeded' } };
const NOBODY = new TroupeError('UNAVAILABLE', 'no responders');
const DENIED = new TroupeError('FORBIDDEN', 'denied');

/** ORDERS has `orders.paid.*`. A response takes 20 ms, and without one the request times out. */
function natsWith(lookupError?: TroupeError) {
  const clock = new ManualClock();
  const nats = { response: undefined as object | undefined, config: {} as object, lookups: [] as string[] };
  const request = async (subject: string) => {
    const isInfo = subject === '$JS.API.STREAM.INFO.ORDERS';
    const response = isInfo ? { config: { subjects: ['orders.paid.*'], ...nats.config } } : nats.response;
    if (response instanceof Error) throw response;
    await clock.sleep(response ? 20 : TIMEOUT_MS);
    if (!response) throw new TroupeError('TIMEOUT', 'no response');
    return { data: encode(response) };
  };
  const streamOf = async (subject: string) => {
    nats.lookups.push(subject);
    if (lookupError) throw lookupError;
    return subjectsOverlap(subject, 'orders.paid.*') ? 'ORDERS' : undefined;
  };
  const bus = { request, flush: async () => {}, status: 'connected' };
  const world = { clock, bus, store: { jetStream: { streamOf } } };
  const host: any = { world, limits: { attemptTimeoutMs: TIMEOUT_MS } };
  /** Resolves to the outcome, and to the milliseconds until it. */
  const send = async (subject: string, response?: object) => {
    nats.response = response;
    const start = clock.monotonic();
    const outcome = publishOnce(host, { subject, data: 'paid' }, 'id').then(
      (refusal) => (refusal ? 'refused' : 'sent'),
      (error) => error.code,
    );
    return clock.until(outcome.then((name) => [name, clock.monotonic() - start]));
  };
  return Object.assign(nats, { clock, host, send });
}

test.each([
  ['stores it', STORED, ['sent', 20]],
  ['can never store it', INVALID, ['refused', 20]],
  ['is full', FULL, ['UNAVAILABLE', 20]],
  ['has no leader', NOBODY, ['UNAVAILABLE', 0]],
  ['does not respond', undefined, ['TIMEOUT', TIMEOUT_MS + 20]],
])('the stream of the subject %s', async (_, response, outcome) => {
  expect(await natsWith().send('orders.paid.1', response)).toEqual(outcome);
});

test.each([
  ['a plain subscriber', undefined, 'sent'],
  ['no subscriber', NOBODY, 'sent'],
  ['no permission', DENIED, 'FORBIDDEN'],
])('a subject without a stream and with %s waits for nothing', async (_, response, outcome) => {
  expect(await natsWith().send('orders.viewed', response)).toEqual([outcome, 0]);
});

test.each([undefined, 'ORDERS'])(
  'a subscriber does not answer for the stream, with stream %s',
  async (stream) => {
    const { world, clock } = meteredService();
    const { bus } = world('subscriber');
    bus.subscribe('orders.paid', (message) => {
      message.respond(encode({ error: 'busy' }));
      clock.after(20, () => bus.publish(message.reply!, encode(INVALID)));
    });
    const store = { jetStream: { streamOf: async () => 'ORDERS' } };
    const host: any = { world: { ...world('sender'), store }, limits: { attemptTimeoutMs: TIMEOUT_MS } };
    const refusal = await clock.until(
      publishOnce(host, { subject: 'orders.paid', data: 'paid', stream }, 'id'),
    );
    expect(refusal?.message).toContain('message size exceeds maximum');
  },
);

test('only the first message waits for a stream with no_ack', async () => {
  const nats = Object.assign(natsWith(), { config: { no_ack: true } });
  expect(await nats.send('orders.paid.1')).toEqual(['sent', TIMEOUT_MS + 20]);
  expect(await nats.send('orders.paid.2')).toEqual(['sent', 0]);
});

test('subjects with one first token share a lookup, for a second', async () => {
  const { send, clock, lookups } = natsWith();
  for (const subject of ['live.1', 'live.2', 'orders.viewed', 'orders.viewed', 'ping']) await send(subject);
  await clock.advance(1_000);
  await send('live.3');
  expect(lookups).toEqual(['live.>', 'orders.>', 'orders.viewed', 'ping', 'live.>']);
});

test('a message waits while JetStream cannot tell', async () => {
  expect(await natsWith(NOBODY).send('orders.paid.1', STORED)).toEqual(['UNAVAILABLE', 0]);
});

test('without the permission to look up, a stream is awaited, and a plain subscriber once', async () => {
  const { send, clock } = natsWith(DENIED);
  expect(await send('orders.paid.1', DENIED)).toEqual(['FORBIDDEN', 0]);
  expect(await send('orders.paid.1', NOBODY)).toEqual(['sent', 0]);
  expect(await send('orders.paid.1', FULL)).toEqual(['UNAVAILABLE', 20]);
  expect(await send('live')).toEqual(['sent', 100]);
  expect(await send('live')).toEqual(['sent', 0]);
  // A stream has got the subject.
  await send('live', STORED);
  await clock.advance(20);
  expect(await send('live', INVALID)).toEqual(['refused', 20]);
});

test('a message that can never fit in the stream of its subject is given up', async () => {
  const { host, clock } = Object.assign(natsWith(), { config: { max_bytes: 2 } });
  const transport = new Transport(host, undefined as never);
  const refusalOf = (subject: string) => clock.until(transport.missingDestination({ subject, data: 'paid' }));
  expect((await refusalOf('orders.paid.1'))?.message).toContain('"max_bytes" of stream "ORDERS"');
  expect(await refusalOf('live')).toBeUndefined();
});

test('in memory, a stream gets the subject that is added to it, and then its messages', async () => {
  const Order = defineKind({
    kind: 'Order',
    machine: createMachine({ on: { pay: { actions: publish({ subject: 'paid', data: 1 }) } } }),
  });
  await using app = await serve({ kinds: [Order], streams: { ORDERS: ['placed'] }, time: 'virtual' });
  await app.streams.create('ORDERS', ['placed', 'paid']);
  await app.streams.create('ORDERS', ['placed']);
  await expect(app.streams.create('ORDERS', ['placed', 'sent'])).rejects.toThrow('List those too');
  await app.actor(Order, 'a').send({ type: 'pay' });
  await app.advance('1s');
  expect(await app.streams.publish('paid', 2)).toEqual({ stream: 'ORDERS', sequence: 2 });
});
