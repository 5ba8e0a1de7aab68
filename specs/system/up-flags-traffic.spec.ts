// New flags for a cluster with real containers, while a pod uses NATS, a Service and the Kubernetes API.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { slowdown } from '../support/load.ts';
import {
  busybox,
  containerPids,
  type RealCluster,
  startRealCluster,
  troupe,
  until,
} from '../support/real-cluster.ts';

jest.setTimeout(240_000);

interface Counts {
  readonly answered: Record<string, number>;
  readonly failures: string[];
  readonly outagesMs: number[];
}

let cluster: RealCluster;
let traffic: ChildProcess;
let counts: () => Promise<Counts>;
let address: string;
let before: unknown;

const get = async (...what: string[]) =>
  JSON.parse((await cluster.troupe('get', ...what, '-o', 'json')).stdout);
const pidsOf = (...roles: ('nats-server' | 'host' | 'node')[]) => Promise.all(roles.map(cluster.pidOf));

/** What no change may alter: the container and its processes, and the time since which the node is Ready. */
async function unchanged(): Promise<unknown> {
  const [pod, node] = [await get('pod', 'web'), await get('node', 'n1')];
  const { containerID, restartCount } = pod.status.containerStatuses[0];
  const { status, lastTransitionTime } = node.status.conditions.find(({ type }: any) => type === 'Ready');
  const [pid] = await containerPids(cluster.directory, pod.metadata.uid);
  return { containerID, restartCount, pid, status, lastTransitionTime };
}

/** Resolves to the counts from before the command until every kind of request has been answered again. */
async function change(flags: string): Promise<Counts> {
  await counts();
  const { code, stderr } = await troupe([
    'up',
    '--detach',
    '--directory',
    cluster.directory,
    ...flags.split(' '),
  ]);
  expect([code, stderr]).toEqual([0, expect.any(String)]);
  const all = await counts();
  await until('all requests are answered', async () => {
    const { answered, failures, outagesMs } = await counts();
    all.failures.push(...failures);
    all.outagesMs.push(...outagesMs);
    return (Object.keys(answered).length === 3 && failures.length === 0) || undefined;
  });
  expect(await unchanged()).toEqual(before);
  return all;
}

beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'containerd' });
  const { client, directory } = cluster;
  const annotations = { 'nats.troupe.dev/subscribe': 'echo', 'nats.troupe.dev/publish': 'echo' };
  await client.apply({ apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'web', annotations } });
  const server = ['sh', '-c', 'mkdir /www; echo hello >/www/index.html; exec httpd -f -h /www'];
  const pod = busybox('web', server, { serviceAccountName: 'web', restartPolicy: 'Always' });
  const { metadata } = await client.create({ ...pod, metadata: { name: 'web', labels: { app: 'web' } } });
  const spec = { selector: { app: 'web' }, ports: [{ port: 80 }] };
  await client.create({ apiVersion: 'v1', kind: 'Service', metadata: { name: 'web' }, spec });
  await client.pod('web').until(({ status }) => status?.phase === 'Running');
  address = (await get('node', 'n1')).status.addresses[0].address;
  const script = 'echo $NATS_URL; echo $NATS_INBOX_PREFIX; cat $NATS_CREDS';
  const { stdout } = await cluster.troupe('exec', 'web', '--', 'sh', '-c', script);
  const [servers, inboxPrefix, ...creds] = stdout.split('\n');
  const urls = {
    service: `http://${(await get('service', 'web')).spec.clusterIP}/`,
    api: `https://${(await get('service', 'kubernetes')).spec.clusterIP}/readyz`,
  };
  const settings = JSON.stringify({ nats: { servers, inboxPrefix, creds: creds.join('\n') }, urls });
  const [pid] = await containerPids(directory, metadata.uid!);
  const command = [process.execPath, 'specs/support/steady-traffic.mjs', settings];
  traffic = spawn('nsenter', ['--net', `--target=${pid}`, ...command], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const lines = createInterface({ input: traffic.stdout! });
  counts = async () => {
    const reply = once(lines, 'line');
    traffic.stdin!.write('\n');
    return JSON.parse((await reply)[0]);
  };
  await until('the Service answers', async () => (await counts()).answered.service);
  before = await unchanged();
});

afterAll(async () => {
  traffic?.kill();
  expect(await cluster?.remove()).toEqual([]);
});

test('a backup schedule, an audit log and --api-listen fail no request, and restart no process', async () => {
  const [log, { backups }] = [`${cluster.directory}/audit.log`, statePaths(cluster.directory)];
  const pids = await pidsOf('nats-server', 'host', 'node');
  for (const flags of ['--backup-interval 2s', `--audit-log-path ${log}`, `--api-listen ${address}`]) {
    expect([flags, await change(flags)]).toMatchObject([flags, { failures: [], outagesMs: [] }]);
    expect(await pidsOf('nats-server', 'host', 'node')).toEqual(pids);
  }
  expect((await get('endpoints', 'kubernetes')).subsets[0].addresses).toEqual([{ ip: address }]);
  expect(readFileSync(log, 'utf8')).toContain('"resource":"pods"');
  await until('a backup is taken', () =>
    existsSync(backups) ? readdirSync(backups).find((name) => name.endsWith('.backup')) : undefined,
  );
  const off = '--backup-interval 0 --forget audit-log-path';
  expect(await change(off)).toMatchObject({ failures: [], outagesMs: [] });
  rmSync(backups, { recursive: true });
  rmSync(log);
});

test('a restart of the host or the agent leaves NATS and Services alone', async () => {
  expect(await change('--max-pods 50')).toMatchObject({ failures: [], outagesMs: [] });
  expect((await get('node', 'n1')).status.capacity.pods).toBe('50');
  const { failures, outagesMs } = await change('--max-replicas 5');
  expect([failures.filter((one) => !one.startsWith('api:')), outagesMs]).toEqual([[], []]);
});

test('--listen costs one short reconnection, and no request to a Service', async () => {
  const { failures, outagesMs } = await change(`--listen ${address}:4222`);
  expect(failures.filter((one) => one.startsWith('service:'))).toEqual([]);
  expect(outagesMs).toHaveLength(1);
  expect(outagesMs[0]).toBeLessThan(3_000 * slowdown());
});
