// The monitoring guide on a detached cluster with containerd, a joined host and a joined node. Prometheus
// scrapes it, and an OTLP endpoint on loopback receives its traces.
import { execFile, execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { hostKinds } from 'troupe';
import { nodeResourceNames, statePaths } from '../../daemon/state/state-directory.ts';
import { readComputerInfo } from '../../drivers/computer/real-computer.ts';
import { CGROUP_ROOT, isCgroupV2 } from '../../drivers/runtime/cgroups/cgroups.ts';
import { Order } from '../../examples/kinds/order.ts';
import { encode } from '../../messaging/envelope.ts';
import { startCollector } from '../support/collector.ts';
import { condaProgram } from '../support/conda-programs.ts';
import { kubectlFor } from '../support/kubectl-run.ts';
import { waitLimit } from '../support/load.ts';
import { followGuide, SHIPPED_RULES, startPrometheus } from '../support/prometheus.ts';
import { leftovers, type RealCluster, startRealCluster, troupe, until } from '../support/real-cluster.ts';
import { scriptPod } from '../support/script-pod.ts';
import { ancestry, metric, stages, webDeployment } from '../support/telemetry.ts';

const run = promisify(execFile);
/** Debian's build has no kubernetes_sd. */
const UPSTREAM_PROMETHEUS = condaProgram('prometheus');
const JOINED = { host: 'h2', node: 'n2' };
const PASSWORD = 'hunter2-hunter2';

let cluster: RealCluster;
let collector: Awaited<ReturnType<typeof startCollector>>;
let work: string;
const joinWarnings: string[] = [];
const { output } = kubectlFor(() => cluster);

beforeAll(async () => {
  work = await mkdtemp('/tmp/troupe-monitoring-');
  collector = await startCollector();
  const env = {
    OTEL_EXPORTER_OTLP_ENDPOINT: collector.url,
    OTEL_EXPORTER_OTLP_HEADERS: 'authorization=Bearer%20spec',
    OTEL_RESOURCE_ATTRIBUTES: 'deployment.environment.name=spec',
    OTEL_BSP_SCHEDULE_DELAY: '100',
  };
  const flags = ['--listen', (await readComputerInfo()).address];
  cluster = await startRealCluster({ runtime: 'containerd', flags, env });
  for (const [role, name] of Object.entries(JOINED)) {
    const created = await cluster.troupe(
      'token',
      'create',
      '--role',
      role,
      '--directory',
      cluster.directory,
      '-o',
      'json',
    );
    const joinEnv = {
      TROUPE_TOKEN: JSON.parse(created.stdout).token,
      OTEL_EXPORTER_OTLP_PROTOCOL: 'http/json',
      OTEL_LOGS_EXPORTER: 'otlp',
    };
    const args = [
      role,
      'join',
      '--name',
      name,
      '--directory',
      join(work, name),
      ...(role === 'node' ? ['--runtime', 'simulated'] : []),
    ];
    const { code, stderr } = await troupe(args, () => {}, { ...env, ...joinEnv });
    if (code !== 0) throw new Error(stderr);
    joinWarnings.push(stderr);
  }
}, 180_000);

afterAll(async () => {
  const left: string[] = [];
  for (const name of Object.values(JOINED)) {
    await troupe(['down', '--yes', '--directory', join(work, name)]);
    left.push(...(await leftovers(join(work, name))));
  }
  left.push(...((await cluster?.remove()) ?? []));
  collector.stop();
  await rm(work, { recursive: true });
  expect(left).toEqual([]);
}, 120_000);

/** A Deployment whose pod serves one metric. */
function shop(name: string, node: string) {
  const command = [
    'sh',
    '-c',
    'mkdir /www; echo "shop_orders 42" > /www/metrics; exec httpd -f -p 9100 -h /www',
  ];
  const ports = [{ name: node === 'n1' ? 'metrics' : 'other', containerPort: 9100 }];
  const deployment = webDeployment(name, 1, {
    image: 'busybox',
    command,
    ports,
    env: [{ name: 'PASSWORD', value: PASSWORD }],
  });
  Object.assign(deployment.spec.template.spec, { nodeSelector: { 'kubernetes.io/hostname': node } });
  return deployment;
}

/** The spans from the root to the start of this Deployment's container, once every process has exported its spans. */
function chainOf(name: string, root: string) {
  return until(`the trace of ${name}`, () => {
    const { spans } = collector;
    const start = spans.find(
      (span) =>
        span.name === 'cri StartContainer' && String(span.attributes['k8s.pod.name']).startsWith(name),
    );
    const chain = start && ancestry(spans, start);
    return chain?.[0]?.name === root ? chain : undefined;
  });
}

test('one trace follows kubectl apply through Deployment, ReplicaSet and Pod to containerd', async () => {
  const secret = {
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { name: 'db' },
    stringData: { password: PASSWORD },
  };
  await output('apply -f -', JSON.stringify(secret));
  await output('apply -f -', JSON.stringify(shop('shop', 'n1')));
  const chain = await chainOf('shop', 'gateway create deployments');
  expect(stages(chain)).toMatch(
    /^gateway api deployments replicasets( deployments| replicasets)* pods node cri$/,
  );
  expect(chain[0]).toMatchObject({
    parentId: undefined,
    attributes: { 'service.name': 'troupe-host', 'deployment.environment.name': 'spec' },
  });
  expect(chain.at(-1)!.attributes).toMatchObject({ 'service.name': 'troupe-node', 'k8s.node.name': 'n1' });
  const calls = collector.spans.filter(
    ({ traceId, name }) => traceId === chain[0]!.traceId && name.startsWith('cri '),
  );
  expect(calls.map(({ name }) => name.slice(4))).toEqual([
    'RunPodSandbox',
    'PullImage',
    'CreateContainer',
    'StartContainer',
  ]);

  expect(collector.spans.map(({ name }) => name)).toContain('secrets object.create');
  const sent = Buffer.concat(collector.requests.map(({ body }) => body));
  expect([sent.includes(PASSWORD), sent.includes(btoa(PASSWORD))]).toEqual([false, false]);
});

test("troupe apply and a NATS request continue the caller's trace to a joined node", async () => {
  const [cli, nats] = ['a'.repeat(32), 'b'.repeat(32)];
  const parent = (traceId: string) => `00-${traceId}-00f067aa0ba902b7-01`;
  await writeFile(join(work, 'cli.json'), JSON.stringify(shop('cli', 'n2')));
  const args = [
    '--context-file',
    statePaths(cluster.directory).context,
    'apply',
    '-f',
    join(work, 'cli.json'),
  ];
  expect(await troupe(args, () => {}, { TRACEPARENT: parent(cli) })).toMatchObject({ code: 0 });
  const options = { timeoutMs: 30_000, headers: { traceparent: parent(nats) } };
  await cluster.nats.bus.request(
    'troupe.spec.api.apply.deployments.default.nats',
    encode(shop('nats', 'n2')),
    options,
  );
  for (const [name, traceId] of Object.entries({ cli, nats })) {
    const chain = await chainOf(name, 'api apply deployments');
    expect(chain[0]).toMatchObject({ traceId, parentId: '00f067aa0ba902b7' });
    expect(chain.at(-1)!.attributes).toMatchObject({ 'service.instance.id': 'n2' });
  }
  const forms = new Set(
    collector.requests.map(({ path, type, authorization }) => `${path} ${type} ${authorization}`),
  );
  expect([...forms].sort()).toEqual([
    '/v1/traces application/json Bearer spec',
    '/v1/traces application/x-protobuf Bearer spec',
  ]);
});

test("an unsupported setting is reported by the command and in the detached process's log", async () => {
  const warning = 'OTEL_LOGS_EXPORTER is not supported and has no effect';
  expect(joinWarnings).toEqual(Array(2).fill(expect.stringContaining(`WARNING: ${warning}`)));
  expect(await readFile(statePaths(join(work, 'n2')).log('node'), 'utf8')).toContain(warning);
  const { stderr } = await troupe(['up', '--detach', '--directory', cluster.directory], () => {}, {
    OTEL_TRACES_EXPORTER: 'zipkin',
  });
  expect(stderr).toContain('WARNING: tracing is off: OTEL_TRACES_EXPORTER="zipkin" is not supported');
});

test.each([
  '/metrics',
  '/metrics/hosts/n1-host',
  '/metrics/hosts/h2',
  '/api/v1/nodes/n1/proxy/metrics',
  '/api/v1/nodes/n2/proxy/metrics',
])('%s passes promtool check metrics', async (path) => {
  const input = await output(`get --raw ${path}`);
  const samples = input.split('\n').filter((line) => line !== '' && !line.startsWith('#'));
  expect(samples.length).toBeGreaterThan(10);
  expect(samples.filter((line) => !line.startsWith('troupe_'))).toEqual([]);
  expect(execFileSync('promtool', ['check', 'metrics'], { input, encoding: 'utf8' })).toBe('');
});

describe("with the guide's commands and configuration", () => {
  let ownJobs: string;
  let podJob: string;

  beforeAll(async () => {
    ({ ownJobs, podJob } = await followGuide(cluster.directory, work));
  });

  test("Debian's Prometheus scrapes the gateway, the hosts and the agents", async () => {
    await using prometheus = await startPrometheus('prometheus', SHIPPED_RULES + ownJobs, work);
    const { query, becomes } = prometheus;
    await becomes('count(up == 1) == 7');
    await becomes(
      'count(container_memory_working_set_bytes > 0 and container_cpu_usage_seconds_total > 0) == 3',
    );
    const members = await query('up{job=~"troupe-(hosts|nodes)"}');
    expect(members.map((member) => member.metric.instance).sort()).toEqual(['h2', 'n1', 'n1-host', 'n2']);
    await becomes('sum(troupe_actors{resource="pods",state="running"}) == 3');
    await becomes('count(troupe_shards_held > 0) == 2 and sum(troupe_shards_held) == max(troupe_shards)');
    await becomes('troupe_pod_start_duration_seconds_count{instance="n2"} == 2');
    await becomes('troupe_pod_start_duration_seconds_sum{instance="n1"} > 0');
    await becomes('troupe_gateway_requests_total{verb="create",resource="deployments",code="201"} == 1');
    await becomes('min(troupe_store_size_bytes) > 10000');
    await becomes('count(troupe_node_ready) == 2 and sum(troupe_node_ready) == 2');
    await becomes('absent(ALERTS)');
    expect(prometheus.log()).not.toMatch(/level=(warn|error)/);
  }, 120_000);

  test('kubernetes_sd discovers a pod, and one that is created later', async () => {
    await using prometheus = await startPrometheus(UPSTREAM_PROMETHEUS, ownJobs + podJob, work);
    expect(await prometheus.becomes('shop_orders == 42')).toMatchObject({
      metric: { pod: expect.stringMatching(/^shop-/) },
    });
    await cluster.client.scale('deployments', 'shop', 2);
    await prometheus.becomes('sum(shop_orders) == 84 and count(up == 1) == 9');
    expect(prometheus.log()).not.toMatch(/level=(warn|error)/);
  }, 120_000);
});

describe("with the Prometheus chart's role and jobs", () => {
  const MIB = 2 ** 20;
  const MAIN = 'job="kubelet",metrics_path="/metrics/cadvisor",namespace="default",pod="load"';
  const inPod = (script: string) => output('exec -i load -- sh -e', script);
  let prometheus: Awaited<ReturnType<typeof startPrometheus>>;
  let device: string;

  beforeAll(async () => {
    await output('create serviceaccount chart');
    await output('create clusterrole chart --verb get,list,watch --resource nodes,nodes/metrics');
    await output('create clusterrolebinding chart --clusterrole chart --serviceaccount default:chart');
    await writeFile(join(work, 'chart-token'), await output('create token chart'));
    await writeFile(
      join(work, 'chart-ca'),
      JSON.parse(await output('get configmap kube-root-ca.crt -o json')).data['ca.crt'],
    );
    const server = JSON.parse(await output('config view -o json')).clusters[0].cluster.server;
    const login = {
      bearer_token_file: join(work, 'chart-token'),
      tls_config: { ca_file: join(work, 'chart-ca') },
    };
    const jobs = ['/metrics', '/metrics/cadvisor', '/metrics/probes', '/metrics/resource'].map((path) => ({
      ...login,
      job_name: path,
      scheme: 'https',
      metrics_path: path,
      tls_config: { ...login.tls_config, insecure_skip_verify: true },
      kubernetes_sd_configs: [{ ...login, role: 'node', api_server: server }],
      // The labels that kube-prometheus' queries select.
      relabel_configs: [
        { target_label: 'job', replacement: 'kubelet' },
        { target_label: 'metrics_path', replacement: path },
      ],
    }));
    prometheus = await startPrometheus(UPSTREAM_PROMETHEUS, `scrape_configs: ${JSON.stringify(jobs)}`, work);

    const claim = {
      storageClassName: 'loop',
      accessModes: ['ReadWriteOnce'],
      resources: { requests: { storage: '32Mi' } },
    };
    const container = {
      resources: { limits: { cpu: '100m' } },
      volumeMounts: [{ name: 'data', mountPath: '/data' }],
      startupProbe: { exec: { command: ['true'] }, timeoutSeconds: 30 },
    };
    const volumes = [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }];
    await cluster.client.apply([
      {
        apiVersion: 'storage.k8s.io/v1',
        kind: 'StorageClass',
        metadata: { name: 'loop' },
        provisioner: 'troupe.dev/loop',
        volumeBindingMode: 'WaitForFirstConsumer',
      },
      { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name: 'data' }, spec: claim },
      scriptPod('load', 'busybox dd if=/dev/zero bs=16M count=1 | sleep 600', {
        container,
        spec: { volumes, nodeSelector: { 'kubernetes.io/hostname': 'n1' } },
      }),
    ]);
    const { metadata } = await cluster.client
      .pod('load')
      .until(({ status }) => status?.phase === 'Running', waitLimit(60_000));
    device = (await inPod('busybox awk \'$2 == "/data" { print $1 }\' /proc/mounts')).trim();
    if (isCgroupV2()) return;
    // On cgroup v1, recent kernels count the I/O of a device only once it has had a rule. This one sets no limit.
    const number = (await readFile(`/sys/block/${device.slice('/dev/'.length)}/dev`, 'utf8')).trim();
    const group = `${CGROUP_ROOT}/blkio${nodeResourceNames(cluster.directory).cgroupRoot}/pod${metadata.uid}`;
    await writeFile(`${group}/blkio.throttle.read_bps_device`, `${number} 0`);
  }, 120_000);

  afterAll(async () => {
    await prometheus?.[Symbol.asyncDispose]();
    await output('delete pod/load pvc/data');
    await until('the volume is deleted', async () => (await output('get pv -o name')) === '' || undefined);
  }, 60_000);

  test('Prometheus discovers the port of the real node, and scrapes its claims and probes', async () => {
    const port = '{.status.daemonEndpoints.kubeletEndpoint.Port}';
    expect([
      await output(`get node n1 -o jsonpath=${port}`),
      await output(`get node n2 -o jsonpath=${port}`),
    ]).toEqual(['10250', '']);
    await prometheus.becomes('count(up{instance="n1"} == 1) == 4');
    await prometheus.becomes(
      `kubelet_volume_stats_capacity_bytes{metrics_path="/metrics",persistentvolumeclaim="data"} > ${16 * MIB} <= ${32 * MIB}`,
    );
    await prometheus.becomes(
      'prober_probe_total{pod="load",container="main",probe_type="Startup",result="successful"} == 1',
    );
    await prometheus.becomes('pod_memory_working_set_bytes{pod="load"} > 0');
  }, 120_000);

  test("the series of the dashboards show a pod's known load", async () => {
    const { becomes, query } = prometheus;
    const { address } = await readComputerInfo();
    await becomes(`container_last_seen{${MAIN}}`);
    await using peer = createServer((socket) => socket.resume().write(Buffer.alloc(2 * MIB)));
    await once(peer.listen(0, address), 'listening');
    // The cache is that of shared memory, because the kernel can drop a file's at any time.
    await inPod(`busybox dd if=/dev/zero bs=1M count=4 | busybox nc ${address} ${(peer.address() as AddressInfo).port} > /dev/null
      busybox dd if=/dev/zero of=/data/file bs=1M count=8 oflag=direct conv=fsync
      busybox dd if=/dev/zero of=/dev/shm/cached bs=1M count=8
      busybox dd if=/data/file of=/dev/null bs=1M count=3 iflag=direct
      i=0; while [ $i -lt 100000 ]; do i=$((i + 1)); done`);
    await becomes(`container_last_seen{${MAIN}} > ${Date.now() / 1_000 + 1}`);

    const own = (name: string, labels: string) => `sum by (pod) (container_${name}{${MAIN},${labels}})`;
    const ofContainer = (name: string) => own(name, 'container!="",image!=""');
    const onDisk = (name: string) => own(`fs_${name}_total`, `container!="",id!="",device="${device}"`);
    const onEth0 = (name: string) => own(`network_${name}_total`, 'interface="eth0"');
    const cpu = (name: string) => ofContainer(`cpu_${name}_total`);
    const rate = (name: string, labels: string) =>
      `sum by (namespace) (rate(container_${name}_total{${MAIN},${labels}}[5m]))`;
    const ranges: [query: string, low: number, high: number][] = [
      [onEth0('transmit_bytes'), 4 * MIB, 4.5 * MIB],
      [onEth0('receive_bytes'), 2 * MIB, 2.5 * MIB],
      [onEth0('transmit_packets'), 64, 10_000],
      [onEth0('receive_packets'), 32, 10_000],
      [onEth0('transmit_packets_dropped'), 0, 10],
      [onEth0('receive_packets_dropped'), 0, 10],
      [onDisk('writes_bytes'), 8 * MIB, 9 * MIB],
      [onDisk('reads_bytes'), 3 * MIB, 4 * MIB],
      [onDisk('writes'), 1, 9_000],
      [onDisk('reads'), 3, 4_000],
      [ofContainer('memory_rss'), 16 * MIB, 24 * MIB],
      [ofContainer('memory_cache'), 7 * MIB, 16 * MIB],
      [ofContainer('memory_working_set_bytes'), 16 * MIB, 40 * MIB],
      [ofContainer('memory_swap'), 0, MIB],
      [cpu('cfs_throttled_periods'), 3, 1_000],
      // The quota is 10 ms for each period. A throttled period has used it up.
      [`${cpu('usage_seconds')} / ${cpu('cfs_throttled_periods')}`, 0.008, 1],
      [`${cpu('usage_seconds')} / ${cpu('cfs_periods')}`, 0, 0.013],
      [`${cpu('cfs_throttled_periods')} / ${cpu('cfs_periods')}`, 0.01, 1.01],
      // Prometheus 2 extrapolates each young counter by itself, by up to 1.1 intervals, so this ratio can exceed 1.
      [
        `${rate('cpu_cfs_throttled_periods', 'container!=""')} / ${rate('cpu_cfs_periods', 'container!=""')}`,
        0.01,
        2,
      ],
      [rate('network_transmit_bytes', 'pod=~".+"'), 1_000, 4 * MIB],
    ];
    const outside = [];
    for (const [text, low, high] of ranges) {
      const value = Number((await query(text))[0]?.value[1]);
      if (!(value >= low && value < high)) outside.push({ text, low, high, value });
    }
    expect(outside).toEqual([]);
    expect(prometheus.log()).not.toMatch(/level=(warn|error)/);
  }, 180_000);
});

test('a service that hosts its own kind is discovered and scraped like a host', async () => {
  const contextFile = statePaths(cluster.directory).context;
  await using service = await hostKinds({ definitions: [Order], name: 'orders-1', contextFile });
  await service.actor(Order, 'a').apply({ cents: 1, payWithinSeconds: 900 });
  const targets = JSON.parse(await output('get --raw /metrics/hosts'));
  expect(targets.map(({ labels }: any) => labels.instance)).toEqual(['h2', 'n1-host', 'orders-1']);
  const text = await output('get --raw /metrics/hosts/orders-1');
  expect([metric(text, 'troupe_actors'), metric(text, 'troupe_actors', { state: 'unpaid' })]).toEqual([1, 1]);
});

test.each([
  ['the first machine', () => cluster.directory, 'all 2 are Ready'],
  ['a joined host', () => join(work, 'h2'), 'all 2 are Ready'],
  ['a joined node', () => join(work, 'n2'), 'n2 is Ready'],
])('doctor on %s checks the nodes that it may read', async (_, directory, found) => {
  const { stdout } = await troupe(['doctor', '--directory', directory(), '-o', 'json']);
  expect(JSON.parse(stdout).checks).toContainEqual({ name: 'nodes', verdict: 'ok', found });
});

test('the library does not load OpenTelemetry unless tracing is configured', async () => {
  const program = `
    const loaded = () => Object.keys(require.cache).filter((path) => path.includes('@opentelemetry'));
    require('troupe').startCluster().then(async (cluster) => {
      await cluster.apply(${JSON.stringify(webDeployment('web'))});
      console.log(JSON.stringify([(await cluster.metrics('h1')).includes('troupe_shards_held'), loaded()]));
      await cluster.close();
    });`;
  expect(JSON.parse((await run(process.execPath, ['-e', program])).stdout)).toEqual([true, []]);
});

test('without a collector the cluster keeps working and logs the failed export', async () => {
  collector.stop();
  await cluster.client.apply({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'late' },
    spec: shop('late', 'n2').spec.template.spec,
  });
  await cluster.client.pod('late').until(({ status }) => status?.phase === 'Running', waitLimit(30_000));
  const log = () => readFile(statePaths(join(work, 'n2')).log('node'), 'utf8');
  const line = await until('the warning', async () => /failed to export[^"]*/.exec(await log())?.[0]);
  expect(line).toContain('ECONNREFUSED');
});
