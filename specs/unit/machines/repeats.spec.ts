// A repeated request gets the first outcome, never one that is computed from its own body or that of another type.
import { assign, createMachine } from 'xstate';
import { ALLOWED_BYTES } from '../../../actors/resources/kinds/request-ids.ts';
import { RECEIPT_LIMITS } from '../../../actors/runtime/activation/receipt-pages.ts';
import { DEFAULT_KEY_RETENTION, recordIn } from '../../../actors/runtime/index.ts';
import { defineKind, refuse } from '../../../index.ts';
import { injectLimits } from '../../support/limits.ts';
import { MachineHost } from '../../support/machine-host.ts';

const machine = createMachine({
  context: { total: 0 },
  initial: 'open',
  states: { open: {}, paying: { after: { 10: 'paid' } }, paid: {} },
  on: {
    pay: {
      target: '.paying',
      actions: assign({ total: ({ context, event }) => context.total + event.cents }),
    },
    add: { actions: assign({ total: ({ context }) => context.total + 1 }) },
    veto: { actions: refuse('no') },
  },
});

async function start(requestIds?: any) {
  const reply = ({ context, event }: any) => ({ cents: event.cents, total: context.total, note: event.note });
  const Bill: any = defineKind({
    kind: 'Bill',
    machine,
    requestIds,
    replies: { pay: reply, add: reply, read: reply },
  });
  const host = await MachineHost.start(Bill);
  const bill: any = host.api.actor(Bill, 'b');
  const bucket = await host.run(host.world.network.store('reader').bucket('troupe_spec'));
  const key = `${Bill.kind.plural}.default.b`;
  const ask = (event: object, requestId?: string, until?: string) =>
    host.run<any>(bill.ask(event, { requestId, until }).catch((error: unknown) => error));
  const newest = async () => (await host.run(bucket.get(key)))!;
  /** Adds 1, and leaves a new owner that has no earlier version. */
  const age = async () => {
    await ask({ type: 'add' });
    await host.run(bucket.trim(key, (await newest()).revision - 1));
    await host.crash();
  };
  return { host, bill, ask, age, newest };
}

const USED = { code: 'INVALID', details: { isIdUsed: true } };
const APPLIED = { code: 'TIMEOUT', details: { applied: true } };

describe('a request ID', () => {
  test('only a repeat with the same body gets the first reply, also without history and after a deletion', async () => {
    const { host, bill, ask, age } = await start();
    const requests = [
      ['read'],
      ['pay'],
      ['pay', undefined, 'n'.repeat(40_000)],
      ['pay', 'paid', 'n'.repeat(9_000)],
      ['pay', 'paid'],
    ];
    const askAll = async (cents: number) => {
      const replies = [];
      for (const [at, [type, until, note]] of requests.entries())
        replies.push(await ask({ type, cents, note }, `id-${at}`, until));
      return replies;
    };
    const first = requests.map(([, , note], total) => ({ cents: 1, total, note }));
    expect(await askAll(1)).toEqual(first);
    expect(await askAll(9_999)).toMatchObject(requests.map(() => USED));
    expect(await askAll(1)).toEqual(first);
    await age();
    expect(await askAll(9_999)).toMatchObject(requests.map(() => USED));
    expect(await askAll(1)).toEqual(first);
    expect(await ask({ type: 'read' })).toEqual({ total: 5 });
    await host.run(bill.delete());
    expect(await askAll(9_999)).toMatchObject(requests.map(() => USED));
    expect(await askAll(1)).toEqual(first);
  });

  test('an ID is refused for another event type, and keeps its own outcome', async () => {
    const { ask } = await start();
    await ask({ type: 'pay', cents: 5 }, 'paid');
    const { code, message } = await ask({ type: 'veto' }, 'vetoed');
    for (const id of ['paid', 'vetoed'])
      for (const [type, until] of [['add'], ['read'], ['add', 'paid']])
        expect(await ask({ type }, id, until)).toMatchObject({
          code: 'INVALID',
          message: expect.stringContaining('another type'),
        });
    expect(await ask({ type: 'pay', cents: 5 }, 'paid')).toEqual({ cents: 5, total: 5 });
    expect(await ask({ type: 'veto' }, 'vetoed')).toMatchObject({ code, message });
    expect(await ask({ type: 'read' })).toEqual({ total: 5 });
  });

  test('an ask that repeats a send gets a reply only for the same body', async () => {
    const { host, bill, ask } = await start();
    await host.run(bill.send({ type: 'pay', cents: 1 }, { requestId: 'sent' }));
    for (const until of [undefined, 'paid']) {
      expect(await ask({ cents: 1, type: 'pay' }, 'sent', until)).toEqual({ cents: 1, total: 1 });
      expect(await ask({ type: 'pay', cents: 9_999 }, 'sent', until)).toMatchObject(USED);
    }
  });
});

test('the reply after a wait outlives an owner that gets no further event', async () => {
  const { host, ask, age } = await start();
  const first = await ask({ type: 'pay', cents: 1 }, 'one', 'paid');
  await host.crash();
  await age();
  expect([first, await ask({ type: 'pay', cents: 1 }, 'one', 'paid')]).toEqual([
    { cents: 1, total: 1 },
    first,
  ]);
});

test('replies beyond the limit are left to history, and refuse no request', async () => {
  injectLimits(DEFAULT_KEY_RETENTION, { maxBytes: 1_000 });
  injectLimits(ALLOWED_BYTES, { min: 1_000 });
  const { ask, age } = await start();
  const add = (id: number, cents: number) => ask({ type: 'add', cents, note: 'n'.repeat(600) }, `id-${id}`);
  for (const id of [1, 2, 3, 4, 4]) expect(await add(id, 1)).toMatchObject({ cents: 1, total: id });
  await age();
  expect(await add(1, 1)).toMatchObject({ cents: 1, total: 1 });
  expect(await add(4, 1)).toMatchObject(APPLIED);
  expect(await add(4, 9_999)).toMatchObject(USED);
});

test.each([
  ['send', undefined],
  ['ask with until', 'paid'],
])('[long] maxBytes holds an ID of %s in 45 bytes, whatever its reply', async (_, until) => {
  const { host, bill, ask } = await start({ maxBytes: 16_384 });
  const count = Math.floor(16_384 / 45);
  const event = { type: 'pay', cents: 1, note: 'n'.repeat(1_000) };
  const pay = (requestId: string) =>
    until ? bill.ask(event, { requestId, until }) : bill.send(event, { requestId });
  const payAll = async (from: number, to: number) => {
    for (let id = from; id < to; id += 1) await pay(`id-${id}`);
  };
  await host.run(payAll(0, count));
  if (until) {
    // The extra room was full before the last ID.
    expect(await ask(event, 'id-0', until)).toMatchObject({ cents: 1, total: 1 });
    expect(await ask(event, `id-${count - 1}`, until)).toMatchObject({ cents: 1, total: count });
    expect(await ask({ ...event, cents: 9 }, `id-${count - 1}`, until)).toMatchObject(USED);
  }
  await expect(host.run(payAll(count, count * 1.3))).rejects.toMatchObject({
    code: 'TOO_MANY_REQUESTS',
    message: expect.stringContaining('raise requestIds.maxBytes'),
  });
});

test('generated IDs stay in the record while no page can be written', async () => {
  injectLimits(RECEIPT_LIMITS, { recentBytes: 50 });
  const { host, bill, newest } = await start();
  const ask = (event: object, requestId?: string) =>
    host.run(bill.ask(event, { requestId, isIdGenerated: true }).catch((error: unknown) => error));
  host.world.network.faults = {
    onWrite: (_client, _bucket, key) => (key.startsWith('requestids.') ? 'loseRequest' : 'ok'),
  };
  for (const id of [1, 2, 3]) expect(await ask({ type: 'add' }, `id-${id}`)).toEqual({ total: id });
  expect(recordIn(await newest())!.actor.outcomes!.receipts!.recent).toHaveLength(1);
  host.world.network.faults = {};
  for (const id of [1, 2, 3, 4]) expect(await ask({ type: 'add' }, `id-${id}`)).toEqual({ total: id });
  expect(await ask({ type: 'read' }, 'id-2')).toMatchObject({ code: 'INVALID' });
});

test('[long] an actor takes 2,500 IDs within two minutes, and its record stays small', async () => {
  const { host, bill, ask, newest } = await start();
  const ids = Array.from({ length: 2_500 }, (_, at) => `id-${at + 1}`);
  await host.run(Promise.all(ids.map((requestId) => bill.ask({ type: 'add' }, { requestId }))));
  for (let id = 2_501; id <= 2_600; id += 1) {
    await ask({ type: 'add' }, `id-${id}`);
    expect((await newest()).value.length).toBeLessThan(6_500);
  }
  await host.crash();
  for (const id of [1, 1_234, 2_600]) expect(await ask({ type: 'add' }, `id-${id}`)).toEqual({ total: id });
});
