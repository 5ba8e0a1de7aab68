// Services on a single machine. Flags of `up` set the ranges and the load balancer pool, and `expose` and `create
// service` create the Services. They are reached by IP, by `port-forward svc/` and over a NATS subject. A host with
// different ranges is rejected.
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { freePort } from '../../messaging/nats-server/process.ts';
import { waitLimit } from '../support/load.ts';
import { busybox, MAIN, type RealCluster, startRealCluster, troupe, until } from '../support/real-cluster.ts';

const POOL = '192.0.2.0/30';
let cluster: RealCluster;

beforeAll(async () => {
  const ranges = ['--service-cluster-ip-range', '10.97.0.0/24', '--service-node-port-range', '31000-31009'];
  cluster = await startRealCluster({
    runtime: 'containerd',
    flags: [...ranges, '--load-balancer-pool', POOL],
  });
  const server = 'mkdir /www; echo hello > /www/index.html; exec httpd -f -p 8080 -h /www';
  const pod: any = busybox('web', ['sh', '-c', server]);
  pod.metadata.labels = { app: 'web' };
  pod.spec.containers[0].ports = [{ name: 'http', containerPort: 8080 }];
  await cluster.client.create(pod);
}, 60_000);
afterAll(async () => {
  expect(await cluster?.remove()).toEqual([]);
}, 60_000);

/** Resolves to undefined if the request fails. */
function pageAt(url: string): Promise<string | undefined> {
  return fetch(url, { signal: AbortSignal.timeout(5_000) }).then(
    (answer) => answer.text(),
    () => undefined,
  );
}

test('allocates IPs and node ports from the ranges given to `up`', async () => {
  expect(
    await cluster.troupe('expose', 'pod/web', '--port=80', '--target-port=http', '--type=NodePort'),
  ).toEqual({
    code: 0,
    stdout: 'service/web exposed\n',
    stderr: '',
  });
  const created = await cluster.troupe('create', 'service', 'loadbalancer', 'front', '--tcp=80:8080');
  expect(created).toMatchObject({ code: 0, stdout: 'service/front created\n' });
  const rows = await until('front has an external IP', async () => {
    const { stdout } = await cluster.troupe('get', 'services', '--no-headers');
    return stdout.includes('<pending>') ? undefined : stdout;
  });
  expect(rows).toMatch(/^front +LoadBalancer +10\.97\.0\.\d+ +192\.0\.2\.[0-3] +80:3100\d\/TCP /m);
  expect(rows).toMatch(/^kubernetes +ClusterIP +10\.97\.0\.1 +<none> +443\/TCP /m);
  expect(rows).toMatch(/^web +NodePort +10\.97\.0\.\d+ +<none> +80:3100\d\/TCP /m);
}, 90_000);

test('the cluster IP and the node port route to the pod', async () => {
  await cluster.client.pod('web').until(({ status }) => status?.phase === 'Running', waitLimit(45_000));
  const { clusterIP, ports } = ((await cluster.client.get('services', 'web')) as any).spec;
  const { addresses } = ((await cluster.client.get('nodes', 'n1')) as any).status;
  for (const endpoint of [`${clusterIP}:80`, `${addresses[0].address}:${ports[0].nodePort}`]) {
    expect(await until(`${endpoint} answers`, () => pageAt(`http://${endpoint}/`))).toBe('hello\n');
  }
}, 90_000);

test('a pod reaches itself through its Service', async () => {
  const { clusterIP } = ((await cluster.client.get('services', 'web')) as any).spec;
  const { stdout } = await cluster.client
    .pod('web')
    .run(['timeout', '20', 'wget', '-qO-', `http://${clusterIP}/`]);
  expect(stdout).toBe('hello\n');
}, 60_000);

test('port-forward to a Service reaches its pod through a named target port', async () => {
  const args = [
    '--context-file',
    statePaths(cluster.directory).context,
    'port-forward',
    '--address=127.0.0.1',
  ];
  const forward = spawn(process.execPath, [MAIN, ...args, 'svc/web', ':80'], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const exited = new Promise((resolve) => forward.once('exit', resolve));
  try {
    let output = '';
    forward.stdout.setEncoding('utf8').on('data', (text: string) => {
      output += text;
    });
    const port = await until('it listens', () => /127\.0\.0\.1:(\d+) -> 8080/.exec(output)?.[1]);
    expect(await until('the pod answers', () => pageAt(`http://127.0.0.1:${port}/`))).toBe('hello\n');
  } finally {
    forward.kill('SIGINT');
    await exited;
  }
}, 90_000);

test("healthCheckNodePort reports the node's local endpoints", async () => {
  const spec = { externalTrafficPolicy: 'Local', selector: { app: 'web' } };
  const front: any = await cluster.client.patch('services', 'front', { spec });
  // Uses the node's IP like an external load balancer. Node ports are not served on 127.0.0.1 either.
  const { addresses } = ((await cluster.client.get('nodes', 'n1')) as any).status;
  const url = `http://${addresses[0].address}:${front.spec.healthCheckNodePort}/healthz`;
  const answer = await until('the node reports a local endpoint', async () => {
    const response = await fetch(url).catch(() => undefined);
    return response?.status === 200 ? response.json() : undefined;
  });
  expect(answer).toMatchObject({ service: { namespace: 'default', name: 'front' }, localEndpoints: 1 });
}, 60_000);

test('a request to the NATS subject of an annotated Service is proxied to the pod over HTTP', async () => {
  expect(await cluster.troupe('annotate', 'service', 'web', 'troupe.dev/nats=http')).toMatchObject({
    code: 0,
  });
  const { bus } = cluster.nats;
  const request = (rest: string) =>
    bus.request(`troupe.spec.svc.default.web${rest}`, new Uint8Array(), { timeoutMs: 10_000 });
  // The pod is running, but its server may not be listening yet.
  const answer = await until('the node subscribes and the server listens', async () => {
    const response = await request('').catch(() => undefined);
    return response?.headers['Troupe-Status'] === undefined ? undefined : response;
  });
  expect([answer.headers['Troupe-Status'], Buffer.from(answer.data).toString()]).toEqual(['200', 'hello\n']);
  const missing = await request('.no.such.page');
  expect([missing.headers['Troupe-Status'], missing.headers['Nats-Service-Error-Code']]).toEqual([
    '404',
    '404',
  ]);
  const info = await bus.request('$SRV.INFO.svc_default_web', new Uint8Array(), { timeoutMs: 10_000 });
  expect(JSON.parse(Buffer.from(info.data).toString())).toMatchObject({
    name: 'svc_default_web',
    metadata: { service: 'default/web', pod: 'web', node: 'n1' },
  });
}, 60_000);

test("rejects a host whose ranges differ from the cluster's", async () => {
  const context = statePaths(cluster.directory).context;
  const args = ['host', '--name', 'other', '--context-file', context, '--service-cluster-ip-range'];
  const { code, stderr } = await troupe([...args, '10.98.0.0/24']);
  const reason =
    'Invalid value: "10.98.0.0/24": cluster "spec" was created with 10.97.0.0/24, which cannot be changed';
  expect([code, stderr.trim().split('\n').at(-1)]).toEqual([
    1,
    `Error from server (Conflict): service-cluster-ip-range: ${reason}`,
  ]);
  expect(await troupe([...args, '10.98.0.0/33'])).toMatchObject({
    code: 1,
    stderr: expect.stringContaining(
      'invalid argument "10.98.0.0/33" for "--service-cluster-ip-range" flag: must be',
    ),
  });
}, 60_000);

test('a host in the foreground serves the API on --api-listen, or says that it has no keys', async () => {
  const { context, kubeconfig } = statePaths(cluster.directory);
  const before = readFileSync(kubeconfig, 'utf8');
  const address = `127.0.0.1:${await freePort('127.0.0.1')}`;
  const args = ['host', '--name', 'second', '--api-listen', address, '--context-file'];
  let stop = (_: NodeJS.Signals) => {};
  const exited = troupe([...args, context], (kill) => (stop = kill));
  const ca = Buffer.from(/certificate-authority-data: (\S+)/.exec(before)![1]!, 'base64');
  const status = () =>
    new Promise<number | undefined>((resolve) => {
      const request = get(`https://${address}/readyz`, { ca }, (reply) => resolve(reply.resume().statusCode));
      request.once('error', () => resolve(undefined));
    });
  try {
    await until('the second host is ready', async () => (await status()) === 200 || undefined, 60_000);
  } finally {
    stop('SIGTERM');
  }
  expect((await exited).code).toBe(0);
  expect(readFileSync(kubeconfig, 'utf8')).not.toContain(address);
  expect(await troupe([...args, join(cluster.directory, 'elsewhere', 'context.json')])).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("--api-listen needs the cluster's keys"),
  });
}, 120_000);
