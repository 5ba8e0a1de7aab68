// A node on a machine with a real dockerd, which sets the policy of FORWARD to DROP. A network namespace is a host outside.

import { copyFileSync, cpSync } from 'node:fs';
import type { Pod } from '../../schemas/pod/kind.ts';
import {
  DOCKER_TIMEOUT_MS,
  type DockerMachine,
  MIRROR_FLAGS,
  startDockerMachine,
} from '../support/docker/index.ts';
import { newerServer } from '../support/newer-server.ts';
import { busybox } from '../support/real-cluster.ts';

const CLIENT = 'troupe --context-file state/context.json';
const OUTSIDE = 'ip netns exec outside';
const get = (address: string) => `busybox timeout 3 busybox wget -qO /dev/null http://${address}/hosts`;

let machine: DockerMachine;
let podIP: string;
let dockerRules: string[];

const apply = (object: object) => machine.run(`${CLIENT} apply -f -`, JSON.stringify(object));
const rules = async () => (await machine.run('iptables -S')).split('\n').sort();

async function untilAllIsReached(): Promise<void> {
  const fromPod = [podIP, 'web.default.svc.cluster.local', '192.0.2.2'].map(get).join(' && ');
  await machine.eventually(`${CLIENT} exec client -- sh -c '${fromPod}'`);
  for (const port of [30080, 8080]) await machine.eventually(`${OUTSIDE} ${get(`192.0.2.1:${port}`)}`);
}

async function restartDocker(): Promise<void> {
  await machine.run('pid=$(cat /run/docker.pid); kill $pid; while kill -0 $pid; do sleep 0.2; done');
  await machine.eventually('docker version');
}

beforeAll(async () => {
  machine = await startDockerMachine();
  // The machine has only the packages of the engines.
  cpSync('/usr/lib/cni', `${machine.directory}/cni`, { recursive: true });
  for (const [name, path] of Object.entries({
    busybox: '/bin/busybox',
    'nats-server': newerServer.NATS_SERVER,
  }))
    copyFileSync(path, `${machine.directory}/bin/${name}`);
  await machine.run('ln -s "$PWD/cni" /usr/lib/cni');
  await machine.run(`ip netns add outside; ip link add lan type veth peer eth0 netns outside
    ip address add 192.0.2.1/24 dev lan; ip link set lan up
    ${OUTSIDE} sh -ec 'ip address add 192.0.2.2/24 dev eth0; ip link set eth0 up; ip route add default via 192.0.2.1'
    ${OUTSIDE} busybox httpd -h /etc; echo 0 >/proc/sys/net/ipv4/ip_forward`);
  // Docker sets the policy only if it enables forwarding itself.
  await restartDocker();
  dockerRules = await rules();
}, DOCKER_TIMEOUT_MS);

afterAll(() => machine?.remove(), DOCKER_TIMEOUT_MS);

test('pods reach pods, Services and an outside host, which reaches only node ports and host ports', async () => {
  expect(dockerRules).toContain('-P FORWARD DROP');
  const output = await machine.run(`troupe up -d --wait 180s --directory state ${MIRROR_FLAGS} 2>&1`);
  expect(output).toContain('the node adds the chain troupe');
  const web = busybox('web', ['busybox', 'httpd', '-f', '-h', '/etc']) as Pod;
  Object.assign(web.spec!.containers[0]!, { ports: [{ containerPort: 80, hostPort: 8080 }] });
  const metadata = { name: 'web', labels: { app: 'web' } };
  const spec = { type: 'NodePort', selector: metadata.labels, ports: [{ port: 80, nodePort: 30080 }] };
  await apply({ ...web, metadata });
  await apply({ apiVersion: 'v1', kind: 'Service', metadata, spec });
  await apply(busybox('client', ['sleep', '900']));
  const stored = await machine.eventually(`${CLIENT} get pod web -o json >web; grep -q podIP web && cat web`);
  podIP = JSON.parse(stored).status.podIP;
  await untilAllIsReached();
  expect((await machine.attempt(`${OUTSIDE} ${get(podIP)}`)).exitCode).not.toBe(0);
  expect((await machine.attempt('troupe doctor --directory state')).stdout).toMatch(/ok +firewall/);
}, 400_000);

test.each([
  ['Docker restarts', ':'],
  ['Docker starts on an empty table', 'nft delete table ip filter; echo 0 >/proc/sys/net/ipv4/ip_forward'],
  ['iptables-legacy begins to drop too', 'iptables-legacy -P FORWARD DROP'],
])(
  'they still do after %s',
  async (_change, script) => {
    await machine.run(script);
    await restartDocker();
    await untilAllIsReached();
    const forward = await machine.run('iptables -S FORWARD');
    expect([forward.split('\n')[0], forward.match(/-j troupe/g)]).toEqual(['-P FORWARD DROP', ['-j troupe']]);
  },
  240_000,
);

test('a NetworkPolicy still applies', async () => {
  const spec = { podSelector: {}, policyTypes: ['Egress'] };
  await apply({
    apiVersion: 'networking.k8s.io/v1',
    kind: 'NetworkPolicy',
    metadata: { name: 'deny' },
    spec,
  });
  const request = `${CLIENT} exec client -- sh -c '${get('192.0.2.2')} || echo denied'`;
  expect(await machine.eventually(`${request} | grep denied`)).toBe('denied');
}, 120_000);

test('a node whose defaults lack the chain adds it only on request, and remembers that', async () => {
  const restart = (flags = '') =>
    machine.run(`troupe stop --keep-containers --directory state
      troupe up -d --wait 180s --directory state ${flags} 2>&1`);
  await machine.run(`sed -i /forwardChain/d state/node/defaults.json`);
  expect(await restart()).toContain('start it with --no-disable-forward-chain');
  await machine.eventually('! iptables -S | grep troupe');
  expect((await machine.attempt(`${OUTSIDE} ${get('192.0.2.1:8080')}`)).exitCode).not.toBe(0);
  await restart('--no-disable-forward-chain');
  expect(await restart()).toMatch(/remembered flags: .*--no-disable-forward-chain/);
  await machine.eventually(`${OUTSIDE} ${get('192.0.2.1:8080')}`);
}, 400_000);

test("down leaves only Docker's rules", async () => {
  await machine.run('troupe down --yes --directory state');
  expect(await rules()).toEqual(dockerRules);
  expect(await machine.run('iptables-legacy -S')).not.toContain('troupe');
}, 120_000);
