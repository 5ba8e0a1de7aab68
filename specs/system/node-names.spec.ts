// Two machines with the same node name, on a real nats-server. The second is rejected while the first sends heartbeats,
// and takes over when they stop. The first terminates its containers as soon as it learns of the takeover.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type RunningHost, startHost } from '../../actors/host.ts';
import { type Client, clientOf } from '../../client/index.ts';
import { type NatsServer, startNatsServer } from '../../daemon/nats-server/index.ts';
import { connectNats, type NatsWorld } from '../../messaging/nats/index.ts';
import type { World } from '../../messaging/ports.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { podNamed } from '../support/kernel-world.ts';
import { waitLimit } from '../support/load.ts';
import { AgentMachine } from '../support/machines.ts';
import { until } from '../support/real-cluster.ts';

jest.setTimeout(60_000);

const CLUSTER = 'names';
const clock = systemClock();
const random = systemRandom();
const worlds = new Map<string, NatsWorld & World>();
let directory: string;
let server: NatsServer;
let host: RunningHost;
let client: Client;

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-names-'));
  server = await startNatsServer({ directory });
  for (const name of ['host', 'client', 'first-1', 'first-2', 'second-1']) {
    const target = { servers: server.url, ...server.credentials };
    const nats = await connectNats({ ...target, name, clock, random, trace: silentTrace });
    worlds.set(name, { ...nats, clock, random, trace: silentTrace });
  }
  host = await startHost({ world: worlds.get('host')!, cluster: CLUSTER, name: 'h1' });
  client = clientOf({ ...worlds.get('client')!, cluster: CLUSTER });
});

afterAll(async () => {
  await client.close();
  await host.stop();
  for (const { close } of worlds.values()) await close();
  await server.stop();
  rmSync(directory, { recursive: true });
});

const machineOptions = { cluster: CLUSTER, clock, random, of: (name: string) => worlds.get(name)! };

test('only one machine holds a node name at a time, and the replaced machine terminates its containers', async () => {
  const [first, second] = [
    new AgentMachine(machineOptions, 'first'),
    new AgentMachine(machineOptions, 'second'),
  ];
  await first.start('n1');
  await first.agent!.ready;
  await client.create(podNamed('web', { nodeName: 'n1' }));
  const timeout = waitLimit(45_000);
  const before = await client.pod('web').until(({ status }) => status?.phase === 'Running', timeout);
  expect(before.status!.hostIP).toBe('192.0.2.5');

  await second.start('n1');
  await until('users are told', async () => {
    const { items } = await client.list('events', { fieldSelector: 'involvedObject.kind=Node' });
    return items.find(({ reason }) => reason === 'NodeNameConflict');
  });
  expect([await first.running(), await second.running()]).toEqual([['web'], []]);

  // The agent stops and its containers keep running, as after a kill.
  await first.agent!.stop({ leavePods: true });
  const moved = client.pod('web').until(({ status }) => status?.hostIP === '192.0.2.6', waitLimit(40_000));
  expect((await moved).metadata.uid).toBe(before.metadata.uid);
  expect([await first.running(), await second.running()]).toEqual([['web'], ['web']]);

  await first.start('n1');
  await until('the first one ends it', async () => ((await first.running()).length === 0 ? true : undefined));
  expect(await second.running()).toEqual(['web']);
  expect((await client.pod('web').get()).status).toMatchObject({ phase: 'Running', hostIP: '192.0.2.6' });
  for (const { agent } of [first, second]) await agent!.stop({ leavePods: true });
});
