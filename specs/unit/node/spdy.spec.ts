// SPDY framing, headers and streams on both sides of a connection, with invalid and arbitrarily split input.

import { Duplex, PassThrough } from 'node:stream';
import { constants, createDeflate, type Deflate } from 'node:zlib';
import fc from 'fast-check';
import { SpdyConnection } from '../../../drivers/spdy/connection.ts';
import { DICTIONARY } from '../../../drivers/spdy/dictionary.ts';
import { FRAME_BYTES, FrameWriter } from '../../../drivers/spdy/frame-writer.ts';
import {
  CONTROL,
  controlFrame,
  dataFrameHead,
  FrameReader,
  openFrame,
  pingFrame,
} from '../../../drivers/spdy/frames.ts';
import { HeaderReader, HeaderWriter, SpdyError, type SpdyHeaders } from '../../../drivers/spdy/headers.ts';
import type { SpdyStream } from '../../../drivers/spdy/stream.ts';

const dataFrame = (stream: number, bytes: Buffer, isLast: boolean) =>
  Buffer.concat([dataFrameHead(stream, bytes.length, isLast), bytes]);

const reply = (stream: number) => {
  const body = Buffer.alloc(4);
  body.writeUInt32BE(stream);
  return controlFrame(CONTROL.synReply, body);
};

/** An in-memory socket and the two streams behind it. */
function sockets() {
  const [up, down] = [new PassThrough(), new PassThrough()];
  const near = Duplex.from({ readable: down, writable: up });
  return { near, up, down };
}

async function readAll(source: AsyncIterable<Uint8Array>): Promise<string> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of source) chunks.push(chunk);
  return Buffer.concat(chunks).toString();
}

test('consecutive data of a stream shares a frame, and keeps its order among the other frames', async () => {
  const socket = new PassThrough();
  const writer = new FrameWriter(socket);
  const send = (stream: number, text: string, isLast = false) =>
    void writer.data(stream, Buffer.from(text), isLast);
  const large = 'x'.repeat(FRAME_BYTES);
  for (const text of ['first', 'a', 'b']) send(1, text);
  for (const text of ['c', large, 'd']) send(3, text);
  writer.control(pingFrame(1));
  send(3, 'e');
  send(3, '', true);
  const frames = new FrameReader().push(Buffer.concat(await socket.end().toArray()));
  expect(
    frames.map((frame) =>
      frame.kind === 'data' ? [frame.stream, String(frame.bytes), frame.isLast] : 'ping',
    ),
  ).toEqual([
    [1, 'first', false],
    [1, 'ab', false],
    [3, 'c', false],
    [3, large, false],
    [3, 'd', false],
    'ping',
    [3, 'e', true],
  ]);
});

test('parses frames that are split at any byte', () => {
  const bytes = Buffer.concat([
    reply(1),
    dataFrame(1, Buffer.from('hello'), false),
    dataFrame(3, Buffer.alloc(0), true),
  ]);
  for (let cut = 0; cut <= bytes.length; cut += 1) {
    const reader = new FrameReader();
    const frames = [...reader.push(bytes.subarray(0, cut)), ...reader.push(bytes.subarray(cut))];
    const described = frames.map((frame) =>
      frame.kind === 'data'
        ? `${frame.stream}:${Buffer.from(frame.bytes)}${frame.isLast ? '!' : ''}`
        : frame.type,
    );
    expect(described.join(' ').replaceAll(' 1:', '')).toMatch(/^2( ?1:)?hello( 1:)? 3:!$/);
  }
});

test('encodes headers as a stored deflate block that any inflater can read', () => {
  const frame = openFrame(1, new HeaderWriter().block({ streamtype: 'error' }));
  // SPDY's well-known first six bytes, then a stored block of 27 bytes.
  expect(frame.subarray(18, 29).toString('hex')).toBe('78bbe3c6a7c2001b00e4ff');
  expect(frame.subarray(29, 56).toString('latin1')).toBe('\0\0\0\x01\0\0\0\x0astreamtype\0\0\0\x05error');
  expect(frame.subarray(56).toString('hex')).toBe('000000ffff');
});

test('random bytes cause no error other than SpdyError', () => {
  const garbage = fc.array(fc.uint8Array({ maxLength: 64 }), { maxLength: 8 });
  fc.assert(
    fc.property(garbage, (chunks) => {
      const reader = new FrameReader();
      try {
        for (const chunk of chunks) reader.push(Buffer.from(chunk));
      } catch (error) {
        expect(error).toBeInstanceOf(SpdyError);
      }
    }),
  );
});

test('invalid data closes the connection and its streams', async () => {
  const { near, down } = sockets();
  const connection = new SpdyConnection(near, Buffer.alloc(0));
  const stream = connection.open({ streamtype: 'stdout' });
  down.write(Buffer.from('HTTP/1.1 500 no\r\n'.replace('H', '\xff'), 'latin1'));
  expect(await connection.closed).toBeInstanceOf(SpdyError);
  expect(await readAll(stream)).toBe('');
  await stream.write(Buffer.from('nobody takes this'));
});

test('rejects an oversized control frame without waiting for its body', () => {
  const head = Buffer.from([0x80, 3, 0, 2, 0, 0xff, 0xff, 0xff]);
  expect(() => new FrameReader().push(head)).toThrow(SpdyError);
});

test('sends no data before the peer has accepted the stream', async () => {
  const { near, up, down } = sockets();
  const connection = new SpdyConnection(near, Buffer.alloc(0));
  const sent: Buffer[] = [];
  up.on('data', (chunk: Buffer) => sent.push(chunk));
  const stream = connection.open({ streamtype: 'stdin' });
  const writing = stream.write(Buffer.from('hello'));
  await new Promise(setImmediate);
  expect(Buffer.concat(sent).includes('hello')).toBe(false);
  down.write(reply(1));
  await writing;
  await stream.end();
  await new Promise(setImmediate);
  expect(Buffer.concat(sent).subarray(-21).toString('latin1')).toBe(
    '\0\0\0\x01\0\0\0\x05hello\0\0\0\x01\x01\0\0\0',
  );
  connection.close();
});

test('echoes a ping', async () => {
  const { near, up, down } = sockets();
  const connection = new SpdyConnection(near, Buffer.alloc(0));
  const echoed = new Promise((resolve) => up.once('data', resolve));
  const ping = controlFrame(CONTROL.ping, Buffer.from([0, 0, 0, 2]));
  down.write(ping);
  expect(await echoed).toEqual(ping);
  connection.close();
});

test('pauses the socket while data is unread, and resumes it when the data is read', async () => {
  const { near, down } = sockets();
  const connection = new SpdyConnection(near, Buffer.alloc(0));
  const stream = connection.open({ streamtype: 'stdout' });
  const chunk = Buffer.alloc(64 * 1024, 'x');
  for (let round = 0; round < 64; round += 1) down.write(dataFrame(1, chunk, round === 63));
  await new Promise(setImmediate);
  expect(near.isPaused()).toBe(true);
  expect((await readAll(stream)).length).toBe(64 * chunk.length);
  connection.close();
});

test('a reader gets the frames of one turn as one chunk', async () => {
  const { socket, connection, stream } = streamOnSlowSocket(setImmediate);
  const first = stream[Symbol.asyncIterator]().next();
  await new Promise(setImmediate);
  for (const letter of 'abcd') {
    socket.push(dataFrame(1, Buffer.from(letter), false));
    // Promises settle between the reads of a real socket too.
    await new Promise(process.nextTick);
  }
  expect(String((await first).value)).toBe('abcd');
  connection.close();
});

/** An accepted stream on a socket that completes a write when `finish` calls back. */
function streamOnSlowSocket(finish: (done: () => void) => unknown) {
  const writes: Buffer[] = [];
  const socket = new Duplex({
    read() {},
    write(chunk: Buffer, _, done) {
      writes.push(chunk);
      finish(done);
    },
  });
  const connection = new SpdyConnection(socket, Buffer.alloc(0));
  const stream = connection.open({ streamtype: 'data' });
  socket.push(reply(1));
  return { socket, connection, stream, writes };
}

test('sends 2 MiB of small frames in order, in a few writes', async () => {
  const { socket, stream, writes } = streamOnSlowSocket(setImmediate);
  const chunks = Array.from({ length: 128 }, (_, index) => Buffer.alloc(16 * 1024, index));
  for (const chunk of chunks) await stream.write(chunk);
  await stream.end();
  await new Promise<void>((resolve) => socket.end(resolve));
  const frames = new FrameReader()
    .push(Buffer.concat(writes.slice(1)))
    .filter((frame) => frame.kind === 'data');
  expect(Buffer.concat(frames.map(({ bytes }) => bytes)).equals(Buffer.concat(chunks))).toBe(true);
  expect(frames.findIndex(({ isLast }) => isLast)).toBe(frames.length - 1);
  expect(writes.length).toBeLessThanOrEqual(11);
});

test.each([false, true])('a stalled socket holds a sender until it closes (pings: %s)', async (hasPings) => {
  const { connection, stream } = streamOnSlowSocket(() => {});
  let acceptedKiB = 0;
  const send = async () => {
    for (; acceptedKiB < 4_096; acceptedKiB += 16) {
      await stream.write(Buffer.alloc(16 * 1024));
      if (hasPings) connection.ping();
    }
  };
  const sent = send();
  await new Promise(setImmediate);
  expect(acceptedKiB).toBeGreaterThan(0);
  expect(acceptedKiB).toBeLessThanOrEqual(512);
  connection.close();
  await sent;
});

/** Compresses header blocks in one deflate stream, as other clients do. */
class Compressor {
  private readonly deflate: Deflate = createDeflate({ dictionary: DICTIONARY });
  private out: Buffer[] = [];

  constructor() {
    this.deflate.on('data', (chunk: Buffer) => this.out.push(chunk));
  }

  /** Strips the zlib header, the stored block's header and the flush marker before compressing. */
  block(headers: SpdyHeaders): Promise<Buffer> {
    return this.compress(new HeaderWriter().block(headers).subarray(6 + 5, -5));
  }

  async compress(plain: Uint8Array): Promise<Buffer> {
    this.deflate.write(plain);
    await new Promise<void>((resolve) => this.deflate.flush(constants.Z_SYNC_FLUSH, resolve));
    return Buffer.concat(this.out.splice(0));
  }
}

test('decodes compressed header blocks, using the earlier blocks as the dictionary [long]', async () => {
  const compressor = new Compressor();
  const reader = new HeaderReader();
  for (let round = 0; round < 1_000; round += 1) {
    const headers = { streamtype: round % 2 ? 'data' : 'error', port: '80', requestid: String(round >> 1) };
    const block = await compressor.block(headers);
    expect(reader.read(block)).toEqual(headers);
    if (round > 10) expect(block.length).toBeLessThan(40);
  }
});

test('rejects a header block that inflates beyond the size limit', async () => {
  const bomb = await new Compressor().compress(Buffer.alloc(10_000_000));
  expect(bomb.length).toBeLessThan(20_000);
  expect(() => new HeaderReader().read(bomb)).toThrow(SpdyError);
});

test('random header bytes cause no error other than SpdyError', () => {
  const head = new HeaderWriter().block({}).subarray(0, 6);
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 64 }), fc.boolean(), (bytes, hasHeader) => {
      try {
        new HeaderReader().read(Buffer.concat([hasHeader ? head : Buffer.alloc(0), bytes]));
      } catch (error) {
        expect(error).toBeInstanceOf(SpdyError);
      }
    }),
  );
});

/** A connected client and server, and the streams that the server has accepted. */
function pair() {
  const [up, down] = [new PassThrough(), new PassThrough()];
  const taken: { stream: SpdyStream; headers: SpdyHeaders }[] = [];
  const client = new SpdyConnection(Duplex.from({ readable: down, writable: up }), Buffer.alloc(0));
  const socket = Duplex.from({ readable: up, writable: down });
  const server = new SpdyConnection(socket, Buffer.alloc(0), (stream, headers) =>
    taken.push({ stream, headers }),
  );
  return { client, server, taken, up };
}

test('a client and a server exchange data on several streams, which end or reset independently', async () => {
  const { client, server, taken } = pair();
  const streams = ['a', 'b'].map((streamtype) => client.open({ streamtype }));
  await Promise.all(streams.map((stream) => stream.write(Buffer.from(`to ${stream.id}`))));
  await Promise.all(streams.map((stream) => stream.end()));
  expect(taken.map(({ headers }) => headers.streamtype)).toEqual(['a', 'b']);
  for (const { stream } of taken) {
    await stream.write(Buffer.from(`${await readAll(stream)} and back`));
    await stream.end();
  }
  expect(await Promise.all(streams.map(readAll))).toEqual(['to 1 and back', 'to 3 and back']);
  const third = client.open({ streamtype: 'c' });
  await third.write(Buffer.from('x'));
  expect(taken[2]!.stream.signal.aborted).toBe(false);
  third.reset();
  expect(await readAll(taken[2]!.stream)).toBe('x');
  expect(taken[2]!.stream.signal.aborted).toBe(true);
  server.close();
  await Promise.all([client.closed, server.closed]);
});

test.each([
  ['an even ID', openFrame(2, new HeaderWriter().block({}))],
  ['no headers', openFrame(1, Buffer.alloc(0))],
  ['a reused ID', Buffer.concat([1, 1].map((id) => openFrame(id, new HeaderWriter().block({}))))],
])('a stream with %s closes the connection', async (_, bytes) => {
  const { server, up } = pair();
  up.write(bytes);
  expect(await server.closed).toBeInstanceOf(SpdyError);
});

test("a server echoes its client's pings, but not the replies to its own", async () => {
  const { near, up, down } = sockets();
  const server = new SpdyConnection(near, Buffer.alloc(0), () => {});
  const sent: Buffer[] = [];
  up.on('data', (chunk: Buffer) => sent.push(chunk));
  server.ping();
  down.write(Buffer.concat([pingFrame(2), pingFrame(7)]));
  await new Promise(setImmediate);
  expect(Buffer.concat(sent)).toEqual(Buffer.concat([pingFrame(2), pingFrame(7)]));
  server.close();
});
