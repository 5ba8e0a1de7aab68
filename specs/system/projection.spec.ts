// The program of the guide to projections, with shorter timeouts, on a real nats-server and Debian's PostgreSQL.
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { connectApp, defineHandlers, defineKind, defineLog, serve } from 'troupe/actors';
import { assign, createMachine } from 'xstate';
import { startPostgres } from '../support/postgres.ts';
import { troupe, until } from '../support/real-cluster.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

jest.setTimeout(180_000);

const ROOT = resolve(import.meta.dirname, '../..');
const logger = { debug() {}, info() {}, warn() {}, error() {} };
const range = (length: number) => [...Array(length).keys()];
const Order = defineHandlers({
  kind: 'Order',
  state: { cents: 0 },
  handlers: { place: async (_, _cents: number) => {}, annotate: async (_, _note: string) => {} },
});

const replicas = new Set<ChildProcess>();
let folder: string;
beforeAll(() => {
  // Inside the package, so that the program can import it by name.
  folder = mkdtempSync(join(ROOT, 'dist', '.projection-'));
  const guide = readFileSync(join(ROOT, 'docs/guides/projections.md'), 'utf8');
  const blocks = [...guide.matchAll(/^```js\n([\s\S]*?)^```$/gm)].map(([, code]) => code);
  const query = blocks.pop();
  const driver = `
    process.on('message', async () => { ${query}; process.send(rows); });
    process.on('disconnect', () => process.exit(1));
    process.send('ready');`;
  writeFileSync(join(folder, 'replica.mjs'), blocks.join('').replaceAll('30_000', '3_000') + driver);
});
afterAll(() => {
  for (const replica of replicas) replica.kill('SIGKILL');
  rmSync(folder, { recursive: true });
});

async function replyOf(replica: ChildProcess) {
  const [reply] = await Promise.race([once(replica, 'message'), once(replica, 'exit')]);
  if (replica.exitCode !== null) throw new Error(`the replica exited: ${replica.stderr!.read()}`);
  return reply;
}

async function startGuide(nats: { url: string }, postgres: { url: string }) {
  const replica = fork(join(folder, 'replica.mjs'), {
    env: { NATS_URL: nats.url, DATABASE_URL: postgres.url },
    execArgv: [],
    stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
  });
  replicas.add(replica);
  await replyOf(replica);
  replica.stderr!.resume();
  return replica;
}

test('the table takes any ID and text, and outlasts a refused actor and a stalled batch', async () => {
  await using nats = await userNats(JETSTREAM);
  await using postgres = await startPostgres();
  const replica = await startGuide(nats, postgres);
  await using web = await connectApp({ nats: nats.url, kinds: [Order], logger });
  const select = async (sql: string) => {
    replica.send('query');
    await replyOf(replica);
    return postgres.query(sql).split('\n').sort();
  };
  const untilRow = (sql: string) => until(sql, () => postgres.query(sql) || undefined, 60_000);

  for (const text of ['a\0', 'a\\u0000', 'a\ud83d', 'a\ude00', `a😀'"`])
    await Order.of(web, text).annotate(text);
  await Order.of(web, '€'.repeat(3_000)).place(7);
  await Order.of(web, '').place(7);
  expect(await select(`SELECT id FROM orders WHERE id = note AND id <> ''`)).toEqual(
    ['a\\u0000', 'a\\\\u0000', 'a\\ud83d', 'a\\ude00', `a😀'"`].sort(),
  );
  await web.actor(Order, 'a\0').erase();
  expect(await select(`SELECT count(*) FROM orders WHERE id <> 'o1'`)).toEqual(['6']);

  for (const [cents, namespace] of ['east', 'west', 'gone'].entries())
    await Order.of(web, { namespace, id: 'twin' }).place(cents);
  await web.actor(Order, { namespace: 'gone', id: 'twin' }).delete();
  expect(await select(`SELECT namespace, cents FROM orders WHERE id = 'twin'`)).toEqual(['east|0', 'west|1']);

  const command = async (...args: string[]) =>
    (await troupe(['actor', ...args], undefined, { TROUPE_SERVER: nats.url })).stdout;
  await Order.of(web, 'o2').place(3e9);
  await Order.of(web, 'o3').place(1);
  await untilRow(`SELECT id FROM orders WHERE id = 'o3'`);
  await until('it is listed', async () => (await web.failures())[0]);
  expect(await command('failures', 'orders')).toMatch(
    /refused by the projection sql.*out of range.*Actors: +o2\n/s,
  );
  expect(await command('cancel', 'order/o2')).toContain('1 failure');
  expect(await select(`SELECT count(*) FROM orders WHERE id = 'o2'`)).toEqual(['0']);
  expect(await command('retry', 'order/o2')).toContain('1 failure');
  await Order.of(web, 'o2').place(3);
  expect(await select(`SELECT cents FROM orders WHERE id = 'o2'`)).toEqual(['3']);

  // The commit outlasts the client's timeout, and takes effect while the deletion waits at the fence.
  postgres.query(`
    CREATE FUNCTION stall() RETURNS trigger AS 'BEGIN PERFORM pg_sleep(5); RETURN NEW; END' LANGUAGE plpgsql;
    CREATE CONSTRAINT TRIGGER stall AFTER INSERT ON orders INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION stall()`);
  await Order.of(web, 'erased').place(1);
  await untilRow(`SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'`);
  await web.actor(Order, 'erased').erase();
  expect(await select(`SELECT count(*) FROM orders WHERE id = 'erased'`)).toEqual(['0']);
  expect(await web.failures()).toEqual([]);
  replica.kill('SIGKILL');
});

test('the table equals the actors after kills of the replicas and of the database', async () => {
  await using nats = await userNats(JETSTREAM);
  await using postgres = await startPostgres();
  const startReplica = () => startGuide(nats, postgres);
  const running = await Promise.all([startReplica(), startReplica()]);
  await using web = await connectApp({ nats: nats.url, kinds: [Order], logger });
  let writes = 0;
  let isWriting = true;
  const writing = (async () => {
    for (; isWriting; writes += 1) {
      const id = `order ${(writes * 7) % 40}`;
      const write =
        writes % 9 === 0 ? web.actor(Order, id).delete() : Order.of(web, id).place(writes % 9_000);
      await write.catch(({ code }) => expect(['NOT_FOUND', 'TIMEOUT', 'UNAVAILABLE']).toContain(code));
    }
  })();
  const writeMore = () => {
    const target = writes + 40;
    return until('more writes are acknowledged', () => writes > target || undefined, 60_000);
  };

  // One of the first two replicas runs the projection.
  for (const _ of range(2)) {
    await writeMore();
    running.shift()!.kill('SIGKILL');
    running.push(await startReplica());
  }
  await postgres.crash();
  await writeMore();
  await postgres.start();
  await writeMore();
  isWriting = false;
  await writing;

  running[0]!.send('query');
  expect(await replyOf(running[0]!)).toEqual([{ id: 'o1' }]);
  const exported = await troupe(['actor', 'export', 'orders'], undefined, { TROUPE_SERVER: nats.url });
  expect(exported).toMatchObject({ code: 0, stderr: '' });
  const { items } = await web.resource(Order).list();
  const stored = items.map(
    ({ metadata, status }) => `${metadata.name.replace('~20', ' ')}|${status.state.cents}`,
  );
  const lines = exported.stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  expect(stored.length).toBeGreaterThan(30);
  expect(postgres.query('SELECT id, cents FROM orders').split('\n').sort()).toEqual(stored.sort());
  expect(lines.map(({ id, context }) => `${id}|${context.state.cents}`).sort()).toEqual(stored);
});

test('an export has what the status hides, large values, and logs', async () => {
  await using nats = await userNats(JETSTREAM);
  const Lines = defineLog<number>();
  const write = [
    assign({ text: ({ event }: any) => event.text }),
    Lines.append(() => 1),
    Lines.append(() => 2),
  ];
  const Draft = defineKind({
    kind: 'Draft',
    log: Lines,
    machine: createMachine({ context: { at: new Date(0) }, on: { write: { actions: write } } } as any),
    status: () => ({ phase: 'hidden' }),
  });
  await using app = await serve({ nats: nats.url, kinds: [Draft], logger });
  const text = 'x\n'.repeat(20_000);
  await app.actor(Draft, 'a/b').send({ type: 'write', text } as any);
  await app.actor(Draft, { namespace: 'other', id: 'c' } as any).send({ type: 'write', text: '' } as any);
  const run = (...args: string[]) =>
    troupe(['actor', 'export', ...args], undefined, { TROUPE_SERVER: nats.url });
  const linesOf = async (...args: string[]) =>
    (await run('drafts', ...args)).stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
  expect(await linesOf()).toMatchObject([{ id: 'a/b', namespace: 'default', version: 1, context: { text } }]);
  expect((await linesOf('-A')).map(({ id }) => id).sort()).toEqual(['a/b', 'c']);
  expect(await linesOf('--log')).toEqual(
    [1, 2].map((value) => ({ id: 'a/b', namespace: 'default', position: value, value })),
  );
  expect(await run('deadletters')).toMatchObject({
    stderr: expect.stringContaining('not a kind from defineKind'),
  });
});

test('an export right after a deploy has the upgraded state', async () => {
  await using nats = await userNats(JETSTREAM);
  const priceOf = (options = {}) =>
    defineKind({
      kind: 'Price',
      machine: createMachine({ context: { amount: 2 }, on: { touch: {} } }),
      status: () => ({ phase: 'hidden' }),
      ...options,
    });
  const scaled = (factor: number) => (record: any) => ({
    ...record,
    actor: { ...record.actor, context: { amount: record.actor.context.amount * factor } },
  });
  const Before = priceOf();
  const first = await serve({ nats: nats.url, kinds: [Before], logger });
  await Promise.all(range(200).map((at) => first.actor(Before, `p${at}`).send({ type: 'touch' })));
  await first.close();
  const InCents = priceOf({ upgrades: [{ name: 'cents', up: scaled(100), down: scaled(0.01) }] });
  await using _app = await serve({ nats: nats.url, kinds: [InCents], logger });
  const { stdout } = await troupe(['actor', 'export', 'prices'], undefined, { TROUPE_SERVER: nats.url });
  expect(stdout.match(/"version":2,"state":\{\},"context":\{"amount":200\}/g)).toHaveLength(200);
});
