// How long actors remember callers' request IDs, and where they keep them.
import { assign, setup } from 'xstate';
import { ALLOWED_BYTES } from '../../../actors/resources/kinds/request-ids.ts';
import { RECEIPT_LIMITS } from '../../../actors/runtime/activation/receipt-pages.ts';
import { listPlainRecords, recordIn } from '../../../actors/runtime/index.ts';
import { defineKind, refuse } from '../../../index.ts';
import { injectLimits } from '../../support/limits.ts';
import { MachineHost } from '../../support/machine-host.ts';

const MINUTE_MS = 60_000;
const range = (length: number) => Array.from({ length }, (_, index) => index);
const failureOf = (work: Promise<unknown>): Promise<any> => work.catch((error) => error);

const machine = setup({
  types: {} as { context: { count: number }; events: { type: 'add' | 'bump' | 'veto' | 'count' } },
  actions: { add: assign({ count: ({ context }) => context.count + 1 }) },
}).createMachine({
  context: { count: 0 },
  on: { add: { actions: 'add' }, bump: { actions: 'add' }, veto: { actions: refuse('no') } },
});

const counterWith = (requestIds?: any) =>
  defineKind({
    kind: 'Counter',
    machine,
    requestIds,
    replies: { add: ({ context }) => context.count, count: ({ context }) => context.count },
  });

async function start(requestIds?: object) {
  const Counter = counterWith(requestIds);
  const host = await MachineHost.start(Counter);
  const counter = host.api.actor(Counter, 'c');
  const bucket = await host.run(host.world.network.store('reader').bucket('troupe_spec'));
  const addAll = (ids: number[]) =>
    host.run(Promise.all(ids.map((id) => counter.ask({ type: 'add' }, { requestId: `id-${id}` }))));
  return { host, counter, bucket, addAll, key: `${Counter.kind.plural}.default.c` };
}

test('a repeated query for a missing actor gets its reply again', async () => {
  const { host, counter } = await start();
  for (const _ of range(2))
    expect(await host.run(counter.ask({ type: 'count' }, { requestId: 'q' }))).toBe(0);
});

test('a bad option is refused', () => {
  expect(() => counterWith({ retention: '1m' })).toThrow(
    'requestIds.retention must be a duration of at least',
  );
  expect(() => counterWith({ retention: '1h', maxBytes: 1 })).toThrow('requestIds.maxBytes must be');
  expect(() => counterWith('24h')).toThrow('requestIds must be an object');
});

test('IDs in several small pages get their first replies from the next owner', async () => {
  injectLimits(RECEIPT_LIMITS, { recentBytes: 100, pageBytes: 300 });
  const { host, counter, bucket, addAll } = await start();
  for (const id of range(15)) await addAll([id]);
  expect((await host.run(listPlainRecords(bucket, 'requestids'))).length).toBeGreaterThan(1);
  await host.crash();
  expect(await addAll(range(15))).toEqual(range(15).map((id) => id + 1));
  expect(await host.run(counter.ask({ type: 'count' }))).toBe(15);
});

test('generated IDs expire between chosen ones, and take neither their room nor more pages', async () => {
  injectLimits(RECEIPT_LIMITS, { recentBytes: 100, pageBytes: 1_200 });
  injectLimits(ALLOWED_BYTES, { min: 600 });
  const { host, counter, bucket, addAll, key } = await start({ maxBytes: 600 });
  const generated = (id: string) =>
    host.run(counter.ask({ type: 'add' }, { requestId: id, isIdGenerated: true } as object));
  const chosen: unknown[] = [];
  for (const round of range(5)) {
    const first = [];
    for (const id of range(8)) first.push(await generated(`page-${id}`));
    expect(first).toEqual(range(8).map((id) => 9 * round + id + 1));
    chosen.push(...(await addAll([round])));
    if (round === 3) await host.crash();
    for (const id of range(8)) expect(await generated(`page-${id}`)).toBe(first[id]);
    await host.clock.advance(2 * MINUTE_MS + 1_000);
  }
  expect(await addAll(range(5))).toEqual(chosen);
  const { first, last } = recordIn((await host.run(bucket.get(key)))!)!.actor.outcomes!.receipts!.pages!;
  expect(last - first).toBeLessThan(6);
});

test('the outcome of a rerun replaces the exception in its page', async () => {
  injectLimits(RECEIPT_LIMITS, { recentBytes: 10 });
  let isBroken = true;
  const count = ({ context }: any) => (isBroken ? context.no.such : context.count + 1);
  const Counter = defineKind({
    kind: 'Counter',
    machine: machine.provide({ actions: { add: assign({ count }) } }),
    replies: { add: ({ context }) => context.count },
  });
  const host = await MachineHost.start(Counter);
  const add = () =>
    host.run(failureOf(host.api.actor(Counter, 'c').ask({ type: 'add' }, { requestId: 'r' })));
  expect(await add()).toMatchObject({ code: 'STEP_FAILED' });
  isBroken = false;
  expect([await add(), await add(), await add()]).toEqual([1, 1, 1]);
});

test('[long] 2,100 IDs get their first replies from the next owner, and the record stays small', async () => {
  const { host, counter, bucket, addAll, key } = await start();
  const asked = () => counter.ask({ type: 'bump' }, { requestId: 'object' });
  const refused = () => failureOf(counter.ask({ type: 'veto' }, { requestId: 'veto' }));
  const first = [await host.run(asked()), (await host.run(refused())).message];
  const replies = range(2_100).map((id) => id + 2);
  expect(await addAll(range(2_100))).toEqual(replies);
  for (const id of range(70)) await addAll([2_100 + id]);
  const sizes = (await host.run(bucket.history(key))).map(({ value }) => value.length);
  expect(Math.max(...sizes)).toBeLessThan(6_000);
  await host.clock.advance(150_000);
  await host.crash();
  expect(await addAll(range(2_100).filter((id) => id % 10 === 0))).toEqual(
    replies.filter((n) => n % 10 === 2),
  );
  expect([await host.run(asked()), (await host.run(refused())).message]).toEqual(first);
  expect(await host.run(counter.ask({ type: 'count' }))).toBe(2_171);
});

test.each([
  ['1 KiB', 1_024, { recentBytes: 256 }],
  ['16 KiB [long]', 16_384, {}],
])(
  'an actor with %s of IDs refuses more, forgets none if a page cannot be written, and frees its pages',
  async (_size, maxBytes, limits) => {
    injectLimits(ALLOWED_BYTES, { min: maxBytes });
    injectLimits(RECEIPT_LIMITS, limits);
    const { host, counter, addAll, bucket } = await start({ retention: '3m', maxBytes });
    let accepted = 0;
    const addUntilRefused = async () => {
      for (; ; accepted += 1) {
        const error = await host.clock.until(
          failureOf(counter.ask({ type: 'add' }, { requestId: `id-${accepted}` })),
        );
        if (error instanceof Error) return error;
      }
    };
    host.world.network.faults = {
      onWrite: (_client, _bucket, key) => (key.startsWith('requestids.') ? 'loseRequest' : 'ok'),
    };
    expect(await addUntilRefused()).toMatchObject({ code: 'TIMEOUT' });
    host.world.network.faults = {};
    expect(await addUntilRefused()).toMatchObject({
      code: 'TOO_MANY_REQUESTS',
      message: expect.stringContaining('raise requestIds.maxBytes'),
    });
    expect(await addAll([0, accepted - 1])).toEqual([1, accepted]);
    expect(await host.run(counter.ask({ type: 'add' }))).toBe(accepted + 1);
    const pages = async () => (await host.run(listPlainRecords(bucket, 'requestids'))).length;
    expect(await pages()).toBeGreaterThan(0);
    await host.clock.advance(19 * 60_000);
    expect(await pages()).toBe(0);
    expect(await addAll([0])).toEqual([accepted + 2]);
  },
);

test('the ID of a write to a built-in kind outlives the object and its history', async () => {
  const { host } = await start();
  await host.run((await host.world.host('h2', { historyRetention: { maxAgeMs: MINUTE_MS } })).stop());
  const map = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'm' } };
  const create = () => host.run(failureOf(host.api.create(map, { requestId: 'setup' })));
  const first = await create();
  await host.run(host.api.delete('configmaps', 'm'));
  await host.clock.advance(9 * MINUTE_MS);
  expect(await create()).toEqual(first);
  await expect(host.run(host.api.get('configmaps', 'm'))).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

test('IDs outlive their actor and its history for 10 minutes, and no longer', async () => {
  const { host, counter, addAll } = await start({ retention: '10m' });
  // A host stores its retention policy for the whole cluster.
  await host.run((await host.world.host('h2', { historyRetention: { maxAgeMs: MINUTE_MS } })).stop());
  for (const id of range(2)) await addAll([id]);
  await host.run(counter.delete());
  await host.clock.advance(9 * MINUTE_MS);
  expect(await addAll([0, 1])).toEqual([1, 2]);
  await expect(host.run(counter.get())).rejects.toMatchObject({ code: 'NOT_FOUND' });
  await host.clock.advance(2 * MINUTE_MS);
  expect(await addAll([1, 0])).toEqual([1, 2]);
});
