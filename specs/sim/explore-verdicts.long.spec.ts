// What makes a verdict of `explore` trustworthy: the faults, values and sequences that it covers, and what it blames.
import { readFileSync } from 'node:fs';
import timers from 'node:timers';
import { setTimeout as sleep } from 'node:timers/promises';
import { assign, createMachine, fromCallback, fromPromise, sendTo, setup } from 'xstate';
import { z } from 'zod';
import { encodeReplay } from '../../lab/explore/steps.ts';
import { drawValue } from '../../lab/explore/values.ts';
import { explore } from '../../lab/index.ts';
import { actorOf, defineHandlers, defineKind, invocationOf, withRetry } from '../../library/actors/index.ts';
import { seededRandom } from '../../messaging/memory/index.ts';
import { failedReport } from './support/explored-shop.ts';

const few = { runs: 20, depth: 3 };
const calm = { runs: 6, depth: 2, faults: [] };
const job = (config: object, actors = {}, kind = 'Job') =>
  defineKind({ kind, machine: setup({ actors }).createMachine(config as any) });
const till = (handlers: Record<string, (scope: any, input: any) => any>, options = {}): any =>
  defineHandlers({ kind: 'Till', state: { count: 0 }, handlers, ...options });
const working = (logic: object, src = 'work', initial = 'idle') =>
  job(
    {
      initial,
      states: {
        idle: { on: { go: 'busy' } },
        busy: { invoke: { src, input: ({ event }: any) => event, onDone: 'done', onError: 'idle' } },
        done: {},
      },
    },
    { [src]: logic },
  );
const go = { events: { Job: ['go'] }, ids: { Job: ['a'] } };
const lineAt = (source = '') =>
  readFileSync(source.split(':')[0]!, 'utf8').split('\n')[Number(source.split(':')[1]) - 1];

describe('work that takes effect and then stays down', () => {
  const app = (attempts: number) => () => {
    const keys = new Set();
    const charge = fromPromise(async ({ self }) => void keys.add(invocationOf(self).key));
    const atRest = ({ actors }: any) =>
      keys.size === actors('Job').filter(({ value }: any) => value === 'done').length;
    return { kinds: [working(withRetry(charge, { attempts }))], ...go, atRest };
  };

  test.each([2, 40])('outlasts %d attempts, and ends for a policy without a limit', async (attempts) => {
    const { failure, summary } = await failedReport(app(attempts), few);
    expect([failure.check, failure.paths![0]!.value]).toEqual(['atRest', 'idle']);
    expect(summary).toContain('stays down');
    expect(await explore(app(Infinity), { replay: failure.replay })).toMatchObject({
      neverReached: { states: [] },
    });
  });

  test('is done again by the next event, which needs no invariant', async () => {
    const { failure, runs, exhaustive } = await failedReport(() => ({ ...app(5)(), atRest: undefined }));
    expect(failure.message).toContain('done twice under different keys');
    expect(exhaustive.runs).toBe(runs);
  });

  test('is not part of a lost result in a replay', async () => {
    const replay = encodeReplay({
      kinds: 'Job',
      steps: [
        { type: 'choice', subject: 'Job a ends work', choice: 'lost-result', skip: 0 },
        { type: 'send', kind: 'Job', id: 'a', event: { type: 'go' } },
      ],
    });
    expect((await explore(app(2), { replay })).neverReached.states).toEqual([]);
  });

  test('outlasts a machine that retries by itself', async () => {
    const attempt = (onError: string) => ({ invoke: { src: 'charge', onDone: 'done', onError } });
    const app = () => {
      let isCharged = false;
      const charge = fromPromise(async () => {
        isCharged = true;
      });
      const states = { first: attempt('second'), second: attempt('failed'), failed: {}, done: {} };
      const atRest = ({ actors }: any) => isCharged === (actors('Job')[0]?.value === 'done');
      return {
        kinds: [job({ initial: 'first', states }, { charge })],
        ids: go.ids,
        safeToRepeat: ['charge'],
        atRest,
      };
    };
    expect((await failedReport(app, few)).summary).toContain('stays down');
  });
});

test.each<[z.ZodType, unknown[]]>([
  [z.number(), [0, -1, 0.5]],
  [z.number().int(), [0, -1]],
  [z.number().positive().lt(7), [0.5, 6.5]],
  [z.number().multipleOf(5), [0, -5]],
  [z.int32(), [-(2 ** 31), 2 ** 31 - 1]],
  [z.string().max(4), ['', 'aaaa', 'É a']],
  [z.array(z.literal(1)).max(6), [[], [1, 1, 1, 1, 1, 1]]],
  [z.record(z.string(), z.boolean()), [{}]],
  [z.iso.date(), ['1970-01-01']],
])('draws the edges of a schema, and nothing beyond them (%#)', (schema, edges) => {
  const source = { random: seededRandom(1), edgeRate: 0.5, words: () => ['a'], resolve: () => ({}) };
  const json = z.toJSONSchema(schema) as object;
  const values = Array.from({ length: 200 }, () => drawValue(json, source));
  expect(values).toEqual(expect.arrayContaining(edges));
  expect(values.filter((one) => !schema.safeParse(one).success)).toEqual([]);
});

describe('a step that cannot be stored', () => {
  const typo = assign({ total: ({ context }: any) => context.totl + 1 });
  const Job = job({ context: { total: 0 }, on: { go: { actions: typo } } });
  const Boss = job(
    { on: { order: { actions: sendTo(() => actorOf(Job, 'a'), { type: 'go' }) } } },
    {},
    'Boss',
  );
  const add = async ({ state }: any) => Object.assign(state, { count: state.totl + 1 });

  test.each([
    ['a client', { kinds: [Job], ...go }],
    ['an actor', { kinds: [Job, Boss], events: { Job: [], Boss: ['order'] } }],
    ['a call', { kinds: [till({ add })], events: { Till: ['add'] } }],
  ])('fails with its line, if %s causes it', async (_, app) => {
    const { failure } = await failedReport(app, few);
    expect(failure).toMatchObject({
      check: 'exception',
      message: expect.stringMatching(/cannot store .* NaN/),
    });
    expect(lineAt(failure.source)).toContain('totl');
  });

  test('fails if it is too large', async () => {
    const kinds = [job({ context: {}, on: { go: { actions: assign({ text: 'x'.repeat(2 ** 21) }) } } })];
    expect((await failedReport({ kinds, ...go }, calm)).failure.message).toContain(
      'cannot store its step on go',
    );
  });
});

describe('work that throws in every run', () => {
  const reject = () => Promise.reject(new Error('no API key'));

  test.each([
    ['a promise', working(fromPromise(reject))],
    ['an action', job({ on: { go: { actions: reject } } })],
    ['a handler', till({ pay: async () => await reject() })],
  ])('is untested: %s', async (_, kind) => {
    const { failures } = await failedReport({ kinds: [kind] }, calm);
    expect(failures.at(-1)).toMatchObject({
      check: 'untested',
      message: expect.stringContaining('threw each time'),
    });
    expect(lineAt(failures.at(-1)!.source)).toContain('no API key');
  });

  test('passes if it is the refusal of a handler after a lookup', async () => {
    const find = async () => false;
    const redeem = async () => {
      if (!(await find())) throw new Error('no such coupon');
    };
    const report = await explore(
      { kinds: [till({ add: () => {}, redeem })] },
      { ...calm, runs: 12, depth: 6 },
    );
    expect(report.neverReached.transitions).toEqual(['Till.redeem']);
  });

  test('is untested under an invariant too, unless it is accepted', async () => {
    const app = { kinds: [working(fromPromise(reject))], ...go, atRest: () => true };
    expect((await failedReport(app, calm)).failure.name).toBe('always-throws:Job.work');
    expect((await explore(app, { ...calm, accept: ['always-throws:Job.work'] })).failures).toEqual([]);
  });
});

describe('an event without its fields', () => {
  const keep = { target: 'kept', actions: assign({ request: ({ event }: any) => event }) };
  const use = { actions: assign({ name: ({ context }: any) => context.request.user.name }) };
  const keeping = (kept: object) =>
    job({ context: {}, initial: 'idle', states: { idle: { on: { go: keep } }, kept } });

  test.each([
    ['an action', job({ on: { go: { actions: ({ event }: any) => event.user.name } } })],
    ['a promise', working(fromPromise(async ({ input }: any) => input.user.name))],
    ['a later event', keeping({ on: { use } })],
    ['a timer', keeping({ after: { 1000: use } })],
  ])('needs a sample if %s reads them', async (_, kind) => {
    const { failures } = await failedReport({ kinds: [kind] }, few);
    expect(failures).toMatchObject([
      { check: 'untested', message: expect.stringMatching(/^Job.go .* needs a sample/) },
    ]);
  });

  test('does not excuse another mistake', async () => {
    const kinds = [job({ context: {}, on: { go: { actions: ({ context }: any) => context.user.name } } })];
    expect((await failedReport({ kinds }, calm)).failure.check).toBe('exception');
  });
});

describe('short sequences', () => {
  const types = ['p', 'q', 'r'];
  const note = { actions: assign({ text: ({ context, event }: any) => context.text + event.type }) };
  const kinds = [job({ context: { text: '' }, on: Object.fromEntries(types.map((type) => [type, note])) })];

  test.each([
    [20, 1, 10],
    [24, 2, 12],
    [78, 3, 39],
  ])('fill %d runs to the stated depth %d', async (runs, depth, short) => {
    const texts: string[] = [];
    const atRest = ({ actors }: any) => void texts.push(actors('Job')[0].context.text);
    const report = await explore({ kinds, atRest }, { runs, depth: 3 });
    expect(report).toMatchObject({ runs, exhaustive: { depth, runs: short } });
    expect(report.summary).toContain(`exhaustive to depth ${depth}`);
    expect(new Set(texts.slice(0, short).filter(({ length }) => length === depth)).size).toBe(3 ** depth);
  });

  test('find a bug of two events in the same run with every seed', async () => {
    const app = {
      kinds,
      events: { Job: types },
      atRest: ({ actors }: any) => actors('Job')[0]?.context.text !== 'rq',
    };
    for (const seed of [1, 2, 3]) expect((await failedReport(app, { seed })).runs).toBe(11);
  });
});

describe('findings', () => {
  test('are all reported, each with its line and a replay', async () => {
    const price = fromPromise(async () => 7);
    const crash = async ({ state }: any) => state.missing.field;
    const always = ({ actors }: any) => actors('Job').every(({ value }: any) => value !== 'done');
    const app = {
      kinds: [working(price), till({ crash })],
      events: { Job: ['go'], Till: ['crash'] },
      always,
    };
    const { failures, charts } = await failedReport(app, { runs: 30, depth: 2, maxFailures: 10 });
    expect(failures.map(({ check, source }) => [check, lineAt(source)!.trim().split(' ')[1]])).toEqual([
      ['always', 'always'],
      ['exception', 'crash'],
      ['repeated-work', 'price'],
    ]);
    for (const failure of failures)
      expect((await failedReport(app, { replay: failure.replay })).failure).toEqual(failure);
    expect(failures[0]!.paths).toMatchObject([
      {
        id: 'a',
        active: ['Job', 'Job.done'],
        transitions: charts[0]!.transitions.slice(0, 2).map(({ name }) => name),
      },
    ]);
  });

  let serial = 0;
  test.each([
    ['fetchPrice', () => 7, true],
    ['fetchTicket', () => ++serial, false],
    ['loadTruck', () => undefined, false],
    ['checkOut', () => 7, false],
    ['getOrCreate', () => 7, false],
  ])('do not include a repeated read: %s', async (name, result, passed) => {
    const kinds = [
      working(
        fromPromise(async () => result()),
        name,
      ),
    ];
    const report = await explore({ kinds, ...go }, { ...few, maxFailures: 1 }).catch((error) => error.report);
    expect(report).toMatchObject({
      passed,
      summary: expect.stringContaining(passed ? 'counts as a read' : 'done twice'),
    });
  });
});

describe('a machine that starts by itself', () => {
  test('is created', async () => {
    const machine = createMachine({ initial: 'end', states: { end: { type: 'final' } } });
    expect(
      (await explore({ kinds: [defineKind({ kind: 'Job', machine })] }, calm)).neverReached.states,
    ).toEqual([]);
  });

  test.each([
    ['its context', { context: ({ input }: any) => ({ name: input.person }), entry: () => {} }],
    ['a context that throws', { context: ({ input }: any) => ({ name: input.person.name }), on: { go: {} } }],
    [
      'an invoke',
      { invoke: { src: fromPromise(async () => {}), input: ({ event }: any) => event.input.person.name } },
    ],
  ])('needs a sample of the input that %s reads', async (_, config) => {
    const kinds = [job(config)];
    expect((await failedReport({ kinds }, calm)).failure.message).toMatch(/^Job reads person from its input/);
    expect((await explore({ kinds, specs: { Job: [{ person: { name: 'Ann' } }] } }, calm)).passed).toBe(true);
  });

  test.each([
    ['reads', ({ input }: any) => ({ count: input.items.length })],
    ['spreads', ({ input }: any) => ({ ...input })],
    ['keeps', ({ input }: any) => ({ order: input })],
  ])('is untested alone and beside a tested kind, if it %s its input', async (_, context) => {
    const actions = assign(({ context }: any) => ({ count: context.items.length }));
    const Job = job({ context, after: { 10: { actions } } });
    expect((await failedReport({ kinds: [Job] }, calm)).failure.message).toMatch(
      /^Job reads .* from its input/,
    );
    const Door = job(
      { context: ({ input }: any) => ({ ...input }), on: { go: { actions: assign({ isOpen: true }) } } },
      {},
      'Door',
    );
    expect((await failedReport({ kinds: [Job, Door] }, calm)).failures).toMatchObject([
      { name: 'no-actor:Job', message: expect.stringContaining('it reads its input') },
    ]);
  });

  test('is left to its first event under an invariant, unless it has specs', async () => {
    const states = { fresh: { on: { go: 'open' }, after: { 1000: 'unused' } }, open: {}, unused: {} };
    const atRest = ({ actors }: any) => actors('Job').every(({ value }: any) => value === 'open');
    const app = { kinds: [job({ initial: 'fresh', states })], atRest };
    expect((await explore(app, few)).neverReached.states).toEqual(['Job.unused']);
    expect((await failedReport({ ...app, ...go, specs: { Job: [{}] } }, few)).failure.check).toBe('atRest');
  });

  test('fails if its start throws', async () => {
    const kinds = [job({ context: {}, entry: assign(({ context }: any) => context.missing.field) })];
    expect((await failedReport({ kinds }, calm)).failure.check).toBe('exception');
  });
});

describe('the timers of Node.js', () => {
  const HOUR = 3_600_000;

  test.each([
    ['setTimeout', () => new Promise((resolve) => setTimeout(resolve, HOUR))],
    ['timers/promises', () => sleep(HOUR)],
    [
      'node:timers, and each way to cancel',
      () =>
        new Promise((resolve, reject) => {
          timers.clearTimeout(setTimeout(reject, 5));
          setTimeout(reject, 5)[Symbol.dispose]();
          timers.setInterval(function (this: NodeJS.Timeout) {
            this.close();
            resolve(undefined);
          }, HOUR);
        }),
    ],
    [
      'clearTimeout',
      () =>
        new Promise((resolve, reject) => {
          clearTimeout(Number(setTimeout(reject, 5)));
          setTimeout(resolve, HOUR).unref();
        }),
    ],
  ])('run in virtual time: %s', async (_, wait) => {
    const [waits, real] = [new Set(), setTimeout];
    await explore(({ now }) => {
      const work = async () => {
        const start = now();
        await wait();
        waits.add(now() - start);
      };
      return { kinds: [working(fromPromise(work), 'work', 'busy'), till({ work })] };
    }, calm);
    expect([...waits]).toEqual([HOUR]);
    expect(setTimeout).toBe(real);
  });

  test('come to rest beside an interval', async () => {
    const src = fromCallback(({ sendBack }) => {
      const timer = setInterval(() => sendBack({ type: 'tick' }), 1_000);
      return () => clearInterval(timer);
    });
    const states = { cold: { on: { tick: 'warm' } }, warm: { after: { [24 * HOUR]: 'done' } }, done: {} };
    const kinds = [job({ invoke: { src }, initial: 'cold', states })];
    expect(await explore({ kinds, events: { Job: [] } }, calm)).toMatchObject({
      neverReached: { states: [] },
      warnings: [],
    });
  });

  test('stay real for concurrent code', async () => {
    let isExploring = true;
    const ticks = (async () => {
      let count = 0;
      for (; isExploring; count += 1) await new Promise((resolve) => setTimeout(resolve, 1));
      return count;
    })();
    await explore({ kinds: [working(fromPromise(() => sleep(HOUR)))] }, calm).finally(() => {
      isExploring = false;
    });
    expect(await ticks).toBeGreaterThan(0);
  });
});
