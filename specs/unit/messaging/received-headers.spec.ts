// Troupe reads the headers of a message as the NATS client does.
import { MsgImpl } from '@nats-io/transport-node';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { fromWire } from '../../../messaging/nats/wire.ts';

const NAMES = ['Troupe-Id', 'troupe-id', 'A', 'B-c', 'constructor', '__proto__', 'x1', 'é', 'a b', ''];
const VALUES = [': 1', ':1', ':', ':  é ', ': a:b', ': {"a":1}', ': a\rb', ': a\n', '', ':\t\u00a0'];

function outcomeOf(message: object) {
  try {
    return Object.entries(fromWire(message as any));
  } catch (error) {
    return String(error);
  }
}

test('generated headers have the values, or the error, that the client finds', () => {
  const random = seededRandom(1);
  const pick = (all: string[]) => all[random.below(1 + random.below(all.length))];
  let withoutClient = 0;
  for (let round = 0; round < 1_000; round += 1) {
    const lines = Array.from({ length: random.below(4) }, () => `${pick(NAMES)}${pick(VALUES)}\r\n`);
    const head = Buffer.from(
      `${pick(['NATS/1.0', 'NATS/1.0 503', ''])}\r\n${lines.join('')}${pick(['\r\n', '', 'a:'])}`,
    );
    const message: any = new MsgImpl(
      { hdr: head.length } as any,
      Buffer.from(`${head}Body: 1\r\n`),
      {} as any,
    );
    const own = outcomeOf(message);
    if (!message._headers && Array.isArray(own)) withoutClient += 1;
    expect(own).toEqual(
      outcomeOf({
        get headers() {
          return message.headers;
        },
      }),
    );
  }
  expect(withoutClient).toBeGreaterThan(300);
});
