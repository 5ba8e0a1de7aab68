// The choice among the computer's name servers when they are slow, dead, lossy or old.
import { type DecodedPacket, decode, encode } from 'dns-packet';
import { Forwarder } from '../../../../actors/node/agent/network/dns/forwarder.ts';
import { type Query, readQuery } from '../../../../actors/node/agent/network/dns/message.ts';
import { RCODE } from '../../../../actors/node/agent/network/dns/records.ts';
import { DNS_LIMITS as limits } from '../../../../actors/node/ports/dns-limits.ts';
import { MemoryDnsSockets } from '../../../../drivers/dns/memory-sockets.ts';
import { ManualClock } from '../../../../messaging/memory/manual-clock.ts';
import { seededRandom } from '../../../../messaging/memory/seeded-random.ts';

/** Returns the code and the delay of the response, or undefined to send none. */
type Server = (query: DecodedPacket) => readonly [number, number] | undefined;

const knows: Server = () => [RCODE.NOERROR, 0];
const denies: Server = () => [RCODE.NXDOMAIN, 0];
const dead: Server = () => undefined;
const fails: Server = () => [RCODE.SERVFAIL, 0];
const slow: Server = () => [RCODE.NOERROR, 1_700];
const withoutEdns: Server = ({ additionals }) => [additionals!.length > 0 ? RCODE.FORMERR : RCODE.NOERROR, 0];

/** Each server answers with its own address, which ends with its index. */
async function network(...behaviours: Server[]) {
  const clock = new ManualClock();
  const sockets = new MemoryDnsSockets(clock);
  const servers = behaviours.map((_, index) => `192.0.2.${index}`);
  for (const [index, address] of servers.entries()) {
    await sockets.listen({ address, port: 53 }, async (bytes) => {
      const query = decode(Buffer.from(bytes));
      const [flags, delayMs] = behaviours[index]!(query) ?? [];
      if (flags === undefined) return undefined;
      if (delayMs) await clock.sleep(delayMs);
      const answers = flags ? [] : [{ type: 'A' as const, name: 'a', ttl: 9, data: address }];
      return encode({ type: 'response', id: query.id, flags, questions: query.questions, answers });
    });
  }
  const forwarder = new Forwarder({
    clock,
    sockets,
    limits,
    random: seededRandom('dns'),
    servers: () => servers,
    own: () => [],
  });
  const lookUp = async (name: string) => {
    const { query } = readQuery(encode({ questions: [{ name, type: 'A' }] })) as { query: Query };
    const since = clock.monotonic();
    const response = await clock.until(forwarder.forward(query, 'udp'));
    const [answer] = response ? (decode(Buffer.from(response)).answers as { data: string }[]) : [];
    return { address: answer?.data, ms: clock.monotonic() - since };
  };
  return { clock, servers, behaviours, lookUp };
}

test('with any three servers, a name resolves as it does for libc, which asks them in order', async () => {
  const all = [knows, denies, dead, fails, slow, withoutEdns];
  const wrong: string[] = [];
  for (const three of all.flatMap((a) => all.flatMap((b) => all.map((c) => [a, b, c])))) {
    const deciding = three.findIndex((server) => server !== dead && server !== fails);
    const expected = deciding < 0 || three[deciding] === denies ? undefined : `192.0.2.${deciding}`;
    const { lookUp } = await network(...three);
    for (const name of ['a', 'b', 'c']) {
      const { address, ms } = await lookUp(name);
      if (address !== expected || ms > limits.forwardMs)
        wrong.push(`${name}: ${three.map((one) => one.name)}`);
    }
  }
  expect(wrong).toEqual([]);
});

test.each([knows, denies])(
  'a dead first server delays one lookup, and is first again when it is back: %p',
  async (second) => {
    const { clock, behaviours, lookUp } = await network(dead, second);
    expect([(await lookUp('a')).ms, (await lookUp('b')).ms]).toEqual([4_000, 0]);
    await clock.advance(60_000);
    expect((await lookUp('c')).ms).toBe(0);
    await clock.advance(5_000);
    behaviours[0] = knows;
    await lookUp('d');
    // The second server's answers are no longer taken from the cache.
    for (const name of ['e', 'd', 'c']) expect(await lookUp(name)).toEqual({ address: '192.0.2.0', ms: 0 });
  },
);

test.each<[string, Server]>([
  ['takes 2.5 s', () => [RCODE.NOERROR, 2_500]],
  ['takes 3.9 s', () => [RCODE.NOERROR, 3_900]],
  ['is slow, and ignores probes', (query) => (query.questions![0]!.type === 'NS' ? undefined : slow(query))],
])('a first server that %s gives every answer', async (_title, first) => {
  const { lookUp } = await network(first, knows);
  for (const name of 'abcde') expect([name, (await lookUp(name)).address]).toEqual([name, '192.0.2.0']);
});

test('a server that cannot answer one name stays first', async () => {
  const { lookUp } = await network(
    (query) => (query.questions![0]!.name === 'lame' ? undefined : knows(query)),
    denies,
  );
  await lookUp('lame');
  expect(await lookUp('private')).toEqual({ address: '192.0.2.0', ms: 0 });
});

test('a lost datagram is sent again', async () => {
  const { lookUp } = await network(jest.fn(knows).mockImplementationOnce(dead));
  expect(await lookUp('a')).toEqual({ address: '192.0.2.0', ms: limits.resendMs });
});

test('cached answers are not used after the servers have changed', async () => {
  const { servers, lookUp } = await network(knows, knows);
  await lookUp('a');
  servers.shift();
  expect((await lookUp('a')).address).toBe('192.0.2.1');
});
