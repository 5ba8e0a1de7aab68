// Services between three real machines: who reaches whom by which address and name, how connections are spread, what
// stays on a node, how soon packets follow a change, a thousand Services, and that nothing is lost when pods are replaced,
// the packet filter is emptied or an agent is killed.
import { setTimeout as sleep } from 'node:timers/promises';
import { hasWaiting } from '../../actors/node/drivers/network/real-arrivals.ts';
import { gatewayOf } from '../../lab/machines/plan.ts';
import { type SpecLab, SWITCH, startLab } from '../support/lab.ts';
import { LabPeers, PEER_PORT } from '../support/lab-peers.ts';
import { ManyServices } from '../support/many-services.ts';
import { busybox, until } from '../support/real-cluster.ts';
import { askSteadily } from '../support/steady-asker.ts';

// Many small programs are run, each of which takes its time on a busy machine.
jest.setTimeout(60_000);

const WITHIN = { withinMs: 60_000 };
/** How often all four pods of a Service are replaced under load. */
const ROLLS = Number(process.env.ROLLS ?? 20);
const ROLLS_WITHIN_MS = 60_000 + 12_000 * ROLLS;
const NODES = ['n1', 'n2', 'n3'] as const;
/** Pods and their nodes; those but `beside` are of the Service `web`. */
const PODS = { p1: 'n1', p2: 'n2', p3: 'n3', beside: 'n2' } as const;
const WEB = ['p1', 'p2', 'p3'] as const;
/** A pod beside `p2` and `p2` itself, pods and machines beside and elsewhere, and outside. */
const PLACES = ['p1', 'p2', 'beside', 'n1', 'n2', SWITCH] as const;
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

const outsideOf = (name: string): Promise<string> =>
  until(`${name} has an address outside`, async () => (await balancerOf(name)).ingress?.[0].ip);

/** An address with its ports for TCP and UDP, and who is to answer there. */
type Way = readonly [to: string, ports: readonly number[], by: string];

/** Asks from everywhere, over TCP and UDP; returns what is not answered as it should be. */
async function wrongAnswers(ways: readonly Way[]): Promise<string[]> {
  const asked = PLACES.flatMap((from) =>
    ways.flatMap(([to, ports, by]) =>
      (['tcp', 'udp'] as const).map(async (protocol, index) => {
        const port = ports[index]!;
        const [answer] = await peers.namesFrom(from, to, port, { protocol });
        return answer === by ? [] : [`${protocol} from ${from} to ${to}:${port}: ${answer}`];
      }),
    ),
  );
  return (await Promise.all(asked)).flat();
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
  // Who is outside may have routes to the cluster's own addresses.
  for (const [name, node] of Object.entries(PODS)) {
    await lab.on(SWITCH, 'ip', 'route', 'add', peers.podIP[name]!, 'via', nodeIP[node]!);
  }
  await service('web', { type: 'LoadBalancer', selector: { app: 'web' } });
}, 120_000);

afterAll(async () => {
  await peers?.close();
  expect(await lab?.remove()).toEqual([]);
}, 60_000);

test('by each address, from pods, nodes and outside, on the same node and others, over TCP and UDP', async () => {
  const { clusterIP, ports } = await service('one', { type: 'LoadBalancer', selector: { pod: 'p2' } });
  const ip = await outsideOf('one');
  await lab.on(SWITCH, 'ip', 'route', 'add', clusterIP, 'via', nodeIP.n1!);
  const nodePorts = ports.map(({ nodePort }: { nodePort: number }) => nodePort);
  await peers.untilAnswers('p2', 'p1', clusterIP, 80);
  await peers.untilAnswers('p2', SWITCH, ip, 80);
  for (const node of ['n1', 'n2']) await peers.untilAnswers('p2', SWITCH, nodeIP[node]!, nodePorts[0]!);
  const wrong = await wrongAnswers([
    [clusterIP, [80, 80], 'p2'],
    [nodeIP.n1!, nodePorts, 'p2'],
    [nodeIP.n2!, nodePorts, 'p2'],
    [ip, [80, 80], 'p2'],
  ]);
  expect(wrong).toEqual([]);
  expect(await peers.ask('p1', clusterIP, 80)).toEqual([`p2 hears ${peers.podIP.p1}`]);
});

test('the address of a load balancer moves to another node with its port', async () => {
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
  await peers.untilAnswers('p2', SWITCH, ingress[0].ip, 80);
});

test('by names: the pods themselves of a Service without an address, and the one that another name stands for', async () => {
  await service('bare', { clusterIP: 'None', selector: { app: 'web' } });
  await service('alias', { type: 'ExternalName', externalName: `one.${DOMAIN}` });
  const resolved = async (name: string) => {
    const said = (await lab.inPod('beside', 'nslookup', name)) ?? '';
    // That of the server bears its port.
    return [...said.matchAll(/^Address: (\d+\.\d+\.\d+\.\d+)$/gm)].map(([, address]) => address!);
  };
  const found = await until('all pods are named', async () => {
    const pods = await resolved(`bare.${DOMAIN}`);
    return pods.length === 3 ? pods : undefined;
  });
  const pods = WEB.map((name): Way => [peers.podIP[name]!, [PEER_PORT, PEER_PORT], name]);
  expect(found.sort()).toEqual(pods.map(([address]) => address).sort());
  const [address] = await resolved(`alias.${DOMAIN}`);
  expect(await wrongAnswers([...pods, [address!, [80, 80], 'p2']])).toEqual([]);
});

test('each node answers dig with every kind of record', async () => {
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
    const dig = async (question: string) => {
      const words = [server, '+tries=1', '+time=5', ...question.split(' ')];
      return (await lab.on(node, 'dig', ...words)).stdout;
    };
    await until(`${node} knows the last of them`, async () => {
      const heard = await dig(`+short CNAME alias.${DOMAIN}`);
      return heard === '' ? undefined : true;
    });
    const heard = Object.keys(records).map(async (question) => {
      const answers = (await dig(`+short ${question}`)).split('\n').filter(Boolean);
      return [question, answers.sort()];
    });
    expect([node, Object.fromEntries(await Promise.all(heard))]).toEqual([node, records]);
    expect(await dig(`AAAA one.${DOMAIN}`)).toMatch(/status: NOERROR[\s\S]*ANSWER: 0, AUTHORITY: 1/);
  }
});

test('connections are spread evenly, unless a client is to stay with its pod', async () => {
  const { clusterIP } = await specOf('web');
  const all = await until('all pods answer', async () => {
    const answers = await peers.namesFrom('beside', clusterIP, 80, { times: 300 });
    return new Set(answers).size === 3 ? answers : undefined;
  });
  // Of 300 draws among three, fewer than 60 for one of them come once in millions of runs.
  for (const name of WEB) expect(all.filter((one) => one === name).length).toBeGreaterThan(60);
  // Of these, too, one is on the node that has the address outside, and the others are not.
  const ip = await outsideOf('web');
  for (const protocol of ['tcp', 'udp'] as const) {
    await until(`all answer outside over ${protocol}`, async () => {
      const answers = await peers.namesFrom(SWITCH, ip, 80, { protocol, times: 60 });
      return WEB.every((name) => answers.includes(name)) || undefined;
    });
  }
  const { clusterIP: staying } = await service('staying', {
    selector: { app: 'web' },
    sessionAffinity: 'ClientIP',
  });
  await until('somebody answers', async () =>
    (await peers.ask('beside', staying, 80))[0]!.startsWith('p') ? true : undefined,
  );
  expect(new Set(await peers.namesFrom('beside', staying, 80, { times: 50 })).size).toBe(1);
});

test('packets on every node follow each change of endpoints', async () => {
  const { clusterIP } = await service('moving', { selector: { pod: 'p3' } });
  const from = [...NODES, ...WEB];
  const follow = (name: string) =>
    Promise.all(from.map((place) => peers.untilAnswers(name, place, clusterIP, 80)));
  await follow('p3');
  for (const name of [...WEB, ...WEB, ...WEB]) {
    await lab.client.patch('services', 'moving', { spec: { selector: { pod: name } } });
    await follow(name);
    expect(new Set(await peers.namesFrom(NODES[0]!, clusterIP, 80, { times: 5 }))).toEqual(new Set([name]));
  }
});

test('what is to stay on its node does, and keeps the address of who asked', async () => {
  const policies = { internalTrafficPolicy: 'Local', externalTrafficPolicy: 'Local' };
  const { clusterIP, ports } = await service('here', {
    type: 'NodePort',
    selector: { pod: 'p2' },
    ...policies,
  });
  const { nodePort } = ports[0];
  await peers.untilAnswers('p2', 'beside', clusterIP, 80);
  const [seen] = await peers.ask(SWITCH, nodeIP.n2!, nodePort);
  expect(seen).toMatch(/^p2 hears 192\.168\./);
  expect(Object.values(nodeIP)).not.toContain(seen!.split(' ')[2]);
  await peers.untilAnswers('refused', SWITCH, nodeIP.n1!, nodePort);
  await peers.untilAnswers('refused', 'p1', clusterIP, 80);
});

test('rules that somebody takes away are put back, also by an agent that was killed meanwhile', async () => {
  const { clusterIP } = await specOf('one');
  const outside = gatewayOf(lab.plan.segments[0]!);
  const asNode = `${SWITCH} hears ${nodeIP.n1}`;
  expect(await peers.ask('p1', outside, PEER_PORT)).toEqual([asNode]);
  await lab.on('n1', 'nft', 'flush', 'ruleset');
  await lab.lab('kill', 'n3', '--process', 'agent');
  expect(await peers.namesFrom('p3', clusterIP, 80)).toEqual(['p2']);
  const { clusterIP: moved } = await service('moved', { selector: { pod: 'p1' } });
  await peers.untilAnswers('p1', 'p3', moved, 80);
  await peers.untilAnswers('p2', 'p1', clusterIP, 80);
  await until('what a pod sends outside bears the address of its node again', async () => {
    const [heard] = await peers.ask('p1', outside, PEER_PORT);
    return heard === asNode || undefined;
  });
});

test(
  'pods are replaced under 200 requests a second, and none is lost',
  async () => {
    const selector = { app: 'front' };
    const { clusterIP } = await service('front', { selector, ports: [{ port: 80 }] });
    const { ports } = await service('door', { type: 'NodePort', selector, ports: [{ port: 80 }] });
    const make = async (round: number) => {
      const made = [0, 1, 2, 3].map((index) => `front-${round}-${index}`);
      const port = { containerPort: 80 };
      const readinessProbe = { httpGet: { port: 80 }, periodSeconds: 1 };
      // Without any, whatever else the machine does comes before them.
      const resources = { requests: { cpu: '100m' } };
      await Promise.all(
        made.map((name, index) =>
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
      await Promise.all(made.map((name) => lab.client.pod(name).until(isReady, WITHIN)));
      return made;
    };
    let there = await make(0);
    const urls = [`http://${clusterIP}:80/`, `http://${nodeIP.n3}:${ports[0].nodePort}/`];
    await until('the Service answers', async () => {
      const { exitCode } = await lab.on('n1', 'busybox', 'wget', '-q', '-O', '/dev/null', urls[0]!);
      return exitCode === 0 ? true : undefined;
    });
    const end = askSteadily(lab, 'n1', 200, urls);
    for (let round = 1; round <= ROLLS; round += 1) {
      const next = await make(round);
      await Promise.all(there.map((name) => lab.client.delete('pods', name)));
      there = next;
    }
    const { asked, failed, slowestMs } = await end();
    process.stdout.write(`${asked} requests, the slowest ${slowestMs} ms\n`);
    expect(failed).toEqual([]);
    expect(asked).toBeGreaterThan(1_000);
  },
  ROLLS_WITHIN_MS,
);

test('a pod that is too busy to take its connections is told to end when it has', async () => {
  const containers = [{ name: 'main', image: 'nginx' }];
  await lab.client.create({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'busy', labels: { app: 'busy' } },
    spec: { nodeName: 'n2', containers },
  } as never);
  const { clusterIP } = await service('busy', { selector: { app: 'busy' }, ports: [{ port: 80 }] });
  const ask = () => lab.on('n1', 'busybox', 'wget', '-q', '-O', '-', `http://${clusterIP}/`);
  await until('it answers', async () => ((await ask()).exitCode === 0 ? true : undefined));

  // All but the first process, which only looks after the others.
  await lab.inPod('busy', 'sh', '-c', 'kill -STOP -1');
  const answers = Promise.all(Array.from({ length: 8 }, ask));
  await until('connections wait', async () => {
    const sockets = await lab.inPod('busy', 'cat', '/proc/net/tcp');
    return hasWaiting(sockets ?? '') || undefined;
  });
  await lab.client.delete('pods', 'busy');
  // Other nodes have long stopped leading anything to it by then.
  await sleep(1_000);
  await lab.inPod('busy', 'sh', '-c', 'kill -CONT -1');
  expect((await answers).map(({ exitCode }) => exitCode)).toEqual(Array.from({ length: 8 }, () => 0));
  await lab.client.pod('busy').untilGone(WITHIN);
});

test('1,000 Services of ten pods on three nodes: every node leads to them, and to none that goes', async () => {
  const many = new ManyServices(lab);
  const pods = Array.from({ length: 10 }, (_, index) => `m${index}`);
  await many.begin();
  await Promise.all(pods.map((name, index) => many.createPod(name, NODES[index % 3]!)));
  await many.createServices(1_000);
  await many.led(NODES);
  /** Who answers on connections from everywhere to Services here and there among them. */
  const answering = async () => {
    const answers = [...NODES, ...WEB].map((place, index) =>
      peers.namesFrom(place, many.clusterIP.get(`s${index * 199}`)!, 80, { times: 50 }),
    );
    return [...new Set((await Promise.all(answers)).flat())].sort();
  };
  // Of 300 draws among ten, none for one of them comes once in thousands of millions of runs.
  expect(await answering()).toEqual(pods);
  await many.deletePod('m0');
  await many.led(NODES);
  expect(await answering()).toEqual(pods.slice(1));
}, 120_000);
