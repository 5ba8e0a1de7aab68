// Conformance spec for the NATS and in-memory Bus adapters.

import { decode, encode, HEADER, respondError } from '../../messaging/envelope.ts';
import { decline } from '../../messaging/no-responders.ts';
import type { Bus, Message } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { Arrivals, type ConformanceWorld, codeOf, read, text, untilStatus, WORLDS } from './worlds.ts';

describe.each(WORLDS)('bus in %s', (_name, open) => {
  let world: ConformanceWorld;
  let a: Bus;
  let b: Bus;
  let number = 0;
  let topic = '';

  beforeAll(async () => {
    world = await open();
    a = (await world.client('a')).bus;
    b = (await world.client('b')).bus;
  });
  afterAll(() => world.close());
  beforeEach(() => {
    number += 1;
    topic = `t${number}`;
  });

  const listen = async (bus: Bus, pattern: string, queue?: string) => {
    const arrivals = new Arrivals<Message>();
    const subscription = bus.subscribe(pattern, (message) => arrivals.add(message), queue ? { queue } : {});
    await bus.flush();
    return { arrivals, subscription };
  };

  test('delivers a request and its reply with their headers', async () => {
    b.subscribe(`${topic}.*`, (message) => {
      message.respond(text(`${message.subject} ${read(message.data)}`), {
        Seen: message.headers['Troupe-Id']!,
      });
    });
    await b.flush();
    const response = await a.request(`${topic}.x`, text('hello'), {
      timeoutMs: 30_000,
      headers: { 'Troupe-Id': '7' },
    });
    expect(response.data).toStrictEqual(Buffer.from(`${topic}.x hello`));
    expect(response.headers).toEqual({ Seen: '7' });
  });

  test.each(['$JS.API.STREAM.DELETE.KV_x', 'troupe.x.node.n1.stop', 'a.*', '>', 'a..b', 'x'.repeat(2_040)])(
    'does not reply to the unsafe reply subject %s',
    async (reply) => {
      const observer = await listen(b, '>');
      const responder = await listen(b, `${topic}.ask`);
      a.publish(`${topic}.ask`, text('hello'), undefined, reply);
      const [message] = await responder.arrivals.count(1);
      expect(message!.reply).toBeUndefined();
      message!.respond(text('an answer'));
      // This would arrive after the reply, if one had been sent.
      b.publish(`${topic}.last`, text('last'));
      const all = await observer.arrivals.until((messages) =>
        messages.some((one) => read(one.data) === 'last'),
      );
      expect(all.filter((one) => read(one.data) === 'an answer')).toEqual([]);
      for (const { subscription } of [observer, responder]) subscription.unsubscribe();
      // Otherwise the server might still count the wildcard subscription in the next spec.
      await b.flush();
    },
  );

  test('fails a request with UNAVAILABLE without responders and with TIMEOUT without a reply', async () => {
    expect(await codeOf(a.request(topic, text(''), { timeoutMs: 30_000 }))).toBe('UNAVAILABLE');
    await listen(b, topic);
    expect(await codeOf(a.request(topic, text(''), { timeoutMs: 50 }))).toBe('TIMEOUT');
  });

  test.each([
    ['*.b.c', 'a.b.c', true],
    ['a.*.c', 'a.b.c', true],
    ['a.*', 'a.b.c', false],
    ['a.>', 'a.b.c', true],
    ['a.b.c.>', 'a.b.c', false],
    ['a.b', 'a.b.c', false],
    ['a.b.c', 'a.b.c', true],
    ['*.*.>', 'a.b.c', true],
  ])('matches the pattern %s against the subject %s: %s', async (pattern, subject, matches) => {
    const { arrivals } = await listen(b, `${topic}.${pattern}`);
    const last = await listen(b, `${topic}.last`);
    a.publish(`${topic}.${subject}`, text('x'));
    a.publish(`${topic}.last`, text('x'));
    await last.arrivals.count(1);
    expect(arrivals.all.length).toBe(matches ? 1 : 0);
  });

  test('delivers each message to one member of a queue group and to every plain subscriber', async () => {
    const members = [await listen(a, topic, 'g'), await listen(b, topic, 'g')];
    const plain = await listen(b, topic);
    for (let index = 0; index < 100; index += 1) a.publish(topic, text(String(index)));
    await plain.arrivals.count(100);
    await a.flush();
    const counts = members.map(({ arrivals }) => arrivals.all.length);
    expect(counts[0]! + counts[1]!).toBe(100);
    expect(Math.min(...counts)).toBeGreaterThan(10);
  });

  test('preserves the order of one publisher on one subject', async () => {
    const { arrivals } = await listen(b, topic);
    for (let index = 0; index < 1_000; index += 1) a.publish(topic, text(String(index)));
    const all = await arrivals.count(1_000);
    expect(all.map(({ data }) => Number(read(data)))).toEqual(
      Array.from({ length: 1_000 }, (_, index) => index),
    );
  });

  test('delivers a copy of the payload asynchronously', async () => {
    const { arrivals } = await listen(a, topic);
    const data = text('before');
    a.publish(topic, data);
    expect(arrivals.all.length).toBe(0);
    await a.flush();
    data.set(text('after!'));
    expect(read((await arrivals.count(1))[0]!.data)).toBe('before');
  });

  test('fails a request or a stream that its subscriber declines with "no responders"', async () => {
    b.subscribe(topic, decline);
    await b.flush();
    const error = { code: 'UNAVAILABLE', details: { noResponders: true } };
    await expect(a.request(topic, text(''), { timeoutMs: 30_000 })).rejects.toMatchObject(error);
    const replies = a.stream(topic, text(''), { idleMs: 30_000 })[Symbol.asyncIterator]();
    await expect(replies.next()).rejects.toMatchObject(error);
  });

  test('delivers nothing after unsubscribe', async () => {
    const { arrivals, subscription } = await listen(b, topic);
    subscription.unsubscribe();
    subscription.unsubscribe();
    await b.flush();
    expect(await codeOf(a.request(topic, text(''), { timeoutMs: 500 }))).toBe('UNAVAILABLE');
    expect(arrivals.all).toEqual([]);
  });

  test('delivers pending messages to a draining subscription, but no later ones', async () => {
    const observer = await listen(b, topic);
    for (let index = 0; index < 500; index += 1) a.publish(topic, text(String(index)));
    await a.flush();
    await observer.subscription.drain();
    expect(observer.arrivals.all.map((one) => read(one.data))).toEqual(
      Array.from({ length: 500 }, (_, index) => String(index)),
    );
    // The subscription is removed, so a request fails immediately with no responders.
    expect(await codeOf(a.request(topic, text('late'), { timeoutMs: 30_000 }))).toBe('UNAVAILABLE');
    await observer.subscription.drain();
    expect(observer.arrivals.all.length).toBe(500);
  });

  test('delivers a payload at the size limit and rejects a larger one with TOO_LARGE', async () => {
    const { arrivals } = await listen(b, topic);
    const limit = a.maxPayloadBytes;
    expect(limit).toBe(8 * 1_048_576);
    a.publish(topic, new Uint8Array(limit));
    expect((await arrivals.count(1))[0]!.data.length).toBe(limit);
    const tooLarge = new Uint8Array(limit + 1);
    expect(() => a.publish(topic, tooLarge)).toThrow(expect.objectContaining({ code: 'TOO_LARGE' }));
    expect(() => a.publish(topic, new Uint8Array(limit), { A: 'b' })).toThrow(
      expect.objectContaining({ code: 'TOO_LARGE' }),
    );
    expect(await codeOf(a.request(topic, tooLarge, { timeoutMs: 500 }))).toBe('TOO_LARGE');
    a.publish(`${topic}`, text('still there'));
    await arrivals.count(2);
  });

  test.each(['', 'a b', 'a..b', 'a.', 'a.*', 'a.>', '.a'])(
    'rejects the invalid subject "%s"',
    async (subject) => {
      expect(() => a.publish(subject, text(''))).toThrow(expect.objectContaining({ code: 'BAD_REQUEST' }));
      expect(await codeOf(a.request(subject, text(''), { timeoutMs: 100 }))).toBe('BAD_REQUEST');
    },
  );

  test('rejects a header with a line break', () => {
    expect(() => a.publish(topic, text(''), { A: 'b\r\nC: d' })).toThrow(
      expect.objectContaining({ code: 'BAD_REQUEST' }),
    );
  });

  describe('streamed replies', () => {
    const options = { idleMs: 3_000 };
    const serve = async (act: (message: Message) => void) => {
      b.subscribe(topic, act);
      await b.flush();
    };

    test('yields all replies in order and ends', async () => {
      await serve((message) => {
        for (let index = 0; index < 100; index += 1) message.respond(text(String(index)));
        message.respond(text(''), { [HEADER.end]: 'ok' });
      });
      const got: number[] = [];
      for await (const response of a.stream(topic, text(''), options)) got.push(Number(read(response.data)));
      expect(got).toEqual(Array.from({ length: 100 }, (_, index) => index));
    });

    test('throws the error in the final message', async () => {
      const status = new TroupeError('NOT_FOUND', 'pods "x" not found').toStatus();
      await serve((message) => {
        message.respond(text('1'));
        message.respond(text(''), { [HEADER.end]: JSON.stringify(status) });
      });
      const got: string[] = [];
      const all = async () => {
        for await (const response of a.stream(topic, text(''), options)) got.push(read(response.data));
      };
      await expect(all()).rejects.toMatchObject({ code: 'NOT_FOUND', message: 'pods "x" not found' });
      expect(got).toEqual(['1']);
    });

    test('notifies the responder when the consumer stops reading', async () => {
      const cancelled = new Arrivals<string>();
      await serve((message) => {
        b.subscribe(`${message.reply}.cancel`, (cancel) => cancelled.add(cancel.subject.slice(-7)));
        void b.flush().then(() => message.respond(text('1')));
      });
      for await (const response of a.stream(topic, text(''), options)) {
        expect(read(response.data)).toBe('1');
        break;
      }
      expect(await cancelled.count(1)).toEqual(['.cancel']);
    });

    test('ends when its signal is aborted', async () => {
      const end = new AbortController();
      await serve((message) => message.respond(text('1')));
      let count = 0;
      for await (const _ of a.stream(topic, text(''), { idleMs: 0, signal: end.signal })) {
        count += 1;
        end.abort();
      }
      expect(count).toBe(1);
    });

    test('fails with TIMEOUT when idle and with UNAVAILABLE without responders', async () => {
      const first = (subject: string, idleMs: number) =>
        a.stream(subject, text(''), { idleMs })[Symbol.asyncIterator]().next();
      expect(await codeOf(first(topic, 1_000))).toBe('UNAVAILABLE');
      await serve(() => {});
      expect(await codeOf(first(topic, 50))).toBe('TIMEOUT');
    });
  });

  describe('NATS micro service', () => {
    const describeService = (name: string) => ({
      name,
      version: '1.2.3',
      description: 'adds',
      metadata: { kind: 'example' },
      endpoints: [{ name: 'add', subject: `${name}.add.*`, metadata: { answer: 'json' } }],
    });

    test('replies, balances load, and serves PING, INFO and STATS as in ADR-32', async () => {
      const name = `svc${number}`;
      const handled = [0, 0];
      const services = [a, b].map((bus, index) =>
        bus.serve(describeService(name), (message, endpoint) => {
          handled[index]! += 1;
          if (message.data.length === 0)
            respondError(message, new TroupeError('BAD_REQUEST', 'nothing to add'));
          else message.respond(encode({ endpoint, sum: decode(message.data) }));
        }),
      );
      const open = await Promise.all(services);
      const send = (data: Uint8Array) => a.request(`${name}.add.x`, data, { timeoutMs: 30_000 });
      expect(decode((await send(text('5'))).data)).toEqual({ endpoint: 'add', sum: 5 });
      const failed = await send(text(''));
      expect(failed.headers).toEqual({
        [HEADER.serviceError]: 'nothing to add',
        [HEADER.serviceErrorCode]: '400',
      });
      await Promise.all(Array.from({ length: 100 }, () => send(text('1'))));
      expect(Math.min(...handled)).toBeGreaterThan(10);

      const ping = decode((await a.request(`$SRV.PING.${name}`, text(''), { timeoutMs: 30_000 })).data);
      const { id } = ping as { id: string };
      const identity = { name, id, version: '1.2.3', metadata: { kind: 'example' } };
      expect(ping).toEqual({ type: 'io.nats.micro.v1.ping_response', ...identity });
      const info = await a.request(`$SRV.INFO.${name}.${id}`, text(''), { timeoutMs: 30_000 });
      expect(decode(info.data)).toEqual({
        type: 'io.nats.micro.v1.info_response',
        ...identity,
        description: 'adds',
        endpoints: [
          { name: 'add', subject: `${name}.add.*`, queue_group: 'q', metadata: { answer: 'json' } },
        ],
      });
      const statsReplies = await Promise.all(
        (await allIds(a, name)).map((one) =>
          a.request(`$SRV.STATS.${name}.${one}`, text(''), { timeoutMs: 30_000 }),
        ),
      );
      const stats = statsReplies.map(({ data }) => (decode(data) as { endpoints: Stats[] }).endpoints[0]!);
      expect(stats.reduce((sum, { num_requests }) => sum + num_requests, 0)).toBe(102);
      expect(stats.reduce((sum, { num_errors }) => sum + num_errors, 0)).toBe(1);
      expect(stats.find(({ num_errors }) => num_errors === 1)!.last_error).toBe('nothing to add');

      for (const one of open) one.unsubscribe();
      await Promise.all([a.flush(), b.flush()]);
      expect(await codeOf(send(text('5')))).toBe('UNAVAILABLE');
    });
  });

  test('reports disconnect and reconnect, fails requests in flight, and resubscribes', async () => {
    const { arrivals } = await listen(b, topic);
    const seen: string[] = [];
    const stop = a.onStatus((status) => seen.push(status));
    const inFlight = codeOf(a.request(topic, text('1'), { timeoutMs: 60_000 }));
    const stream = a.stream(topic, text('2'), { idleMs: 60_000 })[Symbol.asyncIterator]();
    const streamed = codeOf(stream.next());
    await arrivals.count(2);
    await world.serverDown();
    await untilStatus(a, 'disconnected');
    expect(await inFlight).toBe('TIMEOUT');
    expect(await streamed).toBe('TIMEOUT');
    expect(await codeOf(a.request(topic, text(''), { timeoutMs: 60_000 }))).toBe('UNAVAILABLE');
    expect(await codeOf(a.flush())).toBe('UNAVAILABLE');
    a.publish(topic, text('lost'));
    await world.serverUp();
    await Promise.all([untilStatus(a, 'connected'), untilStatus(b, 'connected')]);
    await b.flush();
    a.publish(topic, text('again'));
    const all = await arrivals.count(3);
    expect(all.map(({ data }) => read(data))).toEqual(['1', '2', 'again']);
    stop();
    expect(seen.slice(0, 1)).toEqual(['disconnected']);
    expect(seen.at(-1)).toBe('connected');
  });

  test('fails requests and stops receiving after close', async () => {
    const { bus } = await world.client('c');
    const { arrivals } = await listen(bus, topic);
    const seen: string[] = [];
    bus.onStatus((status) => seen.push(status));
    const inFlight = codeOf(bus.request(`${topic}`, text(''), { timeoutMs: 60_000 }));
    await bus.close();
    await bus.close();
    expect(await inFlight).toBe('TIMEOUT');
    expect(bus.status).toBe('closed');
    expect(seen).toEqual(['closed']);
    expect(await codeOf(bus.request(topic, text(''), { timeoutMs: 500 }))).toBe('UNAVAILABLE');
    // The server may notice the close late. A request then times out, and the next finds no responders.
    const send = () => codeOf(a.request(topic, text(''), { timeoutMs: 500 }));
    let code = await send();
    for (let again = 0; code === 'TIMEOUT' && again < 5; again += 1) code = await send();
    expect(code).toBe('UNAVAILABLE');
    expect(arrivals.all.length).toBeLessThanOrEqual(1);
  });
});

interface Stats {
  readonly num_requests: number;
  readonly num_errors: number;
  readonly last_error?: string;
}

/** Returns the IDs of both instances of a service. */
async function allIds(bus: Bus, name: string): Promise<string[]> {
  const ids = new Set<string>();
  for await (const response of bus.stream(`$SRV.PING.${name}`, text(''), { idleMs: 2_000 })) {
    ids.add((decode(response.data) as { id: string }).id);
    if (ids.size === 2) break;
  }
  return [...ids];
}
