// The cluster keeps the layers of imported images, and its hosts send them to the nodes that lack them: real
// nats-servers, simulated nodes. image-nodes.spec.ts has real ones.
import { randomBytes, randomUUID } from 'node:crypto';
import { importArchive } from '../../client/images/import.ts';
import { IMAGE_STORE_LIMITS } from '../../daemon/images/catalog.ts';
import { IMAGE_STORE_TIMES } from '../../daemon/images/store.ts';
import { digestOf } from '../../lab/registry/image.ts';
import { encode } from '../../messaging/envelope.ts';
import { freePort } from '../../messaging/nats-server/process.ts';
import { layeredArchive } from '../support/image-archives.ts';
import { archiveOf, deploymentOf, full, holds, imageCluster } from '../support/image-cluster.ts';
import { injectLimits } from '../support/limits.ts';
import { newerServer } from '../support/newer-server.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

jest.setTimeout(120_000);
const MB = 1_000_000;

type Spec = Awaited<ReturnType<typeof imageCluster>>;

const publish = ({ bus }: Spec, subject: string, data: Uint8Array) =>
  bus.request(`troupe.dev.images.${subject}`, data, {
    timeoutMs: 5_000,
    headers: { 'Nats-Msg-Id': randomUUID() },
  });

describe.each([
  ['installed', process.env],
  ['newer', newerServer],
])('on the %s server', (_, environment) => {
  test('a later node gets the current images of its labels, once, and none that was removed or sent to a named node', async () => {
    await using spec = await imageCluster(environment);
    const first = await spec.addNode('n1', { site: 'a' });
    const layer = randomBytes(1.5 * MB);
    await spec.importArchive(archiveOf(['app:v1']));
    expect(await spec.importArchive(archiveOf(['app:v1', 'old:v1'], [layer]))).toEqual({
      code: 0,
      out: `node/n1 imported ${full('app:v1')}\nnode/n1 imported ${full('old:v1')}\n`,
      err: '',
    });
    await spec.importArchive(archiveOf(['site:v1']), '-l', 'site=a');
    await spec.importArchive(archiveOf(['named:v1']), '--node', 'n1');
    await spec.importArchive(archiveOf(['last:v1']));
    expect((await spec.troupe('remove', 'old:v1')).code).toBe(0);

    const later = await spec.addNode('n2');
    await later.has('app:v1', 'last:v1');
    await spec.event('n2', 'ImageImported', 'app:v1');
    expect(later.received[1]!.digests).toContain(digestOf(layer));

    await spec.troupe('remove', 'last:v1', '--node', 'n2');
    await spec.cluster.patch('nodes', 'n2', { metadata: { labels: { site: 'a' } } });
    await later.has('app:v1', 'site:v1');
    expect([first.received.length, later.received.length]).toEqual([5, 3]);

    expect((await spec.troupe('remove', 'app:v1', 'site:v1', 'last:v1')).code).toBe(0);
    await holds('the stream is empty', async () => (await spec.storedBytes()) === 0);
  });

  test('imports at once store a shared layer once, and it stays until its last image goes', async () => {
    await using spec = await imageCluster(environment);
    const node = await spec.addNode('n1');
    const base = randomBytes(2 * MB);
    const names = ['a:v1', 'b:v1', 'c:v1', 'c:v1'];
    const layers = names.map(() => randomBytes(1_000));
    const results = await Promise.all(
      names.map((name, at) => spec.importArchive(archiveOf([name], [base, layers[at]!]))),
    );
    expect(results.map(({ code, err }) => [code, err])).toEqual(names.map(() => [0, '']));
    expect((await spec.kept()).sort()).toEqual(['a:v1', 'b:v1', 'c:v1'].map(full));
    expect(Math.round((await spec.storedBytes()) / MB)).toBe(2);
    const { platforms } = (await spec.store.catalog()).images.find(({ name }) => name === full('c:v1'))!;
    await spec.cluster.patch('nodes', 'n1', { metadata: { labels: { again: 'yes' } } });
    await holds('the node has the kept one of two imports', () =>
      node.received
        .findLast((one) => one.names.includes(full('c:v1')))!
        .digests.includes(platforms![0]!.config.digest),
    );

    await spec.troupe('remove', 'a:v1', 'c:v1');
    const later = await spec.addNode('n2');
    await later.has('b:v1');
    expect(later.received[0]!.digests).toContain(digestOf(base));
    const [last] = (await spec.store.catalog()).images;
    await spec.troupe('remove', 'b:v1');
    // As a delivery does that ends after the removal.
    await spec.store.addReceipt('node', last!, { metadata: { name: 'n2', uid: 'late' } } as never);
    await holds('nothing is stored', async () => (await spec.storedBytes()) === 0);
  });
});

test('a removal that one node refuses changes no node', async () => {
  await using spec = await imageCluster();
  const nodes = [await spec.addNode('n1'), await spec.addNode('n2'), await spec.addNode('n3')];
  await spec.importArchive(archiveOf(['app:v1']));
  await spec.importArchive(archiveOf(['tool:v1']));
  const containers = [{ name: 'main', image: 'app:v1' }];
  await spec.cluster.apply({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'web' },
    spec: { nodeName: 'n3', containers },
  });
  await holds(
    'the pod runs',
    async () => (await spec.cluster.get('pods', 'web')).status?.phase === 'Running',
  );
  expect(await spec.troupe('remove', 'tool:v1', 'app:v1')).toEqual({
    code: 1,
    out: '',
    err: `error: node/n3: image "${full('app:v1')}" is used by pod default/web\n`,
  });
  const both = ['app:v1', 'tool:v1'].map(full);
  for (const node of nodes) expect([await node.images(), await node.pinned()]).toEqual([both, both]);
  expect((await spec.troupe('remove', 'app:v1', '--node', 'n1')).code).toBe(0);
});

test('on three servers, the images have three replicas, and outlast the restart of one', async () => {
  const ports = [await freePort('127.0.0.1'), await freePort('127.0.0.1'), await freePort('127.0.0.1')];
  const routes = JSON.stringify(ports.map((port) => `nats://127.0.0.1:${port}`));
  const member = (at: number) =>
    `${JETSTREAM}\nserver_name: s${at}\ncluster { name: c, listen: "127.0.0.1:${ports[at]}", routes: ${routes} }`;
  await using _second = await userNats(member(1), {}, newerServer);
  await using third = await userNats(member(2), {}, newerServer);
  await using spec = await imageCluster(newerServer, member(0));
  await spec.addNode('n1');
  const base = randomBytes(MB);
  const names = ['a:v1', 'b:v1', 'c:v1'];
  const results = await Promise.all(names.map((name) => spec.importArchive(archiveOf([name], [base, 100]))));
  expect(results.map(({ code, err }) => [code, err])).toEqual(names.map(() => [0, '']));
  const { config, state } = (await spec.store.info())!;
  expect([config.num_replicas, Math.round(state.bytes / MB)]).toEqual([3, 1]);
  await third.restart(() => {});
  await (await spec.addNode('n2')).has(...names);
});

test('a new release sends and stores only its new layer', async () => {
  await using spec = await imageCluster();
  const node = await spec.addNode('n1');
  const base = randomBytes(3 * MB);
  const sentMegabytes = async (name: string) => {
    let bytes = 0;
    await importArchive(await archiveOf([name], [base, MB]), {
      ...{
        client: spec.client,
        isKept: true,
        source: name,
        tag: undefined,
        signal: new AbortController().signal,
      },
      ...{ warn() {}, onNode() {}, onDropped() {}, onBytes: (count) => (bytes += count) },
    });
    return Math.round(bytes / MB);
  };
  expect([await sentMegabytes('app:v1'), await sentMegabytes('app:v2')]).toEqual([4, 1]);
  expect(node.received.map(({ digests }) => digests.includes(digestOf(base)))).toEqual([true, false]);
  expect(Math.round((await spec.storedBytes()) / MB)).toBe(5);
});

test('a node gets back an image that it has lost, and an erased one first gets those of its pods', async () => {
  await using spec = await imageCluster();
  const node = await spec.addNode('n1');
  const names = ['pause:v1', 'a:v1', 'db:v1', 'z:v1'];
  for (const name of names) await spec.importArchive(archiveOf([name]));
  await node.runtime.removeImage(full('a:v1'));
  await spec.importArchive(archiveOf(['z:v1']), '--node', 'n1');
  await spec.cluster.patch('nodes', 'n1', { metadata: { labels: { again: 'yes' } } });
  await node.has(...names);
  // The import for this node alone is not replaced.
  expect(node.received.slice(4).map((one) => one.names)).toEqual([[full('z:v1')], [full('a:v1')]]);

  await node.stop();
  const containers = [{ name: 'main', image: 'db:v1', imagePullPolicy: 'Never' }];
  await spec.cluster
    .resource('pods')
    .create({ metadata: { name: 'db' }, spec: { nodeName: 'n1', containers } });
  const erased = await spec.addNode('n1');
  await holds('db runs', async () => (await spec.cluster.get('pods', 'db')).status?.phase === 'Running');
  await erased.has(...names);
  expect(erased.received.flatMap((one) => one.names)).toEqual(
    ['db:v1', 'pause:v1', 'z:v1', 'a:v1'].map(full),
  );
});

test('old releases make room unless a workload names them, and an import without room is refused', async () => {
  injectLimits(IMAGE_STORE_LIMITS, { bytes: 6 * 2 ** 20 });
  await using spec = await imageCluster();
  const node = await spec.addNode('n1');
  const release = (name: string, bytes = MB) => spec.importArchive(archiveOf([name], [bytes]));
  for (const name of ['tool:v1', 'app:v1', 'app:v2', 'app:v3', 'app:v4', 'app:v5']) await release(name);
  const { template } = deploymentOf('report', 'app:v2').spec;
  const jobTemplate = { spec: { template: { spec: { ...template.spec, restartPolicy: 'Never' } } } };
  await spec.cluster
    .resource('cronjobs')
    .create({ metadata: { name: 'report' }, spec: { schedule: '0 0 1 1 *', jobTemplate } });
  // `web` has had v4, to which it can roll back.
  const replicaSets = async () =>
    (await spec.cluster.list('replicasets', { namespace: 'default' })).items.length;
  await spec.cluster.apply(deploymentOf('web', 'app:v4'));
  await holds('a ReplicaSet exists', async () => (await replicaSets()) === 1);
  await spec.cluster.apply(deploymentOf('web', 'app:v1'));
  // The rollout of `api` is stuck, so v3 still serves.
  const api = (image: string, more = {}) => {
    const { spec: own, ...rest } = deploymentOf('api', image);
    return {
      ...rest,
      spec: { ...own, replicas: 1, template: { ...own.template, spec: { ...own.template.spec, ...more } } },
    };
  };
  await spec.cluster.apply(api('app:v3'));
  await holds(
    'api is ready',
    async () => (await spec.cluster.get('deployments', 'api')).status?.readyReplicas,
  );
  await spec.cluster.apply(api('app:v9', { nodeSelector: { no: 'node' } }));
  await holds('both have rolled', async () => (await replicaSets()) === 4);

  const list = await spec.troupe('list');
  expect(list.out.split('\n').map((line) => line.replace(/ +\d+s +/, ' ').replace(/ +/g, ' '))).toEqual([
    'IMAGE ARCHITECTURE SIZE AGE NODES USED BY',
    `${full('app:v1')} amd64 1Mi <all> default/deployment/web`,
    `${full('app:v2')} amd64 1Mi <all> default/cronjob/report`,
    expect.stringMatching(/app:v3 amd64 1Mi <all> default\/replicaset\/api-\w+$/),
    ...['app:v4', 'app:v5', 'tool:v1'].map((name) => `${full(name)} amd64 1Mi <all> <none>`),
    '',
  ]);
  expect(list.err).toBe('The cluster keeps 6Mi of at most 6Mi.\n');

  expect(await release('app:v6')).toMatchObject({
    code: 0,
    err: `Warning: to make room, the cluster no longer keeps ${full('app:v5')}. Nodes keep their copies until they need the space\n`,
  });
  const kept = ['tool:v1', 'app:v1', 'app:v2', 'app:v3', 'app:v4', 'app:v6'].map(full);
  const sent = node.received.length;
  expect(await release('app:v7', 2.5 * MB)).toEqual({
    code: 1,
    out: '',
    err: expect.stringMatching(
      /no room for \S+app:v7: it needs 3 MiB, and the cluster keeps at most 6 MiB.*named by workloads/,
    ),
  });
  expect((await release('large:v1', 7 * MB)).err).toContain('Use a registry, or import it with --node');
  expect([await spec.kept(), node.received.length]).toEqual([kept, sent]);
});

test('an interrupted import, and the claim and lock of a host that has died, leave nothing', async () => {
  injectLimits(IMAGE_STORE_TIMES, { lockMs: 500 });
  await using spec = await imageCluster();
  const node = await spec.addNode('n1');
  const stop = new AbortController();
  let bytes = 0;
  const interrupted = importArchive(await archiveOf(['app:v1'], [8 * MB]), {
    ...{ client: spec.client, isKept: true, source: 'app', tag: undefined, signal: stop.signal },
    ...{
      warn() {},
      onNode() {},
      onDropped() {},
      onBytes(count) {
        bytes += count;
        if (bytes > 4 * MB) stop.abort();
      },
    },
  });
  await expect(interrupted).rejects.toThrow();
  await holds('the stream is empty', async () => (await spec.storedBytes()) === 0);
  expect(node.received).toEqual([]);

  const copies = { digest: { id: 'blob-dead', size: 400_000, chunks: 1 } };
  await publish(spec, 'blob-dead.chunk', randomBytes(400_000));
  await publish(spec, 'dead.claim', encode({ id: 'dead', at: 0, names: [full('app:v1')], copies }));
  await publish(spec, 'store.lock', new Uint8Array());
  expect((await spec.importArchive(archiveOf(['app:v1']))).code).toBe(0);
  expect(await spec.storedBytes()).toBeLessThan(10_000);
});

test('a later node reports an image of another architecture, and one whose layers were deleted', async () => {
  await using spec = await imageCluster();
  await spec.addNode('n1');
  const archive = await archiveOf(['lost:v1']);
  await spec.importArchive(archive);
  await spec.store.add({ name: full('foreign:v1'), architectures: ['s390x'], platforms: [], copies: {} });
  const purge = encode({ filter: 'troupe.dev.images.*.chunk' });
  await spec.bus.request('$JS.API.STREAM.PURGE.troupe_dev_images', purge, { timeoutMs: 5_000 });
  const later = await spec.addNode('n2');
  await spec.event('n2', 'ImageImportFailed', 'is for s390x, and the node is amd64');
  await spec.event('n2', 'ImageImportFailed', 'almost full. Run "troupe image import" again');
  expect(await later.images()).toEqual([]);
  expect((await spec.troupe('list')).err).toContain(`Warning: import ${full('lost:v1')} again`);
  await spec.importArchive(archive);
  await (await spec.addNode('n3')).has('lost:v1');
});

test.each(['docker', 'oci'] as const)(
  'a whole %s archive of 0.11 is delivered with its current names, until the last one goes',
  async (format) => {
    await using spec = await imageCluster();
    await spec.store.ensure();
    const names = ['a:v1', 'b:v1', 'replaced:v1', 'removed:v1'].map(full);
    const layer = randomBytes(600_000);
    const archive = await layeredArchive(Object.fromEntries(names.map((name) => [name, [layer]])), {
      format,
    });
    const contents = Object.fromEntries(names.map((name) => [name, ['amd64']]));
    const description = {
      id: 'old',
      order: 0,
      at: 0,
      contents,
      images: names.slice(0, 3),
      bytes: archive.length,
    };
    for (const part of [archive.subarray(0, 2 ** 19), archive.subarray(2 ** 19)])
      await publish(spec, 'old.chunk', part);
    await publish(spec, 'old.archive', encode(description));
    await (await spec.addNode('n1')).has('a:v1', 'b:v1', 'replaced:v1');

    await spec.importArchive(archiveOf(['replaced:v1']));
    const later = await spec.addNode('n2');
    await later.has('a:v1', 'b:v1', 'replaced:v1');
    expect(later.received.map((one) => one.names)).toEqual([[full('replaced:v1')], names.slice(0, 2)]);
    expect(later.received[1]!.digests).toContainEqual(
      format === 'docker' ? digestOf(layer) : expect.anything(),
    );
    expect((await spec.troupe('remove', 'a:v1', 'b:v1')).code).toBe(0);
    expect(await spec.storedBytes()).toBeLessThan(10_000);
  },
);

test('in an account that requires max_bytes, the images take a quarter of the free quota', async () => {
  const limits = 'jetstream { max_file: 8GB, max_mem: 1GB, max_bytes_required: true }';
  await using spec = await imageCluster(
    newerServer,
    `${JETSTREAM}\nno_auth_user: a\naccounts { A { ${limits}, users: [{ user: a }] } }`,
  );
  await spec.addNode('n1');
  expect((await spec.importArchive(archiveOf(['app:v1']))).err).toBe('');
  expect((await spec.store.info())!.config.max_bytes).toBeLessThan(2 * 2 ** 30);
  await spec.addNode('n2');
  await spec.event('n2', 'ImageImported', 'app:v1');
});
