// Services across three real machines: reachability by IP and name, load balancing, local traffic policies, endpoint
// changes and 1,000 Services. No request may fail when pods are replaced, and routing recovers when nftables is flushed
// or an agent is killed.
import { setTimeout as sleep } from 'node:timers/promises';
import { hasUnacceptedConnections } from '../../drivers/network/real-pending-connections.ts';
import { gatewayOf } from '../../lab/machines/plan.ts';
import { startHttpLoad } from '../support/http-load.ts';
import { type SpecLab, SWITCH, startLab } from '../support/lab.ts';
import { LabPeers, PEER_PORT } from '../support/lab-peers.ts';
import { waitLimit } from '../support/load.ts';
import { ManyServices } from '../support/many-services.ts';
import { busybox, until } from '../support/real-cluster.ts';

// The tests spawn many short processes, which is slow on a busy machine.
jest.setTimeout(60_000);

const WITHIN = waitLimit(60_000);
/** How many times all four pods of a Service are replaced under load. */
const ROLLS = Number(process.env.ROLLS ?? 20);
const ROLLS_WITHIN_MS = 60_000 + 12_000 * ROLLS;
const NODES = ['n1', 'n2', 'n3'] as const;
/** Pods and their nodes. All except `beside` back the Service `web`. */
const PODS = { p1: 'n1', p2: 'n2', p3: 'n3', beside: 'n2' } as const;
const WEB = ['p1', 'p2', 'p3'] as const;
/**
 * Clients relative to the backend `p2`: the pod itself, a pod and a machine on its node and on another node, and an
 * external client.
 */
const CLIENTS = ['p1', 'p2', 'beside', 'n1', 'n2', SWITCH] as const;
const DOMAIN = 'default.svc.cluster.local';

let lab: SpecLab;
let peers: LabPeers;
const nodeIP: Record<string, string> = {};

async function service(name: string, spec: object): Promise<any> {
  const ports = ['TCP', 'UDP'].map((protocol) => ({
    name: protocol.toLowerCase(),
    protocol,
    port: 80,
    targetPort: PEER_PORT,
  }));
  await lab.client.apply({
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name },
    spec: { ports, ...spec },
  } as never);
  return specOf(name);
}

const specOf = async (name: string) => ((await lab.client.get('services', name)) as any).spec;

const balancerOf = async (name: string) =>
  ((await lab.client.get('services', name)) as any).status.loadBalancer;

const loadBalancerIpOf = (name: string): Promise<string> =>
  until(`${name} has an address outside`, async () => (await balancerOf(name)).ingress?.[0].ip);

/** A destination IP, its TCP and UDP ports, and the pod that must reply. */
type Destination = readonly [to: string, ports: readonly number[], responder: string];

/** Connects from every client over TCP and UDP, and returns the unexpected replies. */
async function wrongAnswers(destinations: readonly Destination[]): Promise<string[]> {
  const attempts = CLIENTS.flatMap((from) =>
    destinations.flatMap(([to, ports, by]) =>
      (['tcp', 'udp'] as const).map(async (protocol, index) => {
        const port = ports[index]!;
        const [answer] = await peers.responderNames(from, to, port, { protocol });
        return answer === by ? [] : [`${protocol} from ${from} to ${to}:${port}: ${answer}`];
      }),
    ),
  );
  return (await Promise.all(attempts)).flat();
}

beforeAll(async () => {
  lab = await startLab('--nodes', '3', '--image', 'nginx');
  peers = new LabPeers(lab);
  await lab.client.apply({
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: 'load-balancer', namespace: 'kube-system' },
    data: { pool: lab.plan.segments[0]!.replace('0/24', '200/31') },
  } as never);
  await Promise.all(
    Object.entries(PODS).map(([name, nodeName]) => {
      const named = { hostname: name, subdomain: 'bare' };
      const pod: any = busybox(name, ['sleep', '100000'], { nodeName, ...named });
      pod.metadata.labels = { pod: name, app: name === 'beside' ? name : 'web' };
      return lab.client.create(pod);
    }),
  );
  for (const node of NODES) {
    nodeIP[node] = ((await lab.client.get('nodes', node)) as any).status.addresses[0].address;
  }
  await Promise.all([
    ...Object.keys(PODS).map((name) => peers.inPod(name)),
    ...[...NODES, SWITCH].map((name) => peers.onMachine(name)),
  ]);
  // An external client may have routes to cluster-internal IPs.
  for (const [name, node] of Object.entries(PODS)) {
    await lab.on(SWITCH, 'ip', 'route', 'add', peers.podIP[name]!, 'via', nodeIP[node]!);
  }
  await service('web', { type: 'LoadBalancer', selector: { app: 'web' } });
}, 120_000);

afterAll(async () => {
  await peers?.close();
  expect(await lab?.remove()).toEqual([]);
}, 60_000);

test('cluster IP, node ports and load balancer IP are reachable from pods, nodes and outside over TCP and UDP', async () => {
  const { clusterIP, ports } = await service('one', { type: 'LoadBalancer', selector: { pod: 'p2' } });
  const ip = await loadBalancerIpOf('one');
  await lab.on(SWITCH, 'ip', 'route', 'add', clusterIP, 'via', nodeIP.n1!);
  const nodePorts = ports.map(({ nodePort }: { nodePort: number }) => nodePort);
  await peers.untilResponds('p2', 'p1', clusterIP, 80);
  await peers.untilResponds('p2', SWITCH, ip, 80);
  for (const node of ['n1', 'n2']) await peers.untilResponds('p2', SWITCH, nodeIP[node]!, nodePorts[0]!);
  const wrong = await wrongAnswers([
    [clusterIP, [80, 80], 'p2'],
    [nodeIP.n1!, nodePorts, 'p2'],
    [nodeIP.n2!, nodePorts, 'p2'],
    [ip, [80, 80], 'p2'],
  ]);
  expect(wrong).toEqual([]);
  expect(await peers.send('p1', clusterIP, 80)).toEqual([`p2 saw ${peers.podIP.p1}`]);
});

test('a load balancer IP moves to another node when its node is excluded, and stays reachable', async () => {
  const { ingress, announcedBy } = await balancerOf('one');
  const labels = { 'node.kubernetes.io/exclude-from-external-load-balancers': '' };
  await lab.client.patch('nodes', announcedBy, { metadata: { labels } });
  await until('another node is to answer', async () =>
    (await balancerOf('one')).announcedBy === announcedBy ? undefined : true,
  );
  await until('it has let go', async () => {
    const { stdout } = await lab.on(announcedBy, 'ip', '-4', 'address');
    return stdout.includes(ingress[0].ip) ? undefined : true;
  });
  await peers.untilResponds('p2', SWITCH, ingress[0].ip, 80);
});

test('a headless Service resolves to its pods, and an ExternalName Service to its target', async () => {
  await service('bare', { clusterIP: 'None', selector: { app: 'web' } });
  await service('alias', { type: 'ExternalName', externalName: `one.${DOMAIN}` });
  const resolved = async (name: string) => {
    const output = (await lab.inPod('beside', 'nslookup', name)) ?? '';
    // The pattern skips the DNS server's address, which is printed with a port.
    return [...output.matchAll(/^Address: (\d+\.\d+\.\d+\.\d+)$/gm)].map(([, address]) => address!);
  };
  const found = await until('all pods are named', async () => {
    const pods = await resolved(`bare.${DOMAIN}`);
    return pods.length === 3 ? pods : undefined;
  });
  const pods = WEB.map((name): Destination => [peers.podIP[name]!, [PEER_PORT, PEER_PORT], name]);
  expect(found.sort()).toEqual(pods.map(([address]) => address).sort());
  const [address] = await resolved(`alias.${DOMAIN}`);
  expect(await wrongAnswers([...pods, [address!, [80, 80], 'p2']])).toEqual([]);
});

test("each node's DNS server answers dig for every record type", async () => {
  const [one, { podIP }] = [(await specOf('one')).clusterIP, peers];
  const records: Record<string, string[]> = {
    [`A one.${DOMAIN}`]: [one],
    'A ONE.Default.svc.cluster.LOCAL': [one],
    [`AAAA one.${DOMAIN}`]: [],
    [`A bare.${DOMAIN}`]: WEB.map((name) => podIP[name]!).sort(),
    [`A p1.bare.${DOMAIN}`]: [podIP.p1!],
    'A 10-1-2-3.default.pod.cluster.local': ['10.1.2.3'],
    [`SRV _udp._udp.one.${DOMAIN}`]: [`0 100 80 one.${DOMAIN}.`],
    [`SRV _tcp._tcp.bare.${DOMAIN}`]: WEB.map((name) => `0 33 ${PEER_PORT} ${name}.bare.${DOMAIN}.`),
    [`-x ${one}`]: [`one.${DOMAIN}.`],
    [`-x ${podIP.p2}`]: [`p2.bare.${DOMAIN}.`],
    [`CNAME alias.${DOMAIN}`]: [`one.${DOMAIN}.`],
    'TXT dns-version.cluster.local': ['"1.1.0"'],
    'NS cluster.local': ['ns.dns.cluster.local.'],
  };
  for (const node of NODES) {
    const { podCIDR } = ((await lab.client.get('nodes', node)) as any).spec;
    const server = `@${podCIDR.replace(/\.0\/24$/, '.1')}`;
    const dig = async (query: string) => {
      const args = [server, '+tries=1', '+time=5', ...query.split(' ')];
      return (await lab.on(node, 'dig', ...args)).stdout;
    };
    await until(`${node} knows the last of them`, async () => {
      const reply = await dig(`+short CNAME alias.${DOMAIN}`);
      return reply === '' ? undefined : true;
    });
    const reply = Object.keys(records).map(async (query) => {
      const answers = (await dig(`+short ${query}`)).split('\n').filter(Boolean);
      return [query, answers.sort()];
    });
    expect([node, Object.fromEntries(await Promise.all(reply))]).toEqual([node, records]);
    expect(await dig(`AAAA one.${DOMAIN}`)).toMatch(/status: NOERROR[\s\S]*ANSWER: 0, AUTHORITY: 1/);
  }
});

test('balances connections evenly, except with ClientIP session affinity', async () => {
  const { clusterIP } = await specOf('web');
  const all = await until('all pods answer', async () => {
    const answers = await peers.responderNames('beside', clusterIP, 80, { times: 300 });
    return new Set(answers).size === 3 ? answers : undefined;
  });
  // With 300 random picks among three pods, one pod gets fewer than 60 once in millions of runs.
  for (const name of WEB) expect(all.filter((one) => one === name).length).toBeGreaterThan(60);
  // One of these pods is on the node that announces the load balancer IP, and the others are not.
  const ip = await loadBalancerIpOf('web');
  for (const protocol of ['tcp', 'udp'] as const) {
    await until(`all answer outside over ${protocol}`, async () => {
      const answers = await peers.responderNames(SWITCH, ip, 80, { protocol, times: 60 });
      return WEB.every((name) => answers.includes(name)) || undefined;
    });
  }
  const { clusterIP: stickyIP } = await service('staying', {
    selector: { app: 'web' },
    sessionAffinity: 'ClientIP',
  });
  await until('somebody answers', async () =>
    (await peers.send('beside', stickyIP, 80))[0]!.startsWith('p') ? true : undefined,
  );
  expect(new Set(await peers.responderNames('beside', stickyIP, 80, { times: 50 })).size).toBe(1);
});

test('every node routes to the new endpoints after each change', async () => {
  const { clusterIP } = await service('moving', { selector: { pod: 'p3' } });
  const from = [...NODES, ...WEB];
  const follow = (name: string) =>
    Promise.all(from.map((source) => peers.untilResponds(name, source, clusterIP, 80)));
  await follow('p3');
  for (const name of [...WEB, ...WEB, ...WEB]) {
    await lab.client.patch('services', 'moving', { spec: { selector: { pod: name } } });
    await follow(name);
    expect(new Set(await peers.responderNames(NODES[0]!, clusterIP, 80, { times: 5 }))).toEqual(
      new Set([name]),
    );
  }
});

test('Local traffic policies keep traffic on the node and preserve the client IP', async () => {
  const policies = { internalTrafficPolicy: 'Local', externalTrafficPolicy: 'Local' };
  const { clusterIP, ports } = await service('here', {
    type: 'NodePort',
    selector: { pod: 'p2' },
    ...policies,
  });
  const { nodePort } = ports[0];
  await peers.untilResponds('p2', 'beside', clusterIP, 80);
  const [seen] = await peers.send(SWITCH, nodeIP.n2!, nodePort);
  expect(seen).toMatch(/^p2 saw 192\.168\./);
  expect(Object.values(nodeIP)).not.toContain(seen!.split(' ')[2]);
  await peers.untilResponds('refused', SWITCH, nodeIP.n1!, nodePort);
  await peers.untilResponds('refused', 'p1', clusterIP, 80);
});

test('restores flushed rules, and an agent that was killed applies later changes', async () => {
  const { clusterIP } = await specOf('one');
  const outside = gatewayOf(lab.plan.segments[0]!);
  const asNode = `${SWITCH} saw ${nodeIP.n1}`;
  expect(await peers.send('p1', outside, PEER_PORT)).toEqual([asNode]);
  await lab.on('n1', 'nft', 'flush', 'ruleset');
  await lab.lab('kill', 'n3', '--process', 'agent');
  expect(await peers.responderNames('p3', clusterIP, 80)).toEqual(['p2']);
  const { clusterIP: moved } = await service('moved', { selector: { pod: 'p1' } });
  await peers.untilResponds('p1', 'p3', moved, 80);
  await peers.untilResponds('p2', 'p1', clusterIP, 80);
  await until('what a pod sends outside bears the address of its node again', async () => {
    const [reply] = await peers.send('p1', outside, PEER_PORT);
    return reply === asNode || undefined;
  });
});

test(
  'no request fails while pods are replaced under 200 requests per second',
  async () => {
    const selector = { app: 'front' };
    const { clusterIP } = await service('front', { selector, ports: [{ port: 80 }] });
    const { ports } = await service('door', { type: 'NodePort', selector, ports: [{ port: 80 }] });
    const createPods = async (round: number) => {
      const podNames = [0, 1, 2, 3].map((index) => `front-${round}-${index}`);
      const port = { containerPort: 80 };
      const readinessProbe = { httpGet: { port: 80 }, periodSeconds: 1 };
      // Without a CPU request, every other process on the machine takes priority over these pods.
      const resources = { requests: { cpu: '100m' } };
      await Promise.all(
        podNames.map((name, index) =>
          lab.client.create({
            apiVersion: 'v1',
            kind: 'Pod',
            metadata: { name, labels: { app: 'front' } },
            spec: {
              nodeName: NODES[(round + index) % 3],
              containers: [{ name: 'main', image: 'nginx', ports: [port], readinessProbe, resources }],
            },
          } as never),
        ),
      );
      const isReady = ({ status }: any) =>
        status?.conditions?.some((one: any) => one.type === 'Ready' && one.status === 'True');
      await Promise.all(podNames.map((name) => lab.client.pod(name).until(isReady, WITHIN)));
      return podNames;
    };
    let current = await createPods(0);
    const urls = [`http://${clusterIP}:80/`, `http://${nodeIP.n3}:${ports[0].nodePort}/`];
    await until('the Service answers', async () => {
      const { exitCode } = await lab.on('n1', 'busybox', 'wget', '-q', '-O', '/dev/null', urls[0]!);
      return exitCode === 0 ? true : undefined;
    });
    const stopLoad = startHttpLoad(lab, 'n1', 200, urls);
    for (let round = 1; round <= ROLLS; round += 1) {
      // A terminating pod keeps its CPU request, and a node has room for about four rounds.
      await until(`the pods of round ${round - 3} are gone`, async () => {
        const { items } = await lab.client.list('pods', { labelSelector: 'app=front' });
        return items.some(({ metadata }) => metadata.name.startsWith(`front-${round - 3}-`))
          ? undefined
          : true;
      });
      const next = await createPods(round);
      await Promise.all(current.map((name) => lab.client.delete('pods', name)));
      current = next;
    }
    const { requestCount: attempts, failed, slowestMs } = await stopLoad();
    process.stdout.write(`${attempts} requests, the slowest ${slowestMs} ms\n`);
    expect(failed).toEqual([]);
    expect(attempts).toBeGreaterThan(1_000);
  },
  ROLLS_WITHIN_MS,
);

test('a deleted pod gets SIGTERM only after it has accepted its queued connections', async () => {
  const containers = [{ name: 'main', image: 'nginx' }];
  await lab.client.create({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'busy', labels: { app: 'busy' } },
    spec: { nodeName: 'n2', containers },
  } as never);
  const { clusterIP } = await service('busy', { selector: { app: 'busy' }, ports: [{ port: 80 }] });
  const fetchPage = () => lab.on('n1', 'busybox', 'wget', '-q', '-O', '-', `http://${clusterIP}/`);
  await until('it answers', async () => ((await fetchPage()).exitCode === 0 ? true : undefined));

  // Stops all processes except PID 1, which only supervises the workers.
  await lab.inPod('busy', 'sh', '-c', 'kill -STOP -1');
  const answers = Promise.all(Array.from({ length: 8 }, fetchPage));
  await until('connections wait', async () => {
    const sockets = await lab.inPod('busy', 'cat', '/proc/net/tcp');
    return hasUnacceptedConnections(sockets ?? '') || undefined;
  });
  await lab.client.delete('pods', 'busy');
  // Long enough for the other nodes to stop routing to the pod.
  await sleep(1_000);
  await lab.inPod('busy', 'sh', '-c', 'kill -CONT -1');
  expect((await answers).map(({ exitCode }) => exitCode)).toEqual(Array.from({ length: 8 }, () => 0));
  await lab.client.pod('busy').untilGone(WITHIN);
});

test('with 1,000 Services of ten pods, every node routes to all pods and stops routing to a deleted one', async () => {
  const many = new ManyServices(lab);
  const pods = Array.from({ length: 10 }, (_, index) => `m${index}`);
  await many.createNamespace();
  await Promise.all(pods.map((name, index) => many.createPod(name, NODES[index % 3]!)));
  await many.createServices(1_000);
  await many.untilRouted(NODES);
  /** The pods that reply to connections from all nodes and `web` pods to a sample of the Services. */
  const respondingPods = async () => {
    const answers = [...NODES, ...WEB].map((source, index) =>
      peers.responderNames(source, many.clusterIP.get(`s${index * 199}`)!, 80, { times: 50 }),
    );
    return [...new Set((await Promise.all(answers)).flat())].sort();
  };
  // With 300 random picks among ten pods, one pod gets none less than once in a billion runs.
  expect(await respondingPods()).toEqual(pods);
  await many.deletePod('m0');
  await many.untilRouted(NODES);
  expect(await respondingPods()).toEqual(pods.slice(1));
}, 120_000);
