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
  return { ...fixture, deploy, status };
}

const pay = (target: string) => ({ id: 'charge', src: 'charge', onDone: { target, actions: count } });
const inStep = () => release(steps({ charging: { invoke: pay('shipping') }, shipping: {} }));
const inParent = (upgrades?: unknown) =>
  release({ invoke: pay('.shipping'), ...steps({ charging: {}, shipping: {} }) }, { upgrades });

test.each(['this release', '0.4.0'])(
  'a finished invoke of %s does not run again in its parent',
  async (by) => {
    const { run, api, deploy, status } = await start(inStep());
    if (by === '0.4.0') {
      const crd: any = await run(api.get('customresourcedefinitions', 'orders.actors.troupe.dev'));
      const { annotations } = crd.metadata;
      const withoutOutline = (key: string, value: unknown) => (key === 'outline' ? undefined : value);
      annotations[CHECKED_RELEASE] = JSON.stringify(JSON.parse(annotations[CHECKED_RELEASE]), withoutOutline);
      await run(api.replace(crd));
    }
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
