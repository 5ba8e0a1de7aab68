// A load balancer IP on three real machines, each with a nats-server, a host, an agent and a pod. It leaves a lost
// machine before the Node is unready, and stays through an outage. The kernels' own reports show that no two have it.
// Pods' connections to the API of the lost machine are reset.

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { gatewayAddressesIn } from '../../daemon/gateway/endpoints.ts';
import { addressIn, labPaths, namespaceOf } from '../../lab/machines/plan.ts';
import { LATE_MS } from '../../schemas/protocols/node-heartbeat.ts';
import { type SpecLab, SWITCH, startLab } from '../support/lab.ts';
import { LabPeers, PEER_PORT } from '../support/lab-peers.ts';
import { busybox, containerPids, until } from '../support/real-cluster.ts';

jest.setTimeout(120_000);

let lab: SpecLab;
let peers: LabPeers;
let address: string;
let nodes: string[];
const monitors: ChildProcess[] = [];
const holders = new Set<string>();
/** The machines that had the address, after each change. */
const history: string[][] = [];

function monitor(node: string): void {
  const child = spawn('ip', ['-n', namespaceOf(lab.name, node), '-o', '-4', 'monitor', 'address']);
  monitors.push(child);
  createInterface(child.stdout).on('line', (line) => {
    const isDeleted = line.startsWith('Deleted');
    if (!line.includes(` ${address}/32 `) || !line.includes(' eth0 ') || holders.has(node) !== isDeleted)
      return;
    if (isDeleted) holders.delete(node);
    else holders.add(node);
    history.push([...holders]);
  });
}

/** Undefined while the store has no leader. */
async function readyNodes(): Promise<string[] | undefined> {
  const labelSelector = 'kubernetes.io/service-name=web';
  const list = await lab.client.list('endpointslices', { labelSelector }).catch(() => undefined);
  const endpoints: any[] | undefined = list?.items.flatMap((slice: any) => slice.endpoints);
  return endpoints?.filter(({ conditions }) => conditions.ready).map(({ nodeName }) => nodeName);
}

const untilReady = (count: number) =>
  until(`${count} endpoints are ready`, async () => (await readyNodes())?.length === count || undefined);

/** Waits until twelve connections in a row reach a pod that is not on `lost`. */
function untilServed(lost?: string): Promise<unknown> {
  return until('the address serves every connection', async () => {
    const names = await peers.responderNames(SWITCH, address, 80, { times: 12, withinMs: 500 });
    return names.every((name) => nodes.some((node) => node !== lost && name === `on-${node}`)) || undefined;
  });
}

async function untilSettled(): Promise<string> {
  await untilReady(3);
  await untilServed();
  return until('one machine has the address', () => [...holders][0]);
}

/** Opens idle connections, and prints a line when all are open and for each one that closes. */
const API_CLIENT = `let open = 0;
for (let count = 0; count < 40; count += 1)
  require('tls').connect(443, process.argv[1], { rejectUnauthorized: false })
    .once('data', () => ++open === 40 && console.log('open'))
    .on('error', ({ code }) => console.log(code))
    .write('GET /livez HTTP/1.1\\r\\nHost: api\\r\\n\\r\\n');`;

/** Connects a pod of another machine to the `kubernetes` Service. `expected` connections go to `lost`. */
async function connectToApi(lost: string) {
  const { client } = lab;
  const node = nodes.find((one) => one !== lost)!;
  const gateways = async () => gatewayAddressesIn((await client.get('endpoints', 'kubernetes')) as never);
  await until('three gateways', async () => (await gateways()).length === 3 || undefined);
  const [pod, service, { status }]: any[] = await Promise.all([
    client.get('pods', `on-${node}`),
    client.get('services', 'kubernetes'),
    client.get('nodes', lost),
  ]);
  const [pid] = await containerPids(labPaths(lab.plan.directory).machine(node), pod.metadata.uid);
  const selector = [
    '--orig-src',
    pod.status.podIP,
    '--reply-src',
    status.addresses[0].address,
    '--state',
    'ESTABLISHED',
  ];
  // The node may not have the route to the third gateway yet.
  return until(`a connection reaches ${lost}`, async () => {
    const child = spawn('nsenter', [
      '-t',
      String(pid),
      '-n',
      process.execPath,
      '-e',
      API_CLIENT,
      service.spec.clusterIP,
    ]);
    monitors.push(child);
    const lines = createInterface(child.stdout);
    await once(lines, 'line');
    const errors: string[] = [];
    lines.on('line', (line) => errors.push(line));
    const { stdout } = await lab.on(node, 'conntrack', '-L', '-p', 'tcp', ...selector);
    const expected = stdout.split('\n').length - 1;
    return expected > 0 ? { child, errors, expected } : void child.kill();
  });
}

beforeAll(async () => {
  lab = await startLab('--nodes', '3', '--hosts', '3', '--nats', '3', '--shared', '--image', 'busybox');
  peers = new LabPeers(lab);
  address = addressIn(lab.plan.segments[0]!, 200);
  nodes = (await lab.client.list('nodes')).items.map(({ metadata }) => metadata.name);
  for (const node of nodes) {
    monitor(node);
    const pod = busybox(`on-${node}`, ['sleep', '100000'], { nodeName: node });
    await lab.client.create({ ...pod, metadata: { ...pod.metadata, labels: { app: 'web' } } });
  }
  await Promise.all([...nodes.map((node) => peers.inPod(`on-${node}`)), peers.onMachine(SWITCH)]);
  const pool = { name: 'load-balancer', namespace: 'kube-system' };
  await lab.client.create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: pool, data: { pool: address } });
  const spec = {
    type: 'LoadBalancer',
    selector: { app: 'web' },
    ports: [{ port: 80, targetPort: PEER_PORT }],
  };
  await lab.client.create({ apiVersion: 'v1', kind: 'Service', metadata: { name: 'web' }, spec });
}, 180_000);

afterAll(async () => {
  for (const child of monitors) child.kill();
  await peers?.close();
  expect(await lab?.remove()).toEqual([]);
}, 60_000);

test.each(['cut', 'pause'])(
  'after "lab %s" of its machine, traffic moves while the Node is ready',
  async (fault) => {
    const lost = await untilSettled();
    const since = history.length;
    const api = await connectToApi(lost);
    await lab.lab(fault, lost);
    const taker = await until('another machine has the address', () =>
      [...holders].find((one) => one !== lost),
    );
    await untilReady(2);
    await untilServed(lost);
    await until('the connections are reset', () => api.errors.length >= api.expected || undefined);
    const why = await lab.troupe('why', `node/${lost}`);
    const { status }: any = await lab.client.get('nodes', lost);
    expect(status.conditions).toContainEqual(expect.objectContaining({ type: 'Ready', status: 'True' }));
    expect(why.stdout).toContain(`Node ${lost}: HeartbeatLate: `);
    expect((await lab.troupe('why', 'service/web')).stdout).toContain(
      `Z: ${address} moved to node ${taker} from node ${lost}, because its heartbeats were late`,
    );
    expect(api.errors).toEqual(Array(api.expected).fill('ECONNABORTED'));
    api.child.kill();
    await lab.lab('heal');
    await untilSettled();
    expect(history.slice(since)).toEqual([[], [taker]]);
  },
);

test.each(['nats', 'host'])(
  'the address and the endpoints stay while every %s process is frozen',
  async (name) => {
    await untilSettled();
    const since = history.length;
    await lab.lab('pause', ...nodes, '--process', name);
    await sleep(2 * LATE_MS);
    await untilServed();
    await lab.lab('heal');
    await untilSettled();
    await sleep(LATE_MS);
    expect([history.slice(since), (await readyNodes())?.length]).toEqual([[], 3]);
  },
);
