// The parser of the proxy of `sim nats`.
import fc from 'fast-check';
import { encode, frameReader, headOf, MAX_PAYLOAD_BYTES } from '../../../lab/nats/protocol.ts';
import { ackAddressOf } from '../../../messaging/nats/frames.ts';
import { MAX_LINE_BYTES } from '../../../messaging/nats/scanner.ts';

const SETTINGS = { seed: 1, numRuns: 200 };
const word = fc.string({ unit: fc.constantFrom(...'a0.$é\u00a0'), minLength: 1 });
const pieces = fc.array(
  fc.constantFrom('PUB', 'hmsg', 'PUB a 1\r\n', 'PING', ' ', '\t', '0', '1', '-1', 'a', '\r\n', '\n'),
);
const bytes = fc.oneof(
  fc.uint8Array().map((all) => Buffer.from(all)),
  pieces.map((all) => Buffer.from(all.join(''))),
);
const optional = fc.option(word, { nil: undefined, freq: 2 });
const message = fc.record({
  subject: word,
  sid: optional,
  reply: optional,
  head: fc.dictionary(word, word, { maxKeys: 2 }).map(headOf),
  data: bytes,
});
const sizes = fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1 });

function parse(all: Buffer, chunkSizes = [all.length]) {
  const read = frameReader();
  const frames = [];
  for (let at = 0, index = 0; at < all.length; index += 1) {
    const end = at + chunkSizes[index % chunkSizes.length]!;
    frames.push(...read(all.subarray(at, end)));
    at = end;
  }
  return frames;
}

test('returns the messages and their exact bytes, however the input is split', () => {
  const property = fc.property(
    fc.array(fc.option(message, { nil: undefined }), { maxLength: 5 }),
    sizes,
    (messages, chunkSizes) => {
      const all = Buffer.concat(messages.map((one) => (one ? encode(one) : Buffer.from('PING\r\n'))));
      const frames = parse(all, chunkSizes);
      expect(frames.map((frame) => frame.message)).toEqual(messages);
      expect(Buffer.concat(frames.map((frame) => frame.bytes)).equals(all)).toBe(true);
    },
  );
  fc.assert(property, SETTINGS);
});

test('any input gives the same frames or the same protocol error, however it is split', () => {
  const outcome = (all: Buffer, chunkSizes?: number[]) => {
    try {
      return parse(all, chunkSizes);
    } catch (error) {
      expect(error).toMatchObject({ code: 'BAD_REQUEST' });
      return `${error}`;
    }
  };
  fc.assert(
    fc.property(
      bytes,
      sizes,
      (all, chunkSizes) => void expect(outcome(all, chunkSizes)).toEqual(outcome(all)),
    ),
    SETTINGS,
  );
});

test('accepts lower case, tabs and repeated spaces, as the server does', () => {
  expect(parse(Buffer.from('pub\ta  b 2\r\nhi\r\n'))[0]!.message).toEqual({
    subject: 'a',
    reply: 'b',
    head: '',
    data: Buffer.from('hi'),
  });
});

test.each([
  ['a line exceeds', 'a'.repeat(MAX_LINE_BYTES + 1)],
  ['a payload exceeds', `PUB a ${MAX_PAYLOAD_BYTES + 1}\r\n`],
  ['the headers are larger', 'HPUB a 5 4\r\n'],
  ['end with CRLF', 'PING\n'],
  ['wrong arguments of MSG', 'MSG a 1\r\n'],
  ['its declared size', 'PUB a 1\r\nab\r\n'],
])('refuses input with "%s"', (problem, text) => {
  expect(() => parse(Buffer.from(text), [4_096])).toThrow(problem);
});

test.each(['$JS.ACK.S.c.2.7.9.1.0', '$JS.ACK._.hash.S.c.2.7.9.1.0.token'])('reads %s', (subject) => {
  expect(ackAddressOf(subject)).toEqual({ stream: 'S', consumer: 'c', deliveries: 2, sequence: 7 });
});
