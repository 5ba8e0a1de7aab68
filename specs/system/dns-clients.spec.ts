// A pod looks up names with glibc, musl and Node.js, on a machine whose own name servers are slow, dead or unreachable.
import { writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { sliceOf } from '../support/fake-service-view.ts';
import { podWithProgram } from '../support/host-program.ts';
import { type IsolatedMachine, MIRROR, startIsolatedMachine } from '../support/isolated-machine.ts';
import { kubectl } from '../support/kubectl.ts';

jest.setTimeout(240_000);

/** Each client prints the number of addresses and the first one, or `failed`. */
const C_CLIENT = `#include <arpa/inet.h>
#include <netdb.h>
#include <stdio.h>
int main(int argc, char **argv) {
  struct addrinfo hints = { .ai_socktype = SOCK_STREAM }, *found;
  if (getaddrinfo(argv[1], NULL, &hints, &found)) return puts("failed"), 0;
  int count = 0;
  for (struct addrinfo *one = found; one; one = one->ai_next) count++;
  printf("%d %s\\n", count, inet_ntoa(((struct sockaddr_in *)found->ai_addr)->sin_addr));
}`;
const NODE_CLIENT = `for (let left = process.argv[3]; left > 0; left--)
  new (require('dns').Resolver)({ timeout: 5000, tries: 1 }).resolve4(process.argv[2], (error, all) =>
    console.log(error ? 'failed' : all.length + ' ' + all[0]));`;
/** 127.0.0.53 gives `nN.*.test` N addresses, and is slow for `*.slow.test`. 127.0.0.3 denies all, 127.0.0.4 is dead,
 * and 127.0.0.5 answers at once with one address of its own. */
const UPSTREAMS = `const packet = require(${JSON.stringify(require.resolve('dns-packet'))});
function respondPublicly({ id, questions }, send) {
  const answers = questions.filter(({ type }) => type === 'A').map((one) => ({ ...one, ttl: 60, data: '198.51.100.99' }));
  send({ type: 'response', id, flags: packet.RECURSION_AVAILABLE, questions, answers });
}
function respond({ id, questions, questions: [{ name, type }] }, knows, isUdp, send) {
  const count = knows && Number(/^n(\\d+)\\..*test$/.exec(name)?.[1]);
  const isCut = isUdp && count > 20;
  const answers = Array.from({ length: type === 'A' && !isCut && count }, (_, at) => ({ name, type, ttl: 60, data: '203.0.113.' + (at + 1) }));
  const flags = packet.RECURSION_AVAILABLE | (isCut ? packet.TRUNCATED_RESPONSE : 0) | (count ? 0 : 3);
  setTimeout(send, knows ? (name.includes('slow') ? 1700 : 200) : 0, { type: 'response', id, flags, questions, answers });
}
for (const host of [53, 3, 4, 5]) {
  const socket = require('dgram').createSocket('udp4', (bytes, { port, address }) => {
    const send = (one) => socket.send(packet.encode(one), port, address);
    if (host === 5) respondPublicly(packet.decode(bytes), send);
    else if (host !== 4) respond(packet.decode(bytes), host === 53, true, send);
  });
  socket.bind(53, '127.0.0.' + host);
}
require('net').createServer((socket) => socket.on('error', () => {}).on('data', (bytes) =>
  respond(packet.streamDecode(bytes), true, false, (one) => socket.write(packet.streamEncode(one))))).listen(53, '127.0.0.53');`;
/** As nginx does with `resolver kube-dns…`: looks up that name, and asks its address. */
const RESOLVER_CLIENT = `const dns = require('dns/promises');
dns.lookup('kube-dns.kube-system.svc.cluster.local').then(async ({ address }) => {
  const resolver = new dns.Resolver({ timeout: 2000, tries: 1 });
  resolver.setServers([address]);
  console.log(address, (await resolver.resolve4(process.argv[2])).length);
});`;
/** As Patroni does with `bypass_api_service`: reads the API's Endpoints, and connects to their address. */
const ENDPOINTS_CLIENT = `const read = (name) => require('fs').readFileSync('/var/run/secrets/kubernetes.io/serviceaccount/' + name);
const get = (host, port, path) => new Promise((resolve) => require('https').get(
  { host, port, path, ca: read('ca.crt'), headers: { authorization: 'Bearer ' + read('token') } },
  (response) => resolve(require('stream/consumers').json(response))));
const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port } = process.env;
get(host, port, '/api/v1/namespaces/default/endpoints/kubernetes').then(async ({ subsets: [{ addresses, ports }] }) => {
  const path = '/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes';
  const slice = await get(addresses[0].ip, ports.find(({ name }) => name === 'https').port, path);
  console.log(slice.kind, slice.endpoints[0].addresses[0] === addresses[0].ip);
});`;
const TROUPE = 'troupe --context-file state/context.json';
const CLIENTS = ['glibc', 'glibc-tcp', 'musl', 'node'];
const HEADLESS = ['198.51.100.1', '198.51.100.2'];

let machine: IsolatedMachine;

/** Runs simultaneous lookups with each client, in which `@` is the client's name. Resolves to each one's distinct results. */
async function lookUp(name: string, times = 1, clients = CLIENTS): Promise<string[]> {
  const commands = clients.map((client) => {
    const own = name.replace('@', client);
    const program = client === 'glibc-tcp' ? 'RES_OPTIONS=use-vc ./glibc' : `./${client}`;
    const all =
      client === 'node'
        ? `${process.execPath} client.cjs ${own} ${times}`
        : `for i in $(seq ${times}); do ${program} ${own} & done`;
    return `echo $( (${all}; wait) | sort -u)`;
  });
  return (await machine.run(`${TROUPE} exec client -- sh -c 'cd /program; ${commands.join('; ')}'`)).split(
    '\n',
  );
}

/** The DNS process reads the file at most once a second. */
const useServers = (...servers: string[]) =>
  machine.run(
    'cat > resolv.conf; sleep 1',
    `${servers.map((one) => `nameserver ${one}\n`).join('')}search .\n`,
  );
const inPod = (script: string) => `${TROUPE} exec client -- ${process.execPath} /program/${script}`;
const apply = (...items: object[]) =>
  machine.run(`${TROUPE} apply -f -`, JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
const forAll = (result: string) => CLIENTS.map(() => result);

beforeAll(async () => {
  machine = await startIsolatedMachine();
  writeFileSync(`${machine.directory}/client.c`, C_CLIENT);
  writeFileSync(`${machine.directory}/upstreams.cjs`, UPSTREAMS);
  await machine.run('mkdir clients; cat > clients/client.cjs', NODE_CLIENT);
  await machine.run('cat > clients/resolver.cjs', RESOLVER_CLIENT);
  await machine.run('cat > clients/endpoints.cjs', ENDPOINTS_CLIENT);
  await useServers('127.0.0.53');
  await machine.run(`gcc -o clients/glibc client.c; musl-gcc -static -o clients/musl client.c
    ip link add eth0 type veth peer eth1; ip address add 192.0.2.1/24 dev eth0
    ip link set eth0 up; ip link set eth1 up; ip route add default via 192.0.2.254; iptables -P FORWARD DROP
    mkdir -p /run/systemd/resolve; printf 'nameserver 127.0.0.3\\nsearch .\\n' > /run/systemd/resolve/resolv.conf
    touch /run/systemd/resolve/stub-resolv.conf; mount --bind resolv.conf /etc/resolv.conf
    '${process.execPath}' upstreams.cjs > upstreams.log 2>&1 &
    troupe up --detach --wait 200s --node n1 --directory state --registry-mirror ${MIRROR}`);
  // With one attempt, a lost answer is a failure.
  const dnsConfig = { options: [{ name: 'attempts', value: '1' }] };
  const pod = podWithProgram('client', `${machine.directory}/clients`, ['sleep', '900'], { dnsConfig });
  const nodePrefix = dirname(dirname(process.execPath));
  pod.spec!.volumes!.push({ name: 'node', hostPath: { path: nodePrefix } });
  pod.spec!.containers[0]!.volumeMounts!.push({ name: 'node', mountPath: nodePrefix, readOnly: true });
  const service = {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name: 'db' },
    spec: { clusterIP: 'None' },
  };
  await apply(service, sliceOf('db', HEADLESS), pod);
  await machine.eventually(`${TROUPE} exec client -- true`);
});
afterAll(async () => {
  await machine?.attempt('troupe down --yes --directory state');
  await machine?.remove();
});

test('simultaneous lookups succeed for a name that only the resolver on loopback knows', async () => {
  expect(await lookUp('n1.@.test', 8)).toEqual(forAll('1 203.0.113.1'));
});

test('an answer that needs TCP arrives whole', async () => {
  // musl has TCP only from 1.2.4 on.
  const results = await lookUp('n100.@.test', 8, ['glibc', 'glibc-tcp', 'node']);
  expect(results).toEqual(Array(3).fill('100 203.0.113.1'));
});

test('clients spread over the pods of a headless Service', async () => {
  expect(await lookUp('db.default.svc.cluster.local', 30)).toEqual(
    forAll(HEADLESS.map((one) => `2 ${one}`).join(' ')),
  );
});

test("a pod reaches the API at the address in its Endpoints, with the cluster's CA", async () => {
  const rbac = { apiVersion: 'rbac.authorization.k8s.io/v1', metadata: { name: 'reader' } };
  const resources = ['endpoints', 'endpointslices'];
  await apply(
    { ...rbac, kind: 'Role', rules: [{ apiGroups: ['*'], resources, verbs: ['get'] }] },
    {
      ...rbac,
      kind: 'RoleBinding',
      roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'Role', name: 'reader' },
      subjects: [{ kind: 'ServiceAccount', name: 'default', namespace: 'default' }],
    },
  );
  expect(await machine.run(inPod('endpoints.cjs'))).toBe('EndpointSlice true');
});

test('kube-dns answers over UDP and TCP, also for a pod that may reach only DNS', async () => {
  const service = await machine.run(`${TROUPE} get service kube-dns -n kube-system -o json`);
  const { clusterIP } = JSON.parse(service).spec;
  // An answer with 100 addresses needs TCP.
  const ask = () =>
    machine.run(
      `${inPod('resolver.cjs db.default.svc.cluster.local')}; ${inPod('resolver.cjs n100.a.test')}`,
    );
  expect(await ask()).toBe(`${clusterIP} 2\n${clusterIP} 100`);

  const namespaceSelector = { matchLabels: { 'kubernetes.io/metadata.name': 'kube-system' } };
  const to = [{ namespaceSelector, podSelector: { matchLabels: { 'k8s-app': 'kube-dns' } } }];
  const ports = ['UDP', 'TCP'].map((protocol) => ({ protocol, port: 53 }));
  await apply({
    apiVersion: 'networking.k8s.io/v1',
    kind: 'NetworkPolicy',
    metadata: { name: 'only-dns' },
    spec: { podSelector: {}, policyTypes: ['Egress'], egress: [{ to, ports }] },
  });
  await machine.eventually(`! ${TROUPE} exec client -- nc -w 1 10.96.0.1 443 -e true`);
  expect(await ask()).toBe(`${clusterIP} 2\n${clusterIP} 100`);
  await machine.run(`${TROUPE} delete networkpolicy only-dns`);
});

test("a user's kube-dns takes the place of the cluster's, also through the patch of kubectl apply", async () => {
  const metadata = { name: 'kube-dns', namespace: 'kube-system' };
  const ports = [{ port: 53, protocol: 'UDP' }];
  const items = [
    { apiVersion: 'v1', kind: 'Service', metadata, spec: { clusterIP: 'None', ports } },
    {
      apiVersion: 'v1',
      kind: 'Endpoints',
      metadata,
      subsets: [{ addresses: [{ ip: '10.244.0.1' }], ports }],
    },
  ];
  const list = JSON.stringify({ apiVersion: 'v1', kind: 'List', items });
  await machine.run(`${kubectl} --kubeconfig state/kubeconfig --cache-dir cache apply -f -`, list);
  await machine.eventually(`${inPod('resolver.cjs db.default.svc.cluster.local')} | grep -x '10.244.0.1 2'`);
});

test("a kube-dns without endpoints leads to the node's server on port 53, and on no other", async () => {
  await machine.run(`${TROUPE} delete service kube-dns -n kube-system`);
  await machine.run(`${TROUPE} delete endpoints kube-dns -n kube-system --ignore-not-found`);
  const ports = [
    { name: 'dns', port: 53, protocol: 'UDP' },
    { name: 'metrics', port: 9153 },
  ];
  const metadata = { name: 'kube-dns', namespace: 'kube-system' };
  await apply({ apiVersion: 'v1', kind: 'Service', metadata, spec: { clusterIP: '10.96.0.10', ports } });
  await machine.eventually(`${inPod('resolver.cjs db.default.svc.cluster.local')} | grep -x '10.96.0.10 2'`);
  await machine.run(`! ${TROUPE} exec client -- nc -w 1 10.96.0.10 9153 -e true`);
});

test("a slow server's answer counts, although the next server denies the name at once", async () => {
  await useServers('127.0.0.53', '127.0.0.3');
  expect(await lookUp('n1.@.slow.test')).toEqual(forAll('1 203.0.113.1'));
});

test("a slow server's address counts, although the next server has another at once", async () => {
  await useServers('127.0.0.53', '127.0.0.5');
  expect(await lookUp('n1.vpn.slow.test.', 1, ['glibc'])).toEqual(['1 203.0.113.1']);
});

test('names resolve although the first server is dead', async () => {
  await useServers('127.0.0.4', '127.0.0.53');
  expect(await lookUp('n1.@.second.test')).toEqual(forAll('1 203.0.113.1'));
});

test('without a route to the server, lookups fail and the DNS process keeps running', async () => {
  const pid = () => machine.run("grep -sla 'dns-standb[y]' /proc/[0-9]*/cmdline | grep .");
  const before = await pid();
  await machine.run('ip route add unreachable 203.0.113.53');
  await useServers('203.0.113.53', '2001:db8::53');
  expect(await lookUp('n1.@.offline.test')).toEqual(forAll('failed'));
  expect(await pid()).toBe(before);
});
