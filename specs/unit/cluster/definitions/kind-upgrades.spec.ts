// Edits of a user's machine between two releases: each either works on the stored actors, or refuses the start.
import fc from 'fast-check';
import { assign, cancel, createMachine, fromPromise } from 'xstate';
import { decodeRecord, encodeRecord } from '../../../../actors/runtime/index.ts';
import { defineKind, renameStates } from '../../../../index.ts';
import { startKinds } from '../../../support/user-kinds.ts';

const KEY = 'jobs_spec_dev.default.a';

const release = (config: any, { actors, ...more }: any = {}) =>
  defineKind({
    group: 'spec.dev',
    kind: 'Job',
    machine: createMachine({ id: 'm', initial: Object.keys(config.states ?? {})[0], ...config }, { actors }),
    ...more,
  });
type Release = ReturnType<typeof release>;

const count = { actions: assign(({ context }: any) => ({ n: context.n + 1 })) };

/** Creates the actor `a` with the first release. */
async function start(first: Release) {
  const fixture = await startKinds(first);
  const { run, api, serve } = fixture;
  const { bucket } = fixture.service.hosts[0]!;
  let { service } = fixture;
  let deployments = 0;
  const send = (type: string) => run(api.actor(first, 'a').send({ type }));
  await send('start');
  const stop = () => run(service.stop());
  const deploy = async (next: Release) => {
    await stop();
    deployments += 1;
    service = await serve(`next-${deployments}`, [next]);
    return service;
  };
  const status = async (): Promise<any> => (await run(api.actor(first, 'a').get())).status;
  /** Stops the service, and rewrites the record as 0.2.0 stored it. */
  const asOldRecord = async (fields: object = {}) => {
    await stop();
    const entry = (await run(bucket.get(KEY)))!;
    const { object, actor } = decodeRecord(entry.value, KEY);
    const old = { ...actor, release: undefined, machine: undefined, event: undefined, ...fields };
    await run(bucket.update(KEY, encodeRecord({ object, actor: old }), entry.revision));
  };
  return { ...fixture, send, deploy, status, asOldRecord };
}

describe.each(['this release', '0.2.0'])('an actor stored by %s', (storedBy) => {
  const isOld = storedBy === '0.2.0';

  test('gets a new context field, and a field that it has cleared stays clear', async () => {
    const on = { clear: { actions: assign({ coupon: () => undefined }) }, count };
    const { send, deploy, status, asOldRecord } = await start(release({ context: { coupon: 'NEW' }, on }));
    await send('clear');
    if (isOld) await asOldRecord();
    await deploy(release({ context: { coupon: 'NEW', n: 5 }, on }));
    await send('count');
    expect((await status()).context).toEqual({ n: 6 });
  });

  test('starts an added timer without a message, moves a changed one, and repeats none that has fired', async () => {
    const chart = (after: object) => ({
      context: { n: 0 },
      states: { a: { after: { 100: count, ...after } }, done: {} },
    });
    const { world, deploy, status, asOldRecord } = await start(release(chart({ 60000: 'done' })));
    const enteredAt = world.clock.now();
    await world.clock.advance(30_000);
    if (isOld) await asOldRecord();
    await deploy(release(chart({ 70000: 'done' })));
    await deploy(release(chart({ 70000: 'done', 5000: count })));
    await world.clock.advance(enteredAt + 68_000 - world.clock.now());
    expect(await status()).toEqual({ phase: 'a', context: { n: 2 } });
    await world.clock.advance(2_000);
    expect((await status()).phase).toBe('done');
  });

  test('starts an added invoke, and is refused by a release without its state', async () => {
    const nested = (x: object) => ({ states: { a: { initial: 'x', states: { x } }, done: { id: 'done' } } });
    const { deploy, status, asOldRecord } = await start(release(nested({})));
    if (isOld) await asOldRecord();
    await expect(
      deploy(release({ states: { a: { initial: 'y', states: { y: {} } } } })),
    ).rejects.toMatchObject({
      code: 'INVALID',
      message: expect.stringContaining(
        `append renameStates({ up: { "a.x": "NEW" }, down: { "NEW": "a.x" } }) to \`upgrades\` (${KEY})`,
      ),
    });
    await deploy(release(nested({ invoke: { src: fromPromise(async () => {}), onDone: '#done' } })));
    expect((await status()).phase).toBe('done');
  });
});

test.each([
  ['fires once', [], 1],
  ['can be cancelled', ['stop'], 0],
])('a timer that is stored under the name of its event %s', async (_, events, n) => {
  const kind = release({ context: { n: 0 }, on: { count, stop: { actions: cancel('count') } } });
  const { world, send, deploy, status, asOldRecord } = await start(kind);
  await asOldRecord({ deadlines: { count: world.clock.now() + 60_000 } });
  await deploy(kind);
  for (const type of events) await send(type);
  await world.clock.advance(180_000);
  expect((await status()).context).toEqual({ n });
});

test('an actor that 0.2.0 quarantined runs again, with its timers', async () => {
  const Job = release({ states: { a: { after: { 9000: 'done' } }, done: {} } });
  const { world, deploy, status, asOldRecord } = await start(Job);
  await asOldRecord({
    deadlines: {},
    quarantine: { since: '2026-01-01T00:00:00Z', event: 'bad', message: 'broken' },
  });
  await deploy(Job);
  await world.clock.advance(9_000);
  expect((await status()).phase).toBe('done');
});

test('a changed invoke replaces the running one, and a finished one does not run again', async () => {
  const runs: string[] = [];
  const work = (name: string) =>
    fromPromise(() => {
      runs.push(name);
      return name === 'once' ? Promise.resolve() : new Promise(() => {});
    });
  const actors = { once: work('once'), first: work('first'), second: work('second') };
  const chart = (...more: object[]) => ({ states: { a: { invoke: [{ src: 'once' }, ...more] } } });
  const { deploy } = await start(release(chart({ id: 'work', src: 'first' }), { actors }));
  await deploy(
    release(chart({ id: 'work', src: 'second' }), { actors: { once: actors.once, second: actors.second } }),
  );
  const { hosts } = await deploy(release(chart(), { actors }));
  expect(runs).toEqual(['once', 'first', 'second']);
  expect(hosts[0]!.view.get(KEY)!.record.actor.settled).toBe(true);
});

test('renamed nested states keep their timers, invocations and history', async () => {
  let runs = 0;
  const invoke = {
    src: fromPromise(async () => {
      runs += 1;
    }),
  };
  const chart = (outer: string, inner: string) => ({
    states: {
      [outer]: {
        initial: 'first',
        on: { pause: 'paused' },
        states: {
          first: { on: { next: inner } },
          [inner]: { invoke, after: { 20000: '#m.done' } },
          past: { type: 'history' },
        },
      },
      paused: { on: { resume: `${outer}.past` } },
      done: {},
    },
  });
  const first = renameStates({ up: { a: 'b', 'a.x': 'b.y' }, down: { b: 'a', 'b.y': 'a.x' } });
  const { world, send, deploy, status } = await start(release(chart('a', 'x')));
  for (const type of ['next', 'pause']) await send(type);
  await deploy(release(chart('b', 'y'), { upgrades: [first] }));
  await send('resume');
  const enteredAt = world.clock.now();
  await world.clock.advance(5_000);
  const second = renameStates({ up: { b: 'c' }, down: { c: 'b' } });
  await deploy(release(chart('c', 'y'), { upgrades: [first, second] }));
  expect([(await status()).phase, runs]).toEqual([{ c: 'y' }, 2]);
  await world.clock.advance(enteredAt + 20_000 - world.clock.now());
  expect((await status()).phase).toBe('done');
});

test('an entry effect that resumes in a renamed state does not send its message again', async () => {
  const Counter = defineKind({
    kind: 'Counter',
    machine: createMachine({ context: { n: 0 }, on: { count } } as any),
  });
  let runs = 0;
  const effects = {
    async pay(_: unknown, { send }: any) {
      await send(Counter, 'c', { type: 'count' });
      runs += 1;
    },
  };
  const { world, run, api, serve, service } = await startKinds(
    release({ states: { a: { entry: 'pay' } } }, { effects }),
  );
  await serve('counters', [Counter]);
  const upgrades = [renameStates({ up: { a: 'b' }, down: { b: 'a' } })];
  const Job = release({ states: { b: { entry: 'pay' } } }, { effects, upgrades });
  await run(api.actor(Job, 'a').apply({}));
  service.crash();
  await serve('s2', [Job]);
  await world.clock.advance(30_000);
  expect([runs, (await run(api.actor(Counter, 'c').get())).status.context]).toEqual([2, { n: 1 }]);
});

test('renameStates is undone by its `down` for any state value', () => {
  const { up, down } = renameStates({ up: { a: 'x', 'b.a': 'b.y' }, down: { x: 'a', 'b.y': 'b.a' } });
  const key = fc.constantFrom('a', 'b', 'c');
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      key,
      fc.dictionary(key, tie('value'), { minKeys: 1, noNullPrototype: true }),
    ),
  }));
  fc.assert(
    fc.property(value, (given) => {
      const record: any = { object: {}, actor: { value: given, context: {}, deadlines: {} } };
      expect(down(up(record))).toEqual(record);
    }),
    { seed: 1 },
  );
});

test('a child machine is upgraded like the root', async () => {
  const parent = (child: object, more: object = {}) =>
    release(
      { states: { a: { invoke: { src: 'child', onDone: 'done' } }, done: {} } },
      { actors: { child: createMachine({ id: 'c', ...child } as any) }, ...more },
    );
  const { world, deploy, status } = await start(parent({ initial: 'x', states: { x: {} } }));
  const states = {
    y: { after: { 3000: { guard: ({ context }: any) => context.isReady, target: 'end' } } },
    end: { type: 'final' },
  };
  await expect(deploy(parent({ initial: 'y', states }))).rejects.toThrow(
    'renameStates({ actor: "child", up: { "x": "NEW" }',
  );
  const upgrades = [renameStates({ actor: 'child', up: { x: 'y' }, down: { y: 'x' } })];
  const fromInput = ({ input }: any) => ({ isReady: input.isReady });
  await expect(deploy(parent({ initial: 'y', states, context: fromInput }, { upgrades }))).rejects.toThrow(
    'the new context field "isReady" of the machine "child" needs an input',
  );
  await deploy(parent({ initial: 'y', states, context: () => ({ isReady: true }) }, { upgrades }));
  await world.clock.advance(3_000);
  expect((await status()).phase).toBe('done');
});

const idle = fromPromise(() => new Promise(() => {}));

test.each<[string, object]>([
  [
    'reads the event that entered the state',
    { states: { a: { invoke: { src: 'idle', input: ({ event }: any) => event.id } } } },
  ],
  [
    'the new context field "ref" spawns a child',
    { context: ({ spawn }: any) => ({ ref: spawn('idle') }), states: { a: {} } },
  ],
  [
    'context function throws for a stored spec',
    { context: ({ input }: any) => ({ n: input.a.b }), states: { a: {} } },
  ],
])('a release is refused with: %s', async (text, config) => {
  const { deploy } = await start(release({ states: { a: {} } }));
  await expect(deploy(release(config, { actors: { idle } }))).rejects.toThrow(text);
});

test('a state that running replicas can still enter cannot be removed, but a rollback starts', async () => {
  const [first, second] = [
    release({ states: { a: {}, b: {} } }),
    release({ states: { a: {}, b: {}, c: {} } }),
  ];
  const { serve } = await start(first);
  await expect(serve('s2', [release({ states: { a: {} } })])).rejects.toThrow(
    /no state "b".*running replicas/,
  );
  await serve('s2', [second]);
  expect((await serve('s3', [first])).hosts).toHaveLength(1);
});

test('200 callers lose nothing while a release replaces a replica that crashes [long]', async () => {
  const first = release({ context: { n: 0 }, states: { a: { on: { count } } } });
  const upgrades = [renameStates({ up: { a: 'b' }, down: { b: 'a' } })];
  const step = { actions: assign(({ context }: any) => ({ n: context.n + context.step })) };
  const second = release(
    { context: { n: 0, step: 1 }, states: { b: { on: { count: step } } } },
    { upgrades },
  );
  const { world, run, api, serve, service } = await startKinds(first);
  const round = () =>
    Promise.all(
      Array.from({ length: 200 }, (_, at) => api.actor(first, `Job ${at % 20}`).send({ type: 'count' })),
    );
  await run(round());
  await Promise.all([serve('s2', [second]), round()]);
  const last = round();
  service.crash();
  await run(last);
  await world.clock.advance(5_000);
  const { items } = await run(api.resource(second).list({ fieldSelector: 'state=b' }));
  expect(items.map(({ status }) => status.context)).toEqual(Array(20).fill({ n: 30, step: 1 }));
});

test('only a changed kind is checked, and only actors that would miss something are activated', async () => {
  const states = { a: {} };
  const { world, deploy, status } = await start(release({ context: { n: 1 }, states }));
  let tries = 0;
  const context = ({ input }: any) => {
    // The digest of a release calls this function too, but not with a stored spec.
    if (typeof input === 'object' && !input.object) tries += 1;
    return { n: 1, m: 2 };
  };
  const second = () => release({ context, states });
  expect([(await deploy(second())).hosts[0]!.activationCount, tries]).toEqual([0, 1]);
  expect([(await deploy(second())).hosts[0]!.activationCount, tries]).toEqual([0, 1]);
  await deploy(release({ context: { n: 1 }, states }, { status: ({ context }: any) => ({ n: context.n }) }));
  expect(await status()).toEqual({ n: 1 });
  await deploy(release({ context: { n: 1 }, states }, { expireAfter: { idle: '10s' } }));
  await world.clock.advance(10_000);
  await expect(status()).rejects.toMatchObject({ code: 'NOT_FOUND' });
});
