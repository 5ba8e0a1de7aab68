// The Stuck condition: what sets it, where it shows, and what clears it.
import { assign, createMachine, fromPromise } from 'xstate';
import { withOwnDiagnosis } from '../../../dashboard/model/diagnosis.ts';
import { mapItemOf } from '../../../dashboard/model/summary.ts';
import { defineKind, refuse, startCluster, withRetry } from '../../../index.ts';
import { findProblem } from '../../../schemas/diagnosis/rules.ts';
import { BUILT_IN } from '../../../schemas/kinds.ts';
import { MachineHost } from '../../support/machine-host.ts';
import { metric } from '../../support/telemetry.ts';

const stuckOf = (status: any) => status.conditions?.find(({ type }: any) => type === 'Stuck');

async function names(host: MachineHost, fieldSelector: string) {
  const { items } = await host.run<any>(host.api.list('things', { fieldSelector }));
  return items.map(({ metadata }: any) => metadata.name);
}

const SOURCES: [string, (transition: object) => object][] = [
  ['a timer', (transition) => ({ after: { 100: transition } })],
  ["an effect's result", (transition) => ({ entry: 'work', on: { worked: transition } })],
  ["a promise's result", (onDone) => ({ invoke: { src: fromPromise(async () => 1), onDone } })],
];

describe.each(SOURCES)('%s', (_, open) => {
  const start = async (actions: unknown) => {
    const machine = createMachine({
      context: { n: 0 },
      initial: 'open',
      on: { count: { actions: assign({ n: ({ context }) => context.n + 1 }) }, cancel: '.cancelled' },
      states: { open: open({ target: 'closed', actions }), closed: {}, cancelled: {} },
    });
    const started = await MachineHost.of(machine, { effects: { work: async () => ({ type: 'worked' }) } });
    await started.host.clock.advance(200);
    return started;
  };

  test('that throws sets the condition once, with the stack, until its step succeeds', async () => {
    let isBroken = true;
    function readsMissingUser({ context }: any) {
      return isBroken ? { name: context.user.name } : {};
    }
    const { host, actor, send, status } = await start(assign(readsMissingUser));
    const condition = stuckOf(await status());
    expect(condition).toMatchObject({
      status: 'True',
      reason: 'StepFailed',
      message: expect.stringContaining("reading 'name'"),
      stack: expect.stringMatching(/^ +at .*stuck\.long\.spec\.ts:\d+/),
    });
    await send({ type: 'count' });
    const { metadata } = await host.run<any>(actor.get());
    await host.clock.advance(5_000);
    expect(await host.run(actor.get())).toMatchObject({
      metadata,
      status: { context: { n: 1 }, conditions: [condition] },
    });
    expect([await names(host, 'stuck=true'), await names(host, 'stuck=false')]).toEqual([['a'], []]);
    isBroken = false;
    await host.clock.advance(10_000);
    expect(await status()).toEqual({ phase: 'closed', context: { n: 1 } });
    expect(await names(host, 'stuck=true')).toEqual([]);
  });

  test.each([
    ['NotStorable', assign({ row: () => new URL('a:b') })],
    ['TooLarge', assign({ row: () => 'x'.repeat(4_300_000) })],
    ['Refused', refuse('no')],
  ])('is %s until the actor leaves the state', async (reason, actions) => {
    const { send, status } = await start(actions);
    expect(stuckOf(await status())).toMatchObject({ reason });
    await send({ type: 'cancel' });
    expect(await status()).toEqual({ phase: 'cancelled', context: { n: 0 } });
  });
});

test('an attempt that has succeeded does not time out while its result cannot be stored, also after a crash', async () => {
  let [charges, isBroken] = [0, true];
  const charge = fromPromise(async () => {
    charges += 1;
    await host?.clock.sleep(300);
  });
  const onDone = { target: 'paid', actions: assign({ receipt: () => (isBroken ? Number.NaN : 1) }) };
  const invoke = { src: withRetry(charge, { timeoutMs: 1_000, attempts: 1 }), onDone, onError: 'unpaid' };
  const states = { idle: { on: { pay: 'charging' } }, charging: { invoke }, paid: {}, unpaid: {} };
  const { host, send, status } = await MachineHost.of(
    createMachine({ context: {}, initial: 'idle', states }),
  );
  await send({ type: 'pay' });
  await host.clock.advance(5_000);
  expect([charges, await status()]).toMatchObject([
    1,
    { phase: 'charging', conditions: [{ type: 'Stuck' }] },
  ]);
  isBroken = false;
  await host.crash();
  await host.clock.advance(500);
  expect(await status()).toEqual({ phase: 'paid', context: { receipt: 1 } });
});

test('a record whose upgrade throws is Unreadable until a release can read it', async () => {
  const machine = createMachine({ context: { n: 0 }, on: { count: { actions: assign({ n: 1 }) } } });
  const { host, send, status } = await MachineHost.of(machine);
  // The check of the release passes, as it does if a former replica writes the record later.
  let calls = 0;
  // It tries the record once for its fields, and once for its machine.
  const up = (record: any) => (calls++ < 2 ? record : record.missing.field);
  await host.crash([
    defineKind({ kind: 'Thing', machine, upgrades: [{ name: 'convert', up, down: (record) => record }] }),
  ]);
  await expect(send({ type: 'count' })).rejects.toThrow("reading 'field'");
  await host.clock.advance(100);
  expect(stuckOf(await status())).toMatchObject({
    reason: 'Unreadable',
    stack: expect.stringContaining('up'),
  });
  await host.crash([defineKind({ kind: 'Thing', machine })]);
  expect(await status()).toEqual({ phase: {}, context: { n: 0 } });
});

test("the condition stands beside the kind's own, and an event that fails for its sender does not set it", async () => {
  const fail = assign(() => {
    throw new Error('broken');
  });
  const states = {
    idle: { on: { go: 'open', bad: { actions: fail } } },
    open: { after: { 1: { actions: fail } } },
  };
  const conditions = [{ type: 'Ready', status: 'True' }];
  const { send, status } = await MachineHost.of(createMachine({ initial: 'idle', states }), {
    status: () => ({ conditions }),
  });
  await expect(send({ type: 'bad' })).rejects.toThrow('broken');
  expect(await status()).toEqual({ conditions });
  await send({ type: 'go' });
  expect(await status()).toMatchObject({ conditions: [...conditions, { type: 'Stuck' }] });
});

test('the metric, the dashboard and why show a stuck actor', async () => {
  const states = {
    open: { after: { 1: { actions: assign({ n: Number.NaN }) } }, on: { close: 'closed' } },
    closed: {},
  };
  const Thing: any = defineKind({
    kind: 'Thing',
    machine: createMachine({ initial: 'open', states } as any),
  });
  await using cluster = await startCluster({ definitions: [Thing], nodes: 0, time: 'virtual' });
  const actor: any = cluster.actor(Thing, 'a');
  const stuck = async () =>
    metric(await cluster.metrics('h1'), 'troupe_actors_stuck', { resource: Thing.kind.plural });
  await actor.apply({});
  await cluster.advance('1s');
  const object = await actor.get();
  expect(await stuck()).toBe(1);
  expect(withOwnDiagnosis(mapItemOf(object, Thing.kind, BUILT_IN), object)).toMatchObject({
    health: 'bad',
    status: 'Stuck',
  });
  expect(findProblem(object, {} as never)).toMatchObject({
    reason: 'Stuck',
    message: expect.stringMatching(/^NotStorable: .*context.n is NaN.* at /),
  });
  await actor.send({ type: 'close' });
  await cluster.advance('1s');
  expect(await stuck()).toBe(0);
});
