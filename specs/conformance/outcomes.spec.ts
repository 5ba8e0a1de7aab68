// Checks that the errors of the Bus and Bucket ports match the actual outcome, even when the server is lost with
// hundreds of calls in flight.
import { NO_ENTRY } from '../../messaging/buckets.ts';
import { type ConformanceWorld, clock, codeOf, read, text, untilStatus, WORLDS } from './worlds.ts';

describe.each(WORLDS)('outcomes in %s', (_name, open) => {
  let world: ConformanceWorld;
  beforeEach(async () => {
    world = await open();
  });
  afterEach(() => world.close());

  /** Makes 100 calls before the server is lost, 100 while it is being lost, 100 without it and 100 after it is back. */
  async function acrossOutage(
    untilAll: (status: 'connected' | 'disconnected') => Promise<unknown>,
    call: (name: string) => Promise<unknown>,
  ): Promise<Map<string, string>> {
    const calls: Promise<[string, string]>[] = [];
    const burst = (phase: string) => {
      for (let index = 0; index < 100; index += 1) {
        const name = `${phase}${index}`;
        calls.push(codeOf(call(name)).then((code) => [name, code]));
      }
    };
    burst('before');
    await clock.sleep(0);
    const down = world.serverDown();
    burst('during');
    await Promise.all([down, untilAll('disconnected')]);
    burst('without');
    await world.serverUp();
    await untilAll('connected');
    burst('after');
    return new Map(await Promise.all(calls));
  }

  test('a request is delivered at most once, and never after UNAVAILABLE', async () => {
    const { bus } = await world.client('a');
    const delivered: string[] = [];
    bus.subscribe('work', (message) => {
      delivered.push(read(message.data));
      if (read(message.data).startsWith('after')) message.respond(text('done'));
    });
    await bus.flush();
    const codes = await acrossOutage(
      (status) => untilStatus(bus, status),
      (name) => bus.request('work', text(name), { timeoutMs: 30_000 }),
    );
    expect(['before0', 'without0', 'after0'].map((name) => codes.get(name))).toEqual([
      'TIMEOUT',
      'UNAVAILABLE',
      'none',
    ]);
    expect(delivered).toEqual([...new Set(delivered)]);
    expect(delivered.filter((name) => !['TIMEOUT', 'none'].includes(codes.get(name)!))).toEqual([]);
  });

  test('a write is stored once if acknowledged, at most once if UNSURE, and otherwise never', async () => {
    const { bus, store } = await world.client('a');
    const bucket = await store.bucket('outcomes');
    const codes = await acrossOutage(
      (status) => untilStatus(bus, status),
      (name) =>
        name.endsWith('1') ? bucket.put(name, text(name)) : bucket.update(name, text(name), NO_ENTRY),
    );
    expect([codes.get('without0'), codes.get('after0')]).toEqual(['UNAVAILABLE', 'none']);
    const allowed: Record<string, number[]> = { none: [1], UNSURE: [0, 1], UNAVAILABLE: [0] };
    for (const [name, code] of codes) expect(allowed[code]).toContain((await bucket.history(name)).length);
  });
});
