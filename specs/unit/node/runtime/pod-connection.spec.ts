// The fallback from a pod's loopback to its address, with a stand-in for the runtime and a real server.
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import type { Connection } from '../../../../actors/node/ports/runtime.ts';
import { dialAddress, withFallback } from '../../../../drivers/runtime/cri/pod-connection.ts';
import { systemClock } from '../../../../messaging/system/index.ts';

const REFUSED = 'dial tcp4 127.0.0.1:80: connect: connection refused';
const echo = createServer({ allowHalfOpen: true }, (socket) => socket.on('error', () => {}).pipe(socket));
beforeAll(() => once(echo.listen(0, '127.0.0.1'), 'listening'));
afterAll(() => void echo.close());
const dialEcho = () => dialAddress('127.0.0.1', (echo.address() as AddressInfo).port);

/** The runtime's connection has `answer` as its output, and then fails after `writes` writes. */
function connection(message: string, { writes = 0, answer = '', dial = dialEcho } = {}): Connection {
  let fail = () => {};
  const failed = new Promise<void>((_, reject) => {
    fail = () => void setImmediate(reject, new Error(message));
  });
  let count = 0;
  if (writes === 0) fail();
  async function* output() {
    if (answer) yield Buffer.from(answer);
    await failed.catch(() => {});
  }
  const write = async () => void (++count === writes && fail());
  return withFallback(
    { output: output(), failed, write, end: async () => {}, close() {} },
    dial,
    systemClock(),
  );
}

async function outputOf({ output }: Connection): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of output) chunks.push(chunk);
  return Buffer.concat(chunks);
}

test.each([
  [2, 0],
  [2, 2],
  [40, 3],
  [40, 16],
])('%i chunks arrive once and in order if the loopback refuses after %i', async (length, writes) => {
  const chunks = Array.from({ length }, (_, index) => Buffer.alloc(2 ** 16, index));
  const forwarded = connection(REFUSED, { writes });
  const output = outputOf(forwarded);
  for (const chunk of chunks) await forwarded.write(chunk);
  await forwarded.end();
  expect((await output).equals(Buffer.concat(chunks))).toBe(true);
  await forwarded.failed;
});

test.each([
  ['another error', 'read: connection reset by peer', {}, ''],
  ['an answer', REFUSED, { answer: 'hello' }, 'hello'],
  ['a second refusal', REFUSED, { dial: () => Promise.reject(new Error('ECONNREFUSED')) }, ''],
])("the runtime's error is reported after %s", async (_, message, options, expected) => {
  const forwarded = connection(message, { ...options, writes: 1 });
  const output = outputOf(forwarded);
  await forwarded.write(Buffer.from('request'));
  expect(String(await output)).toBe(expected);
  await expect(forwarded.failed).rejects.toThrow(message);
});
