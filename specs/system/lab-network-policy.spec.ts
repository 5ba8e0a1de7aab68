// NetworkPolicies with real packets between two machines: on one node, across nodes and through Services.
import { type SpecLab, SWITCH, startLab } from '../support/lab.ts';
import { LabPeers, PEER_PORT } from '../support/lab-peers.ts';
import { waitLimit } from '../support/load.ts';
import { busybox, until } from '../support/real-cluster.ts';

jest.setTimeout(60_000);

const WITHIN = waitLimit(50_000);
const PODS = { server: 'n1', near: 'n1', far: 'n2', 'other/guest': 'n2' };
const CLIENTS = ['near', 'far', 'other/guest', 'n1', 'n2'];
const PROTOCOLS = ['TCP', 'UDP'];

let lab: SpecLab;
let peers: LabPeers;
let clusterIP: string;
let nodePort: number;
const nodeIP: Record<string, string> = {};

const named = (name: string) => ({ podSelector: { matchLabels: { name } } });
const policies = () => lab.client.resource('networkpolicies');
const isolate = (pod: string, direction: 'Ingress' | 'Egress', ...rules: object[]) =>
  policies().apply({
    metadata: { name: 'test' },
    spec: { ...named(pod), policyTypes: [direction], [direction.toLowerCase()]: rules },
  });

async function connects(from: string, to: string, port = PEER_PORT, protocol: 'tcp' | 'udp' = 'tcp') {
  const [answer] = await peers.send(from, to, port, { protocol, ...waitLimit(400) });
  return answer!.includes(' saw ');
}

/** Waits until `probe` succeeds for exactly the expected names, twice in a row. */
async function expectOnly(expected: string[], all: string[], probe: (name: string) => Promise<boolean>) {
  let found: string[] = [];
  const check = async () => {
    const results = await Promise.all(all.map(probe));
    found = all.filter((_, i) => results[i]);
    return found.join() === expected.join();
  };
  await until('the rules apply', async () => ((await check()) && (await check())) || undefined).finally(() =>
    expect(found).toEqual(expected),
  );
}

/** The clients that reach the server, directly and through its Service. */
const expectClients = (tcp: string[], udp = tcp) =>
  Promise.all([
    expectOnly(tcp, CLIENTS, (from) => connects(from, peers.podIP.server!)),
    expectOnly(tcp, CLIENTS, (from) => connects(from, clusterIP, 80)),
    expectOnly(udp, CLIENTS, (from) => connects(from, peers.podIP.server!, PEER_PORT, 'udp')),
    expectOnly(udp, CLIENTS, (from) => connects(from, clusterIP, 80, 'udp')),
  ]);

function expectDestinations(...expected: string[]) {
  const gateway = peers.podIP.near!.replace(/\d+$/, '1');
  const addresses: Record<string, string> = { ...peers.podIP, ...nodeIP, gateway };
  return expectOnly(expected, ['server', 'service', 'far', 'other/guest', 'gateway', 'n1', 'n2'], (to) =>
    to === 'service' ? connects('near', clusterIP, 80) : connects('near', addresses[to]!),
  );
}

const hasTable = async (node: string) =>
  (await lab.on(node, 'nft', 'list', 'tables')).stdout.includes('-policy');

beforeAll(async () => {
  lab = await startLab('--nodes', '2');
  peers = new LabPeers(lab);
  const { client } = lab;
  await client.resource('namespaces').create({ metadata: { name: 'other' } });
  for (const [path, nodeName] of Object.entries(PODS)) {
    const [name, namespace = 'default'] = path.split('/').reverse();
    const pod: any = busybox(name!, ['sleep', '100000'], { nodeName });
    Object.assign(pod.metadata, { namespace, labels: { name } });
    pod.spec.containers[0].ports = [{ name: 'web', containerPort: name === 'far' ? 9 : PEER_PORT }];
    await client.create(pod);
  }
  const ports = PROTOCOLS.map((protocol) => ({
    name: protocol.toLowerCase(),
    protocol,
    port: 80,
    targetPort: PEER_PORT,
  }));
  const { spec } = await client.resource('services').create({
    metadata: { name: 'server' },
    spec: { type: 'NodePort', selector: { name: 'server' }, ports },
  });
  clusterIP = spec!.clusterIP!;
  nodePort = spec!.ports![0]!.nodePort!;
  for (const { metadata, status } of (await client.resource('nodes').list()).items) {
    nodeIP[metadata.name] = status!.addresses![0]!.address;
  }
  await Promise.all([
    ...Object.keys(PODS).map((name) => peers.inPod(name)),
    ...['n1', 'n2', SWITCH].map((name) => peers.onMachine(name)),
  ]);
}, 120_000);

afterAll(async () => {
  await peers?.close();
  expect(await lab?.remove()).toEqual([]);
}, 60_000);

test.each(['near', 'far'])("the kube-dns Service answers on each node: pod '%s'", async (pod) => {
  const dns: any = await lab.client.get('services', 'kube-system/kube-dns');
  const name = 'server.default.svc.cluster.local';
  const lookUp = () => lab.inPod(pod, 'nslookup', '-type=a', '-timeout=1', name, dns.spec.clusterIP);
  expect(await until('the name resolves', lookUp)).toContain(clusterIP);
});

test('an isolated pod accepts connections only from its node and itself, and can still open its own', async () => {
  await expectClients(CLIENTS);
  await expectOnly(['n1'], ['n1'], (node) => connects(SWITCH, nodeIP[node]!, nodePort));
  await isolate('server', 'Ingress');
  await expectClients(['n1']);
  await expectOnly([], ['n1', 'n2'], (node) => connects(SWITCH, nodeIP[node]!, nodePort));
  await peers.untilResponds('server', 'server', clusterIP, 80);
  await peers.untilResponds('far', 'server', peers.podIP.far!, PEER_PORT);
  expect([await hasTable('n1'), await hasTable('n2')]).toEqual([true, false]);
});

test('ingress follows the labels of pods and namespaces', async () => {
  const team = { matchLabels: { team: 'a' } };
  await isolate('server', 'Ingress', {
    from: [named('near'), { podSelector: team }, { namespaceSelector: team }],
  });
  await expectClients(['near', 'n1']);
  await lab.client.patch('pods', 'far', { metadata: { labels: { team: 'a' } } });
  await expectClients(['near', 'far', 'n1']);
  await lab.client.patch('namespaces', 'other', { metadata: { labels: { team: 'a' } } });
  await expectClients(['near', 'far', 'other/guest', 'n1']);
});

test('filters ingress by ipBlock, named port, port range and protocol', async () => {
  await isolate('server', 'Ingress', {
    from: [{ ipBlock: { cidr: '0.0.0.0/0', except: [`${peers.podIP.far}/32`] } }],
  });
  await expectClients(['near', 'other/guest', 'n1', 'n2']);
  await isolate(
    'server',
    'Ingress',
    { from: [named('near')], ports: [{ port: 'web' }] },
    { from: [named('far')], ports: [{ protocol: 'UDP', port: 8000, endPort: PEER_PORT }] },
    {
      ports: [
        { port: 80 },
        { port: PEER_PORT + 1, endPort: 9000 },
        { port: 'missing' },
        { protocol: 'SCTP' },
      ],
    },
  );
  await expectClients(['near', 'n1'], ['far', 'n1']);
});

test('filters egress by selector, named port and ipBlock; the usual DNS rule allows nothing else on the node', async () => {
  const lookUp = () =>
    lab.inPod('near', 'nslookup', '-type=a', '-timeout=1', 'server.default.svc.cluster.local');
  await isolate('near', 'Egress');
  await expectDestinations();
  expect(await lookUp()).toBeUndefined();
  const dns = {
    namespaceSelector: { matchLabels: { 'kubernetes.io/metadata.name': 'kube-system' } },
    podSelector: { matchLabels: { 'k8s-app': 'kube-dns' } },
  };
  await isolate('near', 'Egress', { to: [dns, named('far')] });
  await expectDestinations('far');
  expect(await until('the name resolves', lookUp)).toContain(clusterIP);
  await isolate(
    'near',
    'Egress',
    { ports: [{ port: 'web' }] },
    { to: [{ ipBlock: { cidr: `${nodeIP.n2}/32` } }] },
  );
  await expectDestinations('server', 'service', 'other/guest', 'n2');
});

test("a new pod's first packet is filtered, and its probes pass", async () => {
  await policies().apply({
    metadata: { name: 'test' },
    spec: { ...named('closed'), policyTypes: ['Ingress', 'Egress'] },
  });
  const script = `nc -w 2 ${peers.podIP.far} ${PEER_PORT} > /answer; exec httpd -f -p 81`;
  const firstAnswer = async (name: string) => {
    const pod: any = busybox(name, ['sh', '-c', script], { nodeName: 'n2' });
    pod.metadata.labels = { name };
    pod.spec.containers[0].readinessProbe = { tcpSocket: { port: 81 }, periodSeconds: 1 };
    await lab.client.create(pod);
    await lab.client.pod(name).until(({ status }) => status?.containerStatuses?.[0]?.ready === true, WITHIN);
    return lab.inPod(name, 'cat', '/answer');
  };
  expect(await Promise.all(['closed', 'open'].map(firstAnswer))).toEqual([
    '',
    expect.stringContaining('far'),
  ]);
});

test('link-local IPv6 does not bypass a policy, and deleting the policy removes the table', async () => {
  const [address] = /fe80:[\w:]+/.exec((await lab.inPod('closed', 'ip', 'address', 'show', 'eth0'))!)!;
  const ping = () => lab.inPod('open', 'ping', '-c', '1', '-W', '1', `${address}%eth0`);
  expect(await ping()).toBeUndefined();
  await policies().delete('test');
  await until('the pod answers', ping);
  expect(await hasTable('n2')).toBe(false);
});

test("policies hold whatever the machine's sysctls are, and the node restores its bridge's settings and its rules", async () => {
  const turnOff = `for name in iptables ip6tables; do echo 0 > /proc/sys/net/bridge/bridge-nf-call-$name; done`;
  await lab.on('n1', 'sh', '-ec', turnOff);
  await isolate('server', 'Ingress', { from: [named('far')] });
  await expectClients(['far', 'n1']);
  const reset = `ip link set dev "$(ip -brief link show type bridge | cut -d' ' -f1)" type bridge nf_call_iptables 0`;
  await lab.on('n1', 'sh', '-ec', reset);
  await expectClients(['far', 'n1']);
  await lab.on('n1', 'nft', 'flush', 'ruleset', 'inet');
  await expectClients(['far', 'n1']);
});

test('an egress rule for port 6443 allows the Kubernetes API', async () => {
  const connect = async (pod: string) =>
    (await lab.inPod(pod, 'sh', '-c', 'nc -w 1 $KUBERNETES_SERVICE_HOST 443 -e true')) !== undefined;
  await isolate('near', 'Egress');
  await expectOnly(['far'], ['near', 'far'], connect);
  await isolate('near', 'Egress', { ports: [{ port: 6443 }] });
  await expectOnly(['near', 'far'], ['near', 'far'], connect);
});
