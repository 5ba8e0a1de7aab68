// The booking example on real NATS, as two replicas with 200 callers, through a rolling deploy, a rollback and an input
// that kills its replica. The payment provider counts each idempotency key once.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import path from 'node:path';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { Booking } from '../../examples/kinds/booking.ts';
import { connect } from '../../index.ts';
import { type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';

const CALLERS = 200;

let cluster: RealCluster;
let client: Awaited<ReturnType<typeof connect>>;
const ended = new AbortController();
const replicas = new Set<ChildProcess>();
/** By booking, the idempotency key of each request. */
const requests = new Map<string, string[]>();
/** While it is set, the provider takes charges and does not answer. */
let gate: Promise<void> | undefined;

const provider = createServer(async (request, response) => {
  const { booking } = (await json(request)) as any;
  const keys = [...(requests.get(booking) ?? []), String(request.headers['idempotency-key'])];
  requests.set(booking, keys);
  await gate;
  if (keys.length === 1 && booking.endsWith('0')) response.writeHead(503);
  response.end(`receipt ${keys[0]}`);
});

const contextFile = () => path.join(cluster.directory, 'context.json');

beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'simulated' });
  client = await connect({ contextFile: contextFile() });
  await once(provider.listen(0, '127.0.0.1'), 'listening');
}, 120_000);
afterAll(async () => {
  ended.abort();
  for (const replica of replicas) replica.removeAllListeners('exit').kill('SIGKILL');
  provider.close().closeAllConnections();
  await client?.close();
  expect(await cluster?.remove()).toEqual([]);
}, 120_000);

/** Rejects with the output of a replica that refuses to start. */
async function startReplica(release: number) {
  const env = { ...process.env, PAYMENT_URL: `http://127.0.0.1:${(provider.address() as any).port}` };
  const args = ['specs/support/booking-replica.mjs', contextFile(), String(release)];
  const replica = spawn(process.execPath, args, { env, stdio: ['ignore', 'pipe', 'inherit'] });
  replicas.add(replica);
  replica.once('exit', () => replicas.delete(replica));
  const [output] = await Promise.race([once(replica.stdout, 'data'), once(replica, 'close')]);
  if (output && !String(output).includes('hosting')) throw new Error(String(output));
}

async function roll(release: number, between = async () => {}) {
  for (const [index, old] of [...replicas].entries()) {
    await startReplica(release);
    if (index === 0) await between();
    old.kill('SIGTERM');
    await once(old, 'exit');
  }
}

/** A caller repeats a request under its ID until the outcome is known. */
async function call(id: string, event: any, options: object = {}): Promise<any> {
  for (;;) {
    ended.signal.throwIfAborted();
    try {
      return await client.actor(Booking, id).ask(event, { requestId: `${id}-${event.type}`, ...options });
    } catch (error: any) {
      if (!['UNAVAILABLE', 'TIMEOUT', 'NO_HOST', 'TOO_MANY_REQUESTS'].includes(error.code)) throw error;
      await sleep(500);
    }
  }
}

const pay = (id: string, card = 'visa') => call(id, { type: 'pay', card }, { until: ['paid', 'declined'] });
const idsOf = (prefix: string, length = CALLERS) => Array.from({ length }, (_, at) => `${prefix}${at}`);
const holdAll = (ids: string[], holdMs?: number) =>
  Promise.all(ids.map((id) => call(id, { type: 'hold', cents: 500, holdMs })));
const statusOf = async (id: string): Promise<any> => (await client.actor(Booking, id).get()).status;

/** Runs `work` while all callers wait for their payments, of which the provider has taken some. */
async function whilePaying(ids: string[], work: () => Promise<void>) {
  let open = () => {};
  gate = new Promise((resolve) => {
    open = resolve;
  });
  await holdAll(ids);
  const paid = Promise.all(ids.map((id) => pay(id)));
  paid.catch(() => {});
  await until(
    'charges are in flight',
    async () => ids.filter((id) => requests.has(id)).length >= 50 || undefined,
    60_000,
  );
  await work().finally(open);
  const receipts = (await paid).map(({ status }) => status.context.receipt);
  expect(ids.map((id) => [...new Set(requests.get(id))].map((key) => `receipt ${key}`))).toEqual(
    receipts.map((one) => [one]),
  );
  expect(new Set(receipts).size).toBe(ids.length);
  return ids.filter((id) => requests.get(id)!.length > 1 && !id.endsWith('0')).length;
}

test('a rolling deploy makes each payment once, and loses no new event', async () => {
  await Promise.all([startReplica(1), startReplica(1)]);
  const ids = idsOf('a');
  const note = async () => void (await Promise.all(ids.slice(0, 10).map((id) => call(id, { type: 'note' }))));
  expect(await whilePaying(ids, () => roll(2, note))).toBeGreaterThan(0);
  expect((await Promise.all(ids.slice(0, 10).map(statusOf))).map(({ context }) => context.notes)).toEqual(
    Array(10).fill(1),
  );
}, 300_000);

test('a rollback is refused until it is prepared, and then keeps the payments and the holds', async () => {
  await until(
    'the new record version is written',
    async () => {
      await holdAll([`probe${Date.now()}`]);
      return (await client.resource(Booking).list({ fieldSelector: 'recordVersion=2' })).items[0];
    },
    60_000,
  );
  const repeated = await whilePaying(idsOf('b'), async () => {
    await holdAll(['expiring'], 8_000);
    await client.actor(Booking, 'b1').send({ type: 'cancel' });
    await expect(startReplica(1)).rejects.toThrow(
      'troupe actor rollback bookings.example.dev --record-version 1',
    );
    const stdout = 'bookings.example.dev is ready for the earlier release\n';
    expect(await cluster.troupe('actor', 'rollback', 'bookings')).toMatchObject({ code: 0, stdout });
    expect(await cluster.troupe('actor', 'rollback', 'bookings', '--move', 'hled=held')).toMatchObject({
      code: 0,
      stderr:
        'Warning: no recent release of Booking has the state "hled": check --move\n' +
        'rolling back to record version 1\n',
    });
    await roll(1);
  });
  expect(repeated).toBeGreaterThan(0);
  await until(
    'the hold expires',
    async () => (await statusOf('expiring')).phase === 'expired' || undefined,
    60_000,
  );
  await until(
    'the deferred event is handled',
    async () => (await statusOf('b1')).phase === 'refundDue' || undefined,
    60_000,
  );
}, 300_000);

test('an input that kills its replica fails alone', async () => {
  const ids = idsOf('c');
  await holdAll(['poisoned', ...ids]);
  const stop = new AbortController();
  let restarts = 0;
  const supervised = (async () => {
    for (; !stop.signal.aborted; await sleep(200)) {
      if (replicas.size >= 2) continue;
      restarts += 1;
      await startReplica(1);
    }
  })();
  const [poisoned, ...others] = await Promise.all([
    pay('poisoned', 'poison'),
    ...ids.map((id) => pay(id)),
  ]).finally(() => stop.abort());
  await supervised;
  expect(poisoned.status).toMatchObject({
    phase: 'declined',
    context: { problem: expect.stringContaining('its process died') },
  });
  expect(others.map(({ status }, at) => [status.phase, new Set(requests.get(ids[at]!)).size])).toEqual(
    ids.map(() => ['paid', 1]),
  );
  expect(restarts).toBeLessThanOrEqual(10);
}, 300_000);
