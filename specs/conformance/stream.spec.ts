// Conformance spec for byte streams over NATS and in memory: ordering, no silent loss, flow control for a slow reader,
// and closing on both sides.
import type { Bus, Message } from '../../messaging/ports.ts';
import {
  acceptStream,
  type ByteStream,
  openStream,
  type StreamLimits,
} from '../../messaging/stream/index.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { Arrivals, clock, codeOf, read, type TwinWorld, text, WORLDS } from './worlds.ts';

const CHANNELS = { incoming: ['out', 'err'], outgoing: ['in'] };
const LIMITS: Partial<StreamLimits> = { windowBytes: 1_000, pieceBytes: 100 };

async function all(source: AsyncIterable<Uint8Array>): Promise<string> {
  let whole = '';
  for await (const piece of source) whole += read(piece);
  return whole;
}

describe.each(WORLDS)('streams in %s', (_name, open) => {
  let world: TwinWorld;
  let client: Bus;
  let node: Bus;
  let number = 0;
  let topic = '';

  beforeAll(async () => {
    world = await open();
    client = (await world.client('client')).bus;
    node = (await world.client('node')).bus;
  });
  afterAll(() => world.close());
  beforeEach(() => {
    number += 1;
    topic = `streams.${number}`;
  });

  let meetings = 0;
  const newMeeting = () => {
    meetings += 1;
    return { node: 'n1', token: `token${meetings}`.padEnd(12, '0') };
  };

  /** Opens a stream and returns both ends. `onOpen` decides whether the node accepts it; by default it does. */
  async function pair(limits = LIMITS, answer = (end: ByteStream) => end.accept()) {
    const accepted = new Promise<ByteStream>((resolve) => {
      node.subscribe(topic, (message) => {
        const end = acceptStream(message, {
          bus: node,
          clock,
          limits,
          peer: 'the client',
          incoming: CHANNELS.outgoing,
          outgoing: CHANNELS.incoming,
          meeting: newMeeting(),
        })!;
        resolve(end);
        answer(end);
      });
    });
    await node.flush();
    const opening = openStream({
      bus: client,
      clock,
      subject: topic,
      data: text('{}'),
      peer: 'the node',
      limits,
      ...CHANNELS,
    });
    return { near: await opening, far: await accepted };
  }

  test("transfers bytes both ways, closes channels independently, and delivers the result last", async () => {
    const { near, far } = await pair();
    const echoed = all(far.read('in'));
    const out = all(near.read('out'));
    const err = all(near.read('err'));
    await near.write('in', text('one '));
    await near.write('in', text('two'));
    await near.closeChannel('in');
    expect(await echoed).toBe('one two');
    await far.write('err', text('still heard'));
    await far.closeChannel('err');
    expect(await err).toBe('still heard');
    await far.write('out', text(await echoed));
    await far.end({ exitCode: 7 });
    expect([await out, await near.done]).toEqual(['one two', { exitCode: 7 }]);
  });

  test("splits large writes and delivers them intact", async () => {
    const { near, far } = await pair({ windowBytes: 64 * 1024, pieceBytes: 16 * 1024 });
    const sent = Buffer.alloc(1_000_003, 'abcdefghijklm');
    const out = all(near.read('out'));
    await far.write('out', sent);
    await far.end();
    expect((await out) === sent.toString()).toBe(true);
  });

  test("blocks the sender at the window if a channel is unread, without blocking other channels", async () => {
    const { near, far } = await pair();
    const written = new Arrivals<number>();
    const writing = (async () => {
      for (let round = 0; round < 30; round += 1) {
        await far.write('out', text('x'.repeat(100)));
        written.add(round);
      }
    })();
    await written.count(10);
    await far.write('err', text('passes'));
    await far.closeChannel('err');
    expect(await all(near.read('err'))).toBe('passes');
    expect(written.all.length).toBe(10);
    const out = all(near.read('out'));
    await writing;
    await far.end();
    expect((await out).length).toBe(3_000);
  });

  test("fails to open with the error of a peer that rejects the stream", async () => {
    const refused = pair(LIMITS, (end) =>
      end.fail(new TroupeError('NOT_FOUND', 'container not found ("x")')),
    );
    await expect(refused).rejects.toMatchObject({ code: 'NOT_FOUND', message: 'container not found ("x")' });
  });

  test("fails to open with UNAVAILABLE without responders", async () => {
    const opening = openStream({
      bus: client,
      clock,
      subject: topic,
      data: text(''),
      peer: 'x',
      ...CHANNELS,
    });
    expect(await codeOf(opening)).toBe('UNAVAILABLE');
  });

  test("delivers the data sent before a failure, then the error", async () => {
    const { near, far } = await pair();
    await far.write('out', text('last words'));
    far.fail(new TroupeError('NOT_FOUND', 'the pod was deleted'));
    const pieces: string[] = [];
    const reading = (async () => {
      for await (const piece of near.read('out')) pieces.push(read(piece));
    })();
    await expect(reading).rejects.toMatchObject({ message: 'the pod was deleted' });
    await expect(near.done).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await expect(near.write('in', text('x'))).rejects.toMatchObject({ code: 'NOT_FOUND' });
    expect(pieces).toEqual(['last words']);
  });

  test("notifies the peer when one side leaves", async () => {
    const { near, far } = await pair();
    near.leave();
    expect(await far.done).toBeUndefined();
    expect(far.signal.aborted).toBe(true);
    await far.write('out', text('nobody reads this'));
  });

  test("breaks the stream on both sides when a peer stops sending keep-alives", async () => {
    const limits = { keepAliveMs: 40, silenceMs: 200 };
    const { near, far } = await pair(limits);
    await clock.sleep(400);
    expect([near.signal.aborted, far.signal.aborted]).toEqual([false, false]);
    const deaf = new Promise<ByteStream>((resolve) => {
      node.subscribe(`${topic}.deaf`, (message) => {
        const end = acceptStream({ ...message, reply: message.reply, headers: message.headers } as Message, {
          bus: node,
          clock,
          limits: { keepAliveMs: 1_000_000, silenceMs: 1_000_000 },
          peer: 'the client',
          incoming: [],
          outgoing: [],
        })!;
        end.accept();
        resolve(end);
      });
    });
    await node.flush();
    const subject = `${topic}.deaf`;
    const left = await openStream({
      bus: client,
      clock,
      subject,
      data: text(''),
      peer: 'the node',
      limits,
      ...CHANNELS,
    });
    await expect(left.done).rejects.toMatchObject({
      code: 'STREAM_BROKEN',
      message: expect.stringMatching(/^the node stopped responding: no message for \d+ ms$/),
    });
    await expect((await deaf).done).rejects.toMatchObject({ code: 'STREAM_BROKEN' });
    near.leave();
    await far.done;
  });

  test("breaks both ends immediately when the server connection is lost", async () => {
    const { near, far } = await pair();
    await world.serverDown();
    await expect(near.done).rejects.toMatchObject({ code: 'STREAM_BROKEN' });
    await expect(far.done).rejects.toMatchObject({ code: 'STREAM_BROKEN' });
    await world.serverUp();
  });
});
