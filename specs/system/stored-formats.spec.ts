// A service continues the store of each release since 0.4.0, with what that format added. Each release wrote its own
// fixture, and an archive is the directory of a killed nats-server. released-records.spec.ts has formats 1 to 3.
import { execFileSync } from 'node:child_process';
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { runInThisContext } from 'node:vm';
import { connect } from '@nats-io/transport-node';
import { defineHandlers, defineKind, defineLog, renameInvokes, serve } from 'troupe/actors';
import { fromPromise, setup } from 'xstate';
import type { DeadLetter } from '../../schemas/dead-letter.ts';
import { newerServer } from '../support/newer-server.ts';
import { until } from '../support/real-cluster.ts';
import { JETSTREAM, type UserNats, userNats } from '../support/user-nats.ts';

const STORES = join(import.meta.dirname, '../support/released-stores');
const logger = { debug() {}, info() {}, warn() {}, error() {} };
const WAIT = { withinMs: 100_000 };
const range = (length: number) => Array.from({ length }, (_, n) => n);
jest.setTimeout(120_000);

/** nats-server 2.9 cannot read the directory of a later version. */
const startNats = () => userNats(JETSTREAM, {}, newerServer);

function unpack(nats: UserNats, release: string): Promise<void> {
  const store = join(nats.directory, 'store');
  return nats.restart(() => {
    rmSync(join(store, 'jetstream'), { recursive: true, force: true });
    execFileSync('tar', ['-xzf', join(STORES, `${release}.tgz`), '-C', store]);
  });
}

async function publish(nats: UserNats, release: string): Promise<void> {
  const lines = readFileSync(join(STORES, `${release}.jsonl`), 'utf8')
    .trim()
    .split('\n');
  const [{ stream }, ...records] = lines.map((line) => JSON.parse(line));
  await using connection = await connect({ servers: nats.url });
  const request = async (subject: string, body: object) =>
    (await connection.request(subject, JSON.stringify(body), { timeout: 30_000 })).json<{ seq: number }>();
  await request(`$JS.API.STREAM.CREATE.${stream.name}`, stream);
  let last = 0;
  // Records refer to revisions, so each is written until it has its own.
  for (const { bucket, key, value, revision } of records)
    while (last < revision) last = (await request(`$KV.${bucket}.${key}`, value)).seq;
}

test('format 4: tagged values and request IDs', async () => {
  await using nats = await startNats();
  await publish(nats, '0.4.0');
  const Cart = defineHandlers({
    kind: 'Cart',
    state: { cents: 0n, items: new Map<string, number>() },
    queries: { read: ({ state }) => [String(state.cents + 1n), state.items.get('pot')] },
    handlers: { add: async () => -1, pay: async () => {} },
  });
  await using app = await serve({ nats: nats.url, kinds: [Cart], logger });
  const cart = Cart.of(app, 'Ada@example.com');
  expect(await cart.read()).toEqual(['1201', 700]);
  expect(await cart.add(undefined, { requestId: 'first-item' })).toBe(500);
});

test('format 5: a large value that is stored once', async () => {
  await using nats = await startNats();
  await unpack(nats, '0.5.0');
  const Draft = defineKind({
    kind: 'Draft',
    machine: setup({ actors: { render: fromPromise(async () => {}) } }).createMachine({
      context: { edits: 0, page: { text: '' } },
      initial: 'open',
      states: {
        open: { on: { render: 'rendering' } },
        rendering: { invoke: { src: 'render', onDone: 'rendered' } },
        rendered: {},
      },
    }),
    replies: { read: ({ context }) => context.page.text },
    // The stored invoke had an input, which this one lacks.
    upgrades: [renameInvokes({ '0.(machine).rendering': '0.(machine).rendering' })],
  });
  await using app = await serve({ nats: nats.url, kinds: [Draft], logger });
  const words = range(600).map((n) => `page${n}`.padEnd(10));
  expect(await app.actor(Draft, 'shared').ask({ type: 'read' })).toBe(words.join(''));
});

test('format 6: a running fan-out', async () => {
  await using nats = await startNats();
  await unpack(nats, '0.6.0');
  const ran = new Set<number>();
  const Part = defineHandlers({
    kind: 'Part',
    state: { runs: 0 },
    handlers: {
      async work(_, n: number) {
        ran.add(n);
        return n;
      },
    },
  });
  const Sum = defineHandlers({
    kind: 'Sum',
    state: { total: 0 },
    handlers: {
      async add({ state, call }) {
        for (const part of await Promise.all(range(300).map((n) => call(Part, `p${n}`).work(n))))
          state.total += part;
      },
      read: async ({ state }) => state.total,
    },
  });
  await using app = await serve({ nats: nats.url, kinds: [Part, Sum], logger });
  // A new client's first call can end with an unknown outcome if it is resent to a busy actor on a new replica.
  await app.actor(Sum, 'all').until(({ status }) => status?.state.total === 44_850, WAIT);
  expect(await Sum.of(app, 'all').read(undefined, WAIT)).toBe(44_850);
  expect([...ran].sort()).toEqual(range(300).slice(200));
});

test("format 7: onRefused of running calls, and the cleaner's copy of a log", async () => {
  await using nats = await startNats();
  await unpack(nats, '0.7.0');
  const Payee = defineHandlers({
    kind: 'Payee',
    state: {},
    handlers: { credit: async ({ refuse }) => refuse('closed'), book: async () => {} },
  });
  const Payer = defineHandlers({
    kind: 'Payer',
    state: { refunds: [] as number[] },
    mutations: { refund: ({ state }, { input }: { input: number }) => void state.refunds.push(input) },
  });
  const Note = defineHandlers({ kind: 'Note', state: {}, log: defineLog<string>(), mutations: { add() {} } });
  await using app = await serve({ nats: nats.url, kinds: [Payee, Payer, Note], logger });
  const payer = await app
    .actor(Payer, 'busy')
    .until(({ status }) => status?.state.refunds.length === 2, WAIT);
  expect(payer.status?.state.refunds).toEqual([3, 4]);
  const { entries } = await app.actor(Note, 'old').readLog({ after: 0, limit: 1_000 });
  expect(entries.map(({ value }) => Number(value))).toEqual(range(100));
});

test('the fields of 0.8: an entry for review, and the calls of failed work', async () => {
  await using nats = await startNats();
  await unpack(nats, '0.8.0');
  const Wallet = defineHandlers({
    kind: 'Wallet',
    state: { booked: [] as string[] },
    queries: { count: ({ state }) => state.booked.length },
    mutations: { debit: ({ state }) => state.booked.push('debit'), refund() {}, close() {} },
  });
  const Job = defineHandlers({
    kind: 'Job',
    state: { ended: [] as string[] },
    deadLetterRetention: 3e12,
    handlers: {
      async pay({ state, id, key, call }) {
        await call(Wallet, id).debit();
        state.ended.push(key);
      },
      async delegate() {},
      async forget() {},
    },
  });
  const { keys } = JSON.parse(readFileSync(join(nats.directory, 'store/expected.json'), 'utf8'));
  await using app = await serve({ nats: nats.url, kinds: [Wallet, Job], logger });
  expect(await app.actor(Job, 'answered').retry()).toMatchObject({ skipped: 1 });
  for (const id of ['left', 'deleted', 'keyed']) {
    await app.actor(Job, id).retry();
    const job = await app.actor(Job, id).until(({ status }) => status?.state.ended.length === 1, WAIT);
    expect([job.status?.state.ended, await Wallet.of(app, id).count()]).toEqual([[keys[id]], 1]);
  }
});

test('the fields of 0.9: the state and the keys of a failed handler', async () => {
  await using nats = await startNats();
  await unpack(nats, '0.9.0');
  const Wallet = defineHandlers({
    kind: 'Wallet',
    state: { booked: [] as (number | string)[] },
    mutations: { book: ({ state }, what: number | string) => state.booked.push(what) },
  });
  // The stored run failed after an earlier call without a key. It has a digest of this `{ key }` option's source text,
  // which Jest's compiler would reformat.
  const ship: () => Promise<void> = runInThisContext(`(Wallet) => async ({ state, id, call }) => {
    await call(Wallet, id, { key: 'shipped' }).book('shipped');
    state.isDone = true;
  }`)(Wallet);
  const Job = defineHandlers({
    kind: 'Job',
    state: { amount: 1, isDone: false },
    requestIds: { retention: 3e12 },
    deadLetterRetention: 3e12,
    mutations: { set() {} },
    handlers: {
      // Each stored run has booked its amount, and then failed.
      async pay({ state, id, call }) {
        await call(Wallet, id, { key: 'debit' }).book(id === 'varying' ? 7 : state.amount);
        state.isDone = true;
      },
      ship,
    },
  });
  await using app = await serve({ nats: nats.url, kinds: [Wallet, Job], logger });
  for (const id of ['gone', 'replaced'])
    expect(await app.actor(Job, id).retry()).toMatchObject({ skipped: 1 });
  const bookings = { alike: [1], changed: [1], varying: [1], fixed: ['failed', 'shipped'] };
  for (const [id, booked] of Object.entries(bookings)) {
    await app.actor(Job, id).retry();
    await app.actor(Job, id).until(({ status }) => status?.state.isDone === true, WAIT);
    expect([id, (await app.actor(Wallet, id).get()).status?.state.booked]).toEqual([id, booked]);
  }
  const left = await until('only the skipped work and the entries for review are left', async () => {
    const letters = (await app.resource('deadletters').list()).items as DeadLetter[];
    const rows = letters.map(({ spec }) => `${spec?.receiver?.name} ${spec?.review ?? 'kept'}`);
    return rows.length === 4 && rows.includes('fixed SkippedCall') ? rows.sort() : undefined;
  });
  expect(left).toEqual(['changed SkippedCall', 'fixed SkippedCall', 'gone kept', 'replaced kept']);
});

test('0.10, which adds no field to actors: a finished, a failed and a running handler', async () => {
  await using nats = await startNats();
  await unpack(nats, '0.10.0');
  const Wallet = defineHandlers({
    kind: 'Wallet',
    state: { booked: [] as number[] },
    mutations: { book: ({ state }, amount: number) => state.booked.push(amount) },
  });
  const Job = defineHandlers({
    kind: 'Job',
    state: { isDone: false },
    requestIds: { retention: 3e12 },
    deadLetterRetention: 3e12,
    handlers: {
      // Each stored run has booked its amount.
      async pay({ state, id, call }, amount: number) {
        await call(Wallet, id, { key: 'debit' }).book(amount);
        state.isDone = true;
        return -amount;
      },
    },
  });
  await using app = await serve({ nats: nats.url, kinds: [Wallet, Job], logger });
  expect(await Job.of(app, 'done').pay(1, { requestId: 'first', ...WAIT })).toBe(1);
  await app.actor(Job, 'failed').retry();
  for (const [id, amount] of Object.entries({ done: 1, failed: 2, running: 3 })) {
    await app.actor(Job, id).until(({ status }) => status?.state.isDone === true, WAIT);
    expect([id, (await app.actor(Wallet, id).get()).status?.state.booked]).toEqual([id, [amount]]);
  }
});
