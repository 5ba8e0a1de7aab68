// Many calls or sends of one handler or effect. `CALLS=10000` sets the size of the large fan-outs.
import { defineHandlers, serve } from 'troupe/actors';
import { WINDOW_LIMITS } from '../../../actors/machines/outbox/call-window.ts';
import { CALL_LIMITS } from '../../../actors/machines/record/stored-calls.ts';
import { decodeRecord } from '../../../actors/runtime/index.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { Part, range, SHAPES, startFanOut } from '../../support/fan-out.ts';
import type { Counts } from '../../support/growth/meter.ts';
import { KernelWorld } from '../../support/kernel-world.ts';
import { BASE_KINDS } from '../../support/kind-sets.ts';
import { injectLimits } from '../../support/limits.ts';

const CALLS = Number(process.env.CALLS ?? 1_000);
const logger = { debug() {}, info() {}, warn() {}, error() {} };

type FanOut = Awaited<ReturnType<typeof startFanOut>>;

function expectLinear(ofHundred: Counts, large: Counts, count: number) {
  for (const name of ['bytes', 'writes', 'messages'] as const)
    expect(large[name] / count).toBeLessThan((2 * ofHundred[name]) / 100);
}

async function stored({ network, run }: FanOut) {
  const keys: string[] = [];
  const bucket = await run(network.store('reader').bucket('troupe_dev'));
  const list = async () => {
    for await (const event of bucket.watch({ filter: '>', signal: new AbortController().signal })) {
      if (event.type === 'current') break;
      if (event.entry.operation === 'put') keys.push(event.entry.key);
    }
  };
  await run(list());
  const hub = await run(bucket.get('hubs_actors_troupe_dev.default.a'));
  return {
    pages: keys.filter((key) => key.startsWith('logpages-')),
    calls: Object.values((hub && decodeRecord(hub.value, hub.key).actor.outgoing?.calls) || {})[0],
  };
}

const sending = (count: number, idOf: (at: number) => string) => (scope: any) => {
  for (const at of range(count)) scope.send(Part, idOf(at)).add({ at });
};

describe('the cost for each is within twice that of 100', () => {
  test.each(SHAPES.filter(([caller, pace]) => caller === 'a handler' || pace === 'at once'))(
    'for calls of %s %s to %s',
    async (...shape) => {
      const { cost, fanOut } = await startFanOut();
      const of = (id: string, count: number) =>
        cost(async () => expect(await fanOut(id, shape, count)).toEqual([]));
      expectLinear(await of('a', 100), await of('b', CALLS), CALLS);
    },
  );

  test.each([1, 10, 1_000])('for sends to %i actors', async (actors) => {
    const { cost, perform, read } = await startFanOut();
    const of = (id: string, count: number) =>
      cost(() =>
        perform(
          id,
          sending(count, (at) => `${id}${at % actors}`),
        ),
      );
    expectLinear(await of('a', 100), await of('b', 1_000), 1_000);
    expect((await read(`b${actors - 1}`)).count).toBe(1_000 / actors);
  });
});

test('a long lane of sends is applied once and in order across crashes, around a refusal', async () => {
  const { clock, perform, crash, read, client } = await startFanOut();
  const script = ({ send }: any) => {
    for (const at of range(400)) {
      send(Part, 'a').add({ at });
      if (at === 70) send(Part, 'a').veto();
    }
  };
  await clock.until(perform('a', script));
  const count = async () => ((await client.actor(Part, 'a').ask({ type: 'read' })) as any).count;
  const crashes = async () => {
    for (const at of [10, 65, 150]) {
      while ((await count()) < at) await clock.sleep(2);
      crash();
    }
  };
  await clock.until(crashes());
  await clock.advance(20_000);
  expect(await read('a')).toEqual({ count: 400, inOrder: 400 });
  expect((await clock.until(client.resource('deadletters').list())).items).toHaveLength(1);
});

test('a send from before the store went back does not make later ones count as applied', async () => {
  const { clock, network, run, perform, read } = await startFanOut();
  const send = (count: number) =>
    perform(
      'a',
      sending(count, () => 'a'),
    );
  await run(send(1));
  const goBack = network.buckets.get('troupe_dev')!.mark();
  await run(send(5));
  let delayed = 0;
  network.faults = {
    onMessage: (_from, _to, subject) =>
      /\.mail\..*\.parts_\w+\.default\.a\b/.test(subject) && delayed++ === 0 ? { delayMs: 3_000 } : 'deliver',
  };
  await clock.until(send(1));
  await clock.advance(50);
  expect(delayed).toBe(1);
  goBack();
  await clock.until(perform('b', () => {}));
  await clock.advance(3_500);
  await run(send(3));
  expect((await read('a')).count).toBe(4);
});

test('beside a large state, results leave room in a message of 1 MiB for the calls that wait', async () => {
  const random = seededRandom(1);
  const Source = defineHandlers({
    kind: 'Source',
    state: {},
    queries: { read: () => Buffer.from(range(4_500).map(() => random.below(256))).toString('base64') },
    mutations: { reset() {} },
  });
  const Report = defineHandlers({
    kind: 'Report',
    state: { text: 'x'.repeat(250_000) },
    handlers: {
      run: async ({ call }) =>
        (await Promise.all(range(130).map((at) => call(Source, `s${at % 10}`).read()))).length,
    },
  });
  const world = new KernelWorld(2 ** 20).withKinds(BASE_KINDS);
  await world.host('h1', { definitions: [Source, Report], limits: { shards: 4 } });
  await world.clock.advance(6_000);
  expect(await world.clock.until(Report.of(world.client(), 'a').run())).toBe(130);
});

describe('with small packs and a narrow window', () => {
  beforeEach(() => {
    injectLimits(CALL_LIMITS, { firstPackBytes: 200, packBytes: 200 });
    injectLimits(WINDOW_LIMITS, { width: 5 });
  });

  test.each(SHAPES)('calls of %s %s to %s are applied once across crashes', async (...shape) => {
    const it = await startFanOut();
    const crashes = new Set([17, 44]);
    const onReply = (at: number) => crashes.delete(at) && it.clock.after(at % 7, it.crash);
    expect(await it.run(it.fanOut('a', shape, 70, onReply))).toEqual([]);
    expect(it.replicas).toMatchObject([{ name: 'r3' }]);
  });

  test('a run keeps its packs through a pause and a crash, and leaves no page', async () => {
    const it = await startFanOut();
    let runs = 0;
    const replies = it.perform('a', async ({ call }) => {
      const all = await Promise.all(range(40).map((at) => call(Part, 'a').add({ at })));
      return ++runs === 1 ? new Promise(() => {}) : all;
    });
    await it.clock.advance(2_000);
    expect((await stored(it)).pages).not.toEqual([]);
    await it.run(it.client.actor(it.Hub, 'a').pause());
    await it.run(it.client.actor(it.Hub, 'a').resume());
    it.crash();
    expect(await it.run(replies)).toEqual(range(40).map((at) => at + 1));
    expect(await stored(it)).toEqual({ pages: [], calls: undefined });
  });

  test('a packed call whose input has changed is not sent again', async () => {
    const it = await startFanOut();
    let runs = 0;
    const outcome = it.perform('a', async ({ call }) => {
      if (++runs > 1) return call(Part, 'p0').add({ at: 'other' }).catch(String);
      for (const at of range(20)) await call(Part, `p${at}`).add({ at });
      return new Promise(it.crash);
    });
    expect(await it.run(outcome)).toContain('with another input');
  });

  test('receivers that wait for each other all get their call', async () => {
    const { run, perform, scripts, Hub } = await startFanOut();
    const arrived: (() => void)[] = [];
    scripts.set(
      'meet',
      () => new Promise<void>((leave) => arrived.push(leave) === 30 && arrived.map((one) => one())),
    );
    await run(
      perform('a', ({ call }) => Promise.all(range(30).map((at) => call(Hub, `m${at}`).run('meet')))),
    );
    expect(arrived).toHaveLength(30);
  });

  test.each(['returns', 'throws'])('held calls are delivered in order if the handler %s', async (end) => {
    const { clock, perform, read } = await startFanOut();
    void perform('a', async ({ call, send }) => {
      await range(40).map((at) => call(Part, 'a').add({ at }))[0];
      if (end === 'throws') throw new Error('a bug');
      send(Part, 'a').add({ at: 40 });
    });
    await clock.advance(2_000);
    const count = end === 'throws' ? 40 : 41;
    expect(await read('a')).toEqual({ count, inOrder: count });
  });

  test('results beyond the limit refuse further calls, but not those that were made before', async () => {
    injectLimits(CALL_LIMITS, { bytes: 300 });
    const { run, perform, read } = await startFanOut();
    const outcome = perform('a', async ({ call }) => {
      await Promise.all(range(60).map((at) => call(Part, 'a').add({ at })));
      return call(Part, 'a').add().catch(String);
    });
    expect(await run(outcome)).toContain('the calls and results of one handler exceed 300 bytes');
    expect((await read('a')).count).toBe(60);
  });
});

test('the retry of a failed fan-out repeats no call', async () => {
  let replies: number[] | undefined;
  const Batch = defineHandlers({
    kind: 'Batch',
    state: {},
    handlers: {
      async run({ call }: any) {
        const all = await Promise.all(range(CALLS).map((at) => call(Part, `p${at % 50}`).add({ at })));
        replies!.push(...all);
      },
    },
  });
  await using app = await serve({ kinds: [Batch, Part], time: 'virtual', logger });
  await app.actor(Batch, 'a').send({ type: 'run' });
  await app.advance('10s');
  replies = [];
  expect(await app.actor(Batch, 'a').retry()).toMatchObject({ messages: 1 });
  await app.advance('10s');
  expect(replies).toEqual(range(CALLS).map((at) => Math.floor(at / 50) + 1));
});
