// Binds 1,000 PersistentVolumeClaims at once, either to volumes that one real node provisions or to existing volumes.
import { type Client, clientOf } from '../messaging/client/index.ts';
import type { World } from '../messaging/ports.ts';
import { subjectsOf } from '../messaging/subjects.ts';
import type { KubeObject } from '../schemas/object.ts';
import { type Figure, quantile } from './figures.ts';
import { openRealStage } from './real-stage.ts';
import { claimOf, makeClass } from './volumes.ts';
import { CLUSTER, openStage } from './worlds.ts';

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
  await using stage = await openRealStage();
  const { client, world } = stage;
  const baseline = await created(client, (index) => claimOf(`none-${index}`, '', SIZE));
  const name = await makeClass(stage, 'troupe.dev/local-path', 'Immediate');
  return figuresOf('bound', await boundAt(world, client, name), baseline);
}

/**
 * `claims-found-…`: the same with existing volumes. Baseline: the time to store the volumes. `claims-found-answer`: the
 * host's longest response time during the run.
 */
export async function claimsFound(): Promise<Figure[]> {
  await using stage = await openStage();
  await stage.spawn('host', 'h1');
  const [world, other] = [await stage.connect('load'), await stage.connect('probe')];
  const [client, probe] = [world, other].map((one) => clientOf({ ...one, cluster: CLUSTER })) as [
    Client,
    Client,
  ];
  const baseline = await created(client, volumeOf);
  const ending = new AbortController();
  const answered = longestAnswer(other, probe, ending.signal);
  const bound = await boundAt(world, client, 'there');
  ending.abort();
  const longest = { name: 'claims-found-answer', value: await answered, unit: 'ms' };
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

async function longestAnswer({ clock }: World, client: Client, signal: AbortSignal): Promise<number> {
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
async function boundAt({ bus, clock }: World, client: Client, storageClass: string): Promise<number[]> {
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
  await created(client, (index) => claimOf(`${storageClass}-${index}`, storageClass, SIZE));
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
async function created(client: Client, make: (index: number) => KubeObject): Promise<number> {
  const since = performance.now();
  let next = 0;
  const worker = async () => {
    while (next < CLAIMS) {
      next += 1;
      await client.create(make(next));
    }
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, worker));
  return performance.now() - since;
}
