// Work that moves between states, and the transitions that follow an upgrade, on a host with its store and its check.
import { assign, createMachine, fromPromise, spawnChild } from 'xstate';
import { defineKind, renameInvokes, renameStates, renameTimers } from '../../../index.ts';
import { CHECKED_RELEASE } from '../../../schemas/custom/definition.ts';
import { startKinds } from '../../support/user-kinds.ts';

let runs: string[];

const charge = fromPromise(async () => runs.push('charge'));
const count = assign(({ context }: any) => ({ n: context.n + 1 }));
const steps = (states: object) => ({ initial: Object.keys(states)[0], states });

function release(open: object, { actors = { charge }, done = {}, ...options }: any = {}): any {
  const config = { id: 'm', context: { n: 0 }, ...steps({ open, done }) };
  return defineKind({ kind: 'Order', machine: createMachine(config as any, { actors }), ...options });
}

async function start(first: any) {
  runs = [];
  const fixture = await startKinds(first);
  const { run, api, serve } = fixture;
  let [current, count] = [fixture.service, 0];
  await run(api.actor(first, 'a').apply({}));
  const deploy = async (next: any) => {
    await run(current.stop());
    current = await serve(`next-${++count}`, [next]);
  };
  const status = async () => (await run<any>(api.actor(first, 'a').get())).status;
  /** Leaves what 0.4.0 publishes. */
  const dropOutlines = async () => {
    const crd: any = await run(api.get('customresourcedefinitions', 'orders.actors.troupe.dev'));
    const { annotations } = crd.metadata;
    const withoutOutline = (key: string, value: unknown) => (key === 'outline' ? undefined : value);
    annotations[CHECKED_RELEASE] = JSON.stringify(JSON.parse(annotations[CHECKED_RELEASE]), withoutOutline);
    await run(api.replace(crd));
  };
  return { ...fixture, deploy, status, dropOutlines };
}

const pay = (target: string) => ({ id: 'charge', src: 'charge', onDone: { target, actions: count } });
const inStep = () => release(steps({ charging: { invoke: pay('shipping') }, shipping: {} }));
const inParent = (upgrades?: unknown) =>
  release({ invoke: pay('.shipping'), ...steps({ charging: {}, shipping: {} }) }, { upgrades });

test.each(['this release', '0.4.0'])(
  'a finished invoke of %s does not run again in its parent',
  async (by) => {
    const { dropOutlines, deploy, status } = await start(inStep());
    if (by === '0.4.0') await dropOutlines();
    await expect(deploy(inParent())).rejects.toThrow(
      'renameInvokes({ "charge": "charge" }, { state: "open.shipping" })',
    );
    await deploy(inParent([renameInvokes({ charge: 'charge' }, { state: 'open.shipping' })]));
    await deploy(inStep());
    expect([runs, await status()]).toEqual([['charge'], { phase: { open: 'shipping' }, context: { n: 1 } }]);
  },
);

test('such a move is refused while running replicas can still get past the invoke', async () => {
  const { serve } = await startKinds(inStep());
  await expect(serve('s2', [inParent()])).rejects.toThrow(/may have ended.*running replicas/);
});

test('a finished invoke follows its new target with its result, and other logic does not', async () => {
  const onDone = { target: 'done', actions: assign(({ event }: any) => ({ n: event.output })) };
  const { deploy, status } = await start(release({ invoke: { src: 'charge' } }));
  await expect(deploy(release({ invoke: { src: fromPromise(async () => 7), onDone } }))).rejects.toThrow(
    'unclear',
  );
  await deploy(release({ invoke: { src: 'charge', onDone } }));
  expect([runs, await status()]).toEqual([['charge'], { phase: 'done', context: { n: 1 } }]);
});

test('an added `always` is taken without a message, and starts an entry effect once', async () => {
  const options = { done: { entry: [count, 'ship'] }, effects: { ship: async () => void runs.push('ship') } };
  const { deploy, status } = await start(release({}, options));
  await deploy(release({ always: 'done', on: { '*': { actions: count } } }, options));
  expect([runs, await status()]).toEqual([['ship'], { phase: 'done', context: { n: 1 } }]);
});

test('an `always` that reads the event waits for one, or is refused if the state cannot wait', async () => {
  const guarded = { guard: ({ event }: any) => !event.isLarge, target: 'done' };
  const { deploy, status } = await start(release({}));
  await expect(deploy(release({ always: [guarded, { target: 'done' }] }))).rejects.toThrow('reads the event');
  await deploy(release({ always: guarded }));
  expect((await status()).phase).toBe('open');
});

test('the `onDone` of a state runs once, when a renaming ends the state', async () => {
  const open = { ...steps({ review: {}, passed: { type: 'final' } }), onDone: { actions: count } };
  const upgrades = [renameStates({ up: { 'open.review': 'open.passed' }, down: {} })];
  const { run, api, deploy, status } = await start(release(open));
  await deploy(release(open, { upgrades }));
  expect((await status()).context).toEqual({ n: 1 });
  await deploy(release({ ...open, after: { 60000: 'done' } }, { upgrades }));
  await run(api.actor(release(open), 'a').edit({ context: { note: 1 } }));
  expect((await status()).context).toEqual({ n: 1, note: 1 });
});

test('a child machine whose state becomes final gives its output to its parent', async () => {
  const onDone = { target: 'done', actions: assign(({ event }: any) => ({ n: event.output })) };
  const parent = (last: object) =>
    release(
      { invoke: { src: 'child', onDone } },
      { actors: { child: createMachine({ ...steps({ last }), output: () => 5 } as any) } },
    );
  const { deploy, status } = await start(parent({}));
  await deploy(parent({ type: 'final' }));
  expect(await status()).toEqual({ phase: 'done', context: { n: 5 } });
});

test('spawned children keep their inline logic when the actions change places', async () => {
  const spawns = [
    spawnChild(
      fromPromise(({ input }) => new Promise(() => runs.push(`mail ${input}`))),
      { input: 'm' },
    ),
    spawnChild(
      fromPromise(({ input }) => new Promise(() => runs.push(`text ${input}`))),
      { input: 't' },
    ),
  ];
  const { deploy } = await start(release({ entry: spawns }));
  await deploy(release({ entry: [...spawns].reverse() }));
  expect(runs.sort()).toEqual(['mail m', 'mail m', 'text t', 'text t']);
});

test('an edit starts the work of the new state, although the same logic has finished in the former', async () => {
  const Order = release(steps({ first: { invoke: { src: 'charge' } }, second: { invoke: pay('#m.done') } }));
  const { run, api, status } = await start(Order);
  await run(api.actor(Order, 'a').edit({ state: 'open.second' }));
  expect([runs, (await status()).phase]).toEqual([['charge', 'charge'], 'done']);
});

test('regions that are renamed to one parallel state continue in all its regions', async () => {
  const regions = { type: 'parallel', states: { x: {}, y: {} } };
  const upgrades = [
    renameStates({ up: { 'open.a': 'open.b', 'open.a.x': 'open.b', 'open.a.y': 'open.b' }, down: {} }),
  ];
  const { deploy, status } = await start(release(steps({ a: regions })));
  await deploy(release(steps({ b: { ...regions, onDone: '#m.done' } }), { upgrades }));
  expect((await status()).phase).toEqual({ open: { b: { x: {}, y: {} } } });
});

test('renameTimers refuses an ID that no timer can have', () => {
  expect(() => renameTimers({ 1000: '2000' })).toThrow(
    '"1000" does not have the form xstate.after.DELAY.STATE_ID',
  );
});

/** Changes the digest, and nothing in the actor's state. */
const unrelated = { done: { after: { 60000: {} } } };
const note = ({ event }: any) => void runs.push(`note ${event.by}`);

test.each([
  ['without a target', { always: [{ guard: () => true, actions: note }, { target: 'done' }] }],
  [
    'to the active state',
    { always: { guard: () => true, target: '.b' }, ...steps({ a: {}, b: { entry: note } }) },
  ],
])('an upgrade does not repeat an `always` %s', async (_, open) => {
  const { deploy } = await start(release(open));
  runs = [];
  await deploy(release(open, unrelated));
  expect(runs).toEqual([]);
});

test('an added `always` without a target changes the context', async () => {
  const { deploy, status } = await start(release({}));
  await deploy(release({ always: { guard: ({ context }: any) => context.n < 2, actions: count } }));
  expect((await status()).context).toEqual({ n: 2 });
});

test('a program of 0.4.0 starts although time has enabled an `always` that needs the event', async () => {
  let isLate = false;
  const actions = assign(({ event }: any) => ({ n: event.order.n }));
  const open = { always: { guard: () => isLate, target: 'done', actions } };
  const { deploy, status, dropOutlines } = await start(release(open));
  await dropOutlines();
  isLate = true;
  await deploy(release(open, unrelated));
  expect((await status()).phase).toBe('open');
});

test('an upgrade does not take an `onDone` whose event an inner state has handled', async () => {
  const open = {
    invoke: pay('done'),
    ...steps({ held: { on: { 'xstate.done.actor.charge': 'seen' } }, seen: {} }),
  };
  const { deploy, status } = await start(release(open));
  await deploy(release(open, unrelated));
  expect((await status()).phase).toEqual({ open: 'seen' });
});

test.each([
  ['this release', false],
  ['a release without an outline', true],
])('finished logic of %s with another source text stays finished under its name or ID', async (_, isOld) => {
  const logicOf = (text: string) =>
    fromPromise(Object.assign(async () => runs.push(text), { toString: () => text }));
  const invoking = (named: string, inline: string) =>
    release(
      { invoke: [{ src: 'named' }, { id: 'inline', src: logicOf(inline) }] },
      { actors: { named: logicOf(named) } },
    );
  const { deploy, dropOutlines } = await start(invoking('a', 'b'));
  if (isOld) await dropOutlines();
  await deploy(invoking('c', 'd'));
  expect(runs).toEqual(['a', 'b']);
});

describe('a timer whose delay and actions both change', () => {
  const waiting = (after: object, upgrades?: unknown) => release({ after }, { upgrades });
  const noting = (by: string) => ({ actions: { type: 'noted', params: by }, guard: () => !!runs.push(by) });

  test('keeps its start if it is pending, and is the only one', async () => {
    const { world, deploy } = await start(waiting({ 60000: noting('a') }));
    await world.clock.advance(30_000);
    await deploy(waiting({ 50000: noting('b') }));
    await world.clock.advance(20_000);
    expect(runs).toEqual(['b']);
  });

  test('needs an upgrade if another one may be its heir', async () => {
    const { deploy } = await start(waiting({ 60000: noting('a') }));
    await expect(deploy(waiting({ 40000: noting('b'), 50000: noting('c') }))).rejects.toThrow(
      'renameTimers({ "xstate.after.60000.m.open": "xstate.after.40000.m.open" }) or renameTimers(',
    );
  });

  test('needs an upgrade if it has fired, unless it only leaves the state', async () => {
    const { world, deploy, status } = await start(waiting({ 100: noting('a') }));
    await expect(deploy(waiting({ 200: noting('b') }))).rejects.toThrow('it is unclear whether the timer');
    await deploy(waiting({ 200: 'done' }));
    await world.clock.advance(1_000);
    expect([runs, (await status()).phase]).toEqual([['a'], 'done']);
  });
});

test.each([
  ['charge', 'child'],
  ['child', 'charge'],
])('finished work that moves from the invoke of %s to that of %s is refused', async (from, to) => {
  const child = createMachine({ invoke: { src: 'charge' } } as any, { actors: { charge } });
  const invoking = (src: string, upgrades?: unknown) =>
    release(
      { invoke: { id: src, src } },
      { actors: { charge, ...(src === 'child' && { child }) }, upgrades },
    );
  const { deploy } = await start(invoking(from));
  await expect(deploy(invoking(to))).rejects.toThrow(`renameInvokes({ "${from}": "stopped" })`);
  await deploy(invoking(to, [renameInvokes({ [from]: 'stopped' })]));
  expect(runs).toEqual(['charge', 'charge']);
});

describe('entry effects of one name', () => {
  const credit = async (id: string, { send }: any) => void (await send(Wallet, id, { type: 'credit' }));
  const Wallet: any = defineKind({
    kind: 'Wallet',
    machine: createMachine({ context: { n: 0 }, on: { credit: { actions: count } } } as any),
  });
  const crediting = (ids: string) => ({ entry: [...ids].map((params) => ({ type: 'credit', params })) });
  const fromFactory = (ids: string) => ({
    entry: [...ids].map((id) => ({ type: 'credit', params: () => id })),
  });
  /** Only a real context tells these apart. */
  const opaque = (ids: string) => ({
    entry: [...ids].map((id) => ({ type: 'credit', params: ({ context }: any) => context.n === 0 && id })),
  });
  const idOf = (place: number) => `entry.credit.${place}.m.open`;

  test.each([
    ['b', 'ab', { [idOf(1)]: idOf(2) }],
    ['ab', 'b', { [idOf(2)]: idOf(1) }],
  ])('with one source text change from %s to %s only with an upgrade', async (before, after, ids) => {
    const order = (to: string, upgrades?: unknown) => release(opaque(to), { effects: { credit }, upgrades });
    const { world, run, api, serve } = await startKinds(Wallet);
    const first = await serve('first', [order(before)]);
    await run(api.actor(order(before), 'a').apply({}));
    first.crash();
    await expect(serve('refused', [order(after)])).rejects.toThrow(
      `renameInvokes({ "${idOf(1)}": "stopped" })`,
    );
    await world.clock.advance(30_000);
    await serve('next', [order(after, [renameInvokes(ids)])]);
    await world.clock.advance(10_000);
    const wallets = await run<any[]>(Promise.all(['a', 'b'].map((id) => api.actor(Wallet, id).get())));
    expect(wallets.map(({ status }) => status.context.n)).toEqual([1, 1]);
  });

  test('that change their source text and their places need an upgrade', async () => {
    const { run, api, serve } = await startKinds(Wallet);
    const order = (open: object) => release(open, { effects: { credit } });
    const first = await serve('first', [order(crediting('ab'))]);
    await run(api.actor(order({}), 'a').apply({}));
    first.crash();
    await expect(serve('refused', [order(fromFactory('ba'))])).rejects.toThrow(
      `or renameInvokes({ "${idOf(1)}": "${idOf(2)}" })`,
    );
  });

  test('that have made no call need no upgrade', async () => {
    const effects = { credit: async () => {} };
    const { deploy } = await start(release(opaque('b'), { effects }));
    await expect(deploy(release(opaque('ab'), { effects }))).resolves.toBeUndefined();
  });

  test('give one release although their params have deadlines', () => {
    const entry = [1000, 5000].map((ms) => ({
      type: 'credit',
      params: () => [ms, Date.now() + ms, (Date.now() + ms) / 1000, new Date(Date.now() + ms)],
    }));
    const digestAt = (nowMs: number, entry: unknown) => {
      const now = jest.spyOn(Date, 'now').mockReturnValue(nowMs);
      try {
        return release({ entry }, { effects: { credit } }).release();
      } finally {
        now.mockRestore();
      }
    };
    expect(digestAt(1.8e12, entry)).toBe(digestAt(1.9e12 + 1, entry));
    expect(digestAt(1.8e12, entry)).not.toBe(digestAt(1.8e12, [...entry].reverse()));
  });

  test('start although their params loop without a real context', async () => {
    let rounds = 0;
    const loops = ({ context }: any) => {
      for (const rest = context.items.slice(); rest.length && rounds < 10_000; rounds++) rest.splice(0, 10);
    };
    const entry = [loops, loops].map((params) => ({ type: 'credit', params }));
    await start(release({}, { done: { entry }, effects: { credit } }));
    expect(rounds).toBeLessThan(10_000);
  });

  test('give one release although their params have random values', () => {
    const entry = [...'ab'].map((id) => ({ type: 'credit', params: () => ({ id, nonce: Math.random() }) }));
    const digest = () => release({ entry }, { effects: { credit } }).release();
    expect(digest()).toBe(digest());
  });

  test.each([
    ['have one source text and change places', fromFactory('ab'), fromFactory('ba'), [1, 1]],
    ['have one source text and gain a first', fromFactory('ab'), fromFactory('cab'), [1, 1]],
    [
      'look the same and stay',
      opaque('ab'),
      { entry: [...crediting('c').entry, ...opaque('ab').entry] },
      [1, 1],
    ],
    ['change places', crediting('ab'), crediting('ba'), [1, 1]],
    ['lose the first', crediting('ab'), crediting('b'), [1, 1]],
    ['gain a first', crediting('b'), crediting('ab'), [1, 1]],
    ['start as the machine settles', {}, { always: 'done' }, [1, 1]],
    [
      'are left and entered as the machine settles',
      crediting('ab'),
      { ...crediting('ab'), always: { guard: () => true, target: 'done' } },
      [2, 2],
    ],
  ])('make each call once when they %s', async (_, before, after, expected) => {
    const options = { effects: { credit }, done: crediting('ab') };
    const { world, run, api, serve, service } = await startKinds(Wallet);
    let current = service;
    for (const [at, open] of [before, after, after].entries()) {
      const Order = release(open, options);
      current.crash();
      current = await serve(`next-${at}`, [Wallet, Order]);
      await world.clock.advance(10_000);
      await run(api.actor(Order, 'a').apply({}));
    }
    const wallets = await run<any[]>(Promise.all(['a', 'b'].map((id) => api.actor(Wallet, id).get())));
    expect(wallets.map(({ status }) => status.context.n)).toEqual(expected);
  });
});

test("a timer has not moved if a child's timer with the same action gets its former delay", async () => {
  const waiting = (ms: number) => ({ after: { [ms]: { actions: count } } });
  const family = (ms: number) => {
    const child = createMachine({ context: { n: 0 }, ...waiting(ms / 2) } as any);
    return release({ invoke: { src: 'child' }, ...waiting(ms) }, { actors: { child } });
  };
  const { deploy } = await start(family(60_000));
  await expect(deploy(family(120_000))).resolves.toBeUndefined();
});

/** The upgrade that a refusal prints. */
async function printedBy(deploying: Promise<void>) {
  const message = await deploying.then(() => 'accepted', String);
  expect(message).toContain('has moved to another machine');
  const [text] = /rename\w+\(.*?\)(?= to `upgrades`)/.exec(message)!;
  return new Function('renameInvokes', 'renameTimers', `return ${text}`)(renameInvokes, renameTimers);
}

describe.each([
  ['a finished invoke', { invoke: { src: 'charge', onDone: 'past' } }, 1],
  ['a fired timer', { after: { 1000: { actions: note } } }, 1],
  ['a fired timer of a state that was left', { after: { 1000: { actions: note, target: 'past' } } }, 1],
  ['a pending timer', { after: { 60000: { actions: note } } }, 0],
])('%s [long]', (_, work, ended) => {
  /** `owner` has the work. Each machine waits in the state that would have it. */
  function family(owner: string, { upgrades, first, name = 'child' }: any = {}) {
    const own = (who: string) => steps({ ...first, working: who === owner ? work : {}, past: {} });
    const machine = (who: string) => createMachine({ id: who, ...own(who) } as any, { actors: { charge } });
    return release(
      {
        ...own('parent'),
        entry: spawnChild('spawned'),
        invoke: [{ src: name }, ...(owner === 'extra' ? [{ src: owner }] : [])],
      },
      {
        actors: { charge, [name]: machine('child'), spawned: machine('spawned'), extra: machine('extra') },
        upgrades,
      },
    );
  }

  test.each([
    ['parent', 'child'],
    ['child', 'parent'],
    ['parent', 'extra'],
    ['extra', 'parent'],
    ['child', 'spawned'],
    ['spawned', 'parent'],
  ])('moves from the %s to the %s machine only with the printed upgrade', async (from, to) => {
    const { world, deploy } = await start(family(from));
    await world.clock.advance(2000);
    const upgrades = [await printedBy(deploy(family(to)))];
    expect(runs).toHaveLength(ended);
    await deploy(family(to, { upgrades }));
    await world.clock.advance(ended ? 20_000 : 80_000);
    expect(runs).toHaveLength(ended + 1);
  });

  test('has not moved if its machine is renamed', async () => {
    const { world, deploy } = await start(family('child'));
    await world.clock.advance(2000);
    await deploy(family('child', { name: 'renamed' }));
    await world.clock.advance(20_000);
    expect(runs).toHaveLength(ended);
  });

  test('can move before an actor has reached it, once the former replicas have stopped', async () => {
    const first = { idle: { on: { go: 'working' } } };
    const { deploy, serve } = await start(family('parent', { first }));
    await expect(serve('s2', [family('child', { first })])).rejects.toThrow(
      /another machine.*running replicas/,
    );
    await deploy(family('child', { first }));
  });
});

test.each([
  ['is active', {}],
  ['was left', { onDone: 'past' }],
])('the work of a finished child whose state %s does not run again in the parent', async (_, exit) => {
  const paying = (working: object, open: object, upgrades?: unknown) => {
    const child = createMachine(steps({ working, end: { type: 'final' } }) as any, { actors: { charge } });
    const states = steps({ paying: { invoke: { src: 'child', ...exit } }, past: {} });
    return release({ ...open, ...states }, { actors: { charge, child }, upgrades });
  };
  const moved = (upgrades?: unknown) => paying({ entry: note }, { invoke: { src: 'charge' } }, upgrades);
  const { deploy } = await start(paying({ invoke: { src: 'charge', onDone: 'end' } }, {}));
  await deploy(moved([await printedBy(deploy(moved()))]));
  expect(runs).toEqual(['charge', 'charge']);
});
