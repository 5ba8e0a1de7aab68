// The RBAC rule for image names, and what a host checks of a user's layers: a real nats-server, simulated nodes.
import { randomBytes } from 'node:crypto';
import { Readable } from 'node:stream';
import { gzipSync } from 'node:zlib';
import { requestImages } from '../../client/images/requests.ts';
import { digestOf } from '../../lab/registry/image.ts';
import { archiveOf, deploymentOf, holds, imageCluster } from '../support/image-cluster.ts';

jest.setTimeout(120_000);
const SECRET = randomBytes(100_000);
let spec: Awaited<ReturnType<typeof imageCluster>>;
let node: Awaited<ReturnType<typeof spec.addNode>>;

async function grant(user: string, namespace: string, resourceNames: string[]) {
  const apiVersion = 'rbac.authorization.k8s.io/v1';
  const metadata = { name: user, namespace };
  const rules = [{ apiGroups: ['nats.troupe.dev'], resources: ['images'], verbs: ['import'], resourceNames }];
  await spec.cluster.apply({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace } });
  await spec.cluster.apply({ apiVersion, kind: 'Role', metadata, rules });
  const roleRef = { apiGroup: 'rbac.authorization.k8s.io', kind: 'Role', name: user };
  await spec.cluster.apply({
    apiVersion,
    kind: 'RoleBinding',
    metadata,
    roleRef,
    subjects: [{ kind: 'User', name: user }],
  });
}

beforeAll(async () => {
  spec = await imageCluster();
  node = await spec.addNode('n1');
  Object.assign(node.runtime, { sandboxImage: async () => 'localhost/shop/sandbox:1' });
  await grant('ann', 'shop', ['localhost/shop', 'docker.io/library/redis']);
  await grant('bob', 'bank', ['localhost/bank']);
  await grant('eve', 'all', []);
  expect((await spec.as('bob').importArchive(archiveOf(['localhost/bank/api:v1'], [SECRET]))).code).toBe(0);
  await spec.cluster.apply(deploymentOf('cache', 'redis:7', 'bank'));
});

afterAll(() => spec[Symbol.asyncDispose]());

test('a user imports, lists and removes the names of a rule', async () => {
  const ann = spec.as('ann');
  const names = ['localhost/shop:v1', 'localhost/shop/a/b:v1', 'docker.io/library/redis:8'];
  expect(await ann.importArchive(archiveOf(names, [100_000], { format: 'oci' }))).toMatchObject({
    code: 0,
    err: '',
  });
  await spec.cluster.apply(deploymentOf('web', names[0]!, 'shop'));
  await spec.cluster.apply(deploymentOf('hidden', names[0]!, 'all'));
  const { out } = await ann.troupe('list');
  expect(out.match(/^\S+:\S+/gm)!.sort()).toEqual(names.toSorted());
  expect(out).toContain(' all,shop/deployment/web\n');
  expect(await ann.troupe('remove', names[1]!)).toEqual({
    code: 0,
    out: `node/n1 removed ${names[1]}\n`,
    err: '',
  });
});

test.each([
  ['ann', 'localhost/bank/api:v1', 'ResourceNames:["localhost/bank/api"], Verbs:["import"]}'],
  ['ann', 'localhost/shopping:v1', 'user "ann" lacks the rule'],
  ['ann', 'shop:v1', 'user "ann" lacks the rule'],
  ['nobody', 'localhost/shop:v2', 'user "nobody" lacks the rule'],
  ['ann', 'index.docker.io/redis:7', 'a workload in the namespace "bank" names it'],
  ['eve', 'redis:7', 'a workload in the namespace "bank" names it'],
  ['eve', 'localhost/troupe/pause:1', 'only an administrator'],
  ['eve', 'registry.k8s.io/pause:3.6', 'only an administrator'],
  ['ann', 'localhost/shop/sandbox:1', 'only an administrator'],
])('%s can neither import nor remove %s', async (user, name, reason) => {
  const before = [await spec.kept(), await node.images()];
  const refusal = { code: 1, out: '', err: expect.stringContaining(reason) };
  expect(await spec.as(user).importArchive(archiveOf([name]))).toEqual(refusal);
  expect(await spec.as(user).troupe('remove', name)).toEqual(refusal);
  expect([await spec.kept(), await node.images()]).toEqual(before);
});

test('an archive with an own name and another is refused, and --tag leaves a node only the tag', async () => {
  const ann = spec.as('ann');
  expect((await ann.importArchive(archiveOf(['localhost/shop:v2', 'localhost/bank/api:v1']))).code).toBe(1);
  const archive = archiveOf(['localhost/bank/api:v1'], [1_000], { format: 'docker-oci' });
  expect((await ann.importArchive(archive, '--tag', 'localhost/shop:v2')).code).toBe(0);
  expect(node.received.at(-1)!.names).toEqual(['localhost/shop:v2']);
});

const OWN = randomBytes(SECRET.length);
const ZSTD = Buffer.from('28b52ffd0000', 'hex');
const rootfs = (layer: Buffer) => ({ diff_ids: [digestOf(layer)] });

interface Claimed {
  readonly name?: string;
  /** The layer that the request names, what it unpacks to, and what the client sends. */
  readonly layer: Buffer;
  readonly unpacked?: Buffer;
  readonly sent?: Buffer;
  readonly config?: object;
  whileSending?(): Promise<unknown>;
}

/** Resolves to the digests that the host asks for. */
async function importAsAnn({
  name = 'localhost/shop:v3',
  layer,
  unpacked = layer,
  sent = layer,
  config,
  whileSending,
}: Claimed) {
  const json = Buffer.from(JSON.stringify({ architecture: 'amd64', rootfs: rootfs(unpacked), ...config }));
  const blob = (bytes: Buffer) => ({ digest: digestOf(bytes), size: bytes.length });
  const layers = [{ ...blob(layer), mediaType: 'layer', diffId: digestOf(unpacked) }];
  const images = [{ name, platforms: [{ architecture: 'amd64', config: blob(json), layers }] }];
  const asked: string[] = [];
  const caller = { client: spec.as('ann').client, signal: new AbortController().signal };
  await requestImages(
    caller,
    'import',
    { images },
    () => {},
    async function* (digests) {
      asked.push(...digests);
      await whileSending?.();
      for (const digest of digests) {
        const bytes = digest === digestOf(json) ? json : sent;
        if (bytes.length > 0) yield { digest, size: bytes.length, content: Readable.from([bytes]) };
      }
    },
  );
  return asked;
}

test.each<[string, string, Claimed]>([
  [
    "another team's layer without its content",
    'did not send all parts',
    { layer: SECRET, sent: Buffer.alloc(0) },
  ],
  ["another team's layer with other content", 'has another digest', { layer: SECRET, sent: OWN }],
  ['a new layer with other content', 'has another digest', { layer: OWN, sent: SECRET }],
  ['a layer that is not what it should unpack to', 'differ from those', { layer: OWN, unpacked: SECRET }],
  ['such a compressed layer', 'differ from those', { layer: gzipSync(OWN), unpacked: SECRET }],
  ['such a layer with zstd', '(differ from those|cannot check the layer)', { layer: ZSTD, unpacked: SECRET }],
  [
    'a configuration that lists other layers',
    'differ from those',
    { layer: OWN, config: { rootfs: rootfs(SECRET) } },
  ],
  [
    'such a list in another spelling',
    'differ from those',
    { layer: OWN, config: { RootFS: rootfs(SECRET) } },
  ],
  ['a name that is not in full', 'is not the full name', { layer: OWN, name: digestOf(OWN) }],
])('a host refuses %s', async (_, reason, claimed) => {
  const before = [await spec.kept(), node.received.length];
  await expect(importAsAnn(claimed)).rejects.toThrow(new RegExp(reason));
  expect([await spec.kept(), node.received.length]).toEqual(before);
});

test('an import is refused if another team starts to use its name while the layers are sent', async () => {
  const whileSending = () => spec.cluster.apply(deploymentOf('late', 'redis:9', 'bank'));
  const name = 'docker.io/library/redis:9';
  await expect(importAsAnn({ name, layer: OWN, whileSending })).rejects.toThrow('"bank" names it');
  expect(await node.images()).not.toContain(name);
});

test("a user who has another team's layer sends it once, and it is stored once", async () => {
  const before = await spec.storedBytes();
  expect(await importAsAnn({ layer: SECRET })).toContain(digestOf(SECRET));
  expect(await importAsAnn({ layer: SECRET, name: 'localhost/shop:v4' })).toEqual([]);
  expect((await spec.storedBytes()) - before).toBeLessThan(10_000);
});

test('a user cannot take the name of an image to which another team can roll back', async () => {
  await spec.cluster.apply(deploymentOf('undo', 'redis:5', 'bank'));
  const hasSets = (count: number) => async () =>
    (await spec.cluster.list('replicasets', { namespace: 'bank', labelSelector: 'app=undo' })).items
      .length === count;
  await holds('it has a ReplicaSet', hasSets(1));
  await spec.cluster.apply(deploymentOf('undo', 'redis:6', 'bank'));
  await holds('it has rolled', hasSets(2));
  expect((await spec.as('ann').importArchive(archiveOf(['redis:5']))).err).toContain('"bank" names it');
});
