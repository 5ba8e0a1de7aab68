// Three hosts on three nats-servers, while pods are made and deleted: every process is killed in its turn; hosts are paused,
// paused together with the server that leads, cut off, and replaced by newer ones. In the end everything has settled: what
// was acknowledged is there and runs once, what was deleted is gone.

import { versionOf } from '../../actors/kernel/registry/versions.ts';
import { type ActorRecord, decodeRecord } from '../../actors/kernel/store/record.ts';
import { decode } from '../../messaging/envelope.ts';
import { shardOf } from '../../messaging/identity.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { AWAY, heldBy, tellLate } from '../support/absences.ts';
import { type ControlPlane, SHARDS, startControlPlane } from '../support/host-processes.ts';
import { until } from '../support/real-cluster.ts';
import { untilReplicated } from '../support/replicas.ts';

const clock = systemClock();
/** Only so that nothing hangs for ever. */
const HANG_MS = 60_000;
/** A nats-server that asked in vain for the removal of a consumer asks again after 30 to 60 s, as it is compiled. */
const REMOVED_MS = 90_000;
/** Fewer than the nodes take. */
const MOST_KEPT = 60;
/** Well beyond a lease. */
const AWAY_MS = 6_000;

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

/** Makes pods and deletes every other one, several at a time, until it is told to stop. */
function churn(prefix: string) {
  const kept = new Map<string, string>();
  const deleted = new Set<string>();
  const refused: string[] = [];
  let number = 0;
  let isOn = true;
  const work = async () => {
    while (isOn) {
      const name = `${prefix}-${number++}`;
      try {
        const { metadata } = await plane.client.create(podNamed(name));
        if (number % 3 === 0 && kept.size < MOST_KEPT) kept.set(name, metadata.uid!);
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
      // At least as many as the story asks for.
      await until('100 pods are made', () => (number >= 100 ? true : undefined), HANG_MS);
      isOn = false;
      await all;
    },
    /** However its test ends. */
    async [Symbol.asyncDispose](): Promise<void> {
      isOn = false;
      await all;
    },
  };
}

/** Nothing but what was acknowledged and kept is there, it runs, and runs once. */
async function settled({ kept, refused }: ReturnType<typeof churn>): Promise<void> {
  expect(refused).toEqual([]);
  const wanted = [...kept.keys()].sort();
  const uids = [...kept.values()].sort();
  let found = '';
  const look = async () => {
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
  await until('what was kept runs and nothing else', look, HANG_MS).catch(async (error: Error) => {
    throw new Error(`${error.message}: ${found}\n${(await unfinished()).join('\n')}`);
  });
  const { items } = await plane.client.list('pods');
  expect(new Map(items.map(({ metadata }) => [metadata.name, metadata.uid]))).toEqual(kept);
  for (const name of kept.keys()) await plane.client.delete('pods', `default/${name}`);
}

/** The pods that do not run: what they are doing, and who holds them. */
async function unfinished(): Promise<string[]> {
  const { store } = plane.nats;
  const buckets = bucketsOf(plane.cluster);
  const [objects, leases] = [await store.bucket(buckets.objects), await store.bucket(buckets.leases)];
  const { items } = await plane.client.list('pods');
  const others = items.filter(({ status }) => (status as { phase?: string })?.phase !== 'Running');
  const lines = others.map(async ({ metadata: { name } }) => {
    const entry = await objects.get(`pods.default.${name}`);
    const claim = await leases.get(
      `shards.${shardOf({ plural: 'pods', namespace: 'default', name }, SHARDS)}`,
    );
    const { object, actor } = decodeRecord(entry!.value, entry!.key);
    const { host } = (claim ? decode(claim.value) : {}) as { host?: string };
    return `${name} on ${host}: ${JSON.stringify([actor.value, actor.deadlines, object.spec?.nodeName, object.status])}`;
  });
  return Promise.all(lines);
}

/** As many watches as there are watchers, and none of those that are gone. */
async function noConsumerLeft(): Promise<void> {
  // Each host watches the objects once; agents and clients do not.
  await until(
    'each host has one consumer',
    async () => ((await plane.stream())?.consumers === plane.hosts.length ? true : undefined),
    REMOVED_MS,
  );
}

/** What an actor is told while its host is away is not done by that host when it returns. */
test('each host killed -9 and away in its turn', async () => {
  const { client } = plane;
  await using work = churn('hosts');
  const names: string[] = [];
  for (const [index, host] of plane.hosts.entries()) {
    host.kill('SIGKILL');
    await host.restart();
    const name = await heldBy(plane, host);
    names.push(name);
    await client.create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name, namespace: 'default' } });
    const comeBack = await AWAY[index]!(plane, host, () => tellLate(plane, name));
    try {
      await clock.sleep(AWAY_MS);
      await client.patch('configmaps', `default/${name}`, { data: { by: 'who took over' } });
    } finally {
      await comeBack();
    }
  }
  await work.stop();
  await settled(work);
  await noConsumerLeft();
  const { items } = await client.list('configmaps', { namespace: 'default' });
  const found = items.map(({ metadata, data }) => [metadata.name, data]);
  expect(new Map(found as [string, unknown][])).toEqual(
    new Map(names.map((name) => [name, { by: 'who took over' }])),
  );
}, 300_000);

/** In which versions pods are stored. */
async function storedVersions(): Promise<number[]> {
  const bucket = await plane.nats.store.bucket(bucketsOf(plane.cluster).objects);
  const { items } = await plane.client.list('pods');
  const entries = await Promise.all(items.map(({ metadata }) => bucket.get(`pods.default.${metadata.name}`)));
  const records = entries.flatMap((entry): ActorRecord[] =>
    entry?.operation === 'put' ? [decodeRecord(entry.value, entry.key)] : [],
  );
  return [...new Set(records.map(versionOf))].sort();
}

/** Each newer one stores pods in another version, once all can read it. */
test('each host replaced by a newer one in good order', async () => {
  await using work = churn('rolls');
  for (const host of plane.hosts) {
    // What one host cannot read yet nobody writes.
    expect(await storedVersions()).not.toContain(2);
    await host.upgrade();
  }
  await until('pods are stored in the newer version', async () => {
    return (await storedVersions()).includes(2) ? true : undefined;
  });
  await work.stop();
  await settled(work);
}, 300_000);

test('each nats-server killed -9 in its turn', async () => {
  await using work = churn('servers');
  for (const server of plane.servers.servers) {
    await server.kill();
    await server.restart();
    // Objects, leases and Events. A restart during a catch-up can leave an in-memory stream without a leader.
    await untilReplicated(plane.servers, 3, HANG_MS);
  }
  await work.stop();
  await settled(work);
  // Hosts need no more for that than the context file: alone/nats-cluster says how soon there is another leader.
  expect(plane.hosts.some((host) => host.hasSaid('requesting a NATS leader election'))).toBe(true);
  await noConsumerLeft();
}, 300_000);

test('everything killed at once and started again', async () => {
  const { metadata } = await plane.client.create(podNamed('before'));
  await plane.client.pod('before').until(({ status }) => status?.phase === 'Running', { withinMs: HANG_MS });
  for (const host of plane.hosts) host.kill('SIGKILL');
  await Promise.all(plane.servers.servers.map((server) => server.kill()));
  await Promise.all(plane.servers.servers.map((server) => server.restart()));
  await Promise.all(plane.hosts.map((host) => host.restart()));
  const found = await plane.client.get('pods', 'default/before');
  expect(found.metadata.uid).toBe(metadata.uid);
  await plane.client.create(podNamed('after'));
  await plane.client.pod('after').until(({ status }) => status?.phase === 'Running', { withinMs: HANG_MS });
  await noConsumerLeft();
}, 300_000);
