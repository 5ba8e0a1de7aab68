// The programs of three releases with `concurrency`: the bound of 0.5.0, the calls back into a kind of 0.6.0, and the
// strict limit of 0.7.0. A change of the rule must keep all of them.
import { AsyncLocalStorage } from 'node:async_hooks';
import { askActor, defer, defineKind, type HandlerScope } from 'troupe/actors';
import { assign, createMachine, fromPromise } from 'xstate';
import { type Started, started } from '../../support/limited-kinds.ts';

let requests = 0;
/** Work that can run again may write through a client only with a request ID. */
const withId = () => ({ requestId: `r${++requests}` });
const releasing = (total: number) => ({ concurrency: { total, releaseWhileWaiting: true } });

const WAYS: Record<string, (it: Started, scope: HandlerScope<object>) => Promise<unknown>> = {
  'a call': ({ Left }, { call, id }) => call(Left, `${id}-to`).run(['credit']),
  'a call with catch': ({ Left }, { call, id }) =>
    call(Left, `${id}-to`)
      .run(['credit'])
      .catch(() => {}),
  'a call that fails': ({ Left }, { call, id }) =>
    call(Left, `${id}-to`)
      .run(['unknown'])
      .catch(() => {}),
  'several calls': ({ Left }, { call, id }) =>
    Promise.all([1, 2, 3].map((n) => call(Left, `${id}-${n}`).run(['credit']))),
  'nested calls through another kind': ({ Left, Right, scripts }, { call, id }) => {
    scripts.back = (scope) => scope.call(Left, `${scope.id}-to`).other(['credit']);
    return call(Right, id).run(['back']);
  },
  "the app's client": ({ Left, api }, { id }) => Left.of(api, `${id}-to`).run(['credit'], withId()),
  'an ask': ({ Left, api }, { id }) =>
    api.actor(Left, `${id}-to`).ask({ type: 'run', input: ['credit'] }, withId()),
  'a state': async ({ Left, api }, { id }) => {
    await api.actor(Left, `${id}-to`).send({ type: 'run', input: ['credit'] }, withId());
    await api.actor(Left, `${id}-to`).until(({ status }) => status.phase === 'idle');
  },
};

test.each(Object.keys(WAYS))(
  'a handler that awaits %s does not delay it, and takes a permit again',
  async (way) => {
    const it = await started();
    it.scripts.pay = async (scope) => {
      await it.outside(10);
      await WAYS[way]!(it, scope);
      await it.outside(10);
      return 'paid';
    };
    const paid = Promise.all(['a', 'b', 'c'].map((id) => it.start(id, 'pay')));
    expect(await it.timeOf(paid)).toBeLessThan(1_000);
    expect([await paid, it.use.peak]).toEqual([['paid', 'paid', 'paid'], 1]);
  },
);

/** The caller cannot see that these need a permit. */
const HIDDEN_WAYS: typeof WAYS = {
  'the same handler through another kind': ({ Left, Right, scripts }, { call, id }) => {
    scripts.back = (scope) => scope.call(Left, `${scope.id}-to`).run(['credit']);
    return call(Right, id).run(['back']);
  },
  'a busy actor of its kind through a kind without a limit': async (it, { call, id }) => {
    await it.api.actor(it.Left, `${id}-to`).send({ type: 'other', input: ['credit'] }, withId());
    it.scripts.back = (scope) => scope.call(it.Left, `${scope.id}-to`).other(['credit']);
    return call(it.Free, id).run(['back']);
  },
};

test.each(Object.keys(HIDDEN_WAYS))(
  'a handler that awaits %s gives up its permit when a probe finds the deadlock',
  async (way) => {
    const it = await started();
    it.scripts.pay = (scope) => HIDDEN_WAYS[way]!(it, scope).then(() => it.outside(10));
    const paid = Promise.all(['a', 'b', 'c'].map((id) => it.start(id, 'pay')));
    expect(await it.timeOf(paid)).toBeLessThan(3_500);
    expect([await paid, it.use.peak]).toEqual([[undefined, undefined, undefined], 1]);
  },
);

test("two kinds that await each other's permits continue, and a later slow call keeps its permit", async () => {
  const it = await started();
  it.scripts.cross = async ({ call, id }, kind: 'Left' | 'Right') => {
    await it.world.clock.sleep(100);
    return call(it[kind], `${id}-to`).run(['echo']);
  };
  const both = Promise.all([
    it.start('a', 'cross', 'Right'),
    it.Right.of(it.api, 'b').run(['cross', 'Left']),
  ]);
  expect(await it.timeOf(both)).toBeLessThan(1_500);
  expect(await both).toEqual(['ok', 'ok']);
  it.scripts.slow = () => it.outside(3_000);
  it.scripts.pay = ({ call, id }) => call(it.Free, id).run(['slow']);
  await it.each(2, 'pay');
  expect(it.use.peak).toBe(1);
});

test("with releaseWhileWaiting, a wait that returns through the app's client ends too", async () => {
  const it = await started(releasing(1));
  it.scripts.back = ({ id }) => it.Left.of(it.api, `${id}-to`).run(['echo'], withId());
  it.scripts.pay = ({ id }) => it.Free.of(it.api, id).run(['back'], withId());
  expect(await it.each(2, 'pay')).toEqual(['ok', 'ok']);
});

test("a call back to a handler that waits through the app's client starts when the queue has stood still", async () => {
  const it = await started();
  it.scripts.back = ({ call, id }) => call(it.Left, `${id}-to`).other(['credit']);
  it.scripts.pay = ({ id }) => it.Free.of(it.api, id).run(['back'], withId());
  expect(await it.each(1, 'pay')).toEqual(['ok']);
});

test('callers that were called themselves do not delay a call back', async () => {
  const it = await started();
  it.scripts.enter = ({ call, id }) => call(it.Left, id).run(['pay']);
  it.scripts.pay = (scope) => WAYS['nested calls through another kind']!(it, scope);
  const paid = Promise.all(['a', 'b', 'c'].map((id) => it.Free.of(it.api, id).run(['enter'])));
  expect(await it.timeOf(paid)).toBeLessThan(1_000);
});

describe('the peak of outside work is that of 0.5.0, which was `concurrency`', () => {
  const ids = Array.from({ length: 8 }, (_, at) => `a${at}`);
  const BESIDE: typeof WAYS = {
    'a call': ({ Free }, { call, id }) => call(Free, `${id}-to`).run(['sleep', 300]),
    'a slow call': ({ Free }, { call, id }) => call(Free, `${id}-to`).run(['sleep', 1_800]),
    "a call of the app's client": ({ Free, api }, { id }) =>
      Free.of(api, `${id}-to`).run(['sleep', 300], withId()),
    'a query of its own kind': ({ Left }, { call, id }) => (call(Left, `${id}-to`) as any).peek(),
  };
  const SOURCES: Record<string, (it: Started) => Promise<unknown>> = {
    clients: ({ start }) => Promise.all(ids.map((id) => start(id, 'both'))),
    'clients of two handlers': ({ Left, api }) =>
      Promise.all(ids.map((id, at) => Left.of(api, id)[at % 2 ? 'run' : 'other'](['both']))),
    "another actor's calls": ({ Left, Free, api, scripts }) => {
      scripts.spread = ({ call }) => Promise.all(ids.map((id) => call(Left, id).run(['both'])));
      return Free.of(api, 'all').run(['spread']);
    },
  };
  const cells = Object.keys(BESIDE).flatMap((way) => Object.keys(SOURCES).map((source) => [way, source]));

  test.each(cells)('beside %s, for %s', async (way, source) => {
    const it = await started({ concurrency: 2, queries: { peek: () => 1 } });
    it.scripts.both = (scope) => Promise.all([BESIDE[way]!(it, scope), it.outside(2_000)]);
    await it.run(SOURCES[source]!(it));
    expect(it.use.peak).toBe(2);
  });

  test.each(['a call', 'a slow call'])('beside %s, for a caller that holds a permit', async (way) => {
    const it = await started({ concurrency: 2 });
    it.scripts.both = (scope) => Promise.all([BESIDE[way]!(it, scope), it.outside(2_000)]);
    it.scripts.spread = ({ call }) => Promise.all(ids.map((id) => call(it.Left, id).run(['both'])));
    await it.run(it.Right.of(it.api, 'all').run(['spread']));
    expect(it.use.peak).toBe(2);
  });

  test('in the several logics of a machine that each await another kind', async () => {
    const step = (onDone: string) => ({
      invoke: {
        src: fromPromise(() => it.Free.of(it.api, `f${calls++}`).run(['credit'], withId())),
        onDone,
      },
    });
    let calls = 0;
    const states = { idle: { on: { go: 'read' } }, read: step('write'), write: step('done'), done: {} };
    const machine = createMachine({ initial: 'idle', states } as any);
    const Job: any = defineKind({ kind: 'Job', machine, concurrency: 2 });
    const it: Started = await started({}, Job);
    await it.run(Promise.all(ids.map((id) => it.api.actor(Job, id).ask({ type: 'go' }, { until: 'done' }))));
    expect(it.use.peak).toBe(2);
  });

  test('in the receivers of calls', async () => {
    const it = await started({ concurrency: 2 });
    it.scripts.pay = ({ call, id }) => call(it.Free, id).run(['credit']);
    await it.each(8, 'pay');
    expect(it.use.peak).toBe(2);
  });

  test('in the receivers of askActor', async () => {
    const input = ({ self }: any) => ({ id: self.id, event: { type: 'run', input: ['slow'] } });
    const states = {
      idle: { on: { ask: 'asking' } },
      asking: { invoke: { src: askActor('frees.actors.troupe.dev'), input, onDone: 'done' } },
      done: {},
    };
    const machine = createMachine({ initial: 'idle', states } as any);
    const Job: any = defineKind({ kind: 'Job', machine, concurrency: 2 });
    const it = await started({}, Job);
    it.scripts.slow = () => it.outside(1_800);
    await it.run(Promise.all(ids.map((id) => it.api.actor(Job, id).ask({ type: 'ask' }, { until: 'done' }))));
    expect(it.use.peak).toBe(2);
  });
});

describe('[long] calls back into the kind run side by side, as in 0.6.0', () => {
  type Way = (it: Started, scope: HandlerScope<object>, id: string) => Promise<unknown>;
  /** Each has the time that it takes to find the first deadlock. */
  const BACK: Record<string, readonly [findMs: number, Way]> = {
    'a call': [0, ({ Left }, { call }, id) => call(Left, id).other(['work'])],
    'a call of the same handler': [0, ({ Left }, { call }, id) => call(Left, id).run(['work'])],
    'a handle': [0, ({ Left, api }, _, id) => Left.of(api, id).other(['work'], withId())],
    'a call of another kind': [200, ({ Free }, { call }, id) => call(Free, id).run(['back'])],
    'a handle of another kind': [10_000, ({ Free, api }, _, id) => Free.of(api, id).run(['back'], withId())],
    'a handle between two calls': [
      10_000,
      ({ Free }, { call }, id) => call(Free, `${id}-via`).run(['via', id]),
    ],
  };
  const SHAPES = [
    { permits: 4, parents: 4, children: 4, rounds: 1, workMs: 1_000 },
    { permits: 3, parents: 9, children: 2, rounds: 1, workMs: 1_000 },
    { permits: 1, parents: 20, children: 1, rounds: 1, workMs: 100 },
    { permits: 1, parents: 1, children: 1, rounds: 12, workMs: 100 },
  ];
  const cells = Object.keys(BACK).flatMap((way) => SHAPES.map((shape) => [way, shape] as const));

  test.each(cells)('through %s, with %j', async (way, { permits, parents, children, rounds, workMs }) => {
    const [findMs, ask] = BACK[way]!;
    const it = await started({ concurrency: permits });
    it.scripts.work = () => it.outside(workMs);
    it.scripts.back = ({ call, id }) => call(it.Left, id).other(['work']);
    it.scripts.via = (_, id) => it.Free.of(it.api, id).run(['back'], withId());
    it.scripts.scan = async (scope) => {
      await it.outside(10);
      for (let round = 0; round < rounds; round += 1)
        await Promise.all(Array.from({ length: children }, (_, at) => ask(it, scope, `${scope.id}-${at}`)));
      await it.outside(10);
      return 'ok';
    };
    const scans = Promise.all(Array.from({ length: parents }, (_, at) => it.start(`a${at}`, 'scan')));
    const idealMs = (parents * (children * rounds * workMs + 20)) / permits;
    expect(await it.timeOf(scans)).toBeLessThan(findMs + idealMs + 1_100);
    expect([await scans, it.use.peak]).toEqual([Array(parents).fill('ok'), permits]);
  });

  test('in the logics of a machine', async () => {
    const ask = (id: string, type: string) =>
      it.api.actor(Job, id).ask({ type }, { until: 'done', ...withId() });
    let children = 0;
    const states = {
      idle: { on: { scan: 'scanning', work: 'working' } },
      scanning: { invoke: { src: fromPromise(() => ask(`c${children++}`, 'work')), onDone: 'done' } },
      working: { invoke: { src: fromPromise(() => it.outside(100)), onDone: 'done' } },
      done: {},
    };
    const machine = createMachine({ initial: 'idle', states } as any);
    const Job: any = defineKind({ kind: 'Job', machine, concurrency: 2 });
    const it: Started = await started({}, Job);
    const scans = Promise.all(Array.from({ length: 20 }, (_, at) => ask(`a${at}`, 'scan')));
    expect(await it.timeOf(scans)).toBeLessThan(3_000);
    expect(it.use.peak).toBe(2);
  });
});

describe('the limit is strict for a wait that is in no deadlock, as in 0.7.0', () => {
  async function withScripts() {
    const it = await started({ concurrency: 2 });
    it.scripts.work = () => it.outside(500);
    it.scripts.back = ({ call, id }) => call(it.Left, `${id}-to`).other(['work']);
    it.scripts.spread = ({ call, id }) =>
      Promise.all([1, 2, 3].map((n) => call(it.Left, `${id}-${n}`).other(['work'])));
    it.scripts.slow = (_, ms) => it.outside(ms);
    it.scripts.pay = ({ id }, ms) => it.Free.of(it.api, id).run(['slow', ms], withId());
    it.scripts.handle = ({ id }) => it.Free.of(it.api, id).run(['back'], withId());
    it.scripts.call = ({ call, id }) => call(it.Free, id).run(['back']);
    return it;
  }

  test('beside a deadlock', async () => {
    const it = await withScripts();
    await it.run(Promise.all([it.start('a', 'pay', 5_000), it.start('b', 'spread')]));
    expect(it.use.peak).toBe(2);
  });

  test('for a parent whose children have a permit left, also after a deadlock', async () => {
    const it = await withScripts();
    await it.each(2, 'spread');
    it.scripts.both = (scope) => Promise.all([it.scripts.spread!(scope, 0), it.outside(2_000)]);
    await it.each(1, 'both');
    expect(it.use.peak).toBe(2);
  });

  test.each([
    ['call', 2_000],
    ['handle', 61_000],
  ])('[long] after a deadlock through a %s of another kind', async (script, afterMs) => {
    const it = await withScripts();
    await it.each(2, script);
    await it.world.clock.advance(afterMs);
    const paid = ['a', 'b'].map((id) => it.start(id, 'pay', 3_000));
    await it.world.clock.advance(100);
    await it.run(Promise.all([...paid, it.Free.of(it.api, 'c').run(['spread'])]));
    expect(it.use.peak).toBe(2);
  });

  test('[long] for slow calls that only look like a deadlock', async () => {
    const it = await withScripts();
    it.scripts.work = () => 'ok';
    const paid = ['a', 'b', 'c', 'd'].map((id, at) => it.start(id, 'pay', at < 2 ? 15_000 : 1_000));
    await it.world.clock.advance(100);
    await it.run(Promise.all([...paid, it.Free.of(it.api, 'e').run(['spread'])]));
    expect(it.use.peak).toBe(2);
  });
});

test('with releaseWhileWaiting, each permit starts one more slow call a second, and other handlers go first', async () => {
  const it = await started(releasing(2));
  it.scripts.pay = ({ call, id }) => call(it.Free, id).run(['slow']);
  it.scripts.slow = () => it.outside(8_000);
  const paid = Promise.all(Array.from({ length: 10 }, (_, at) => it.start(`a${at}`, 'pay')));
  await it.world.clock.advance(2_500);
  expect(it.use.peak).toBe(6);
  expect(await it.timeOf(it.Left.of(it.api, 'unrelated').other(['echo']))).toBeLessThan(1_000);
  await it.run(paid);
  expect(it.use.peak).toBe(10);
});

test('work that keeps a connection during a slow call continues, although the running work waits for one', async () => {
  const it = await started(releasing(1));
  let pool: Promise<unknown> = Promise.resolve();
  it.scripts.pay = ({ call, id }) => {
    pool = pool.then(() => call(it.Free, id).run(['sleep', 1_500])).then(() => 'paid');
    return pool;
  };
  expect(await it.each(2, 'pay')).toEqual(['paid', 'paid']);
});

test('handlers that share the answer to one slow request all get it', async () => {
  const it = await started(releasing(1));
  let token: Promise<unknown> | undefined;
  it.scripts.slow = () => it.world.clock.sleep(1_500).then(() => 'token');
  it.scripts.pay = () => (token ??= it.Free.of(it.api, 'login').run(['slow'], withId()));
  expect(await it.each(3, 'pay')).toEqual(['token', 'token', 'token']);
});

test('a kind without concurrency puts no waiter in the async context', async () => {
  const it = await started({ concurrency: undefined });
  const run = jest.spyOn(AsyncLocalStorage.prototype, 'run');
  it.scripts.pay = ({ call, id }) =>
    Promise.all([call(it.Free, id).run(['echo']), it.Free.of(it.api, id).run(['echo'], withId())]);
  expect(await it.each(1, 'pay')).toEqual([['ok', 'ok']]);
  expect(run.mock.calls.filter(([store]) => 'wait' in Object(store))).toEqual([]);
});

test('a handler keeps its permit until it awaits its call', async () => {
  const it = await started();
  it.scripts.pay = async ({ call, id }) => {
    const later = call(it.Left, `${id}-to`).run(['credit']);
    later.catch(() => {});
    void it.Free.of(it.api, id).run(['sleep', 500], withId());
    await it.outside(100);
    return later;
  };
  expect([await it.each(3, 'pay'), it.use.peak]).toEqual([['ok', 'ok', 'ok'], 1]);
});

test('the first answer of a race does not wait for the others', async () => {
  const it = await started();
  it.scripts.race = ({ call }) =>
    Promise.race([call(it.Free, 'slow').run(['sleep', 60_000]), call(it.Left, 'quick').run(['echo'])]);
  expect(await it.each(1, 'race')).toEqual(['ok']);
});

test('a handler that has its answer goes before those that have not started', async () => {
  const it = await started(releasing(1));
  const order: string[] = [];
  it.scripts.pay = async ({ call }) => {
    await call(it.Free, 'bank').run(['sleep', 1_500]);
    order.push('pay');
  };
  it.scripts.work = async ({ id }) => {
    order.push(id);
    await it.outside(1_000);
  };
  await it.run(Promise.all([it.start('p', 'pay'), ...['w1', 'w2', 'w3'].map((id) => it.start(id, 'work'))]));
  expect(order).toEqual(['w1', 'pay', 'w2', 'w3']);
});

test('the timeout of an attempt stands still while it waits for its permit again', async () => {
  const it = await started({ ...releasing(1), retry: { attempts: 1, timeoutMs: 4_500 } });
  it.scripts.pay = async ({ call, id }) => {
    await call(it.Free, id).run(['sleep', 1_200]);
    await it.outside(id === 'a3' ? 3_400 : 3_000);
    return 'paid';
  };
  expect(await it.each(4, 'pay')).toEqual(['paid', 'paid', 'paid', 'STEP_FAILED']);
});

test.each(['its call', 'its permit'])(
  'no permit is lost or gained if work ends while it awaits %s',
  async (what) => {
    const it = await started(releasing(1));
    it.scripts.pay = ({ call, id }) => call(it.Free, id).run(['sleep', what === 'its call' ? 8_000 : 1_200]);
    const waiting = [
      it.start('cancelled', 'pay'),
      it.start('deleted', 'pay'),
      it.start('busy', 'sleep', 4_000),
    ];
    await it.world.clock.advance(2_500);
    await it.run(it.api.actor(it.Left, 'cancelled').cancel());
    await it.run(it.api.actor(it.Left, 'deleted').forceDelete());
    await it.run(Promise.all(waiting));
    await it.world.clock.advance(5_000);
    expect([await it.each(3, 'credit'), it.use.peak]).toEqual([['ok', 'ok', 'ok'], 1]);
  },
);

test('handlers that waited in a replica that crashed finish in the next', async () => {
  const it = await started(releasing(1));
  it.scripts.pay = async ({ call, id }) => {
    await call(it.Free, id).run(['sleep', 2_000]);
    return call(it.Left, `${id}-to`).run(['credit']);
  };
  const paid = Promise.all(['a', 'b', 'c'].map((id) => it.start(id, 'pay')));
  await it.world.clock.advance(1_000);
  it.service.crash();
  await it.serve('s2');
  expect([await it.run(paid), it.use.peak]).toEqual([['ok', 'ok', 'ok'], 1]);
});

test('a cycle of calls across kinds is refused', async () => {
  const it = await started();
  it.scripts.there = ({ call }) => call(it.Right, 'b').run(['back']);
  it.scripts.back = ({ call }) =>
    call(it.Left, 'a0')
      .run(['echo'])
      .catch((error) => error.details.cycle);
  expect(await it.each(1, 'there')).toEqual([true]);
});

test.each(['askActor', "the app's client"])(
  'a machine that asks with %s does not delay other logic',
  async (way) => {
    const event = { type: 'result' };
    const viaClient = fromPromise(({ input }: any) => it.api.actor(Job, input.id).ask(input.event, withId()));
    const src = way === 'askActor' ? askActor('jobs.actors.troupe.dev') : viaClient;
    const states = {
      idle: { on: { ask: 'asking', work: 'working', result: { actions: defer() } } },
      asking: { invoke: { src, input: { id: 'worker', event }, onDone: 'done' } },
      working: {
        invoke: { src: fromPromise(async () => {}), onDone: 'done' },
        on: { result: { actions: defer() } },
      },
      done: { on: { result: { actions: assign({ isRead: true }) } } },
    };
    const machine = createMachine({ context: {}, initial: 'idle', states } as any);
    const Job: any = defineKind({ kind: 'Job', machine, concurrency: 1 });
    const it: Started = await started({}, Job);
    await it.run(it.api.actor(Job, 'asker').send({ type: 'ask' }));
    await it.run(it.world.client().actor(Job, 'worker').send({ type: 'work' }));
    const { status }: any = await it.run(it.api.actor(Job, 'asker').get());
    expect(status.phase).toBe('done');
  },
);

test('an askActor passes its permit on to the same logic in the actor that it asks', async () => {
  const input = ({ self }: any) => ({
    id: self.id === 'first' ? 'second' : 'last',
    event: { type: 'result' },
  });
  const result = { actions: assign({ isRead: true }) };
  const states = {
    idle: { on: { ask: 'asking', prepare: 'preparing', result } },
    preparing: { after: { 5000: 'asking' }, on: { result: { actions: defer() } } },
    asking: {
      invoke: { src: askActor('jobs.actors.troupe.dev'), input, onDone: 'done', onError: 'failed' },
      on: { result: { actions: defer() } },
    },
    done: { on: { result } },
    failed: {},
  };
  const machine = createMachine({ context: {}, initial: 'idle', states } as any);
  const Job: any = defineKind({ kind: 'Job', machine, concurrency: 1 });
  const it = await started({}, Job);
  await it.run(it.api.actor(Job, 'second').send({ type: 'prepare' }));
  await it.run(it.api.actor(Job, 'first').send({ type: 'ask' }));
  await it.world.clock.advance(15_000);
  const { status }: any = await it.run(it.api.actor(Job, 'first').get());
  expect(status.phase).toBe('done');
});

test('machines that hold permits and ask each other wait until a timer ends their cycle', async () => {
  const input = ({ self }: any) => ({ id: self.id === 'a' ? 'b' : 'a', event: { type: 'result' } });
  const states = {
    idle: { on: { ask: 'asking' } },
    asking: {
      invoke: { src: askActor('jobs.actors.troupe.dev'), input, onError: 'failed' },
      after: { 3000: 'done' },
    },
    done: {},
    failed: {},
  };
  const machine = createMachine({ initial: 'idle', on: { result: { actions: defer() } }, states } as any);
  const Job: any = defineKind({ kind: 'Job', machine, concurrency: 2 });
  const it = await started({}, Job);
  const jobs = ['a', 'b'].map((id) => it.api.actor(Job, id));
  await it.run(Promise.all(jobs.map((job) => job.send({ type: 'ask' }))));
  await it.world.clock.advance(4_000);
  const objects: any[] = await it.run(Promise.all(jobs.map((job) => job.get())));
  expect(objects.map(({ status }) => status.phase)).toEqual(['done', 'done']);
});
