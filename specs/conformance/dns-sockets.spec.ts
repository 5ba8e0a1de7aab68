// Conformance spec for the real and in-memory DNS sockets.

import { DNS_LIMITS } from '../../actors/node/ports/dns-limits.ts';
import type { DnsListener, DnsSockets } from '../../actors/node/ports/dns-sockets.ts';
import { MemoryDnsSockets } from '../../drivers/dns/memory-sockets.ts';
import { RealDnsSockets } from '../../drivers/dns/real-sockets.ts';
import { selectSides } from '../support/sides.ts';
import { clock, codeOf, text } from './worlds.ts';

const worlds: Record<string, () => DnsSockets> = {
  real: () => new RealDnsSockets(clock, DNS_LIMITS),
  memory: () => new MemoryDnsSockets(clock),
};

describe.each(selectSides(Object.keys(worlds)))('DNS sockets: %s', (world) => {
  let sockets: DnsSockets;
  let listener: DnsListener;

  beforeEach(async () => {
    sockets = worlds[world]!();
    listener = await sockets.listen(
      { address: '127.0.0.1', port: 0 },
      async (bytes, transport) => {
        const received = Buffer.from(bytes).toString();
        return received === 'silence' ? undefined : text(`${transport} ${received}`);
      },
      () => {},
    );
  });
  afterEach(() => listener.close());

  const query = (
    payload: string,
    transport: 'udp' | 'tcp',
    more: { timeoutMs?: number; expectedPrefix?: string } = {},
  ) =>
    sockets.exchange({
      server: listener.place,
      bytes: text(payload),
      way: transport,
      timeoutMs: more.timeoutMs ?? 10_000,
      isAnswer: (bytes) =>
        Buffer.from(bytes)
          .toString()
          .startsWith(more.expectedPrefix ?? ''),
    });

  test.each(['udp', 'tcp'] as const)('answers a query over %s', async (transport) => {
    expect(await query('hello', transport)).toStrictEqual(Buffer.from(`${transport} hello`));
  });

  test('answers 100 concurrent queries', async () => {
    const payloads = Array.from({ length: 100 }, (_, index) => `q${index}`);
    const answers = await Promise.all(payloads.map((one, index) => query(one, index % 2 ? 'tcp' : 'udp')));
    expect(answers.map((one) => Buffer.from(one).toString().slice(4))).toEqual(payloads);
  });

  test('carries a 60 KB message over TCP', async () => {
    const long = 'x'.repeat(60_000);
    expect((await query(long, 'tcp')).length).toBe(60_004);
  });

  test('fails with TIMEOUT if there is no response or only a mismatched one', async () => {
    expect(await codeOf(query('silence', 'udp', { timeoutMs: 50 }))).toBe('TIMEOUT');
    expect(await codeOf(query('silence', 'tcp', { timeoutMs: 50 }))).toBe('TIMEOUT');
    expect(await codeOf(query('hello', 'udp', { timeoutMs: 50, expectedPrefix: 'other' }))).toBe('TIMEOUT');
  });

  test('fails with UNAVAILABLE if no server listens', async () => {
    await listener.close();
    expect(await codeOf(query('hello', 'tcp'))).toBe('UNAVAILABLE');
    expect(await codeOf(query('hello', 'udp'))).toBe('UNAVAILABLE');
  });

  test('holds its port exclusively until the listener is closed', async () => {
    const again = () =>
      sockets.listen(
        listener.place,
        async () => undefined,
        () => {},
      );
    expect(await codeOf(again())).toBe('SETUP');
    await listener.close();
    await (await again()).close();
  });
});
