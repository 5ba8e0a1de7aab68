// Conformance spec for the real and in-memory DNS sockets.
import { DNS_LIMITS } from '../../actors/node/drivers/dns/limits.ts';
import { MemoryNameSockets } from '../../actors/node/drivers/dns/memory-sockets.ts';
import { RealNameSockets } from '../../actors/node/drivers/dns/real-sockets.ts';
import type { NameListener, NameSockets } from '../../actors/node/ports/dns-sockets.ts';
import { selectSides } from '../support/sides.ts';
import { clock, codeOf, text } from './worlds.ts';

const worlds: Record<string, () => NameSockets> = {
  real: () => new RealNameSockets(clock, DNS_LIMITS),
  memory: () => new MemoryNameSockets(clock),
};

describe.each(selectSides(Object.keys(worlds)))("DNS sockets: %s", (world) => {
  let sockets: NameSockets;
  let listener: NameListener;

  beforeEach(async () => {
    sockets = worlds[world]!();
    listener = await sockets.listen(
      { address: '127.0.0.1', port: 0 },
      async (bytes, way) => {
        const asked = Buffer.from(bytes).toString();
        return asked === 'silence' ? undefined : text(`${way} ${asked}`);
      },
      () => {},
    );
  });
  afterEach(() => listener.close());

  const ask = (question: string, way: 'udp' | 'tcp', more: { timeoutMs?: number; wanted?: string } = {}) =>
    sockets.exchange({
      server: listener.place,
      bytes: text(question),
      way,
      timeoutMs: more.timeoutMs ?? 10_000,
      isAnswer: (bytes) =>
        Buffer.from(bytes)
          .toString()
          .startsWith(more.wanted ?? ''),
    });

  test.each(['udp', 'tcp'] as const)("answers a query over %s", async (way) => {
    expect(Buffer.from(await ask('hello', way)).toString()).toBe(`${way} hello`);
  });

  test("answers 100 concurrent queries", async () => {
    const questions = Array.from({ length: 100 }, (_, index) => `q${index}`);
    const answers = await Promise.all(questions.map((one, index) => ask(one, index % 2 ? 'tcp' : 'udp')));
    expect(answers.map((one) => Buffer.from(one).toString().slice(4))).toEqual(questions);
  });

  test("carries a 60 KB message over TCP", async () => {
    const long = 'x'.repeat(60_000);
    expect((await ask(long, 'tcp')).length).toBe(60_004);
  });

  test("fails with TIMEOUT if there is no response or only a mismatched one", async () => {
    expect(await codeOf(ask('silence', 'udp', { timeoutMs: 50 }))).toBe('TIMEOUT');
    expect(await codeOf(ask('silence', 'tcp', { timeoutMs: 50 }))).toBe('TIMEOUT');
    expect(await codeOf(ask('hello', 'udp', { timeoutMs: 50, wanted: 'other' }))).toBe('TIMEOUT');
  });

  test("fails with UNAVAILABLE if no server listens", async () => {
    await listener.close();
    expect(await codeOf(ask('hello', 'tcp'))).toBe('UNAVAILABLE');
    expect(await codeOf(ask('hello', 'udp'))).toBe('UNAVAILABLE');
  });

  test("holds its port exclusively until the listener is closed", async () => {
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
