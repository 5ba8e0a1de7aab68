// Ages a store, and makes the cleaner's copies at a moment of the spec's choice.
import type { JetStreamClient } from '@nats-io/jetstream';
import { plainRecord } from '../../actors/runtime/store/record/plain-records.ts';
import { inParallel } from '../../messaging/parallel.ts';
import type { Bucket } from '../../messaging/ports.ts';

/** Copies the current values that match, the newest first, and removes their originals. */
export async function copyAll(bucket: Bucket, filter = '>'): Promise<void> {
  const keys: string[] = [];
  for await (const event of bucket.watch({ filter })) {
    if (event.type === 'current') break;
    keys.unshift(event.entry.key);
  }
  for (const key of keys) await bucket.trim(key, (await bucket.copy!((await bucket.get(key))!)) - 1);
}

/** Ages the store of the cluster `dev` with writes of one plain record. */
export async function writeFillers(jetstream: JetStreamClient, count: number, bytes = 0): Promise<void> {
  const metadata = { name: 'busy' };
  const value = JSON.stringify(
    plainRecord({ apiVersion: 'v1', kind: 'Filler', metadata, spec: { text: 'x'.repeat(bytes) } }),
  );
  await inParallel(Array.from({ length: count }), 32, () =>
    jetstream.publish('$KV.troupe_dev.fillers._.busy', value),
  );
}
