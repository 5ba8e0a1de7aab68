// A replicated bucket as an earlier release created it. Troupe creates none on a NATS cluster older than 2.11.
import { OLDEST_SERVER } from '../../messaging/nats/features.ts';
import { streamConfig } from '../../messaging/nats/store.ts';
import { until } from './real-cluster.ts';

/** `request` resolves to the parsed reply. */
export async function createExistingBucket(
  request: (subject: string, body: string) => Promise<{ config?: object }>,
  name: string,
): Promise<void> {
  const config = JSON.stringify(streamConfig(name, { replicas: 3 }, OLDEST_SERVER));
  const create = () => request(`$JS.API.STREAM.CREATE.KV_${name}`, config).catch(() => undefined);
  await until('the bucket is created', async () => (await create())?.config);
}
