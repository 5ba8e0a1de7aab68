// Measures what a bulk operation on every actor of a large kind costs a replica and its other callers.
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, clientOf } from '../client/index.ts';
import { MAX_RATE } from '../schemas/bulk-operation.ts';
import { Cart } from './cart-machine.ts';
import { type Figure, scaled } from './figures.ts';
import { residentMebibytes } from './process-usage.ts';
import { createOriginals, storeCopies, untilIndexed } from './stored-carts.ts';
import { CLUSTER, openTestbed, readReplica, terminateChild } from './testbed.ts';

const CARTS = scaled(100_000);
const CALLERS = 32;
const BASELINE_MS = scaled(10_000);
/** The callers stop after this long, so that the rest of the operation is soon over. */
const LOADED_MS = scaled(30_000);

/** The calls a second of callers that each ask their own cart, until `end` settles. */
async function callRate(client: Client, end: Promise<unknown>): Promise<number> {
  let calls = 0;
  let isOver = false;
  const since = performance.now();
  const caller = async (_: unknown, at: number) => {
    const cart = client.actor(Cart, { namespace: 'busy', id: `b${at}` });
    for (; !isOver; calls += 1) await cart.ask({ type: 'add' });
  };
  const stop = () => {
    isOver = true;
  };
  await Promise.all([...Array.from({ length: CALLERS }, caller), end.finally(stop)]);
  return calls / ((performance.now() - since) / 1_000);
}

/** `bulk`: an event to every cart, without a rate limit. Baseline: the same replica and callers without it. */
export async function* bulk(): AsyncIterable<Figure> {
  await using testbed = await openTestbed({ newerServer: true });
  const world = await testbed.connect('load');
  const client = clientOf({ ...world, cluster: CLUSTER });
  const start = () => testbed.serve({ name: 'r0', kinds: ['Cart'] });
  const first = await start();
  await createOriginals(client);
  await terminateChild(first);
  await storeCopies(world, CARTS, CARTS);
  // Building the index has a peak of its own, which would hide that of the operation.
  const indexer = await start();
  await untilIndexed(world);
  await terminateChild(indexer);
  const replica = await start();
  await callRate(client, sleep(BASELINE_MS / 2));
  const rateBefore = await callRate(client, sleep(BASELINE_MS));
  const peak = () => residentMebibytes(replica.pid!, 'VmHWM');
  const [peakBefore, liveBefore] = [peak(), await readReplica(replica, 'liveMebibytes')];
  const since = performance.now();
  const operation = client.actors(Cart, { all: true }).send({ type: 'add' }, { rate: MAX_RATE });
  const value = await callRate(client, Promise.race([operation, sleep(LOADED_MS)]));
  const live = await readReplica(replica, 'liveMebibytes');
  const result = await operation;
  if (result.succeeded !== CARTS + 2) throw new Error(`the operation ended as ${JSON.stringify(result)}`);
  const seconds = (performance.now() - since) / 1_000;
  const [peakAfter, liveAfter] = [peak(), await readReplica(replica, 'liveMebibytes')];
  // A replica that has just started is slower, which would make the operation look cheap.
  const baseline = Math.max(rateBefore, await callRate(client, sleep(BASELINE_MS)));
  yield { name: 'bulk-time', value: seconds, unit: 's' };
  yield { name: 'bulk-other-calls', value, unit: 'calls/s', baseline };
  yield { name: 'bulk-peak-memory', value: peakAfter, unit: 'MB', baseline: peakBefore };
  yield { name: 'bulk-live-memory', value: live, unit: 'MB', baseline: liveBefore };
  yield { name: 'bulk-live-memory-after', value: liveAfter, unit: 'MB', baseline: liveBefore };
}
