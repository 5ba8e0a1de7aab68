// Two machines with common real-world settings: a VPN route to 10.0.0.0/8, Docker's FORWARD policy, and, on the first,
// containerd 2.x with the distribution's crun. The tests depend on their order.
import path from 'node:path';
import { runProgram } from '../../messaging/system/programs.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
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
  await first.run(`test -x '${CONTAINERD_2}'; ln -s '${CONTAINERD_2}'* '${path.dirname(CONTAINERD_2)}/ctr' .
    mkdir /run/nri; echo untouched > /run/nri/nri.sock`);
});

afterAll(async () => {
  for (const machine of [second, first]) {
    await machine?.attempt('troupe down --yes --directory state');
    await machine?.remove();
  }
});

/** Runs the command that the firewall warning suggests. */
async function openFirewall(machine: IsolatedMachine, output: string): Promise<void> {
  const warning = /WARNING: .*FORWARD has a drop policy.* 172\.28\.0\.0\/16.* To fix: (.*)/;
  expect(output).toMatch(warning);
  await machine.run(warning.exec(output)![1]!);
  // Docker must still be able to read its table.
  expect(await machine.run('iptables -S')).not.toContain('troupe');
}

test('up names the conflicting route and suggests free ranges', async () => {
  const { exitCode, stderr } = await first.attempt(UP);
  expect(stderr).toContain('10.244.0.0/16 overlaps the route "10.0.0.0/8 via 192.0.2.253 dev eth0"');
  expect(stderr).toContain(RANGES);
  expect(exitCode).toBe(1);
  await first.run('test ! -e state');
});

test('up starts with the suggested ranges, warns about the firewall and does not touch the NRI socket', async () => {
  await openFirewall(first, await first.run(`${UP} ${RANGES} --disable-forward-chain 2>&1`));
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
  expect(await second.run(join, token)).toContain('the node adds the chain troupe');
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

test("the chain in FORWARD accepts another node's traffic, and a node port that leads back to that node", async () => {
  const { clusterIP } = JSON.parse(await first.run(`${CLIENT} get service web -o json`)).spec;
  const get = (address: string) =>
    first.eventually(`busybox timeout 5 busybox wget -qO- http://${address}/hostname`);
  expect(await get(clusterIP)).toBe('web');
  const spec = { nodeName: 'n1', hostNetwork: true };
  const pod = busybox(
    'local',
    ['sh', '-c', 'echo local >/hostname; exec busybox httpd -f -p 8080 -h /'],
    spec,
  );
  await first.run(
    `${CLIENT} apply -f -`,
    JSON.stringify({ ...pod, metadata: { name: 'local', labels: { app: 'local' } } }),
  );
  await first.run(`${CLIENT} expose pod local --port 8080 --type NodePort`);
  const port = JSON.parse(await first.run(`${CLIENT} get service local -o json`)).spec.ports[0].nodePort;
  expect(await get(`192.0.2.2:${port}`)).toBe('local');
  await first.run(`${CLIENT} delete pod local`);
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
  await first.run(`${line('ExecStop').slice(1)}; ${line('ExecStopPost')}; rm state/node.ready`);
  expect((await first.attempt('cat /proc/[0-9]*/cmdline')).stdout).not.toMatch(/main\.js|nats-server/);
  await first.run(`${line('ExecStartPre')}; ${line('ExecStart')} > supervisor.log 2>&1 &`);
  await first.eventually(`test -e state/node.ready && ${CLIENT} exec client -- echo alive`);
  expect(await first.eventually(container)).toBe(before);
});

const WEB = 'busybox timeout 5 busybox wget -qO- http://web.default.svc.cluster.local/hostname';
const WEB_PROCESS = 'grep -lzx "http[d]" /proc/[0-9]*/cmdline | sort -V | head -1 | grep .';
const REJOIN = 'troupe node join --directory state';

test('a node follows its new address, and restarts no container', async () => {
  const before = await second.run(WEB_PROCESS);
  await second.run('ip address del 192.0.2.2/24 dev eth0; ip address add 192.0.2.3/24 dev eth0');
  await first.eventually(`${CLIENT} get node n2 -o wide | grep ' Ready .*192.0.2.3'`);
  expect(await first.eventually(`${CLIENT} exec client -- ${WEB}`)).toBe('web');
  expect(await first.eventually(`${CLIENT} exec web -- ${WEB}`)).toBe('web');
  expect(JSON.parse(await first.run(`${CLIENT} get pod web -o json`)).status.hostIP).toBe('192.0.2.3');
  expect(await second.run(WEB_PROCESS)).toBe(before);
});

test('with stop --keep-containers, a pod serves on and is adopted at the next start', async () => {
  const before = await second.run(WEB_PROCESS);
  await second.run('troupe stop --keep-containers --directory state');
  expect((await second.attempt('cat /proc/[0-9]*/cmdline')).stdout).not.toContain('main.js');
  expect(await first.run(`${CLIENT} exec client -- ${WEB}`)).toBe('web');
  await second.run(`ip address add 192.0.2.4/24 dev eth0; ${REJOIN} --node-ip 192.0.2.4`);
  expect(await second.run(WEB_PROCESS)).toBe(before);
});

test('a node that loses its --node-ip is NotReady with the reason, until the address is back', async () => {
  await second.run('ip address del 192.0.2.4/24 dev eth0');
  const condition = await first.eventually(`${CLIENT} describe node n2 | grep NodeAddressLost`);
  expect(condition).toMatch(/Ready +False.*node IP 192.0.2.4 is not on any network interface/);
  await second.run('ip address add 192.0.2.4/24 dev eth0');
  await first.eventually(`${CLIENT} get node n2 | grep ' Ready '`);
});

/** Starts a pod that logs its life to the file NAME.log. It needs `seconds` to terminate. */
async function startSlowPod(machine: IsolatedMachine, name: string, seconds: number, spec: object) {
  const log = `>> /out/${name}.log`;
  const script = `trap 'sleep ${seconds}; echo clean ${log}; exit 0' TERM; echo started ${log}; sleep 999 & wait`;
  const volumes = [{ name: 'out', hostPath: { path: machine.directory } }];
  const pod = busybox(name, ['sh', '-c', script], {
    terminationGracePeriodSeconds: 120,
    volumes,
    ...spec,
  }) as Pod;
  const hook = `busybox nslookup -type=a web.default.svc.cluster.local && echo resolved ${log}`;
  Object.assign(pod.spec!.containers[0]!, {
    volumeMounts: [{ name: 'out', mountPath: '/out' }],
    lifecycle: { preStop: { exec: { command: ['sh', '-c', hook] } } },
  });
  await first.run(`${CLIENT} apply -f -`, JSON.stringify(pod));
  await machine.eventually(`grep started ${name}.log`);
}

test('the pods of a stop that is killed start again', async () => {
  await startSlowPod(second, 'db', 7, { nodeName: 'n2' });
  await second.run(`troupe stop --directory state > stop.log 2>&1 &
    until grep -q resolved db.log; do sleep 0.1; done; sleep 2; kill -9 $!`);
  await second.eventually('tail -1 db.log | grep started');
  expect(await first.eventually(`${CLIENT} exec client -- ${WEB}`)).toBe('web');
});

test('stop takes pods out of Services, and gives them their hooks, DNS and grace period', async () => {
  const output = await second.run('rm db.log; troupe stop --directory state 2>&1');
  expect(await second.run('cat db.log')).toBe('resolved\nclean');
  expect(output).toContain('waiting up to 120 s for pod default/db');
  expect(output).toContain('container "main" of pod default/web did not exit in time, and was killed');
  const { subsets } = JSON.parse(await first.run(`${CLIENT} get endpoints web -o json`));
  expect(Object.keys(subsets[0]).sort()).toEqual(['notReadyAddresses', 'ports']);
});

test('at a shutdown the unit terminates the pods, and one that never restarts has failed', async () => {
  await startSlowPod(first, 'task', 0, { nodeName: 'n1', restartPolicy: 'Never' });
  await first.run("printf '#!/bin/sh\\necho stopping; exit 1' > systemctl; chmod +x systemctl");
  await first.run("sed -n 's/^ExecStop=-//p' troupe.service | sh; rm systemctl");
  expect(await first.run('cat task.log')).toBe('started\nresolved\nclean');
  await first.run(UP);
  await first.eventually(`${CLIENT} get pod task | grep -v Running | grep task`);
  const { status } = JSON.parse(await first.run(`${CLIENT} get pod task -o json`));
  expect(status).toMatchObject({ phase: 'Failed', reason: 'Terminated' });
});

test('stop --grace-period shortens the wait', async () => {
  await startSlowPod(first, 'slow', 60, { nodeName: 'n1' });
  await first.run('troupe stop --grace-period 1 --directory state');
  expect(await first.run('cat slow.log')).not.toContain('clean');
  expect((await first.attempt('grep -lzx "99[9]" /proc/[0-9]*/cmdline')).stdout).toBe('');
});

test.each([
  [
    'stop',
    `${UP}; STARTED; troupe stop --directory state & until grep -q resolved slow.log; do sleep 0.1; done`,
  ],
  [
    'up',
    `${UP.replace(' --detach', '')} > up.out 2>&1 & STARTED; until grep -q Ctrl-C up.out; do sleep 0.1; done
    kill $!; until grep -q 'waiting up to 120 s for pod default/slow' up.out; do sleep 0.1; done
    until grep -q resolved slow.log; do sleep 0.1; done; sleep 2`,
  ],
])('SIGTERM while %s waits ends a long grace period', async (_command, start) => {
  const started = 'until grep -q started slow.log; do sleep 0.1; done';
  await first.run(`: > slow.log; ${start.replace('STARTED', started)}; kill $!; wait $!`);
  expect(await first.run('cat slow.log')).toBe('started\nresolved');
  expect((await first.attempt('cat /proc/[0-9]*/cmdline')).stdout).not.toMatch(/main\.js|containerd/);
});
