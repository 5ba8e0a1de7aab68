// Binds 1,000 PersistentVolumeClaims at once, either to volumes that one real node provisions or to existing volumes.
import { type Client, clientOf } from '../client/index.ts';
import type { World } from '../messaging/ports.ts';
import { subjectsOf } from '../messaging/subjects.ts';
import type { KubeObject } from '../schemas/object.ts';
import { type Figure, quantile } from './figures.ts';
import { openRealTestbed } from './real-testbed.ts';
import { repeat } from './repeat.ts';
import { CLUSTER, openTestbed } from './testbed.ts';
import { claimOf, createStorageClass } from './volumes.ts';

const CLAIMS = 1_000;
const IN_FLIGHT = 200;
const LIMIT_MS = 300_000;
const SIZE = '1Mi';
const PROBE_MS = 20;

/**
 * `claims-bound-p50`, `-p99`, `-all`: the time from the first request until that share of the claims is bound.
 * Baseline: the time to store as many claims that match no volume.
 */
export async function claimsBound(): Promise<Figure[]> {
  await using testbed = await openRealTestbed();
  const { client, world } = testbed;
  const baseline = await createAll(client, (index) => claimOf(`none-${index}`, '', SIZE));
  const name = await createStorageClass(testbed, 'troupe.dev/local-path', 'Immediate');
  return figuresOf('bound', await measureBindTimes(world, client, name), baseline);
}

/**
 * `claims-found-…`: the same with existing volumes. Baseline: the time to store the volumes. `claims-found-answer`: the
 * host's longest response time during the run.
 */
export async function claimsBoundToExisting(): Promise<Figure[]> {
  await using testbed = await openTestbed();
  await testbed.spawn('host', 'h1');
  const [world, other] = [await testbed.connect('load'), await testbed.connect('probe')];
  const [client, probe] = [world, other].map((one) => clientOf({ ...one, cluster: CLUSTER })) as [
    Client,
    Client,
  ];
  const baseline = await createAll(client, volumeOf);
  const controller = new AbortController();
  const maxResponse = maxResponseMs(other, probe, controller.signal);
  const bound = await measureBindTimes(world, client, 'there');
  controller.abort();
  const longest = { name: 'claims-found-answer', value: await maxResponse, unit: 'ms' };
  await Promise.all([client.close(), probe.close()]);
  return [...figuresOf('found', bound, baseline), longest];
}

function volumeOf(index: number): KubeObject {
  const name = `there-${index}`;
  const accessModes = ['ReadWriteOnce'];
  const spec = {
    accessModes,
    storageClassName: 'there',
    capacity: { storage: SIZE },
    hostPath: { path: `/${name}` },
  };
  return { apiVersion: 'v1', kind: 'PersistentVolume', metadata: { name }, spec };
}

async function maxResponseMs({ clock }: World, client: Client, signal: AbortSignal): Promise<number> {
  let longest = 0;
  while (!signal.aborted) {
    const since = clock.monotonic();
    await client.get('persistentvolumes', 'there-1');
    longest = Math.max(longest, clock.monotonic() - since);
    await clock.sleep(PROBE_MS, signal);
  }
  return longest;
}

/** Milliseconds after the first request at which each claim was bound. */
async function measureBindTimes(
  { bus, clock }: World,
  client: Client,
  storageClass: string,
): Promise<number[]> {
  const bound: number[] = [];
  const since = performance.now();
  const subject = `${subjectsOf(CLUSTER).root}.fact.persistentvolumeclaims.default.*.bound`;
  const all = new Promise<void>((resolve) => {
    bus.subscribe(subject, () => {
      bound.push(performance.now() - since);
      if (bound.length === CLAIMS) resolve();
    });
  });
  await bus.flush();
  await createAll(client, (index) => claimOf(`${storageClass}-${index}`, storageClass, SIZE));
  await Promise.race([all, clock.sleep(LIMIT_MS)]);
  const { items } = await client.list('persistentvolumeclaims');
  const count = items.filter(({ status }) => status?.phase === 'Bound').length;
  if (count < CLAIMS) throw new Error(`${CLAIMS - count} of ${CLAIMS} claims are not bound`);
  return bound;
}

function figuresOf(what: string, bound: readonly number[], baseline: number): Figure[] {
  const shares = Object.entries({ p50: 0.5, p99: 0.99, all: 1 });
  return shares.map(([word, share]) => {
    return { name: `claims-${what}-${word}`, value: quantile(bound, share), unit: 'ms', baseline };
  });
}

/** Creates the objects and returns the milliseconds until all are acknowledged. */
async function createAll(client: Client, build: (index: number) => KubeObject): Promise<number> {
  const since = performance.now();
  await repeat(CLAIMS, IN_FLIGHT, (index) => client.create(build(index + 1)));
  return performance.now() - since;
}
