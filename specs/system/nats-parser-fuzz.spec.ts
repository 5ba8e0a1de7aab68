// The proxy's parser against nats-server's. Seeded streams of valid and damaged operations pass the proxy's checks in
// random chunks. Whatever comes out, the server must read as the same operations. SEED and RUNS select other streams.
import { once } from 'node:events';
import { connect } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import fc from 'fast-check';
import { PodRecord } from '../../drivers/network/nats-isolation/pod-record.ts';
import { patternOf } from '../../drivers/network/nats-isolation/rules.ts';
import { Session } from '../../drivers/network/nats-isolation/session.ts';
import { FrameReader } from '../../messaging/nats/frames.ts';
import { ProtocolError, Scanner } from '../../messaging/nats/scanner.ts';
import { newerServer } from '../support/newer-server.ts';
import { userNats } from '../support/user-nats.ts';

jest.setTimeout(300_000);

const SETTINGS = { seed: Number(process.env.SEED ?? 1), numRuns: Number(process.env.RUNS ?? 1_500) };
const GRANT = { inbox: 'in.', publish: patternOf(['a.*']), subscribe: patternOf(), isInboxOnly: false };
const HEADERS = [
  'NATS/1.0\r\n\r\n',
  'NATS/1.0\r\nA: b\r\n\r\n',
  'NATS/1.0\r\nNats-Trace-Dest: a.b\r\n\r\n',
  'x',
  '',
];
/** What one of the parsers might take for the end of a word, a line or a payload. */
const DAMAGE = [
  ...' \t\r\n\0\v\f\x85\xa00129-+.',
  '\r\n',
  '\r\r\n',
  '',
  ' forbidden ',
  'PUB a.b forbidden 0\r\n\r\n',
];

const gap = fc.constantFrom(' ', ' ', '\t', '  ', ' \t');
const line = (name: string, ...words: fc.Arbitrary<string>[]) =>
  fc
    .tuple(fc.mixedCase(fc.constant(name)), gap, fc.constantFrom('', '', ' '), ...words)
    .map(([first, between, end, ...rest]) => `${[first, ...rest.filter(Boolean)].join(between)}${end}\r\n`);
const size = (bytes: number) => fc.constantFrom(1, 1, 9).map((digits) => `${bytes}`.padStart(digits, '0'));
const subject = fc.constantFrom('a.b', 'a.1', '7', 'a.\xc3\xa9', '$JS.API.CONSUMER.CREATE.S');
const reply = fc.constantFrom('', '', 'in.1', 'a.c', '5', 'forbidden');
const body = fc
  .array(fc.constantFrom(...DAMAGE, '{}', 'x'.repeat(700)), { maxLength: 3 })
  .map((all) => all.join(''));
const operation = fc.oneof(
  body.chain((text) => line('PUB', subject, reply, size(text.length)).map((head) => `${head}${text}\r\n`)),
  fc
    .tuple(fc.constantFrom(...HEADERS), body)
    .chain(([headers, text]) =>
      line('HPUB', subject, reply, size(headers.length), size(headers.length + text.length)).map(
        (head) => `${head}${headers}${text}\r\n`,
      ),
    ),
  fc.oneof(
    line('SUB', fc.constant('other'), fc.constantFrom('', 'q'), fc.constantFrom('1', '2')),
    line('UNSUB', fc.constantFrom('1', '2'), fc.constantFrom('', '5')),
    line('PING'),
    line('PONG'),
  ),
);
const edit = fc.record({ at: fc.nat(5_000), removed: fc.nat(1), added: fc.constantFrom(...DAMAGE) });
const stream = fc
  .tuple(fc.array(operation, { minLength: 1, maxLength: 6 }), fc.array(edit, { maxLength: 3 }))
  .map(([operations, edits]) =>
    edits.reduce((text, { at, removed, added }) => {
      // Most of a long stream is padding.
      const places = [...text.matchAll(/[^x]/g)];
      const index = places[at % places.length]!.index;
      return text.slice(0, index) + added + text.slice(index + removed);
    }, operations.join('')),
  );
const chunkSizes = fc.array(fc.constantFrom(1, 2, 3, 7, 20, 200, 5_000), { minLength: 1, maxLength: 5 });

const describeMessage = (subject: string, reply: string | undefined, headers: string, body: Buffer) =>
  JSON.stringify([subject, reply, headers, body.toString('latin1')]);

/** What the proxy writes to the server, and what it takes that for. */
function throughProxy(text: string, sizes: number[]) {
  const session = new Session(new PodRecord(() => {}), GRANT);
  const pieces: Buffer[] = [];
  const checked: string[] = [];
  const scanner = new Scanner({
    needs: (message) => session.needs(message),
    visit(one) {
      const isPassed = session.fromPod(one) === undefined;
      if (isPassed && one.hasPayload)
        checked.push(JSON.stringify([one.field(1), one.reply(), one.headers()]));
      return isPassed;
    },
    write: (bytes) => pieces.push(bytes),
  });
  scanner.maxPayloadBytes = 4_096;
  const all = Buffer.from(text, 'latin1');
  try {
    for (let at = 0, turn = 0; at < all.length; turn += 1) {
      const end = at + sizes[turn % sizes.length]!;
      scanner.scan(all.subarray(at, end));
      at = end;
    }
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
  }
  return { pieces, checked, frames: new FrameReader(4_096).read(Buffer.concat(pieces)) };
}

/** The server answers each operation that it reads with +OK or PONG, and returns each message. */
async function throughServer(port: number, pieces: Buffer[]) {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true });
  const received: Buffer[] = [];
  socket.on('data', (chunk: Buffer) => received.push(chunk));
  const closed = once(socket, 'close');
  await once(socket, 'data');
  socket.write('CONNECT {"verbose":true,"pedantic":false,"headers":true}\r\nSUB > all\r\n');
  for (const piece of pieces) {
    socket.write(piece);
    await nextTurn();
  }
  return { socket, closed, read: () => new FrameReader(Infinity).read(Buffer.concat(received)) };
}

test.each([
  ['the installed nats-server', { PATH: process.env.PATH, NATS_SERVER: process.env.NATS_SERVER }],
  ['a newer nats-server', newerServer],
])('%s reads what the proxy passes on as the same operations', async (_, environment) => {
  await using server = await userNats('', {}, environment);
  let compared = 0;
  const property = fc.asyncProperty(stream, chunkSizes, async (text, sizes) => {
    const { pieces, checked, frames } = throughProxy(text, sizes);
    const messages = frames.flatMap(({ message }) => message ?? []);
    expect(checked.slice(0, messages.length)).toEqual(
      messages.map(({ subject, reply, headers }) => JSON.stringify([subject, reply, headers])),
    );
    expect(
      messages.filter(({ reply, headers }) => reply === 'forbidden' || /Nats-Trace-Dest/.test(headers)),
    ).toEqual([]);

    const { socket, closed, read } = await throughServer(Number(new URL(server.url).port), pieces);
    const count = (all: typeof frames, ...names: string[]) =>
      all.filter((one) => names.includes(one.operation)).length;
    // The server drops its pending output at the end of the input, so a PING ends the stream unless a payload is open.
    const isComplete =
      Buffer.concat(pieces).length === Buffer.concat(frames.map(({ bytes }) => bytes)).length;
    if (isComplete) socket.write('PING\r\n');
    const pongs = count(frames, 'PING') + Number(isComplete);
    const answers = 2 + count(frames, 'PUB', 'HPUB', 'SUB', 'UNSUB');
    const isValid = ({ subject }: { subject: string }) => !subject.split('.').includes('');
    const expected = messages.filter(isValid);
    const summary = () => {
      const all = read();
      const errors = all.filter((one) => one.operation === '-ERR').map(({ args }) => args.join(' '));
      return {
        pongs: count(all, 'PONG'),
        // A subscription to an invalid subject gets an error in place of +OK.
        answers: count(all, '+OK') + errors.filter((one) => one === "'Invalid Subject'").length,
        errors: errors.filter((one) => one !== "'Invalid Subject'"),
        messages: all
          .flatMap(({ message, args }) => (message && args[1] === 'all' && isValid(message) ? message : []))
          .map(({ subject, reply, headers, body }) => describeMessage(subject, reply, headers, body)),
      };
    };
    const isBehind = (seen = summary()) =>
      seen.pongs < pongs || seen.answers < answers || seen.messages.length < expected.length;
    socket.setTimeout(5_000, () => socket.destroy());
    while (isBehind() && !socket.destroyed) await Promise.race([once(socket, 'data'), closed]);
    socket.destroy();
    expect(summary()).toEqual({
      pongs,
      answers,
      errors: [],
      messages: expected.map(({ subject, reply, headers, body }) =>
        describeMessage(subject, reply, headers, body),
      ),
    });
    compared += expected.length;
  });
  // Shrinking would wait for the timeout at each step.
  await fc.assert(property, { ...SETTINGS, endOnFailure: true });
  expect(compared).toBeGreaterThan(SETTINGS.numRuns / 4);
});
