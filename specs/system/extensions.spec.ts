// Webhooks, APIServices and proxies that reach real pods, with the real kubectl. The pod `hook` uses the host network,
// so that this process can be its HTTPS server.
import { once } from 'node:events';
import { createServer } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { WebSocketServer } from 'ws';
import { readComputerInfo } from '../../drivers/computer/real-computer.ts';
import {
  apiService,
  type ExtensionServer,
  jsonPatchAdd,
  rulesFor,
  SHOP,
  SHOP_RESOURCES,
  startExtensionServer,
  webhookConfiguration,
} from '../support/extension-server.ts';
import { openAdminSocket } from '../support/kubeconfig-socket.ts';
import { kubectlFor } from '../support/kubectl-run.ts';
import { busybox, type RealCluster, startRealCluster } from '../support/real-cluster.ts';

jest.setTimeout(90_000);

const CORE = '/api/v1/namespaces/default';
let cluster: RealCluster;
let server: ExtensionServer;
/** A call that dialled the pod's loopback would reach this server, and fail. */
const onLoopback = createServer((socket) => socket.destroy());
const { run, output } = kubectlFor(() => cluster);
const apply = (object: object) => output('apply -f -', JSON.stringify(object));
const configMap = (name: string, data = {}) => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name, labels: { set: 'a' } },
  data,
});

beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'containerd' });
  const { client } = cluster;
  const { data }: any = await client
    .resource('configmaps')
    .ref('kube-system/extension-apiserver-authentication')
    .until(() => true);
  const { address } = await readComputerInfo();
  server = await startExtensionServer(data['requestheader-client-ca-file'], address);
  await once(onLoopback.listen(server.port, '127.0.0.1'), 'listening');
  const site = 'mkdir /www && seq 200000 > /www/numbers && httpd -f -p 8080 -h /www';
  for (const [pod, port, targetPort] of [
    [busybox('hook', ['sleep', '999'], { hostNetwork: true }), 443, server.port],
    [busybox('web', ['sh', '-c', site]), 80, 8080],
  ] as const) {
    const { name } = pod.metadata;
    await client.apply({ ...pod, metadata: { name, labels: { name } } });
    const spec = { selector: { name }, ports: [{ name: 'main', port, targetPort }] };
    await client.apply({ apiVersion: 'v1', kind: 'Service', metadata: { name }, spec });
    await client
      .resource('endpoints')
      .ref(`default/${name}`)
      .until(({ subsets }: any) => Boolean(subsets?.[0]?.addresses));
  }
});

afterAll(async () => {
  server?.close();
  onLoopback.close();
  expect(await cluster?.remove()).toEqual([]);
});

test('a webhook behind a Service mutates a large object, and blocks writes while it is missing or unresponsive', async () => {
  const install = (name: string, { url, caBundle }: { url: string; caBundle: string }) => {
    const service = { namespace: 'default', name, path: new URL(url).pathname };
    return apply(
      webhookConfiguration('Mutating', {
        rules: rulesFor('configmaps'),
        clientConfig: { service, caBundle },
      }),
    );
  };
  const sizing = server.review(({ object }) => jsonPatchAdd('/data/size', String(object.data.text.length)));
  await install('hook', sizing);
  const large = JSON.stringify(configMap('large', { text: 'x'.repeat(900_000) }));
  expect(await output('create -f - -o jsonpath={.data.size}', large)).toBe('900000');
  await install('absent', sizing);
  expect((await run('create configmap b')).stderr).toContain(
    'failed calling webhook "h0.example.dev": service "absent" not found',
  );
  await install(
    'hook',
    server.serve(() => new Promise(() => {})),
  );
  expect((await run('create configmap b')).stderr).toContain('timeout=10s": context deadline exceeded');
  await output('delete mutatingwebhookconfiguration spec');
});

test("an APIService is discovered, and receives the user with the proxy's certificate", async () => {
  server.routes.set(SHOP, () => SHOP_RESOURCES);
  const cart = { apiVersion: 'shop.example.dev/v1', kind: 'Cart', metadata: { name: 'c' } };
  server.routes.set(`${SHOP}/carts`, (body, { headers, socket }) => ({
    ...body,
    user: headers['x-remote-user'],
    isProxy: (socket as TLSSocket).authorized,
  }));
  await apply(apiService(server.caBundle));
  await output('wait apiservice/v1.shop.example.dev --for=condition=Available');
  expect(await output('api-resources --api-group=shop.example.dev -o name')).toBe('carts.shop.example.dev\n');
  const line = 'create -f - -o json --as=ann';
  expect((await run(line, JSON.stringify(cart))).stderr).toContain('forbidden');
  expect(JSON.parse(await output(`${line} --as-group=system:masters`, JSON.stringify(cart)))).toEqual({
    ...cart,
    user: 'ann',
    isProxy: true,
  });
});

test('pods and Services are proxied', async () => {
  for (const target of ['pods/web:8080', 'services/web:main', 'services/web:80']) {
    expect((await output(`get --raw ${CORE}/${target}/proxy/numbers`)).trim().split('\n')).toHaveLength(
      200_000,
    );
  }
  expect((await run(`get --raw ${CORE}/pods/web:81/proxy/`)).stderr).toMatch(
    /ServiceUnavailable.*connection refused/,
  );
  expect((await run(`get --raw ${CORE}/services/web:81/proxy/`)).stderr).toContain('no service port 81');
});

test('a WebSocket passes through the proxy, and to an APIService', async () => {
  new WebSocketServer({ server: server.server }).on('connection', (peer, { url }) =>
    peer.on('message', (text) => peer.send(`${url} ${text}`)),
  );
  for (const [prefix, path] of [
    [`${CORE}/services/https:hook:443/proxy`, '/echo?a=1'],
    ['', `${SHOP}/carts?watch=1`],
  ] as const) {
    const socket = await openAdminSocket(cluster.directory, prefix + path);
    socket.send('hello');
    expect(String((await once(socket, 'message'))[0])).toBe(`${path} hello`);
    socket.terminate();
  }
});

test('kubectl apply --prune and cluster-info dump find every kind that they list', async () => {
  await apply(configMap('old'));
  expect(await output('apply --prune -l set=a -f -', JSON.stringify(configMap('new')))).toContain(
    'configmap/old pruned',
  );
  expect(await output('cluster-info dump')).toContain('END logs for container');
});
