// The pod network across three real machines in two segments with a router between them. n1 and n3 share a segment, and
// n2 is reached over VXLAN. Every pod and every machine reaches every pod by its IP, and traffic that leaves the
// cluster is masqueraded to the node's IP.

import { TOKEN_PATH } from '../../actors/access/service-account/automount.ts';
import { labPaths } from '../../lab/machines/plan.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { podWithProgram } from '../support/host-program.ts';
import { kubectl } from '../support/kubectl.ts';
import { type SpecLab, SWITCH, startLab } from '../support/lab.ts';
import { waitLimit } from '../support/load.ts';
import { busybox, containerPids, until } from '../support/real-cluster.ts';

// The tests spawn many short processes, which is slow on a busy machine.
jest.setTimeout(60_000);

const WITHIN = waitLimit(60_000);
const NODES = ['n1', 'n2', 'n3'];
/** Serves the pod's hostname and the client's IP. */
const SERVE = `mkdir -p /www/cgi-bin; cd /www; hostname > index.html; head -c 300000 /dev/zero > large
printf "#!/bin/sh\\necho; echo \\$REMOTE_ADDR" > cgi-bin/who; chmod +x cgi-bin/who
exec httpd -f -h /www -p 0.0.0.0:80`;

let lab: SpecLab;
const address: Record<string, string> = {};

beforeAll(async () => {
  lab = await startLab('--nodes', '3', '--segments', '2');
  for (const node of NODES) {
    await lab.client.create(busybox(`on-${node}`, ['sh', '-c', SERVE], { nodeName: node }));
  }
  for (const node of NODES) {
    const pod = await lab.client.pod(`on-${node}`).until(isServing, WITHIN);
    address[node] = pod.status!.podIP!;
  }
}, 120_000);

afterAll(async () => {
  expect(await lab?.remove()).toEqual([]);
}, 60_000);

const isServing = ({ status }: Pod) => status?.phase === 'Running' && Boolean(status.podIP);

const inPod = (node: string, ...words: string[]) => lab.inPod(`on-${node}`, ...words);

const fromPod = (node: string, url: string) => inPod(node, 'timeout', '3', 'wget', '-q', '-O', '-', url);

async function fromMachine(machine: string, url: string): Promise<string | undefined> {
  const words = ['timeout', '3', 'busybox', 'wget', '-q', '-O', '-', url];
  const { exitCode, stdout } = await lab.on(machine, ...words);
  return exitCode === 0 ? stdout.trim() : undefined;
}

const pairs = NODES.flatMap((from) => NODES.map((to) => [from, to] as const));

test('pods of a joined node reach the Kubernetes API, and its relay refuses other machines', async () => {
  const relay = `https://${address.n2!.replace(/\d+$/, '1')}:6443`;
  // A lab exposes its API, so the `kubernetes` Service does not use the relay.
  const relayed = `cd ${TOKEN_PATH}; /program auth whoami -s ${relay} --tls-server-name kubernetes`;
  const credentials = '--certificate-authority ca.crt --token $(cat token)';
  for (const hostNetwork of [false, true]) {
    const name = `client-${hostNetwork}`;
    await lab.client.create(podWithProgram(name, kubectl, ['sleep', '600'], { nodeName: 'n2', hostNetwork }));
    await lab.client.pod(name).until(isServing, WITHIN);
    expect(await lab.inPod(name, '/program', 'auth', 'whoami')).toContain(
      'system:serviceaccount:default:default',
    );
    expect(await lab.inPod(name, 'sh', '-c', `${relayed} ${credentials}`)).toContain(`[${name}]`);
    await lab.client.delete('pods', name);
  }
  const request = [
    kubectl,
    '-s',
    relay,
    '--token',
    'none',
    '--insecure-skip-tls-verify',
    'get',
    '--raw',
    '/api',
  ];
  expect((await lab.on('n2', ...request)).stderr).toContain('You must be logged in');
  expect((await lab.on('n3', ...request)).stderr).toMatch(/connection reset|EOF/);
});

test.each(pairs)('a pod on %s reaches the pod on %s with its source IP preserved', async (from, to) => {
  expect(await until('the pod answers', () => fromPod(from, `http://${address[to]}/`))).toBe(`on-${to}`);
  expect(await fromPod(from, `http://${address[to]}/cgi-bin/who`)).toBe(address[from]);
});

test.each(pairs)('machine %s reaches the pod on %s', async (from, to) => {
  expect(await until('the pod answers', () => fromMachine(from, `http://${address[to]}/`))).toBe(`on-${to}`);
});

test('routes directly to nodes on the same segment, and over VXLAN with a smaller MTU to the others', async () => {
  const routes = async (node: string) => (await lab.on(node, 'ip', 'route', 'show', 'proto', '84')).stdout;
  expect(await routes('n1')).toMatch(/via 192\.168\.\d+\.13 dev eth0/);
  expect(await routes('n1')).toMatch(/dev trou[0-9a-f]{9}vx/);
  expect((await routes('n2')).match(/dev trou[0-9a-f]{9}vx/g)).toHaveLength(2);
  // A large page arrives complete over both kinds of route.
  for (const [from, to] of [
    ['n1', 'n2'],
    ['n2', 'n3'],
    ['n3', 'n1'],
  ] as const) {
    const script = `timeout 5 wget -q -O - http://${address[to]}/large | wc -c`;
    expect(await inPod(from, 'sh', '-c', script)).toBe('300000');
  }
});

test("masquerades traffic that leaves the cluster to the node's IP", async () => {
  const [segment] = lab.plan.segments;
  const gateway = segment!.replace('0/24', '1');
  const registry = `http://${gateway}:5000/v2/`;
  expect(await fromPod('n1', registry)).toBe('{}');
  // The switch has no route to pods, so replies arrive only if the requests were masqueraded.
  const { stdout } = await lab.on(SWITCH, 'ip', 'route');
  expect(stdout).not.toContain('10.244.');
  expect(await fromPod('n2', registry)).toBe('{}');
});

test("after a power cut, a machine's pods restart and are reachable", async () => {
  const before = (await lab.client.pod('on-n2').get()).metadata.uid;
  await lab.lab('kill', 'n2');
  await lab.lab('start', 'n2');
  const pod = await lab.client
    .pod('on-n2')
    .until((now) => isServing(now) && now.status!.containerStatuses![0]!.restartCount > 0, WITHIN);
  expect(pod.metadata.uid).toBe(before);
  address.n2 = pod.status!.podIP!;
  expect(await until('the pod answers', () => fromPod('n1', `http://${address.n2}/`))).toBe('on-n2');
}, 120_000);

test('a pod that was replaced during a partition is terminated on its old node after the heal', async () => {
  const { uid } = (await lab.client.pod('on-n3').get()).metadata;
  const machineOf = (node: string) => labPaths(lab.plan.directory).machine(node);
  const onN3 = () => containerPids(machineOf('n3'), uid!);
  await lab.lab('cut', 'n3');
  await lab.client.delete('pods', 'on-n3', { gracePeriodSeconds: 0 });
  await lab.client.create(busybox('on-n3', ['sh', '-c', SERVE], { nodeName: 'n1' }));
  const replaced = await lab.client.pod('on-n3').until(isServing, WITHIN);
  // The partitioned node has not learned of the deletion.
  expect((await onN3()).length).toBeGreaterThan(0);
  await lab.lab('heal');
  await until('the old one has ended', async () => ((await onN3()).length === 0 ? true : undefined), 60_000);
  const now = await lab.client.pod('on-n3').get();
  expect([now.metadata.uid, now.status!.phase]).toEqual([replaced.metadata.uid, 'Running']);
  expect((await containerPids(machineOf('n1'), now.metadata.uid!)).length).toBeGreaterThan(0);
}, 120_000);

test('removes the route of a deleted node, and adds it again when the node rejoins', async () => {
  const cidrOf = async (name: string) =>
    ((await lab.client.get('nodes', name)).spec as { podCIDR?: string }).podCIDR;
  const cidr = (await cidrOf('n3'))!;
  const hasRoute = async () => (await lab.on('n1', 'ip', 'route')).stdout.includes(cidr);
  expect(await hasRoute()).toBe(true);
  await lab.lab('kill', 'n3');
  await lab.client.delete('nodes', 'n3');
  await until('the route is gone', async () => ((await hasRoute()) ? undefined : true));
  await lab.lab('start', 'n3');
  const again = await until('n3 has a range', async () => cidrOf('n3').catch(() => undefined));
  await until('the route is back', async () =>
    (await lab.on('n1', 'ip', 'route')).stdout.includes(again) ? true : undefined,
  );
}, 60_000);
