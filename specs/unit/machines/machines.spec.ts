// The features of users' machines that the differential spec does not compare: stored values, time, and side effects.
import * as t from 'io-ts';
import {
  assign,
  createMachine,
  emit,
  fromCallback,
  fromPromise,
  log,
  raise,
  sendParent,
  sendTo,
  spawnChild,
} from 'xstate';
import { withFacts } from '../../../actors/runtime/facts/stored-facts.ts';
import { factsIn } from '../../../actors/runtime/index.ts';
import { defineKind, startCluster } from '../../../index.ts';
import { MachineHost } from '../../support/machine-host.ts';

const onGo = (actions: any, more: object = {}) =>
  createMachine({ context: {} as any, on: { go: { actions }, ...more } });
const keep = assign({ event: ({ event }: any) => event, at: ({ event }: any) => event.at });

class Money {}
const circular: any = {};
circular.self = circular;

test('a value that JSON would change fails its event with the path, and nothing is stored', async () => {
  const cases: [unknown, string][] = [
    [{ total: Number.NaN }, 'context.value.total is NaN'],
    [[1, Number.POSITIVE_INFINITY], 'context.value[1] is Infinity'],
    [[undefined], 'context.value[0] is undefined'],
    [{ price: new Money() }, 'context.value.price is a Money'],
    [new Map([['a', new Money()]]), 'context.value[0][1] is a Money'],
    [new Set([undefined]), 'context.value[0] is undefined'],
    [new (class Cache extends Map {})(), 'context.value is a Cache'],
    [new Float64Array(1), 'context.value is a Float64Array'],
    [{ run: () => {} }, 'context.value.run is a function'],
    [circular, 'context.value.self is a circular reference'],
  ];
  const machine = onGo(assign({ value: ({ event }: any) => cases[event.index]![0] }), {
    delay: { actions: raise({ type: 'x', due: new Money() } as any, { delay: 5 }) },
    start: {
      actions: spawnChild(fromPromise(async () => {}) as any, { id: 'job', input: { money: new Money() } }),
    },
    emit: { actions: emit({ type: 'x', n: Number.NaN }) },
  });
  const { send, status } = await MachineHost.of(machine);
  for (const [index, [, text]] of cases.entries())
    await expect(send({ type: 'go', index })).rejects.toThrow(text);
  await expect(send({ type: 'delay' })).rejects.toThrow('the delayed event "x".due is a Money');
  await expect(send({ type: 'start' })).rejects.toThrow('children["job"].input.money is a Money');
  await expect(send({ type: 'emit' })).rejects.toThrow('the emitted event "x".n is NaN');
  expect((await status()).context).toEqual({});
});

test("a client's data that looks like a stored actor ref stays data", async () => {
  const data = { $troupe: 'actor', ref: 0 };
  const machine = onGo(keep, {
    read: { actions: assign({ text: ({ context }) => JSON.stringify(context.event.data) }) },
  });
  const { send, status } = await MachineHost.of(machine);
  await send({ type: 'go', data });
  await send({ type: 'read' });
  expect((await status()).context.text).toBe(JSON.stringify(data));
});

test('an event gains no field, and keeps its own `at`', async () => {
  const { send, status } = await MachineHost.of(onGo(keep));
  await send({ type: 'go' });
  expect((await status()).context).toEqual({ event: { type: 'go' } });
  await send({ type: 'go', at: 'home' });
  expect((await status()).context.at).toBe('home');
});

test('with a spec, the same holds, and the input has the spec', async () => {
  const machine = createMachine({
    context: ({ input }: any) => ({ size: 0, ...input, twice: 2 * input.size }),
    on: { go: { actions: keep } },
  });
  const status = ({ context: { object, ...rest } }: any) => rest;
  const options = { spec: t.type({ size: t.number }), events: t.type({ type: t.string }), status };
  const kind = await MachineHost.of(machine, options, { size: 4 });
  await kind.send({ type: 'go' });
  expect(await kind.status()).toEqual({ size: 4, twice: 8, event: { type: 'go' } });
  await kind.send({ type: 'go', at: 'home' });
  expect((await kind.status()).at).toBe('home');
});

test('timers keep their payload across a crash, also with the same ID, and a client cannot fire one', async () => {
  const remind = raise(({ event }: any) => ({ type: 'remind', text: event.text }), {
    id: 'remind',
    delay: 20_000,
  });
  const note = assign({ texts: ({ context, event }: any) => [...(context.texts ?? []), event.text] });
  const { host, send, status } = await MachineHost.of(onGo(remind, { remind: { actions: note } }));
  for (const text of 'ab') await send({ type: 'go', text });
  await expect(send({ type: 'xstate.timer.1' })).rejects.toThrow('reserved');
  await host.crash();
  expect((await status()).context).toEqual({});
  await host.clock.advance(20_000);
  expect((await status()).context).toEqual({ texts: ['a', 'b'] });
});

test('an action with a body runs once after the commit, and can send events', async () => {
  const runs: unknown[] = [];
  const action = ({ context, self }: any) => {
    runs.push(context.n);
    self.send({ type: 'sent' });
  };
  const machine = onGo([assign({ n: 1 }), action, assign({ n: 2 }), log('done')], {
    sent: { actions: assign({ wasSent: true }) },
    bad: { actions: [action, assign({ n: Number.NaN })] },
  });
  const { host, send, status } = await MachineHost.of(machine);
  await send({ type: 'go' });
  await expect(send({ type: 'bad' })).rejects.toThrow('NaN');
  await host.crash();
  expect(runs).toEqual([1]);
  expect((await status()).context).toEqual({ n: 2, wasSent: true });
  expect(host.world.lines.filter(({ message }) => message === 'done')).toHaveLength(1);
});

test('an action that throws, rejects or modifies the context is reported, and its step stays committed', async () => {
  const thrower = () => JSON.parse('{');
  const rejecter = () => Promise.reject(new Error('offline'));
  const modifier = ({ context }: any) => Object.assign(context, { n: 5 });
  const { host, send, status } = await MachineHost.of(onGo([assign({ n: 1 }), thrower, rejecter, modifier]));
  await send({ type: 'go' });
  await send({ type: 'other' });
  expect((await host.warnings()).sort()).toEqual([
    expect.stringMatching(/^ActionFailed: modifier: it modified the context.* use assign\(\)/),
    'ActionFailed: rejecter: offline',
    expect.stringMatching(/^ActionFailed: thrower: /),
  ]);
  expect((await status()).context).toEqual({ n: 1 });
});

test.each([
  ['at once', ({ context }: any) => context.items.push(1)],
  ['after an await', ({ context }: any) => Promise.resolve().then(() => context.items.push(1))],
  ['before an await', ({ context }: any) => context.items.push(1) && Promise.reject(new Error('offline'))],
  ['before it throws', ({ context }: any) => context.items.push(1) && JSON.parse('{')],
  [
    'before it rejects',
    ({ context }: any) => Promise.resolve().then(() => context.items.push(1) && JSON.parse('{')),
  ],
])('an action that changes the context %s makes its actor stuck until a retry', async (_, add) => {
  const count = assign({ n: ({ context }: any) => context.n + 1 });
  const on = { go: { actions: 'add' }, count: { actions: [count, async () => {}, () => JSON.parse('{')] } };
  const machine = createMachine({ context: { items: [], n: 0 }, on } as any, { actions: { add } });
  const { host, actor, send, status } = await MachineHost.of(machine);
  const listed = () => host.run(host.api.failures());
  await send({ type: 'count' });
  expect(await listed()).toEqual([]);
  await send({ type: 'go' });
  await send({ type: 'count' });
  await host.crash();
  expect(await listed()).toMatchObject([{ sort: 'stuck', actors: 1 }]);
  expect((await status()).conditions).toMatchObject([
    {
      type: 'Stuck',
      reason: 'ContextChanged',
      name: 'add',
      message: expect.stringContaining('use assign()'),
    },
  ]);
  await host.run(actor.retry());
  expect([await listed(), (await status()).context]).toEqual([[], { items: [], n: 2 }]);
});

test('each emitted event is a fact with an ID of its own, also among the stored facts', async () => {
  const { host, send } = await MachineHost.of(onGo([1, 2].map((n) => emit({ type: 'item.added', n }))));
  const facts: any[] = [];
  const tap = host.world.network.bus('tap');
  tap.subscribe('troupe.spec.fact.*.*.*.item_added', ({ data }) =>
    facts.push(JSON.parse(Buffer.from(data).toString())),
  );
  await send({ type: 'go' });
  expect(facts.map(({ data }) => data.event)).toEqual([1, 2].map((n) => ({ type: 'item.added', n })));
  expect(facts[0].id).not.toBe(facts[1].id);
  const storing: any = { all: () => [{ record: { object: { spec: { factRetention: {} } } } }] };
  const effects = facts.map(({ data }) => ({ type: 'announce', params: { ...data, fact: 'item_added' } }));
  expect(factsIn(withFacts({ actor: { applied: 'm' } } as any, { effects }, storing))).toHaveLength(2);
});

test('a status is stored as JSON, in which a Date is a timestamp and NaN is null', async () => {
  const status = ({ context }: any) => ({ since: new Date(0), ratio: context.event ? Number.NaN : 1 });
  const kind = await MachineHost.of(onGo(keep), { status });
  await kind.send({ type: 'go' });
  expect(await kind.status()).toEqual({ since: '1970-01-01T00:00:00.000Z', ratio: null });
});

test('the output of a final state is in the status, and a wildcard receives no lifecycle events', async () => {
  const machine = createMachine({
    context: ({ input }: any) => input,
    initial: 'open',
    states: { open: { on: { '*': 'closed' } }, closed: { type: 'final' } },
    output: ({ context }) => ({ total: context.n }),
  });
  const { host, actor, send, status } = await MachineHost.of(machine, {}, { n: 3 });
  await host.run(actor.apply({ n: 4 }));
  expect((await status()).phase).toBe('open');
  await send({ type: 'close' });
  expect(await status()).toMatchObject({ phase: 'closed', output: { total: 3 } });
});

test('spawned logic must be known to the machine, and finished children without an ID leave the record', async () => {
  const child = createMachine({ initial: 'over', states: { over: { type: 'final' } } });
  const machine = onGo(assign(({ spawn }) => ({ id: spawn(child).id })));
  await expect((await MachineHost.of(machine)).send({ type: 'go' })).rejects.toThrow(
    'add it to setup({ actors })',
  );
  const { host, send } = await MachineHost.of(machine.provide({ actors: { child } }));
  for (const _ of 'abc') await send({ type: 'go' });
  const [entry] = host.service.hosts[0]!.view.all('things_actors_troupe_dev');
  expect(Object.keys(entry!.record.actor.machine!)).toEqual(['sequence', 'causes']);
});

test('machines that answer each other forever fail the event', async () => {
  const child = createMachine({ on: { go: { actions: sendParent({ type: 'go' }) } } });
  const machine = createMachine({
    invoke: { id: 'child', src: child },
    on: { go: { actions: sendTo('child', { type: 'go' }) } },
  });
  await expect((await MachineHost.of(machine)).send({ type: 'go' })).rejects.toThrow(
    'more than 10000 events in one step',
  );
});

test('a callback reaches other actors through its input and the system, and reads their current state', async () => {
  let report = () => {};
  const src = fromCallback(({ input, system }: any) => {
    report = () => system.get('audit').send({ type: 'record', n: input.parent.getSnapshot().context.n });
  });
  const audit = createMachine({
    on: { record: { actions: sendParent(({ event }: any) => ({ type: 'recorded', n: event.n })) } },
  });
  const machine = createMachine({
    context: {} as any,
    invoke: [
      { src, input: ({ self }: any) => ({ parent: self }) },
      { src: audit, systemId: 'audit' },
    ],
    on: {
      go: { actions: assign({ n: 7 }) },
      recorded: { actions: assign({ seen: ({ event }) => event.n }) },
    },
  });
  const { host, send, status } = await MachineHost.of(machine);
  await host.crash();
  await send({ type: 'go' });
  await host.run(Promise.resolve(report()));
  expect((await status()).context).toEqual({ n: 7, seen: 7 });
});

test('a result whose transition throws is repeated, without running the promise again', async () => {
  let [calls, isBroken] = [0, true];
  const use = assign({ result: ({ event }: any) => (isBroken ? Number.NaN : event.output) });
  const machine = createMachine({
    context: {},
    invoke: { src: fromPromise(async () => ++calls), onDone: { actions: use } },
  });
  const { host, status } = await MachineHost.of(machine);
  await host.clock.advance(2_000);
  expect(await host.warnings()).toEqual([
    expect.stringMatching(/^StepFailed: xstate.done.actor.* context.result is NaN/),
  ]);
  isBroken = false;
  await host.clock.advance(5_000);
  expect([calls, (await status()).context]).toEqual([1, { result: 1 }]);
});

test('200 actors count each result once while a replica is cut off, and another crashes [long]', async () => {
  const keys = new Map<number, Set<string>>();
  let clock: any;
  const src = fromPromise(async ({ input, self }: any) => {
    keys.set(input, (keys.get(input) ?? new Set<string>()).add(self.sessionId));
    await clock.sleep(3_000);
  });
  const Task: any = defineKind({
    kind: 'Task',
    machine: createMachine({
      context: { results: 0 },
      on: { 'xstate.done.actor.*': { actions: assign({ results: ({ context }) => context.results + 1 }) } },
      initial: 'idle',
      states: { idle: { on: { go: 'busy' } }, busy: { invoke: { src, input: ({ event }: any) => event.n } } },
    }),
  });
  const cluster = await startCluster({ definitions: [Task], time: 'virtual', hosts: 3, nodes: 0 });
  try {
    clock = cluster.hosts[0]!.kernel.world.clock;
    await cluster.advance('5s');
    await Promise.all(
      Array.from({ length: 200 }, (_, n) => cluster.actor(Task, `j${n}`).send({ type: 'go', n })),
    );
    const cut = await cluster.faults.partition('h2');
    await cluster.faults.crashHost('h3');
    await cluster.advance('8s');
    await cut.heal();
    await cluster.advance('20s');
    const { items } = await cluster.list('tasks');
    expect(items.map(({ status }: any) => status.context.results)).toEqual(Array(200).fill(1));
    expect([...keys.values()].map(({ size }) => size)).toEqual(Array(200).fill(1));
  } finally {
    await cluster.close();
  }
});

test("a callback's events are applied once and in order while the store is down or loses acknowledgements", async () => {
  let report = (_n: number) => {};
  const src = fromCallback(({ sendBack }) => {
    report = (n) => sendBack({ type: 'read', n });
  });
  const read: any = { actions: assign({ seen: ({ context, event }: any) => [...context.seen, event.n] }) };
  const Meter: any = defineKind({
    kind: 'Meter',
    machine: createMachine({ context: { seen: [] }, invoke: { src }, on: { read } }),
  });
  const cluster = await startCluster({ definitions: [Meter], time: 'virtual', nodes: 0 });
  try {
    await cluster.actor(Meter, 'a').apply({});
    for (const n of [0, 3]) {
      const fault = await (n === 0 ? cluster.faults.loseWriteAcks() : cluster.faults.storeOutage());
      for (const more of [1, 2, 3]) report(n + more);
      await cluster.advance('20s');
      await fault.heal();
      await cluster.advance('40s');
    }
    expect(((await cluster.actor(Meter, 'a').get()) as any).status.context.seen).toEqual([1, 2, 3, 4, 5, 6]);
  } finally {
    await cluster.close();
  }
});

test('a callback that sends more than can be stored fails, after its queued events', async () => {
  const src = fromCallback(({ sendBack }) => {
    for (let n = 0; n < 20; n += 1) sendBack({ type: 'chunk', text: 'x'.repeat(2 ** 20) });
  });
  const onError = { actions: assign({ code: ({ event }: any) => event.error.code }) };
  const chunk = { actions: assign({ chunks: ({ context }: any) => context.chunks + 1 }) };
  const { status } = await MachineHost.of(
    createMachine({ context: { chunks: 0 }, invoke: { src, onError }, on: { chunk } }),
  );
  expect((await status()).context).toEqual({ chunks: 15, code: 'TOO_MANY_REQUESTS' });
});
