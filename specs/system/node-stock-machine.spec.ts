// What stays closed on a machine that nobody has prepared: pods behind a NetworkPolicy, and ports on a pod's loopback.
import { type IsolatedMachine, MIRROR, startIsolatedMachine } from '../support/isolated-machine.ts';
import { kubectl } from '../support/kubectl.ts';

jest.setTimeout(300_000);

const UP = `troupe up -d --wait 200s --registry-mirror _default=${MIRROR} --directory s`;
const TROUPE = 'troupe --context-file s/context.json';
const KUBECTL = `${kubectl} --kubeconfig s/kubeconfig`;
const POLICY = `{ apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: { name: closed },
  spec: { podSelector: { matchLabels: { closed: "yes" } }, policyTypes: [Ingress] } }`;

const serve = (text: string, address: string) =>
  `mkdir /${text}; echo ${text} >/${text}/index.html; httpd -h /${text} -p ${address}`;
const pod = (name: string, script: string, labels = {}) =>
  JSON.stringify({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, labels: { app: name, ...labels } },
    spec: {
      terminationGracePeriodSeconds: 0,
      containers: [{ name, image: 'busybox', command: ['sh', '-ec', `${script}; exec sleep 600`] }],
    },
  });

let machine: IsolatedMachine;
const apply = (...objects: string[]) => machine.run(`${TROUPE} apply -f -`, objects.join('\n---\n'));
const addressOf = (name: string) =>
  machine.eventually(`${KUBECTL} get pod ${name} -o 'jsonpath={.status.podIP}' | grep .`);

beforeAll(async () => {
  machine = await startIsolatedMachine();
  await machine.run(`ip link add eth0 type veth peer name far; ip link set far up; ip link set eth0 up
    ip address add 192.168.50.10/24 dev eth0; ip route add default dev eth0
    for file in /proc/sys/net/bridge/bridge-nf-call-*; do [ ! -e $file ] || echo 0 > $file; done
    ${UP}`);
});

afterAll(async () => {
  await machine?.attempt('troupe down --directory s --volumes --yes --grace-period 0');
  await machine?.remove();
});

test("a policy separates two pods of one node, whatever the machine's sysctls are", async () => {
  await apply(
    POLICY,
    pod('db', serve('private', '80'), { closed: 'yes' }),
    pod('open', serve('public', '80')),
  );
  await apply(pod('stranger', 'true'));
  const [db, open] = [await addressOf('db'), await addressOf('open')];
  expect(await machine.eventually(`busybox wget -qO- http://${db}/`)).toBe('private');
  const fetch = (address: string) => `${TROUPE} exec stranger -- timeout 3 wget -qO- http://${address}/`;
  expect(await machine.eventually(fetch(open))).toBe('public');
  expect((await machine.attempt(fetch(db))).stdout).toBe('');
});

test("the proxies dial a pod's address, and port forwarding its loopback", async () => {
  const servers = [
    serve('program', '127.0.0.1:9100'),
    serve('admin', '127.0.0.1:15000'),
    serve('sidecar', '$(hostname -i):9100'),
  ];
  await apply(pod('exporter', servers.join('; ')));
  await machine.run(`${TROUPE} expose pod exporter --port 9100`);
  const get = (target: string) => `${KUBECTL} get --raw /api/v1/namespaces/default/${target}/proxy/`;
  expect(await machine.eventually(get('services/exporter:9100'))).toBe('sidecar');
  expect(await machine.run(get('pods/exporter:9100'))).toBe('sidecar');
  expect((await machine.attempt(get('pods/exporter:15000'))).stderr).toContain(
    `error trying to reach service: dial tcp ${await addressOf('exporter')}:15000: connect: connection refused`,
  );
  await machine.run(`timeout 60 ${TROUPE} port-forward pod/exporter 9100 >/dev/null 2>&1 &`);
  expect(await machine.eventually('busybox wget -qO- http://127.0.0.1:9100/')).toBe('program');
});

test('without br_netfilter, only a pod with a policy waits, and it says why', async () => {
  await machine.run('mount -t tmpfs tmpfs /proc/sys/net/bridge');
  await apply(pod('later', 'true', { closed: 'yes' }), pod('free', 'true'));
  await machine.eventually(`${TROUPE} exec free -- true`);
  expect(await machine.eventually(`${TROUPE} why pod/later | grep br_netfilter`)).toContain(
    'modprobe br_netfilter',
  );
  expect(await machine.run(`${TROUPE} get pod later`)).toContain('CreateContainerError');
  await machine.run('umount /proc/sys/net/bridge');
  await machine.eventually(`${TROUPE} exec later -- true`);
});
