// Fills a store with carts for the benchmarks of idle actors. `ACTORS` sets their number.
import { setImmediate } from 'node:timers/promises';
import { decodeRecord, encodeRecord, readCheckpoint } from '../actors/runtime/index.ts';
import type { Client } from '../client/index.ts';
import type { World } from '../messaging/ports.ts';
import { bucketsOf } from '../messaging/subjects.ts';
import { Cart } from './cart-machine.ts';
import { CLUSTER } from './testbed.ts';

export const ACTORS = Number(process.env.ACTORS ?? 1_000_000);
/** The server stores one connection's messages in order, so one acknowledgement in this many bounds its queue. */
const ACKNOWLEDGE_EVERY = 1_000;
/** The indexer stores no checkpoint for fewer writes than this. */
const UNINDEXED_WRITES = 128;

/** Creates the cart `open`, and the cart `left`, which has a timer. */
export async function createOriginals(client: Client): Promise<void> {
  if (!Number.isInteger(ACTORS) || ACTORS < 1) throw new Error('ACTORS must be a positive integer');
  await client.actor(Cart, 'open').send({ type: 'add' });
  await client.actor(Cart, 'left').send({ type: 'leave' });
}

/** Copies their records straight into the store as `c0`, `c1` and so on. Nothing else may write meanwhile. */
export async function storeCopies(
  { bus, store, random }: World,
  timerEvery: number,
  count = ACTORS,
): Promise<void> {
  const { objects } = bucketsOf(CLUSTER);
  const bucket = await store.bucket(objects);
  const keyOf = (name: string) => `${Cart.kind.plural}.default.${name}`;
  const read = async (name: string) => decodeRecord((await bucket.get(keyOf(name)))!.value, name);
  const [open, left] = [await read('open'), await read('left')];
  const revisions: Promise<number>[] = [];
  for (let index = 0; index < count; index += 1) {
    const { object, actor } = index % timerEvery === 0 ? left : open;
    const metadata = { ...object.metadata, name: `c${index}`, uid: random.uuid() };
    const value = encodeRecord({ object: { ...object, metadata }, actor });
    if (index % ACKNOWLEDGE_EVERY === 0 || index === count - 1) {
      await revisions.at(-1);
      revisions.push(bucket.put(keyOf(metadata.name), value));
      await (index === 0 ? revisions[0] : setImmediate());
    } else {
      bus.publish(`$KV.${bucket.name}.${keyOf(metadata.name)}`, value);
    }
  }
  const stored = (await revisions.at(-1)!) - (await revisions[0]!) + 1;
  if (stored !== count) throw new Error(`the store has ${stored} of ${count} carts`);
}

/** The copies have no headers, as after a restore, so the first replica must read them all. */
export async function untilIndexed({ store, clock }: World): Promise<void> {
  const bucket = await store.bucket(bucketsOf(CLUSTER).objects);
  const lag = async () =>
    (await bucket.lastRevision()) - ((await readCheckpoint(bucket)).checkpoint?.revision ?? 0);
  // The server answers nothing while it selects a snapshot.
  while ((await lag().catch(() => Infinity)) > UNINDEXED_WRITES) await clock.sleep(1_000);
}
