// DNS queries in wire format: size limits, flags and malformed input, and the forwarding and caching of upstream
// responses.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { type DecodedPacket, decode, encode, type Packet } from 'dns-packet';
import fc from 'fast-check';
import { Forwarder } from '../../../../actors/node/agent/network/dns/forwarder.ts';
import { DnsQueryHandler } from '../../../../actors/node/agent/network/dns/query-handler.ts';
import { namesViewOf } from '../../../../actors/node/agent/network/dns/service-names.ts';
import { Zone } from '../../../../actors/node/agent/network/dns/zone.ts';
import { ZoneResponses } from '../../../../actors/node/agent/network/dns/zone-responses.ts';
import { DNS_LIMITS } from '../../../../actors/node/ports/dns-limits.ts';
import type { DnsTransport } from '../../../../actors/node/ports/dns-sockets.ts';
import { dockerHostAddresses } from '../../../../drivers/computer/real-resolver.ts';
import { MemoryDnsSockets } from '../../../../drivers/dns/memory-sockets.ts';
import { ManualClock } from '../../../../messaging/memory/manual-clock.ts';
import { seededRandom } from '../../../../messaging/memory/seeded-random.ts';
import { silentTrace } from '../../../../messaging/system/trace.ts';
import { FakeServiceView, sliceOf } from '../../../support/fake-service-view.ts';

const at = (name: string) => `${name}.default.svc.cluster.local`;
const RCODE = ['NOERROR', 'FORMERR', 'SERVFAIL', 'NXDOMAIN', 'NOTIMP', 'REFUSED'];
const truncated = ({ flags = 0 }: Packet) => (flags & 0x0200) !== 0;

function handler(servers: readonly string[] = ['192.0.2.1', '192.0.2.2'], hosts = '/dev/null') {
  const clock = new ManualClock();
  const services = new FakeServiceView();
  const sockets = new MemoryDnsSockets(clock);
  const zone = new Zone({
    view: namesViewOf(services.view),
    random: seededRandom('zone'),
    domain: 'cluster.local',
    address: () => '10.244.1.1',
  });
  const own = () => ['10.244.1.1'];
  const shared = { clock, sockets, servers: () => servers, own, limits: DNS_LIMITS };
  const forwarder = new Forwarder({ ...shared, random: seededRandom('dns') });
  const handler = new DnsQueryHandler({
    zone,
    responses: new ZoneResponses(zone),
    forwarder,
    hostsAddresses: (name) => dockerHostAddresses(name, hosts),
    trace: silentTrace,
  });
  const ask = async (packet: Packet, transport: DnsTransport = 'udp') => {
    const bytes = await clock.until(handler.answer(encode({ type: 'query', id: 7, ...packet }), transport));
    return { bytes: bytes!, ...decode(Buffer.from(bytes!)), code: RCODE[bytes![3]! & 0xf] };
  };
  /** Starts an upstream server and returns the list of queries that it receives. */
  const serve = async (
    address: string,
    answer: (question: DecodedPacket, transport: DnsTransport) => Packet | undefined,
  ) => {
    const queries: string[] = [];
    await sockets.listen({ address, port: 53 }, async (bytes, transport) => {
      const question = decode(Buffer.from(bytes));
      queries.push(`${transport} ${question.questions![0]!.name}`);
      const packet = answer(question, transport);
      return (
        packet && encode({ type: 'response', id: question.id, questions: question.questions, ...packet })
      );
    });
    return queries;
  };
  return { clock, services, handler, ask, serve };
}

const question = (name: string, type: 'A' | 'ANY' | 'AXFR' = 'A') =>
  ({ questions: [{ name, type }] }) as Packet;
const edns = (udpPayloadSize: number) =>
  ({ additionals: [{ type: 'OPT', name: '.', udpPayloadSize, flags: 0, options: [] }] }) as unknown as Packet;
const many = (count: number) =>
  Array.from({ length: count }, (_, index) => `10.1.${index >> 8}.${index & 255}`);

test("a response echoes the ID and the question's case, and is authoritative", async () => {
  const { services, ask } = handler();
  services.service('web', { clusterIP: '10.96.0.1' });
  const answer = await ask({ ...question('WeB.default.svc.cluster.local'), flags: 0x0100 });
  expect(answer).toMatchObject({ id: 7, code: 'NOERROR', flag_aa: true, flag_rd: true, flag_ra: true });
  expect(answer.questions![0]!.name).toBe('WeB.default.svc.cluster.local');
  expect(answer.answers).toMatchObject([
    { type: 'A', ttl: 5, data: '10.96.0.1', name: 'WeB.default.svc.cluster.local' },
  ]);
});

test.each([
  ['UDP without EDNS', {}, 'udp', 512, true],
  ['a larger EDNS size', edns(900), 'udp', 900, true],
  ['an EDNS size is capped at 1232', edns(65_000), 'udp', 1_232, true],
  ['an EDNS size is at least 512', edns(100), 'udp', 512, true],
  ['TCP has no truncation', {}, 'tcp', 65_535, false],
] as const)(
  'truncates a long response to the size limit: %s',
  async (_what, more, transport, maxBytes, isTruncated) => {
    const { services, ask } = handler();
    services.service('db', { clusterIP: 'None' });
    services.slice(sliceOf('db', many(200)));
    const answer = await ask({ ...question(at('db')), ...(more as Packet) }, transport);
    expect(answer.bytes.length).toBeLessThanOrEqual(maxBytes);
    expect(truncated(answer)).toBe(isTruncated);
    // The response is as full as possible. With name compression, each record takes 16 bytes.
    const spaceBytes = maxBytes - 12 - at('db').length - 6 - ('additionals' in more ? 11 : 0);
    expect(answer.answers).toHaveLength(isTruncated ? Math.floor(spaceBytes / 16) : 200);
    expect(answer.additionals).toHaveLength('additionals' in more ? 1 : 0);
  },
);

test('drops additional records that do not fit without setting TC', async () => {
  const { services, ask } = handler();
  services.service('db', { clusterIP: 'None' });
  const ports = [{ name: 'p', port: 1, protocol: 'TCP' }];
  services.slice(sliceOf('db', many(6), { ports }));
  const answer = await ask({ questions: [{ name: `_p._tcp.${at('db')}`, type: 'SRV' }] });
  expect(answer.answers).toHaveLength(6);
  expect(answer.additionals!.length).toBeLessThan(6);
  expect(truncated(answer)).toBe(false);
});

test.each([
  ['an unsupported opcode', { ...question('a.'), flags: 2 << 11 }, 'NOTIMP'],
  ['no question', { questions: [] }, 'FORMERR'],
  ['two questions', { questions: [question('a').questions![0]!, question('b').questions![0]!] }, 'FORMERR'],
  ['a class other than IN', { questions: [{ name: 'version.bind', type: 'TXT', class: 'CH' }] }, 'REFUSED'],
  ['a zone transfer', question('cluster.local', 'AXFR'), 'REFUSED'],
] as const)('rejects a query with %s', async (_what, packet, code) => {
  expect((await handler().ask(packet as unknown as Packet)).code).toBe(code);
});

test('a repeated query gets its own ID, and the current records', async () => {
  const { services, ask } = handler();
  expect((await ask(question(at('web')))).code).toBe('NXDOMAIN');
  for (const clusterIP of ['10.96.0.1', '10.96.0.2']) {
    services.service('web', { clusterIP });
    for (const id of [1, 0xfffe])
      expect(await ask({ ...question(at('web')), id })).toMatchObject({ id, answers: [{ data: clusterIP }] });
  }
});

test.each(['udp', 'tcp'] as const)(
  'clients that share an upstream response each get their own over %s',
  async (transport) => {
    const { handler: one, clock, serve } = handler();
    const queries = await serve('192.0.2.1', () => ({
      answers: many(40).map((data) => ({ type: 'A', name: 'a.com', ttl: 9, data })),
    }));
    const ids = [0, 1, 2, 3];
    const ask = (id: number) =>
      one.answer(encode({ id, ...question('a.com'), ...(id % 2 ? edns(1_232) : {}) }), transport);
    for (const _source of ['upstream', 'cache']) {
      const responses = (await clock.until(Promise.all(ids.map(ask)))).map((bytes) =>
        decode(Buffer.from(bytes!)),
      );
      expect(responses.map(({ id, answers }) => [id, answers!.length])).toEqual(
        ids.map((id) => [id, id % 2 || transport === 'tcp' ? 40 : 23]),
      );
    }
    expect(queries).toHaveLength(1);
  },
);

test('answers an ANY query with the RFC 8482 HINFO record', async () => {
  const answer = await handler().ask(question('example.com', 'ANY'));
  expect(answer.answers).toMatchObject([{ type: 'HINFO', data: { cpu: 'RFC8482', os: '' } }]);
});

test('answers a newer EDNS version with BADVERS', async () => {
  const option = { type: 'OPT', name: '.', udpPayloadSize: 1232, ednsVersion: 1, flags: 0, options: [] };
  const answer = await handler().ask({ ...question('a'), additionals: [option] } as unknown as Packet);
  expect(answer.additionals).toMatchObject([{ type: 'OPT', extendedRcode: 1, ednsVersion: 0 }]);
});

test('returns a well-formed response or none for arbitrary bytes', async () => {
  const { handler: one } = handler([]);
  const valid = [...encode({ type: 'query', id: 1, ...question(at('web')), ...edns(1_232) })];
  const broken = fc
    .array(fc.tuple(fc.nat(valid.length - 1), fc.nat(255)), { maxLength: 6 })
    .map((changes) => changes.reduce((bytes, [index, byte]) => bytes.with(index, byte), valid as number[]))
    .map((bytes) => new Uint8Array(bytes));
  const property = fc.asyncProperty(fc.oneof(fc.uint8Array({ maxLength: 600 }), broken), async (bytes) => {
    const answer = await one.answer(bytes, 'udp');
    if (!answer) return;
    expect(answer.length).toBeLessThanOrEqual(1_232);
    expect([...answer.subarray(0, 2)]).toEqual([...bytes.subarray(0, 2)]);
    expect(answer[2]! & 0x80).toBe(0x80);
  });
  await fc.assert(property, { numRuns: 500 });
});

test("forwards other names to the machine's resolvers and caches them for their TTL", async () => {
  const { clock, ask, serve } = handler();
  const queries = await serve('192.0.2.1', () => ({
    answers: [{ type: 'A', name: 'example.com', ttl: 60, data: '203.0.113.1' }],
  }));
  expect((await ask(question('example.com'))).answers).toMatchObject([{ data: '203.0.113.1', ttl: 60 }]);
  await clock.advance(20_000);
  const answer = await ask({ ...question('EXAMPLE.com'), ...edns(1_232) });
  expect(answer.answers).toMatchObject([{ data: '203.0.113.1', ttl: 40 }]);
  expect(answer).toMatchObject({ id: 7, flag_aa: false, flag_ra: true });
  expect(answer.questions![0]!.name).toBe('EXAMPLE.com');
  expect(queries).toEqual(['udp example.com']);
  await clock.advance(41_000);
  await ask(question('example.com'));
  expect(queries).toHaveLength(2);
});

test('caches NXDOMAIN for at most five seconds', async () => {
  const { clock, ask, serve } = handler();
  const times = { serial: 1, refresh: 1, retry: 1, expire: 1, minimum: 30 };
  const data = { mname: 'ns.com', rname: 'x.com', ...times };
  const queries = await serve('192.0.2.1', () => ({
    flags: 3,
    authorities: [{ type: 'SOA', name: 'com', ttl: 900, data }],
  }));
  for (let time = 0; time < 2; time += 1) expect((await ask(question('none.com'))).code).toBe('NXDOMAIN');
  expect(queries).toHaveLength(1);
  await clock.advance(5_000);
  await ask(question('none.com'));
  expect(queries).toHaveLength(2);
});

test('skips upstream servers that are silent, down or failing, and returns SERVFAIL in time if none answers', async () => {
  const silent = handler();
  await silent.serve('192.0.2.1', () => undefined);
  await silent.serve('192.0.2.2', () => ({
    answers: [{ type: 'A', name: 'a.com', ttl: 9, data: '203.0.113.2' }],
  }));
  expect((await silent.ask(question('a.com'))).answers).toHaveLength(1);

  const unable = handler();
  await unable.serve('192.0.2.1', () => ({ flags: 5 }));
  expect((await unable.ask(question('a.com'))).code).toBe('REFUSED');

  const none = handler();
  await none.serve('192.0.2.1', () => undefined);
  const since = none.clock.monotonic();
  expect((await none.ask(question('a.com'))).code).toBe('SERVFAIL');
  expect(none.clock.monotonic() - since).toBeLessThanOrEqual(DNS_LIMITS.forwardMs);
});

test('ignores an upstream response with a different question or ID', async () => {
  const wrong = handler(['192.0.2.1']);
  const answers = [{ type: 'A' as const, name: 'b.com', ttl: 9, data: '203.0.113.66' }];
  await wrong.serve('192.0.2.1', ({ id }) => ({ questions: question('b.com').questions, id, answers }));
  expect((await wrong.ask(question('a.com'))).code).toBe('SERVFAIL');
  const forged = handler(['192.0.2.1']);
  await forged.serve('192.0.2.1', ({ id = 0 }) => ({ id: id ^ 1, answers }));
  expect((await forged.ask(question('b.com'))).code).toBe('SERVFAIL');
});

test('never forwards to itself, and breaks forwarding loops', async () => {
  const own = handler(['10.244.1.1']);
  const queries = await own.serve('10.244.1.1', () => ({}));
  expect((await own.ask(question('a.com'))).code).toBe('SERVFAIL');
  expect(queries).toEqual([]);

  const looping = handler(['192.0.2.1']);
  const loops: string[] = [];
  await looping.serve('192.0.2.1', (packet) => {
    loops.push(packet.questions![0]!.name);
    void looping.handler.answer(encode({ ...packet, type: 'query' }), 'udp');
    return undefined;
  });
  expect((await looping.ask(question('a.com'))).code).toBe('SERVFAIL');
  // The second is the forwarder's own repetition.
  expect(loops).toEqual(['a.com', 'a.com']);
});

test('returns a truncated upstream response uncached, and forwards TCP queries over TCP', async () => {
  const { ask, serve } = handler(['192.0.2.1']);
  const queries = await serve('192.0.2.1', (_question, transport) =>
    transport === 'udp'
      ? { flags: 0x0200 }
      : { answers: [{ type: 'A', name: 'a.com', ttl: 9, data: '203.0.113.1' }] },
  );
  expect(truncated(await ask(question('a.com')))).toBe(true);
  expect((await ask(question('a.com'), 'tcp')).answers).toHaveLength(1);
  expect(queries).toEqual(['udp a.com', 'tcp a.com']);
});

test('resolves the target of an ExternalName upstream', async () => {
  const { services, ask, serve } = handler();
  services.service('outer', { type: 'ExternalName', externalName: 'example.com' });
  expect((await ask(question(at('outer')))).answers).toMatchObject([{ type: 'CNAME', data: 'example.com' }]);
  await serve('192.0.2.2', () => ({
    answers: [{ type: 'A', name: 'example.com', ttl: 60, data: '203.0.113.1' }],
  }));
  expect((await ask(question(at('outer')))).answers).toMatchObject([
    { type: 'CNAME', name: at('outer'), data: 'example.com' },
    { type: 'A', name: 'example.com', data: '203.0.113.1' },
  ]);
});

test("sets TC when an ExternalName's upstream response is truncated, and returns it whole over TCP", async () => {
  const { services, ask, serve } = handler(['192.0.2.1']);
  services.service('outer', { type: 'ExternalName', externalName: 'example.com' });
  const answers = many(30).map((data) => ({ type: 'A' as const, name: 'example.com', ttl: 60, data }));
  const queries = await serve('192.0.2.1', (_question, transport) =>
    transport === 'udp' ? { flags: 0x0200 } : { answers },
  );
  const short = await ask(question(at('outer')));
  expect([truncated(short), short.answers!.length]).toEqual([true, 1]);
  const whole = await ask(question(at('outer')), 'tcp');
  expect([truncated(whole), whole.answers!.length]).toEqual([false, 31]);
  expect(queries).toEqual(['udp example.com', 'tcp example.com']);
});

test("answers host.docker.internal, and no other name, from the computer's hosts file", async () => {
  const folder = mkdtempSync(`${tmpdir()}/troupe-hosts-`);
  const lines = ['127.0.0.1 host.docker.internal', '172.17.0.1\tother host.docker.internal # 1.1.1.1'];
  writeFileSync(`${folder}/hosts`, lines.join('\n'));
  const { ask, serve, services } = handler(['192.0.2.1'], `${folder}/hosts`);
  const queries = await serve('192.0.2.1', () => ({}));
  services.service('db', { type: 'ExternalName', externalName: 'host.docker.internal' });
  const dataOf = async (name: string, type = 'A') =>
    (await ask(question(name, type as 'A'))).answers!.map((record) => (record as { data: string }).data);
  try {
    expect(await dataOf('Host.Docker.Internal')).toEqual(['172.17.0.1']);
    expect(await dataOf('host.docker.internal', 'AAAA')).toEqual([]);
    expect(await dataOf(at('db'))).toEqual(['host.docker.internal', '172.17.0.1']);
    expect([await dataOf('other'), queries]).toEqual([[], ['udp other']]);
  } finally {
    rmSync(folder, { recursive: true });
  }
});
