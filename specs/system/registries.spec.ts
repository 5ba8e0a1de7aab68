// `--private-registry` and `--pause-image` against a registry that needs a private CA, a client certificate and a
// password, on both major versions of containerd.
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { request } from 'node:http';
import { createServer, type Server } from 'node:https';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import {
  newAuthority,
  newClientCertificate,
  newServerCertificate,
} from '../../daemon/nats-server/certificate.ts';
import { CONTAINERD_VERSIONS, linkContainerd2 } from '../support/containerd-2.ts';
import {
  busybox,
  type RealCluster,
  startMirror,
  startRealCluster,
  troupe,
  until,
} from '../support/real-cluster.ts';

jest.setTimeout(120_000);

const DAY_MS = 86_400_000;

let directory: string;
let images: Awaited<ReturnType<typeof startMirror>>;
let server: Server;
let host: string;
let password: string;
let served: string[];

beforeAll(async () => {
  directory = await mkdtemp('/tmp/troupe-registries-');
  images = await startMirror();
  const now = Date.now();
  const authority = await newAuthority('registry', now, DAY_MS);
  const own = await newServerCertificate(authority, ['127.0.0.1'], now, DAY_MS);
  const client = await newClientCertificate(authority, { name: 'node', groups: [] }, now, DAY_MS);
  const files = { 'ca.crt': authority.certificate, 'node.crt': client.certificate, 'node.key': client.key };
  for (const [name, text] of Object.entries(files)) await writeFile(path.join(directory, name), text);
  await linkContainerd2(directory);
  const tls = { cert: own.certificate, key: own.key, ca: authority.certificate, requestCert: true };
  server = createServer(tls, ({ url, method, headers }, response) => {
    if (headers.authorization !== `Basic ${btoa(`node:${password}`)}`)
      return void response.writeHead(401, { 'www-authenticate': 'Basic realm="spec"' }).end();
    served.push(url!);
    request(images.url + url!.replace('/v2/prefix/', '/v2/'), { method, headers }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode!, answer.headers)),
    ).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
});

afterAll(async () => {
  server.close().closeAllConnections();
  await images.stop();
  await rm(directory, { recursive: true });
});

/** The first endpoint refuses connections. The mirrored registry is on loopback too, since it is the fallback. */
function setPassword(text: string): Promise<void> {
  password = text;
  const file = `
    mirrors:
      127.0.0.1:2: { endpoint: ["127.0.0.1:1", "https://${host}/v2/prefix"] }
      ${host}:
    configs:
      ${host}:
        auth: { username: node, password: '${text}' }
        tls: { ca_file: ca.crt, cert_file: node.crt, key_file: node.key }`;
  return writeFile(path.join(directory, 'registries.yaml'), file);
}

async function containerOf({ client }: RealCluster, name: string): Promise<string> {
  return until(`${name} runs`, async () => {
    const [container] = ((await client.get('pods', name)) as any).status.containerStatuses ?? [];
    return container?.ready ? container.containerID : undefined;
  });
}

async function runPod(cluster: RealCluster, name: string, registry: string): Promise<string> {
  const pod: any = busybox(name, ['sleep', '600']);
  Object.assign(pod.spec.containers[0], { image: `${registry}/library/busybox`, imagePullPolicy: 'Always' });
  await cluster.client.create(pod);
  return containerOf(cluster, name);
}

test.each(CONTAINERD_VERSIONS)(
  'containerd %i pulls through it, and gets a new password while containers run',
  async (major) => {
    served = [];
    await setPassword('first "secret"\\');
    const cluster = await startRealCluster({
      runtime: 'containerd',
      flags: ['--private-registry', `${directory}/registries.yaml`, '--pause-image', `${host}/pause:3.6`],
      env: major === 2 ? { PATH: `${directory}:${process.env.PATH}` } : {},
    });
    try {
      const container = await runPod(cluster, 'mirrored', '127.0.0.1:2');
      expect(served).toContain('/v2/pause/manifests/3.6');
      const { status } = (await cluster.client.get('nodes', 'n1')) as any;
      expect(status.nodeInfo.containerRuntimeVersion).toContain(`//${major}.`);
      await setPassword('second secret');
      const containerd = await cluster.pidOf('containerd');
      await cluster.kill('node');
      await cluster.restarted('containerd', containerd);
      await runPod(cluster, 'direct', host);
      expect(await containerOf(cluster, 'mirrored')).toBe(container);
      const change = ['--directory', cluster.directory, '--pause-image', `${host}/nope:1`];
      const refused = await troupe(['up', '--detach', ...change]);
      expect(refused.stderr).toMatch(/the flags were not changed[\s\S]*--pause-image: cannot pull/);
      expect(await readFile(path.join(cluster.directory, 'up.json'), 'utf8')).not.toContain('nope');
      await runPod(cluster, 'afterwards', host);
      const read = (name: string) => readFile(path.join(cluster.directory, name), 'utf8');
      for (const name of ['up.json', 'node.log', 'node/containerd/containerd.log'])
        expect(await read(name)).not.toMatch(/first.{1,4}secret|second secret/);
    } finally {
      expect(await cluster.remove()).toEqual([]);
    }
  },
);
