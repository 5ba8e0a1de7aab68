// The programs and manifests of each release that need a running cluster, unchanged, against this build.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { loadContext } from '../../daemon/context.ts';
import { waitLimit } from '../support/load.ts';
import { leftovers, type RealCluster, startRealCluster, troupe, until } from '../support/real-cluster.ts';
import { nodeIn, unpackReleases } from '../support/released-programs.ts';
import { claim, storageClass } from '../support/storage-world.ts';

const WITHIN = waitLimit(90_000);
let folder: string;
let cluster: RealCluster;
let contextFile: string;

beforeAll(async () => {
  folder = unpackReleases();
  cluster = await startRealCluster({ runtime: 'containerd' });
  contextFile = join(cluster.directory, 'context.json');
}, 180_000);
afterAll(async () => {
  rmSync(folder, { recursive: true, force: true });
  expect(await cluster?.remove()).toEqual([]);
}, 180_000);

/** Runs a program while `work` runs, and resolves to its exit code after SIGTERM. */
async function whileRunning(args: string[], work: () => Promise<unknown>): Promise<number | null> {
  const child = spawn(process.execPath, args, { cwd: folder, stdio: ['ignore', 'ignore', 'inherit'] });
  const exited = once(child, 'exit');
  try {
    await Promise.race([work(), exited.then(([code]) => Promise.reject(new Error(`exit code ${code}`)))]);
  } finally {
    child.kill('SIGTERM');
  }
  return (await exited)[0];
}

test('the manifests of 0.1.0 and 0.2.0 do what they did then', async () => {
  const logs = {
    configured: 'hello configured\nfrom a ConfigMap\n11\n',
    'crash-loop': 'there is no configuration\n',
    'job-like': 'step 1\nstep 2\nstep 3\n',
    'init-and-sidecar -c client': 'hello\n',
    'sidecar -c tail': 'step 3\nbye\n',
  };
  const manifests = readdirSync(join(folder, '0.1.0')).filter((name) => name.endsWith('.yaml'));
  const files = [...manifests.map((name) => `0.1.0/${name}`), '0.2.0/widget-crd.yaml'];
  const applied = await cluster.troupe('apply', ...files.flatMap((name) => ['-f', join(folder, name)]));
  expect([applied.stderr, applied.stdout.match(/ created$/gm)?.length]).toEqual(['', 10]);
  const { client } = cluster;
  for (const name of ['job-like', 'sidecar'])
    await client.pod(name).until((pod) => pod.status?.phase === 'Succeeded', WITHIN);
  await client.pod('probed').until((pod) => pod.status?.containerStatuses?.[0]?.ready === true, WITHIN);
  for (const [words, text] of Object.entries(logs)) {
    const hasText = async () => (await cluster.troupe('logs', ...words.split(' '))).stdout.includes(text);
    await until(`the log of ${words}`, async () => (await hasText()) || undefined);
  }
  await cluster.troupe('delete', 'pods', '--all', '--wait=false');
}, 300_000);

test.each(['0.2.0', '0.3.0'])(
  'the service of %s hosts its kinds, and ends on SIGTERM',
  async (release) => {
    const { client } = cluster;
    const name = `v${release}`;
    const spec = { cents: 1, payWithinSeconds: 1 };
    const order = { apiVersion: 'example.dev/v1', kind: 'Order', metadata: { name }, spec };
    const code = await whileRunning([`${release}/service.js`, contextFile], async () => {
      await until('Order is served', () => client.apply(order).catch(() => undefined), 60_000);
      await client
        .resource('orders')
        .ref(name)
        .until((one) => one.status?.phase === 'expired', WITHIN);
    });
    expect(code).toBe(0);
  },
  180_000,
);

test('the saga of 0.3.0 keeps all money while its replicas are killed', async () => {
  expect(await nodeIn(folder, '0.3.0/saga-demo.js', contextFile)).toMatch(
    /\n120 transfers finished, and the wallets hold \d+ cents\n$/,
  );
}, 400_000);

test.each(['0.1.0', '0.2.0', '0.3.0'])(
  'the volume provisioner of %s provisions a claim',
  async (release) => {
    const { client } = cluster;
    const name = `v${release.replaceAll('.', '')}`;
    const directory = join(folder, name);
    mkdirSync(directory);
    // The program of 0.1.0 has no flag for a credential, so all three are called as modules.
    const { server, creds, ca } = (await loadContext(contextFile))!;
    const source = `
      import { connectNats, silentTrace, systemClock, systemRandom } from 'troupe';
      import { serveVolumes } from '${pathToFileURL(join(folder, release, 'nats-volumes.js'))}';
      const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace };
      const { bus } = await connectNats({ ...${JSON.stringify({ servers: server, creds, ca, name })}, ...ports });
      await serveVolumes(bus, 'spec', '${name}', '${directory}');`;
    writeFileSync(join(folder, `${name}.js`), source);
    await whileRunning([`${name}.js`], async () => {
      await client.create(storageClass(name, { provisioner: `nats.troupe.dev/${name}` }));
      await client.create(claim(name, '1Mi', { storageClassName: name }));
      const claims = client.resource('persistentvolumeclaims');
      const bound = await claims.ref(name).until((one) => one.status?.phase === 'Bound', WITHIN);
      expect(readdirSync(directory)).toEqual([bound.spec?.volumeName]);
    });
  },
  180_000,
);

test('the program of 0.2.0 that embeds containerd prints the log of its pod', async () => {
  // Only the state directory and the registry are the spec's own.
  const directory = `${cluster.directory}-embedded`;
  const options = JSON.stringify({ directory, registryMirrors: { _default: cluster.mirror } }).slice(1, -1);
  const file = join(folder, '0.2.0/embedding-6.js');
  const source = readFileSync(file, 'utf8');
  expect(source).toContain("directory: '/var/lib/my-service'");
  writeFileSync(file, source.replace("directory: '/var/lib/my-service'", options));
  const printed = await nodeIn(folder, file);
  await troupe(['down', '--yes', '--directory', directory]);
  expect([printed, await leftovers(directory)]).toEqual(['hello\n', []]);
}, 180_000);
