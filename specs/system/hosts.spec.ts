// Three hosts on three nats-servers, while clients create and delete pods. Each process is killed in turn. Hosts are
// also paused, paused together with the NATS leader, partitioned and upgraded. Afterwards the cluster must converge:
// each acknowledged pod exists and runs once, and no deleted pod remains.

import { Pod } from '../../actors/pod/actor.ts';
import { type ActorRecord, decodeRecord, newestVersion, versionOf } from '../../actors/runtime/index.ts';
import { decode } from '../../messaging/envelope.ts';
import { shardOf } from '../../messaging/identity.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { configMapOwnedBy, HOST_OUTAGES, publishLatePatch } from '../support/host-outages.ts';
import { type ControlPlane, SHARDS, startControlPlane } from '../support/host-processes.ts';
import { waitLimit } from '../support/load.ts';
import { until } from '../support/real-cluster.ts';
import { untilReplicated } from '../support/replicas.ts';

const clock = systemClock();
/** Timeout that only guards against hangs. */
const HANG_MS = 60_000;
/** A nats-server whose request to delete a consumer failed retries after 30 to 60 s. The delay is compiled in. */
const CONSUMER_REMOVAL_MS = 90_000;
/** Below the nodes' total pod capacity. */
const MAX_KEPT_PODS = 60;
/** Much longer than a shard lease. */
const OUTAGE_MS = 6_000;

let plane: ControlPlane;

beforeAll(async () => {
  plane = await startControlPlane();
}, 120_000);

afterAll(async () => {
  await plane?.remove();
}, 60_000);

const podNamed = (name: string): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name, namespace: 'default' },
  spec: { terminationGracePeriodSeconds: 0, containers: [{ name: 'main', image: 'nginx' }] },
});

/** Creates pods concurrently and deletes most of them, until `stop` is called. */
function churn(prefix: string) {
  const kept = new Map<string, string>();
  const deleted = new Set<string>();
  const refused: string[] = [];
  let number = 0;
  let isRunning = true;
  const work = async () => {
    while (isRunning) {
      const name = `${prefix}-${number++}`;
      try {
        const { metadata } = await plane.client.create(podNamed(name));
        if (number % 3 === 0 && kept.size < MAX_KEPT_PODS) kept.set(name, metadata.uid!);
        else {
          await plane.client.delete('pods', `default/${name}`);
          deleted.add(name);
        }
      } catch (error) {
        if (!(error instanceof TroupeError)) throw error;
        refused.push(`${name}: ${error.code} ${error.message}`);
      }
      await clock.sleep(100);
    }
  };
  const all = Promise.all(Array.from({ length: 6 }, work));
  return {
    kept,
    deleted,
    refused,
    async stop(): Promise<void> {
      // The scenario requires at least 100 pods.
      await until('100 pods are made', () => (number >= 100 ? true : undefined), HANG_MS);
      isRunning = false;
      await all;
    },
    /** Stops the workers even if the test fails. */
    async [Symbol.asyncDispose](): Promise<void> {
      isRunning = false;
      await all;
    },
  };
}

/** Waits until exactly the acknowledged and undeleted pods exist, each with one running container. */
async function expectConverged({ kept, refused }: ReturnType<typeof churn>): Promise<void> {
  expect(refused).toEqual([]);
  const wanted = [...kept.keys()].sort();
  const uids = [...kept.values()].sort();
  let found = '';
  const check = async () => {
    const { items } = await plane.client.list('pods');
    const running = items.filter(({ status }) => (status as { phase?: string })?.phase === 'Running');
    const names = running.map(({ metadata }) => metadata.name).sort();
    const all = plane.nodes.map(({ machine }) => machine.runtime.listContainers());
    const containers = (await Promise.all(all)).flat().filter(({ state }) => state === 'running');
    const run = containers.map(({ labels }) => labels['io.kubernetes.pod.uid']!).sort();
    found = `${items.length} pods, ${names.length} running, ${run.length} containers; ${wanted.length} kept`;
    const isSame = (left: unknown, right: unknown) => JSON.stringify(left) === JSON.stringify(right);
    return items.length === wanted.length && isSame(names, wanted) && isSame(run, uids) ? true : undefined;
  };
  await until('what was kept runs and nothing else', check, HANG_MS).catch(async (error: Error) => {
    throw new Error(`${error.message}: ${found}\n${(await describeStuckPods()).join('\n')}`);
  });
  const { items } = await plane.client.list('pods');
  expect(new Map(items.map(({ metadata }) => [metadata.name, metadata.uid]))).toEqual(kept);
  for (const name of kept.keys()) await plane.client.delete('pods', `default/${name}`);
}

/** Describes each pod that is not running: its actor's state and the host that leases its shard. */
async function describeStuckPods(): Promise<string[]> {
  const { store } = plane.nats;
  const buckets = bucketsOf(plane.cluster);
  const [objects, leases] = [await store.bucket(buckets.objects), await store.bucket(buckets.leases)];
  const { items } = await plane.client.list('pods');
  const others = items.filter(({ status }) => (status as { phase?: string })?.phase !== 'Running');
  const lines = others.map(async ({ metadata: { name } }) => {
    const entry = await objects.get(`pods.default.${name}`);
    const lease = await leases.get(
      `shards.${shardOf({ plural: 'pods', namespace: 'default', name }, SHARDS)}`,
    );
    const { object, actor } = decodeRecord(entry!.value, entry!.key);
    const { host } = (lease ? decode(lease.value) : {}) as { host?: string };
    return `${name} on ${host}: ${JSON.stringify([actor.value, actor.deadlines, object.spec?.nodeName, object.status])}`;
  });
  return Promise.all(lines);
}

/** Waits until the stream has one consumer per live watcher, and none of a terminated one. */
async function expectNoLeakedConsumers(): Promise<void> {
  // Each host watches the objects once, and the indexer their headers. Agents and clients do not.
  const expected = plane.hosts.length + 1;
  await until(
    `the bucket has ${expected} consumers`,
    async () => ((await plane.stream())?.consumers === expected ? true : undefined),
    CONSUMER_REMOVAL_MS,
  );
}

/** A host that returns from an outage must not process the messages that its actors were sent during the outage. */
test('converges when each host in turn is killed with -9 and then becomes unreachable', async () => {
  const { client } = plane;
  await using work = churn('hosts');
  const names: string[] = [];
  for (const [index, host] of plane.hosts.entries()) {
    host.kill('SIGKILL');
    await host.restart();
    const name = await configMapOwnedBy(plane, host);
    names.push(name);
    await client.create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name, namespace: 'default' } });
    const heal = await HOST_OUTAGES[index]!(plane, host, () => publishLatePatch(plane, name));
    try {
      await clock.sleep(OUTAGE_MS);
      await client.patch('configmaps', `default/${name}`, { data: { writer: 'new owner' } });
    } finally {
      await heal();
    }
  }
  await work.stop();
  await expectConverged(work);
  await expectNoLeakedConsumers();
  const { items } = await client.list('configmaps', { namespace: 'default' });
  const found = items.map(({ metadata, data }) => [metadata.name, data]);
  expect(new Map(found as [string, unknown][])).toEqual(
    new Map(names.map((name) => [name, { writer: 'new owner' }])),
  );
}, 300_000);

/** The record versions in which pods are currently stored. */
async function storedVersions(): Promise<number[]> {
  const bucket = await plane.nats.store.bucket(bucketsOf(plane.cluster).objects);
  const { items } = await plane.client.list('pods');
  const entries = await Promise.all(items.map(({ metadata }) => bucket.get(`pods.default.${metadata.name}`)));
  const records = entries.flatMap((entry): ActorRecord[] =>
    entry?.operation === 'put' ? [decodeRecord(entry.value, entry.key)] : [],
  );
  return [...new Set(records.map(versionOf))].sort();
}

/** The newer host has a new record version for pods, and writes it once all hosts can read it. */
test('converges during a rolling upgrade of the hosts', async () => {
  await using work = churn('rolls');
  const newer = newestVersion(Pod) + 1;
  for (const host of plane.hosts) {
    // No host writes that version while any host cannot read it.
    expect(await storedVersions()).not.toContain(newer);
    await host.upgrade();
  }
  await until('pods are stored in the newer version', async () => {
    return (await storedVersions()).includes(newer) ? true : undefined;
  });
  await work.stop();
  await expectConverged(work);
}, 300_000);

test('converges when each nats-server in turn is killed with -9', async () => {
  await using work = churn('servers');
  for (const server of plane.servers.servers) {
    await server.kill();
    await server.restart();
    // Objects, leases and Events. A restart during a catch-up can leave an in-memory stream without a leader.
    await untilReplicated(plane.servers, 3, HANG_MS);
  }
  await work.stop();
  await expectConverged(work);
  await expectNoLeakedConsumers();
}, 300_000);

test('recovers after all hosts and nats-servers are killed at once and restarted', async () => {
  const { metadata } = await plane.client.create(podNamed('before'));
  await plane.client.pod('before').until(({ status }) => status?.phase === 'Running', waitLimit(HANG_MS));
  for (const host of plane.hosts) host.kill('SIGKILL');
  await Promise.all(plane.servers.servers.map((server) => server.kill()));
  await Promise.all(plane.servers.servers.map((server) => server.restart()));
  await Promise.all(plane.hosts.map((host) => host.restart()));
  const found = await plane.client.get('pods', 'default/before');
  expect(found.metadata.uid).toBe(metadata.uid);
  await plane.client.create(podNamed('after'));
  await plane.client.pod('after').until(({ status }) => status?.phase === 'Running', waitLimit(HANG_MS));
  await expectNoLeakedConsumers();
}, 300_000);
