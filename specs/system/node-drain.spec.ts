// `troupe node --drain` in the foreground with real containers, on the machine of a cluster. The tests depend on their
// order.
import type { Pod } from '../../schemas/pod/kind.ts';
import { type IsolatedMachine, MIRROR, startIsolatedMachine } from '../support/isolated-machine.ts';
import { busybox } from '../support/real-cluster.ts';

jest.setTimeout(180_000);

/** The cluster has the default state directory. */
const TROUPE = 'XDG_STATE_HOME=$PWD/home troupe';
const NODE = `node --drain --name n2 --directory n2 --registry-mirror ${MIRROR}`;
const CONTEXT = 'cat home/troupe/dev/context.json';
const STOP_NODE = 'kill $(cat node.pid); until [ -s node.code ]; do sleep 0.2; done; cat node.code';

let machine: IsolatedMachine;

beforeAll(async () => {
  machine = await startIsolatedMachine();
  await machine.run(`ip link add eth0 type veth peer eth1; ip address add 192.0.2.1/24 dev eth0
    ip link set eth0 up; ip link set eth1 up; ip route add default via 192.0.2.254
    ${TROUPE} up --detach --node n1 --runtime simulated --listen 192.0.2.1`);
});

afterAll(async () => {
  await machine?.attempt(`${STOP_NODE}; ${TROUPE} down --yes`);
  await machine?.remove();
});

async function startNode(variables = ''): Promise<void> {
  await machine.run(`rm -f node.code
    (${variables} ${TROUPE} ${NODE} & echo $! > node.pid; set +e; wait $!; echo $? > node.code) >> node.log 2>&1 &`);
  await machine.eventually(`${TROUPE} get node n2 | grep ' Ready '`);
}

/** A pod that logs its life to NAME.log, and needs `seconds` to terminate. */
function loggingPod(name: string, seconds: number, restartPolicy: string): Pod {
  const log = `>> /out/${name}.log`;
  const script = `trap 'sleep ${seconds}; echo clean ${log}; exit 0' TERM; echo started ${log}; sleep 999 & wait`;
  const volumes = [{ name: 'out', hostPath: { path: machine.directory } }];
  const spec = { nodeName: 'n2', terminationGracePeriodSeconds: 60, restartPolicy, volumes };
  const pod = busybox(name, ['sh', '-c', script], spec) as Pod;
  Object.assign(pod.spec!.containers[0]!, { volumeMounts: [{ name: 'out', mountPath: '/out' }] });
  return pod;
}

const apply = (object: object) => machine.run(`${TROUPE} apply -f -`, JSON.stringify(object));

test("a join with --directory leaves the administrator's context alone", async () => {
  const before = await machine.run(CONTEXT);
  const { token } = JSON.parse(await machine.run(`${TROUPE} token create -o json`));
  await startNode(`TROUPE_TOKEN=${token}`);
  expect(await machine.run(CONTEXT)).toBe(before);
});

test('a forwarded connection gets the greeting, and the reply that follows its half-close', async () => {
  const server = ['nc', '-ll', '-p', '90', '-e', 'sh', '-c', 'echo hello; n=$(wc -c); sleep 2; echo $n'];
  await apply(busybox('counter', server, { nodeName: 'n2' }));
  const client = `const socket = require("net").connect({ port: 9090, host: "127.0.0.1", allowHalfOpen: true });
    socket.pipe(process.stdout); socket.end("x".repeat(100000))`;
  await machine.eventually(`${TROUPE} exec counter -- true`);
  await machine.run(`${TROUPE} port-forward counter 9090:90 > forward.log 2>&1 & echo $! > forward.pid`);
  await machine.eventually('grep Forwarding forward.log');
  for (const _ of [1, 2])
    expect(await machine.run(`'${process.execPath}' -e '${client}'`)).toBe('hello\n100000');
  await machine.run('kill $(cat forward.pid)');
});

test('SIGTERM gives pods their grace periods, and none that never restarts runs again', async () => {
  await apply(loggingPod('server', 7, 'Always'));
  await apply(loggingPod('task', 0, 'Never'));
  const { spec } = loggingPod('job', 0, 'Never');
  await apply({
    apiVersion: 'batch/v1',
    kind: 'Job',
    metadata: { name: 'job' },
    spec: { backoffLimit: 0, template: { spec } },
  });
  await machine.eventually('[ $(cat server.log task.log job.log | grep -c started) = 3 ]');
  expect(await machine.run(STOP_NODE)).toBe('0');
  expect((await machine.attempt('cat /proc/[0-9]*/cmdline')).stdout).not.toContain('containerd');
  await startNode();
  await machine.eventually('tail -1 server.log | grep started');
  await machine.eventually(`${TROUPE} get job job -o json | grep BackoffLimitExceeded`);
  await machine.eventually(`${TROUPE} get pod task -o json | grep '"phase": "Failed"'`);
  const logs = await Promise.all(['server', 'task', 'job'].map((name) => machine.run(`cat ${name}.log`)));
  expect(logs).toEqual(['started\nclean\nstarted', 'started\nclean', 'started\nclean']);
});
