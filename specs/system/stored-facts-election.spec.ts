// Stored facts and `asOf` lists on three nats-servers, while the leader of the fact stream is killed.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startNatsCluster } from '../../daemon/nats-server/index.ts';
import { startCluster } from '../../index.ts';
import { FactLog } from '../../messaging/fact-log.ts';
import { newerServer } from '../support/newer-server.ts';
import { configMapOf } from '../support/retention.ts';

const OBJECTS = 600;

test('a reader gets each fact once and in order across a leader election', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-facts-'));
  const nats = await startNatsCluster({ directory, environment: newerServer });
  try {
    await using cluster = await startCluster({
      nats: { servers: nats.urls, ...nats.credentials },
      nodes: 0,
      hosts: 2,
      factRetention: {},
    });
    const info = (await new FactLog(cluster.hosts[0]!.kernel.world.bus, 'dev').info())!;
    expect(info.config.num_replicas).toBe(3);
    const leader = nats.servers[Number(info.cluster!.leader!.split('-').at(-1)) - 1]!;
    const written: number[] = [];
    const read: number[] = [];
    const write = async () => {
      for (let index = 0; index < OBJECTS; index += 1) {
        written.push(Number((await cluster.create(configMapOf(`c${index}`, ''))).metadata.resourceVersion));
      }
    };
    const follow = async () => {
      for await (const { data } of cluster.facts('configmaps', { since: 1 })) {
        if (read.push(data.revision) === OBJECTS) return;
        if (read.length === 20) await leader.kill();
      }
    };
    await Promise.all([write(), follow()]);
    expect(read).toEqual(written);
    expect((await cluster.list('cm', { asOf: written[549] })).items).toHaveLength(550);
  } finally {
    await nats.stop();
    rmSync(directory, { recursive: true });
  }
}, 120_000);
