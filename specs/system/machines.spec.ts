// Two machines with common real-world settings: a VPN route to 10.0.0.0/8, Docker's FORWARD policy, and, on the first,
// containerd 2.x with the distribution's crun. The tests depend on their order.
import path from 'node:path';
import { runProgram } from '../../actors/node/drivers/runtime/programs.ts';
import { type IsolatedMachine, MIRROR, startIsolatedMachine } from '../support/isolated-machine.ts';
import { busybox } from '../support/real-cluster.ts';

jest.setTimeout(180_000);

const CONTAINERD_2 = path.resolve(process.env.CONTAINERD_2 || 'node_modules/.cache/containerd');
const NODE = `--directory state --registry-mirror ${MIRROR}`;
const UP = `troupe up --detach --node n1 --listen 192.0.2.1 ${NODE}`;
const CLIENT = 'troupe --context-file state/context.json';
const RANGES = '--cluster-cidr 172.28.0.0/16 --service-cluster-ip-range 172.29.0.0/16';

let first: IsolatedMachine;
let second: IsolatedMachine;

beforeAll(async () => {
  first = await startIsolatedMachine();
  second = await startIsolatedMachine();
  await runProgram(
    'ip',
    `link add eth0 netns ${first.pid} type veth peer eth0 netns ${second.pid}`.split(' '),
  );
  for (const [index, machine] of [first, second].entries()) {
    await machine.run(`ip address add 192.0.2.${index + 1}/24 dev eth0; ip link set eth0 up
      ip route add default via 192.0.2.254; ip route add 10.0.0.0/8 via 192.0.2.253; iptables -P FORWARD DROP`);
  }
  await first.run(`test -x '${CONTAINERD_2}'; ln -s '${CONTAINERD_2}'* .
    mkdir /run/nri; echo untouched > /run/nri/nri.sock`);
});

afterAll(async () => {
  for (const machine of [second, first]) {
    await machine?.attempt('troupe down --directory state');
    await machine?.remove();
  }
});

/** Runs the command that the firewall warning suggests. */
async function openFirewall(machine: IsolatedMachine, output: string): Promise<void> {
  const warning = /WARNING: .*FORWARD has a drop policy.* 172\.28\.0\.0\/16.* To fix: (.*)/;
  expect(output).toMatch(warning);
  await machine.run(warning.exec(output)![1]!);
  // Docker must still be able to read its table.
  await machine.run('iptables -S FORWARD');
}

test('up names the conflicting route and suggests free ranges', async () => {
  const { exitCode, stderr } = await first.attempt(UP);
  expect(stderr).toContain('10.244.0.0/16 overlaps the route "10.0.0.0/8 via 192.0.2.253 dev eth0"');
  expect(stderr).toContain(RANGES);
  expect(exitCode).toBe(1);
  await first.run('test ! -e state');
});

test('up starts with the suggested ranges, warns about the firewall and does not touch the NRI socket', async () => {
  await openFirewall(first, await first.run(`${UP} ${RANGES} 2>&1`));
  expect(await first.run('cat /run/nri/nri.sock')).toBe('untouched');
  const { stdout } = await first.attempt('troupe doctor --directory state');
  expect(stdout).toMatch(/ok +runtime +containerd 2\.\S+ with /);
  expect(stdout).toMatch(/ok +routes +none overlaps 172.28.0.0\/16 or 172.29.0.0\/16/);
  expect(stdout).toMatch(/ok +firewall/);
});

test("join rejects a route that overlaps the cluster's ranges, and succeeds once the route is deleted", async () => {
  const { token } = JSON.parse(await first.run(`${CLIENT} token create --directory state -o json`));
  const join = `troupe node join --name n2 --token - ${NODE} 2>&1`;
  await second.run('ip route add 172.16.0.0/12 dev eth0');
  const refused = await second.attempt(join, token);
  expect(refused.stdout).toContain('172.28.0.0/16 overlaps the route "172.16.0.0/12 dev eth0"');
  expect(refused.exitCode).toBe(1);
  await second.run('ip route del 172.16.0.0/12');
  await openFirewall(second, await second.run(join, token));
});

test('a pod on containerd 2.x reaches a Service on the other node and keeps its source address', async () => {
  const pod = busybox('web', ['busybox', 'httpd', '-f', '-vv', '-h', '/etc'], { nodeName: 'n2' });
  const web = { ...pod, metadata: { name: 'web', labels: { app: 'web' } } };
  for (const object of [web, busybox('client', ['sleep', '600'], { nodeName: 'n1' })])
    await first.run(`${CLIENT} apply -f -`, JSON.stringify(object));
  await first.run(`${CLIENT} expose pod web --port 80`);
  const request = 'busybox timeout 5 busybox wget -qO- http://web.default.svc.cluster.local/hostname';
  expect(await first.eventually(`${CLIENT} exec client -- ${request}`)).toBe('web');
  const { status } = JSON.parse(await first.run(`${CLIENT} get pod client -o json`));
  expect(status.podIP).toMatch(/^172\.28\.0\./);
  expect(await first.run(`${CLIENT} logs web`)).toContain(status.podIP);
  expect(await first.run('nft list ruleset')).not.toContain('10.244.');
});

test("the private containerd creates no socket in the machine's /run", async () => {
  expect(await first.run('find /run -type s')).toBe('');
});

test('the systemd unit is valid, and its commands restart Troupe but no container', async () => {
  const unit = await first.run('troupe systemd-unit --directory state | tee troupe.service');
  expect(await first.run('systemd-analyze verify ./troupe.service 2>&1')).not.toContain('troupe.service');
  const line = (key: string) => new RegExp(`^${key}=(.*)$`, 'm').exec(unit)![1]!;
  const container = 'grep -lzx "60[0]" /proc/[0-9]*/cmdline';
  const before = await first.eventually(container);
  await first.run(`${line('ExecStopPost')}; rm state/node.ready`);
  expect((await first.attempt('cat /proc/[0-9]*/cmdline')).stdout).not.toMatch(/main\.js|nats-server/);
  await first.run(`${line('ExecStartPre')}; ${line('ExecStart')} > supervisor.log 2>&1 &`);
  await first.eventually(`test -e state/node.ready && ${CLIENT} exec client -- echo alive`);
  expect(await first.eventually(container)).toBe(before);
});
