// The JetStream port, in memory, on two versions of nats-server, and on a cluster.

import type { ConsumerRef, Delivery, JetStream } from '../../messaging/jetstream.ts';
import { jetStreamOf } from '../../messaging/jetstream.ts';
import type { Bus } from '../../messaging/ports.ts';
import { type ConformanceWorld, clock, codeOf, REPLICATED_WORLDS, read, text, WORLDS } from './worlds.ts';

const LIMITS = { count: 100, bytes: 1_048_576, waitMs: 30_000 };
const sequences = (deliveries: Delivery[]) => deliveries.map(({ sequence }) => sequence);
const receipts = (deliveries: Delivery[]) => deliveries.map(({ receipt }) => receipt);

describe.each([...WORLDS, ...REPLICATED_WORLDS])('%s', (_name, openWorld) => {
  let world: ConformanceWorld;
  let bus: Bus;
  let js: JetStream;

  beforeAll(async () => {
    world = await openWorld();
    const client = await world.client('a');
    [bus, js] = [client.bus, jetStreamOf(client.store)];
  }, 60_000);
  afterAll(() => world.close());

  const publish = async (subject: string, data = '', headers?: Record<string, string>) =>
    JSON.parse(read((await bus.request(subject, text(data), { timeoutMs: 10_000, headers })).data));
  /** Creates a stream, and a consumer of `<stream>.*.on`. */
  const create = async (stream: string, ackWaitMs = 600_000) => {
    await js.createStream(stream, [`${stream}.>`]);
    const ref = await js.open({ stream, subject: `${stream}.*.on`, prefix: 'spec_', ackWaitMs });
    // In a cluster, the reply can arrive before this server has learned of the consumer's subjects.
    while ((await codeOf(js.fetch(ref, { ...LIMITS, waitMs: 1 }))) === 'UNAVAILABLE') await clock.sleep(20);
    return ref;
  };
  const take = async (ref: ConsumerRef, count: number) => {
    const all: Delivery[] = [];
    while (all.length < count) all.push(...(await js.fetch(ref, { ...LIMITS, count: count - all.length })));
    return all;
  };

  test('lists the consumers that have a prefix, with their subjects', async () => {
    const { consumer } = await create('listed');
    await js.open({ stream: 'listed', subject: 'listed.other', prefix: 'other_' });
    const all = await js.open({ stream: 'listed', subject: '>', prefix: 'all_' });
    expect(await js.list('listed', 'spec_')).toEqual([{ consumer, subject: 'listed.*.on' }]);
    expect(await js.list('listed', 'all_')).toEqual([{ consumer: all.consumer, subject: '>' }]);
    expect(await codeOf(js.list('missing', 'spec_'))).toBe('NOT_FOUND');
  });

  test('delivers matching messages in order, with the same metadata as a read', async () => {
    const ref = await create('a');
    await publish('a.x.on', 'één', { Unit: 'C', 'Nats-Msg-Id': 'first' });
    expect(await publish('a.x.on', '', { 'Nats-Msg-Id': 'first' })).toMatchObject({
      seq: 1,
      duplicate: true,
    });
    await publish('a.x.off');
    await publish('a.y.on');
    const [first, second] = await take(ref, 2);
    expect(first).toMatchObject({ subject: 'a.x.on', sequence: 1, number: 1, headers: { Unit: 'C' } });
    expect(read(first!.data)).toBe('één');
    expect(second).toMatchObject({ subject: 'a.y.on', sequence: 3, number: 2 });
    expect(Math.abs(first!.timeMicros / 1_000 - Date.now())).toBeLessThan(600_000);
    for (const [from, { number: _number, receipt: _receipt, ...stored }] of [first!, second!].entries())
      expect(await js.read('a', 'a.*.on', from + 1)).toEqual(stored);
    for (const from of [4, Number.MAX_SAFE_INTEGER])
      expect(await js.read('a', 'a.*.on', from)).toBeUndefined();
  });

  test('a fetch returns with the first message, or empty after its wait or an abort', async () => {
    const ref = await create('b');
    expect(await js.fetch(ref, { ...LIMITS, waitMs: 20 })).toEqual([]);
    const waiting = js.fetch(ref, { ...LIMITS, waitMs: 600_000 });
    await publish('b.x.on');
    expect(sequences(await waiting)).toEqual([1]);
    const abort = new AbortController();
    const aborted = js.fetch(ref, { ...LIMITS, waitMs: 600_000 }, abort.signal);
    abort.abort();
    expect(await aborted).toEqual([]);
  });

  test('a fetch is limited in count and bytes, and returns a larger message alone', async () => {
    const ref = await create('c');
    for (const size of [1, 1, 1, 4_000, 4_000, 4_000, 20_000, 1]) await publish('c.x.on', 'x'.repeat(size));
    const all = await js.fetch(ref, { ...LIMITS, count: 2 });
    expect(sequences(all)).toEqual([1, 2]);
    for (const expected of [[3, 4, 5], [6], [7], [8]]) {
      const batch = await js.fetch(ref, { ...LIMITS, bytes: 10_000 });
      expect(sequences(batch)).toEqual(expected);
      all.push(...batch);
    }
    expect(all.map(({ number }) => number)).toEqual(sequences(all));
  });

  test.each([
    ['count', { count: 30 }],
    ['bytes', { bytes: 3_000 }],
  ])('fetches that reach their %s lose no delivery of a backlog', async (stream, limit) => {
    const ref = await create(stream);
    const numbers = Array.from({ length: 100 }, (_, at) => at + 1);
    await Promise.all(numbers.map(() => publish(`${stream}.x.on`)));
    const all: number[] = [];
    while (all.length < numbers.length) {
      const batch = await js.fetch(ref, { ...LIMITS, ...limit });
      expect(batch[0]?.number).toBe(all.length + 1);
      all.push(...sequences(batch));
    }
    expect(all).toEqual(numbers);
  });

  test('the floor stays below an unacknowledged message, which is delivered again', async () => {
    const ref = await create('d', 300);
    for (const _ of [1, 2, 3]) await publish('d.x.on');
    // The server tells its consumers of a message after it has acknowledged the publication.
    while ((await js.position(ref)).pending < 3) await clock.sleep(5);
    const { createdAt, ...atStart } = await js.position(ref);
    expect(createdAt).toBeGreaterThanOrEqual(0);
    expect(atStart).toEqual({ ackFloor: 0, delivered: 0, deliveries: 0, pending: 3, hasAcknowledged: false });
    const [first, , third] = await take(ref, 3);
    expect(await js.position(ref)).toMatchObject({ hasAcknowledged: false });
    await js.ack(ref, receipts([first!, third!]));
    expect(await js.position(ref)).toEqual({
      ackFloor: 1,
      delivered: 3,
      deliveries: 3,
      pending: 1,
      createdAt,
      hasAcknowledged: true,
    });
    const again = await take(ref, 1);
    expect(again).toMatchObject([{ sequence: 2, number: 4 }]);
    await js.ack(ref, receipts(again));
    expect(await js.position(ref)).toMatchObject({ ackFloor: 3, pending: 0 });
    expect(await js.open({ stream: 'd', subject: 'd.*.on', prefix: 'spec_' })).toEqual(ref);
    expect(await js.position(ref)).toMatchObject({ createdAt });
    await js.manage!({ ...ref, account: 'Cluster', verb: 'DELETE' });
    await js.open({ stream: 'd', subject: 'd.*.on', prefix: 'spec_' });
    expect((await js.position(ref)).createdAt).toBeGreaterThan(createdAt!);
  });

  test('a recreated stream has later timestamps and a consumer that old receipts cannot reach', async () => {
    const old = await create('e');
    await publish('e.x.on');
    const before = await take(old, 1);
    await js.deleteStream('e');
    expect(await codeOf(js.position(old))).toBe('NOT_FOUND');
    const ref = await create('e');
    await publish('e.x.on');
    const [after] = await take(ref, 1);
    expect(after!.sequence).toBe(1);
    expect(after!.timeMicros).toBeGreaterThan(before[0]!.timeMicros);
    expect(await codeOf(js.ack(ref, receipts(before)))).toBe('BAD_REQUEST');
    expect(await codeOf(js.position(old))).toBe('NOT_FOUND');
    expect(await codeOf(js.fetch(old, { ...LIMITS, waitMs: 1 }))).not.toBe('none');
    expect(await js.position(ref)).toMatchObject({ pending: 1 });
  }, 30_000);

  test('reports a missing stream, a filter that matches nothing, and conflicting subjects', async () => {
    await create('f');
    await create('f');
    const open = (stream: string, subject: string) => js.open({ stream, subject, prefix: 'other_' });
    await expect(open('missing', '>')).rejects.toThrow('stream "missing" not found');
    await expect(open('f', 'g.>')).rejects.toThrow('stream "f" stores f.>, and not g.>');
    expect(await codeOf(open('f', '>'))).toBe('none');
    expect(await codeOf(js.createStream('f', ['g.>']))).toBe('CONFLICT');
    expect(await codeOf(js.createStream('g', ['f.x']))).toBe('CONFLICT');
    expect(await codeOf(js.deleteStream('missing'))).toBe('none');
  });

  test('a stream gains subjects, and loses none', async () => {
    const streamsOf = () =>
      Promise.all(['wide.a', 'wide.b', 'wider', 'taken'].map((one) => js.streamOf(one)));
    await js.createStream('wide', ['wide.a']);
    await js.createStream('taken', ['taken']);
    expect(await streamsOf()).toEqual(['wide', undefined, undefined, 'taken']);
    await js.createStream('wide', ['wide.*', 'wider']);
    await js.createStream('wide', ['wide.a']);
    expect(await codeOf(js.createStream('wide', ['wide.*', 'other']))).toBe('CONFLICT');
    expect(await codeOf(js.createStream('wide', ['wide.*', 'wider', 'taken']))).toBe('CONFLICT');
    expect(await streamsOf()).toEqual(['wide', 'wide', 'wide', 'taken']);
  });
});
