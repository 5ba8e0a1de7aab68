// Each request has exactly one outcome, even if its attempts are lost, delayed or duplicated.
import { DEFAULT_KEY_RETENTION, OUTCOME_WINDOW_MS } from '../../../actors/runtime/ledger/outcomes.ts';
import { DELETE } from '../../../actors/runtime/message.ts';
import type { Sender } from '../../../actors/runtime/sharding/router.ts';
import { decode, encode, HEADER } from '../../../messaging/envelope.ts';
import type { Message } from '../../../messaging/ports.ts';
import { injectLimits } from '../../support/limits.ts';
import { idOf, RuntimeWorld, reply } from '../../support/runtime-world.ts';

const KEY = 'counters.default.c';
const ADD = { type: 'add' };

async function started() {
  const world = new RuntimeWorld();
  const host = await world.host('h1');
  const run = <T>(work: Promise<T>) => world.clock.until(work);
  /** A sender with its own session. It resolves to the reply, or to the code of the error. */
  const senderOf = (name: string) => {
    const router = world.router(name);
    return (event: object, sender: Partial<Sender> = {}) =>
      router.ask(idOf('c'), event, { from: 'api', ...sender }).then(
        ({ value }) => value,
        ({ code }) => code,
      );
  };
  /** Holds back the first attempt of the client's next request; `release` delivers it and returns the reply. */
  const holdFirstCopy = () => {
    let held: Message | undefined;
    world.network.faults = {
      onMessage: (from, _to, subject, message) => {
        if (from !== 'client' || held) return 'deliver';
        held = { ...message!, subject };
        return 'drop';
      },
    };
    return async () => {
      const { subject, data, headers } = held!;
      return decode(
        (await run(world.network.bus('late').request(subject, data, { timeoutMs: 30_000, headers }))).data,
      );
    };
  };
  /** Replaces the host with one that has only the stored state. */
  const replaceHost = async () => {
    await run(host.stop());
    await world.host('h2');
  };
  const count = async () => (await world.stored())?.actor.context.count;
  const [client, other] = [senderOf('client'), senderOf('other')];
  return { world, run, senderOf, client, other, holdFirstCopy, replaceHost, count };
}

describe('a delayed duplicate', () => {
  test('of a delete does not delete a new actor with the same name', async () => {
    const { client, other, run, holdFirstCopy, replaceHost, count } = await started();
    await run(other(ADD));
    const release = holdFirstCopy();
    await run(client({ type: DELETE }));
    await run(other(ADD));
    await replaceHost();
    expect([await release(), await count()]).toMatchObject([{ status: 'Success' }, 1]);
  });

  test('of a first message does not recreate the deleted actor', async () => {
    const { client, other, run, holdFirstCopy, replaceHost, count } = await started();
    const release = holdFirstCopy();
    await run(client(ADD));
    await run(other({ type: DELETE }));
    await replaceHost();
    expect([await release(), await count()]).toEqual([reply(1), undefined]);
  });

  test.each([0, 1])(
    'of a request that was refused at count %d is not applied when it would pass',
    async (before) => {
      const { client, other, run, holdFirstCopy, replaceHost, count } = await started();
      if (before) await run(other(ADD));
      const release = holdFirstCopy();
      expect(await run(client({ type: 'add', ifCount: before + 1 }))).toBe('CONFLICT');
      await run(other(ADD));
      await replaceHost();
      expect(await release()).toMatchObject({ details: { troupeCode: 'CONFLICT' } });
      expect(await count()).toBe(before + 1);
    },
  );

  test('of a request that changed nothing does not undo a later write', async () => {
    const { client, other, run, holdFirstCopy, count } = await started();
    await run(other({ type: 'worked' }));
    const release = holdFirstCopy();
    await run(client({ type: 'reset' }));
    await run(other(ADD));
    expect([await release(), await count()]).toEqual([reply(0), 1]);
  });

  test('is rejected after its session has expired, while a new sender is served', async () => {
    const { world, client, other, senderOf, run, holdFirstCopy } = await started();
    const release = holdFirstCopy();
    await run(client(ADD));
    await world.clock.advance(2 * OUTCOME_WINDOW_MS);
    await run(other(ADD));
    expect(await release()).toMatchObject({ code: 410 });
    expect(await run(senderOf('new')(ADD))).toEqual(reply(3));
  });
});

test('a lost reply is rebuilt from the result of that request, not from the newest version', async () => {
  const { world, client, run } = await started();
  let left = 100;
  world.network.faults = { onMessage: (_from, to) => (to === 'client' && left-- > 0 ? 'drop' : 'deliver') };
  const numbers = Array.from({ length: 200 }, (_, index) => index + 1);
  expect(await run(Promise.all(numbers.map(() => client(ADD))))).toEqual(numbers.map(reply));
});

test('acknowledges a write that is stored after its timeout without deciding it again', async () => {
  const { world, client, run } = await started();
  await run(client(ADD));
  let writes = 0;
  world.network.faults = {
    onWrite: (_client, _bucket, key) =>
      key === KEY ? { delayMs: writes++ === 0 ? world.network.writeTimeoutMs + 100 : 500 } : 'ok',
  };
  expect(await run(client({ type: 'add', ifCount: 1 }))).toEqual(reply(2));
  expect(await run((await world.bucket()).history(KEY))).toHaveLength(2);
});

test('a request that seems to change nothing is not acknowledged from an outdated record', async () => {
  const { world, client, run, count } = await started();
  await run(client({ type: 'worked' }));
  // The host's view lags, as on the minority side, while another owner changes the record.
  world.network.faults = { onWatch: () => ({ delayMs: 2_000 }) };
  const { object, actor } = (await world.stored())!;
  await run(
    (await world.bucket('rival')).put(KEY, encode({ object, actor: { ...actor, context: { count: 2 } } })),
  );
  await run(client({ type: 'reset' }));
  expect(await count()).toBe(0);
});

test('a record keeps one outcome entry per sender, and drops it when the sender is idle', async () => {
  const { world, client, other, run } = await started();
  await run(Promise.all(Array.from({ length: 200 }, () => client(ADD))));
  const table = async (writer: typeof client) => {
    for (const _ of [1, 2]) await run(writer(ADD));
    return Object.values((await world.stored())!.actor.outcomes!.sessions!).map(({ done }) => done.length);
  };
  expect(await table(client)).toEqual([1]);
  await world.clock.advance(OUTCOME_WINDOW_MS + 1);
  expect(await table(other)).toEqual([1]);
});

describe('a caller-supplied request ID', () => {
  const keyed = { id: 'k', identity: 'key' } as const;

  test('returns the first outcome to another sender until it expires, also after a deletion', async () => {
    injectLimits(DEFAULT_KEY_RETENTION, { retentionMs: OUTCOME_WINDOW_MS });
    const { world, client, other, run, replaceHost, count } = await started();
    await run(client(ADD));
    await run(client(ADD, keyed));
    await run(client({ type: DELETE }));
    await world.clock.advance(OUTCOME_WINDOW_MS - 1_000);
    await replaceHost();
    expect([await run(other(ADD, keyed)), await count()]).toEqual([reply(2), undefined]);
    await world.clock.advance(12_000);
    expect(await run(other(ADD, keyed))).toEqual(reply(1));
  });

  test('is recognised in a record of the previous release', async () => {
    const { world, client, run, count } = await started();
    await run(client(ADD));
    const { object, actor } = (await world.stored())!;
    const old = { object, actor: { ...actor, outcomes: undefined, applied: 'k', requests: ['j', 'k'] } };
    await run((await world.bucket('old')).put(KEY, encode(old)));
    await world.clock.advance(100);
    expect([await run(client(ADD, keyed)), await count()]).toEqual([reply(1), 1]);
  });
});

test.each([
  [
    'an outbox',
    (sequence: number) => ({ [HEADER.session]: `sender ${sequence} ${sequence} 0 retry outbox` }),
  ],
  [
    'a stream',
    (sequence: number) => ({
      [HEADER.session]: `reader ${sequence} ${sequence} 0 retry`,
      [HEADER.options]: JSON.stringify({ origin: { stream: 's', consumer: 'r', timeMicros: sequence } }),
    }),
  ],
])(
  'a message of %s is applied once, also by the next owner and after the window',
  async (_source, headersOf) => {
    const { world, replaceHost, count } = await started();
    const deliver = (sequence: number) =>
      world.send('add', { [HEADER.id]: `m${sequence}`, ...headersOf(sequence) });
    await deliver(1);
    await world.clock.advance(2 * OUTCOME_WINDOW_MS);
    await world.send('add');
    await replaceHost();
    await deliver(1);
    expect(await count()).toBe(2);
    await deliver(2);
    await deliver(1);
    expect(await count()).toBe(3);
  },
);

test.each(['stop', 'crash'] as const)('a %s ends the retries of a host at once', async (end) => {
  const world = new RuntimeWorld();
  const host = await world.host('h1');
  const failed = jest.fn();
  // No process runs this shard group.
  host.router.ask(idOf('c'), ADD, { from: 'host', hasShardGroup: true }).catch(failed);
  await world.clock.advance(1_500);
  await world.clock.until(Promise.resolve(host[end]()));
  await world.clock.advance(0);
  expect(failed.mock.calls).toMatchObject([[{ code: 'UNAVAILABLE', message: 'the host is stopping' }]]);
});
