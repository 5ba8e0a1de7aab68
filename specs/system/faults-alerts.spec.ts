// An unwell cluster with containerd: what a real Prometheus with the shipped rules and `doctor` say, and what the
// supervisor repairs. An alert counts once it is pending. actor-alerts.spec.ts checks when each one fires.
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { nodeResourceNames, statePaths } from '../../daemon/state/state-directory.ts';
import { SUPERVISE } from '../../daemon/supervision/roles.ts';
import { isRunning } from '../../messaging/system/process-state.ts';
import { allProcesses, commandLine, signalProcess } from '../../messaging/system/processes.ts';
import { gatewayAddress } from '../../schemas/pod-gateway.ts';
import { waitLimit } from '../support/load.ts';
import { followGuide, SHIPPED_RULES, startPrometheus } from '../support/prometheus.ts';
import {
  busybox,
  containerPids,
  type RealCluster,
  startRealCluster,
  troupe,
  until,
} from '../support/real-cluster.ts';
import { mountShare } from '../support/share.ts';

let cluster: RealCluster;
let prometheus: Awaited<ReturnType<typeof startPrometheus>>;
let work: string;
/** Holds the cluster's mount namespace, so that no other spec sees the share that hangs. */
let holder: ChildProcessWithoutNullStreams;
let launcher: string[];

beforeAll(async () => {
  work = await mkdtemp('/tmp/troupe-cluster-alerts-');
  const script = 'mount --make-rshared /; echo ready; exec cat';
  holder = spawn('unshare', ['--mount', '--propagation', 'slave', 'sh', '-ec', script]);
  await once(holder.stdout, 'data');
  launcher = ['nsenter', '-t', String(holder.pid), '-m', '--'];
  const flags = ['--backup-interval', '1h', '--node-monitor-grace-period', '15s'];
  cluster = await startRealCluster({ runtime: 'containerd', flags, launcher });
  const { ownJobs } = await followGuide(cluster.directory, work);
  prometheus = await startPrometheus('prometheus', SHIPPED_RULES + ownJobs, work);
  await prometheus.becomes('troupe_node_ready == 1 and on () troupe_node_pods and on () absent(ALERTS)');
}, 180_000);

afterAll(async () => {
  await prometheus?.[Symbol.asyncDispose]();
  // `down` keeps backups.
  if (cluster) await rm(statePaths(cluster.directory).backups, { recursive: true, force: true });
  const left = await cluster?.remove();
  holder.stdin.end();
  await rm(work, { recursive: true });
  expect(left).toEqual([]);
}, 120_000);

const alert = (name: string) => prometheus.becomes(`ALERTS{alertname="${name}"}`, 90_000);
const noAlert = (name: string) => prometheus.becomes(`absent(ALERTS{alertname="${name}"})`, 90_000);

async function doctor(): Promise<{ verdict: string; found: string; cure?: string }[]> {
  const { stdout } = await troupe(
    ['doctor', '--directory', cluster.directory, '-o', 'json'],
    () => {},
    {},
    launcher,
  );
  return JSON.parse(stdout).checks.filter(({ name }: { name: string }) => name === 'nodes');
}
const warnsOf = (found: RegExp) => [
  expect.objectContaining({ verdict: 'warning', found: expect.stringMatching(found) }),
];

test('[long] a backup is overdue while the supervisor takes none', async () => {
  const { backups } = statePaths(cluster.directory);
  const supervisor = await cluster.pidOf('up');
  signalProcess(supervisor, 'SIGSTOP');
  try {
    await rm(backups, { recursive: true, force: true });
    await mkdir(backups);
    await writeFile(join(backups, 'spec@n1-20200101T000000Z.backup'), '');
    expect(await alert('TroupeBackupOverdue')).toMatchObject({
      metric: { instance: 'n1-host', location: 'directory' },
    });
  } finally {
    await rm(join(backups, 'spec@n1-20200101T000000Z.backup'));
    signalProcess(supervisor, 'SIGCONT');
  }
  await noAlert('TroupeBackupOverdue');
}, 180_000);

test('[long] a container is in a crash loop', async () => {
  await cluster.client.create(busybox('crashing', ['false']));
  expect(await alert('TroupePodCrashLooping')).toMatchObject({
    metric: { namespace: 'default', pod: 'crashing', container: 'main' },
  });
  await cluster.client.delete('pods', 'crashing');
  await prometheus.becomes('absent(troupe_container_crash_looping)');
}, 180_000);

test('[long] another program has the port of the DNS process', async () => {
  const { bridge } = nodeResourceNames(cluster.directory);
  const { spec } = await cluster.client.get('nodes', 'n1');
  const agent = await cluster.pidOf('node');
  const dns = allProcesses().find(
    (pid) => /dns/.test(commandLine(pid).join(' ')) && commandLine(pid).includes(bridge),
  )!;
  const other = createSocket('udp4');
  signalProcess(agent, 'SIGSTOP');
  try {
    signalProcess(dns, 'SIGKILL');
    await until('the port is free', () => (isRunning(dns) ? undefined : true));
    await once(other.bind(53, gatewayAddress(String(spec!.podCIDR))), 'listening');
    signalProcess(agent, 'SIGCONT');
    expect(await alert('TroupeNodeDNSFailing')).toMatchObject({ metric: { node: 'n1' } });
    expect(await doctor()).toEqual(warnsOf(/^n1 has the condition DNSUnavailable: /));
  } finally {
    signalProcess(agent, 'SIGCONT');
    other.close();
  }
  await noAlert('TroupeNodeDNSFailing');
}, 240_000);

test('[long] the share of a running pod hangs', async () => {
  const share = await mountShare(work, launcher);
  try {
    const volumes = [{ name: 'data', hostPath: { path: share.path } }];
    await cluster.client.create(busybox('sharing', ['sleep', '3600'], { volumes }));
    await cluster.client.pod('sharing').until(({ status }) => status?.phase === 'Running', waitLimit(60_000));
    share.hang();
    expect(await alert('TroupeNodeShareHung')).toMatchObject({ metric: { node: 'n1' } });
    expect(await doctor()).toEqual(warnsOf(/^n1 has the condition SharesUnavailable: .*exported-/));
  } finally {
    await share.remove();
  }
  await noAlert('TroupeNodeShareHung');
}, 300_000);

test('[long] a hung agent is named and a hung host is missed, until a supervisor that has adopted them replaces both', async () => {
  const { metadata } = await cluster.client.create(busybox('kept', ['sleep', '3600']));
  await cluster.client.pod('kept').until(({ status }) => status?.phase === 'Running', waitLimit(60_000));
  const containers = await containerPids(cluster.directory, metadata.uid!);
  const [agent, host] = [await cluster.pidOf('node'), await cluster.pidOf('host')];
  await cluster.kill('up');
  signalProcess(agent, 'SIGSTOP');
  expect(await alert('TroupeNodeNotReady')).toMatchObject({ metric: { node: 'n1' } });
  const checks = await doctor();
  expect(checks).toEqual(warnsOf(/^n1 is not Ready: /));
  const advice = /"troupe (.*)"/.exec(checks[0]!.cure!)![1]!;
  expect((await troupe(advice.split(' '))).stdout).toContain('NodeStatusUnknown');

  signalProcess(host, 'SIGSTOP');
  const supervisor = troupe(['up', '--directory', cluster.directory, SUPERVISE], () => {}, {}, launcher);
  expect(await doctor()).toEqual(warnsOf(/no host responds/));
  await until('both are killed', () => (isRunning(agent) || isRunning(host) ? undefined : true), 90_000);
  await prometheus.becomes('troupe_node_ready == 1', 120_000);
  expect(await doctor()).toEqual([{ name: 'nodes', verdict: 'ok', found: 'n1 is Ready' }]);
  await cluster.kill('up');
  const { stderr: log } = await supervisor;
  expect(log.match(/\w+, process \d+, was not responding.*/g)?.sort()).toEqual([
    `host, process ${host}, was not responding for 60 s, and was killed`,
    `node, process ${agent}, was not responding for 60 s, and was killed`,
  ]);
  expect(await containerPids(cluster.directory, metadata.uid!)).toEqual(containers);
}, 420_000);
