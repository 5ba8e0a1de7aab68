// Measures what one team's load does to another team's requests, on one host with its gateway.
import type { ChildProcess } from 'node:child_process';
import { getPriority, setPriority } from 'node:os';
import { performance } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, clientOf } from '../client/index.ts';
import { UserCredentials } from '../daemon/signing/user-credentials.ts';
import { RBAC_API_VERSION } from '../schemas/access/rbac.ts';
import { type Access, ALLOW_LIST, configMap, httpsClient, LOADS } from './fairness-loads.ts';
import { type Figure, quantile } from './figures.ts';
import { CLUSTER, nextChildMessage, openTestbed, type Testbed, terminateChild } from './testbed.ts';

const SECONDS = Number(process.env.BENCH_SECONDS ?? 15);
const INTERVAL_MS = 10;
/** The quiet team opens them beforehand. Otherwise each stall would make it start a burst of TLS handshakes. */
const CONNECTIONS = 8;
/** The load's own CPU time would be spent on another computer. */
const LOAD_NICE_INCREMENT = 10;
const OWN_OBJECT = '/api/v1/namespaces/quiet/configmaps/small';

export interface HostReport {
  readonly server: string;
  readonly authority: string;
  readonly administrator: { readonly cert: string; readonly key: string };
  readonly pauses: number;
  readonly lost: number;
  readonly disconnects: number;
}

/**
 * `fairness`: the latency of one team's reads under each load of another team; baseline: the same reads before the
 * loads. `BENCH_LOADS=lists,watches` selects loads.
 */
export async function fairness(): Promise<Figure[]> {
  await using testbed = await openTestbed();
  const host = await testbed.spawn('api-host', 'h1');
  const world = await testbed.connect('bench');
  await using client = clientOf({ ...world, cluster: CLUSTER });
  const credentials = new UserCredentials({ world, context: { cluster: CLUSTER, server: '' } });
  const issue = (username: string) => credentials.issue({ username, groups: [], ttlMs: 3_600_000 });
  const [quiet, noisy, nobody] = [await issue('quiet'), await issue('noisy'), await issue('nobody')];
  await createTeams(client);
  const { server, authority } = await reportOf(host);
  const send = httpsClient({ server, authority, token: quiet.secret }, CONNECTIONS);
  const read = async () => {
    const code = await send(OWN_OBJECT);
    if (code !== 200) throw new Error(`the quiet team's read got ${code}`);
  };
  for (let warm = 0; warm < 250; warm += 1) await Promise.all(Array.from({ length: CONNECTIONS }, read));
  const access = { server, authority, token: noisy.secret, credentialWithoutRole: nobody.credential.id };
  // The first round is disturbed by the collection of the set-up's garbage. A high baseline would flatter the ratios.
  await latencies(read);
  const baseline = await latencies(read);
  const figures: Figure[] = [];
  for (const load of process.env.BENCH_LOADS?.split(',') ?? Object.keys(LOADS))
    figures.push(...(await measureLoad(testbed, load, access, read, baseline)));
  const { pauses, disconnects } = await reportOf(host);
  return [
    ...figures,
    { name: 'fairness-shard-pauses', value: pauses, unit: 'times' },
    { name: 'fairness-nats-disconnects', value: disconnects, unit: 'times' },
  ];
}

async function measureLoad(
  testbed: Testbed,
  load: string,
  access: Access,
  read: () => Promise<void>,
  baseline: number[],
): Promise<Figure[]> {
  const noise = await testbed.spawn('noise', JSON.stringify({ load, access }));
  setPriority(noise.pid!, Math.min(getPriority() + LOAD_NICE_INCREMENT, 19));
  const loaded = await latencies(read);
  noise.send('report');
  const codes = (await nextChildMessage(noise, 'noise')) as Record<string, number>;
  await terminateChild(noise);
  // The host finishes what is left of the load.
  await sleep(3_000);
  const figure = (name: string, share: number) => ({
    name: `fairness-${load}-${name}`,
    value: quantile(loaded, share),
    unit: 'ms',
    baseline: quantile(baseline, share),
  });
  const answers = Object.entries(codes).map(([code, value]) => ({
    name: `fairness-${load}-${code}`,
    value,
    unit: 'responses',
  }));
  return [figure('p50', 0.5), figure('p99', 0.99), figure('max', 1), ...answers];
}

/** Sends on a fixed schedule, so that a stall counts for every request that it delays. */
async function latencies(read: () => Promise<void>): Promise<number[]> {
  const samples: Promise<number>[] = [];
  for (
    const endsAt = performance.now() + SECONDS * 1_000;
    performance.now() < endsAt;
    await sleep(INTERVAL_MS)
  ) {
    const since = performance.now();
    samples.push(read().then(() => performance.now() - since));
  }
  return Promise.all(samples);
}

export function reportOf(host: ChildProcess): Promise<HostReport> {
  host.send('report');
  return nextChildMessage(host, 'api-host') as Promise<HostReport>;
}

async function createTeams(client: Client): Promise<void> {
  for (const name of ['quiet', 'noisy']) {
    const metadata = { name, namespace: name };
    await client.apply([
      { apiVersion: 'v1', kind: 'Namespace', metadata: { name } },
      {
        apiVersion: RBAC_API_VERSION,
        kind: 'RoleBinding',
        metadata,
        roleRef: { kind: 'ClusterRole', name: 'cluster-admin' },
        subjects: [{ kind: 'User', name }],
      },
    ]);
    await client.create(configMap('small', 10), { namespace: name });
  }
  await client.create(ALLOW_LIST);
  for (let index = 0; index < 40; index += 1)
    await client.create(configMap(`large${index}`, 500_000), { namespace: 'noisy' });
}
