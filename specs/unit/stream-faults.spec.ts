// Byte streams on the manual clock, over a network that loses, duplicates and reorders messages, and with a misbehaving
// peer.
import fc from 'fast-check';
import type { MessageFate } from '../../messaging/memory/faults.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../messaging/memory/index.ts';
import type { Bus, Headers, Message } from '../../messaging/ports.ts';
import { toFrame, toMessage } from '../../messaging/stream/frame.ts';
import { acceptStream, type ByteStream, openStream } from '../../messaging/stream/index.ts';

const TOPIC = 'streams.open';
const text = (value: string) => Buffer.from(value);

function setup() {
  const clock = new ManualClock();
  let fate: (subject: string, count: number) => MessageFate = () => 'deliver';
  let count = 0;
  const onMessage = (_from: string, _to: string, subject: string) => {
    count += 1;
    return fate(subject, count);
  };
  const network = memoryNetwork({ clock, random: seededRandom(1), faults: { onMessage } });
  const [client, node] = [network.bus('client'), network.bus('node')];
  return {
    clock,
    client,
    node,
    setFate(next: typeof fate) {
      fate = next;
      count = 0;
    },
    async pair() {
      let nodeEnd: ByteStream | undefined;
      node.subscribe(TOPIC, (message) => {
        nodeEnd = accept(node, clock, message);
        nodeEnd.accept();
      });
      const clientEnd = await clock.until(open(client, clock));
      return { clientEnd, nodeEnd: nodeEnd! };
    },
  };
}

const accept = (bus: Bus, clock: ManualClock, message: Message) =>
  acceptStream(message, { bus, clock, peer: 'the client', incoming: ['in'], outgoing: ['out'] })!;

const open = (bus: Bus, clock: ManualClock) =>
  openStream({
    bus,
    clock,
    subject: TOPIC,
    data: text('{}'),
    peer: 'the node',
    incoming: ['out'],
    outgoing: ['in'],
    limits: { windowBytes: 1_000 },
  });

async function readAll(source: AsyncIterable<Uint8Array>): Promise<string> {
  let whole = '';
  for await (const chunk of source) whole += Buffer.from(chunk).toString();
  return whole;
}

test('a lost message breaks the stream on both sides, with its sequence number in the error', async () => {
  const { pair, setFate, clock } = setup();
  const { clientEnd, nodeEnd } = await pair();
  const out = readAll(clientEnd.read('out'));
  setFate((_subject, count) => (count === 2 ? 'drop' : 'deliver'));
  for (const word of ['one', 'two', 'three']) await nodeEnd.write('out', text(word));
  const broken = { code: 'STREAM_BROKEN', message: 'messages 3 to 3 from the node did not arrive' };
  await expect(clock.until(out)).rejects.toMatchObject(broken);
  await expect(clock.until(nodeEnd.done)).rejects.toMatchObject(broken);
});

test('the next keep-alive detects a lost last message', async () => {
  const { pair, setFate, clock } = setup();
  const { clientEnd, nodeEnd } = await pair();
  setFate(() => 'drop');
  await nodeEnd.write('out', text('lost'));
  setFate(() => 'deliver');
  await clock.advance(5_000);
  await expect(clientEnd.done).rejects.toMatchObject({ code: 'STREAM_BROKEN' });
  await expect(nodeEnd.done).rejects.toMatchObject({ code: 'STREAM_BROKEN' });
});

test('ignores duplicated messages', async () => {
  const { pair, setFate, clock } = setup();
  const { clientEnd, nodeEnd } = await pair();
  setFate(() => ({ copies: 3, delayMs: 2 }));
  const out = readAll(clientEnd.read('out'));
  for (const word of ['one', 'two', 'three']) {
    await nodeEnd.write('out', text(word));
    await clock.advance(3);
  }
  await nodeEnd.end();
  expect(await clock.until(out)).toBe('onetwothree');
});

test('a reordered message breaks the stream', async () => {
  const { pair, setFate, clock } = setup();
  const { clientEnd, nodeEnd } = await pair();
  setFate((_subject, count) => (count === 1 ? { delayMs: 5 } : 'deliver'));
  for (const word of ['one', 'two']) await nodeEnd.write('out', text(word));
  await clock.advance(10);
  await expect(clientEnd.done).rejects.toMatchObject({ code: 'STREAM_BROKEN' });
});

test('both sides time out after 15 s without messages', async () => {
  const { pair, setFate, clock } = setup();
  const { clientEnd, nodeEnd } = await pair();
  setFate(() => 'drop');
  await clock.advance(14_999);
  expect([clientEnd.signal.aborted, nodeEnd.signal.aborted]).toEqual([false, false]);
  await clock.advance(5_001);
  await expect(clientEnd.done).rejects.toMatchObject({
    message: expect.stringContaining('stopped responding'),
  });
  await expect(nodeEnd.done).rejects.toMatchObject({ code: 'STREAM_BROKEN' });
  expect(clock.armed).toBe(0);
});

test('an unanswered open request fails with TIMEOUT', async () => {
  const { node, client, clock } = setup();
  node.subscribe(TOPIC, () => {});
  await expect(clock.until(open(client, clock))).rejects.toMatchObject({ code: 'TIMEOUT' });
});

test('waits for a slow open while the peer sends keep-alives', async () => {
  const { node, client, clock } = setup();
  node.subscribe(TOPIC, (message) => {
    const end = accept(node, clock, message);
    clock.after(60_000, () => end.accept());
  });
  await clock.until(open(client, clock));
  expect(clock.monotonic()).toBe(60_000);
});

describe('a misbehaving peer', () => {
  async function receiveFrames(frames: readonly (readonly [Headers, string])[]) {
    const { node, client, clock } = setup();
    node.subscribe(TOPIC, (message) => {
      message.respond(text(''), { 'Troupe-Sequence': '1', 'Troupe-Window': '1000' });
      for (const [headers, data] of frames) message.respond(text(data), headers);
    });
    const clientEnd = await clock.until(open(client, clock));
    await clock.advance(1);
    return clientEnd.done;
  }

  const bytes = (sequence: number, more: Headers = {}): Headers => ({
    'Troupe-Sequence': String(sequence),
    'Troupe-Channel': 'out',
    ...more,
  });

  test.each([
    [
      'sends without credit',
      [
        [bytes(2), 'x'.repeat(600)],
        [bytes(3), 'x'.repeat(600)],
      ],
      /without credit/,
    ],
    ['sends on an unknown channel', [[bytes(2, { 'Troupe-Channel': 'other' }), 'x']], /channel other/],
    [
      'sends after the end of a channel',
      [
        [bytes(2, { 'Troupe-Close': '1' }), ''],
        [bytes(3), 'x'],
      ],
      /closed/,
    ],
    ['sends a non-numeric sequence', [[{ ...bytes(2), 'Troupe-Sequence': 'two' }, 'x']], /Troupe-Sequence/],
    ['sends no headers', [[{}, 'x']], /Troupe-Sequence/],
    ['sends an invalid end header', [[{ 'Troupe-Sequence': '2', 'Troupe-End': 'because' }, '']], /because/],
  ] as const)('breaks the stream when it %s', async (_what, frames, message) => {
    await expect(receiveFrames(frames)).rejects.toMatchObject({ message: expect.stringMatching(message) });
  });

  test('cannot grant credit for bytes that were never sent', async () => {
    const { node, client, clock } = setup();
    let receivedBytes = 0;
    node.subscribe(TOPIC, (message) => {
      node.subscribe(`${message.reply}.in`, ({ data }) => {
        receivedBytes += data.length;
      });
      message.respond(text(''), { 'Troupe-Sequence': '1', 'Troupe-Window': '10' });
      message.respond(text(''), { 'Troupe-Last': '1', 'Troupe-Channel': 'in', 'Troupe-Credit': '999999' });
    });
    const clientEnd = await clock.until(open(client, clock));
    void clientEnd.write('in', Buffer.alloc(100)).catch(() => {});
    await clock.advance(1);
    expect(receivedBytes).toBe(10);
    clientEnd.cancel();
  });
});

test('frames round-trip through messages', () => {
  const whole = fc.nat();
  const channel = fc.constantFrom('stdin', 'stdout', 'resize');
  const frame = fc.oneof(
    fc.record({ type: fc.constant('accept' as const), sequence: whole, windowBytes: whole }),
    fc.record({
      type: fc.constant('bytes' as const),
      sequence: whole,
      channel,
      bytes: fc.uint8Array(),
      isLast: fc.boolean(),
    }),
    fc.record({ type: fc.constant('credit' as const), last: whole, channel, readBytes: whole }),
    fc.record({ type: fc.constant('alive' as const), last: whole }),
    fc.record({
      type: fc.constant('end' as const),
      sequence: fc.integer({ min: 1 }),
      end: fc.constantFrom('ok', '{"kind":"Status"}'),
      result: fc.constantFrom(undefined, { exitCode: 7 }),
    }),
  );
  fc.assert(fc.property(frame, (given) => expect(toFrame(toMessage(given))).toEqual(given)));
});

test('caps the window of a client that advertises a huge one', async () => {
  const { client, node, clock } = setup();
  let nodeEnd: ByteStream | undefined;
  node.subscribe(TOPIC, (message) => {
    nodeEnd = accept(node, clock, message);
    nodeEnd.accept();
  });
  let deliveredBytes = 0;
  client.subscribe('greedy', ({ data }) => {
    deliveredBytes += data.length;
  });
  client.publish(TOPIC, text('{}'), { 'Troupe-Window': '9000000000000000' }, 'greedy');
  await clock.advance(1);
  const chunk = new Uint8Array(512 * 1024);
  const written = [1, 2, 3, 4].map(() => nodeEnd!.write('out', chunk));
  await clock.advance(1);
  expect(deliveredBytes).toBe(1024 * 1024);
  nodeEnd!.cancel();
  await clock.until(Promise.all(written));
});
