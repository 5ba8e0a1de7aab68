// What kept images cost as they add up: room in the store and on nodes, and requests. A real nats-server, simulated
// nodes.
import { IMAGE_STORE_LIMITS } from '../../daemon/images/catalog.ts';
import { DELIVERY_TIMES } from '../../daemon/images/delivery.ts';
import { systemClock } from '../../index.ts';
import { archiveOf, deploymentOf, full, holds, imageCluster } from '../support/image-cluster.ts';
import { injectLimits } from '../support/limits.ts';

jest.setTimeout(120_000);
const ROUND_MS = 100;

type Spec = Awaited<ReturnType<typeof imageCluster>>;

const rounds = (count: number) => systemClock().sleep(count * ROUND_MS);
const tags = (count: number, repository: string) =>
  Array.from({ length: count }, (_, at) => `${repository}:v${at}`);

async function subjectsDuring({ bus }: Spec, filter: string, work: () => Promise<unknown>) {
  const seen: string[] = [];
  const open = bus.subscribe(filter, ({ subject }) => void seen.push(subject));
  await bus.flush();
  await work();
  await bus.flush();
  open.unsubscribe();
  return seen;
}

test('a node unpins a release that the cluster has dropped, once, also if it was away', async () => {
  injectLimits(IMAGE_STORE_LIMITS, { images: 3 });
  injectLimits(DELIVERY_TIMES, { roundMs: ROUND_MS });
  await using spec = await imageCluster();
  const nodes = [await spec.addNode('n1'), await spec.addNode('n2')] as const;
  const pins = (node: (typeof nodes)[number], ...names: string[]) =>
    holds(`only ${names} are pinned`, async () => {
      return String((await node.pinned()).sort()) === String(names.map(full));
    });
  for (const name of tags(3, 'app')) await spec.importArchive(archiveOf([name]));
  await nodes[1].stop();
  await spec.importArchive(archiveOf(['app:v3']), '-l', 'kubernetes.io/hostname=n1');
  await pins(nodes[0], 'app:v1', 'app:v2', 'app:v3');
  await nodes[0].has(...tags(4, 'app'));

  await spec.importArchive(archiveOf(['app:v0']), '--node', 'n1');
  for (const name of ['app:v4', 'app:v1'])
    await spec.importArchive(archiveOf([name]), '-l', 'kubernetes.io/hostname=n1');
  await pins(nodes[0], 'app:v0', 'app:v1', 'app:v3', 'app:v4');
  expect(await nodes[1].pinned()).toHaveLength(3);
  await nodes[1].restart();
  await pins(nodes[1]);
  expect(await spec.troupe('remove', 'app:v2', '--node', 'n2')).toMatchObject({ code: 0, err: '' });
  await nodes[1].has('app:v0', 'app:v1');
});

test('the revision before the current one is the last to lose its image', async () => {
  injectLimits(IMAGE_STORE_LIMITS, { images: 4 });
  await using spec = await imageCluster();
  await spec.addNode('n1');
  for (const name of tags(4, 'app')) await spec.importArchive(archiveOf([name]));
  for (const [at, name] of ['app:v1', 'app:v0', 'app:v2'].entries()) {
    await spec.cluster.apply(deploymentOf('web', name));
    await holds('it has rolled', async () => {
      return (await spec.cluster.list('replicasets', { namespace: 'default' })).items.length > at;
    });
  }
  const dropped: unknown[] = [];
  for (const name of ['a:v1', 'app:v4', 'b:v1', 'c:v1'])
    dropped.push(/keeps \S+\/(\S+)\. Nodes/.exec((await spec.importArchive(archiveOf([name]))).err)?.[1]);
  expect(dropped).toEqual(['app:v1', 'app:v3', 'app:v0', undefined]);
});

test('the imports of one name for different selectors count towards the limit', async () => {
  injectLimits(IMAGE_STORE_LIMITS, { images: 2 });
  await using spec = await imageCluster();
  await spec.addNode('n1');
  await spec.cluster.apply(deploymentOf('web', 'app:v1'));
  const importFor = (site: string) => spec.importArchive(archiveOf(['app:v1']), '-l', `site!=${site}`);
  for (const site of ['a', 'b', 'b', 'c']) expect((await importFor(site)).code).toBe(0);
  expect((await importFor('d')).err).toContain('at most 2 images');
});

test('with 10 times the images, a list takes no more requests, and nodes at rest get none', async () => {
  injectLimits(DELIVERY_TIMES, { roundMs: ROUND_MS });
  await using spec = await imageCluster();
  for (const name of ['n1', 'n2', 'n3']) await spec.addNode(name);
  for (const count of [3, 30]) {
    await spec.importArchive(archiveOf(tags(count, 'app')));
    await holds('the nodes are left alone', async () => {
      return (await subjectsDuring(spec, 'troupe.dev.node.*.import', () => rounds(10))).length === 0;
    });
    const reads = await subjectsDuring(spec, '$JS.API.STREAM.MSG.GET.troupe_dev_images', async () =>
      expect((await spec.troupe('list')).out.match(/app:v/g)).toHaveLength(count),
    );
    expect(reads).toEqual([]);
  }
});
