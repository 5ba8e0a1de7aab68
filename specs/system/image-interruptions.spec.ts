// Whatever interrupts or delays an import, all nodes end with the content that the cluster keeps under the name. A real
// nats-server, simulated nodes.
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { importArchive } from '../../client/images/import.ts';
import { IMAGE_STORE_LIMITS } from '../../daemon/images/catalog.ts';
import { DELIVERY_TIMES, ImageDelivery } from '../../daemon/images/delivery.ts';
import { serveImages } from '../../daemon/images/service.ts';
import { IMAGE_STORE_TIMES, ImageStore } from '../../daemon/images/store.ts';
import { systemClock } from '../../index.ts';
import { archiveOf, full, holds, imageCluster } from '../support/image-cluster.ts';
import { injectLimits } from '../support/limits.ts';

jest.setTimeout(180_000);

type Spec = Awaited<ReturnType<typeof imageCluster>>;
type SpecNode = Awaited<ReturnType<Spec['addNode']>>;
type Step = (subject: string) => unknown;

const withParts = <T extends object>(whole: T, parts: object): T =>
  new Proxy(whole, {
    get(_, key) {
      const value = Reflect.get(key in parts ? parts : whole, key);
      return typeof value === 'function' ? value.bind(whole) : value;
    },
  });

/** Its hosts serve images only when a test starts them. */
async function mortalCluster() {
  injectLimits(DELIVERY_TIMES, { roundMs: 100 });
  injectLimits(IMAGE_STORE_TIMES, { lockMs: 1_000 });
  const spec = await imageCluster(undefined, undefined, () => {});
  const { kernel } = spec.cluster.hosts[0]!;
  /** Calls `step` before each request. After its death it sends none. */
  function mortal(owns: boolean, step: Step = () => {}) {
    const life = new AbortController();
    const stopped = AbortSignal.any([life.signal, kernel.stopped]);
    const request = async (...args: Parameters<typeof spec.bus.request>) => {
      await step(args[0]);
      stopped.throwIfAborted();
      return kernel.world.bus.request(...args);
    };
    const world = withParts(kernel.world, { bus: withParts(kernel.world.bus, { request }) });
    return { host: withParts(kernel, { world, stopped, owns: () => owns }), die: () => life.abort() };
  }
  async function serve(step?: Step) {
    const { host, die } = mortal(false, step);
    serveImages(host);
    await kernel.world.bus.flush();
    return die;
  }
  function deliver(step?: Step) {
    const { host, die } = mortal(true, step);
    void new ImageDelivery(host, new ImageStore(host.world, 'dev')).run();
    return die;
  }
  return Object.assign(spec, { serve, deliver });
}

/** `before` is called when the node has read an archive, and `after` when it has moved the names. */
function aroundImports({ runtime }: SpecNode, before: () => unknown, after: () => unknown) {
  const { importImages } = runtime;
  runtime.importImages = async (request) => {
    const archive = Readable.from([await buffer(request.archive)]);
    await before();
    await importImages({ ...request, archive });
    await after();
  };
}

/** The digest of the configuration of the last import, by name. */
async function keptContents({ store }: Spec) {
  const { images } = await store.catalog();
  return new Map(images.map(({ name, platforms }) => [name, platforms![0]!.config.digest]));
}

const hasContent = ({ received }: SpecNode, name: string, digest: string) =>
  received.findLast(({ names }) => names.includes(name))?.digests.includes(digest);

async function converges(spec: Spec, nodes: SpecNode[]) {
  const differing = async () =>
    [...(await keptContents(spec))].filter((kept) => !nodes.every((node) => hasContent(node, ...kept)));
  await holds('the nodes have the kept contents', async () => (await differing()).length === 0).catch(
    () => {},
  );
  expect((await differing()).map(([name]) => name)).toEqual([]);
}

test.each(['command', 'host'])('the %s dies at each step of an import', async (victim) => {
  await using spec = await mortalCluster();
  const nodes = [await spec.addNode('n1'), await spec.addNode('n2')];
  let step = () => {};
  // To die at a read is the same as to die at the next write.
  const onStep = (subject = '') => /STREAM\.(INFO|MSG\.GET)/.test(subject) || step();
  for (const node of nodes) aroundImports(node, onStep, onStep);
  let die = await spec.serve(onStep);
  await spec.importArchive(archiveOf(Array.from({ length: 40 }, (_, at) => `app:v${at + 1}`)));
  const before = await keptContents(spec);
  const isReplaced: boolean[] = [];
  for (let last = 1, steps = 1; steps >= last - 1; last += 1) {
    const name = full(`app:v${last}`);
    expect(before.has(name)).toBe(true);
    const command = new AbortController();
    steps = 0;
    step = () => {
      steps += 1;
      if (steps !== last) return;
      if (victim === 'host') die();
      command.abort();
    };
    await importArchive(await archiveOf([name]), {
      ...{ client: spec.client, isKept: true, source: name, tag: undefined, signal: command.signal },
      ...{ warn() {}, onNode() {}, onDropped() {}, onBytes() {} },
    }).catch((error) => expect([error, command.signal.aborted]).toEqual([error, true]));
    step = () => {};
    if (victim === 'host') {
      die();
      await spec.store.exclusively(async () => {});
      die = await spec.serve(onStep);
    } else await holds('the host has ended it', async () => (await spec.store.catalog()).claims.length === 0);
    isReplaced.push((await keptContents(spec)).get(name) !== before.get(name));
  }
  expect([isReplaced.length > 12, isReplaced[0], isReplaced.at(-1)]).toEqual([true, false, true]);
  injectLimits(IMAGE_STORE_TIMES, { claimMs: 3_000 });
  spec.deliver();
  await converges(spec, nodes);
  expect((await spec.troupe('list')).out.match(/app:v/g)).toHaveLength(before.size);
  await holds('the claims have ended', async () => (await spec.store.catalog()).claims.length === 0);
  await spec.importArchive(archiveOf(['next:v1']));
  expect(await spec.kept()).toHaveLength(before.size + 1);
});

test('an import overtakes a delivery at each step, and the host dies before it learns the outcome', async () => {
  await using spec = await mortalCluster();
  const node = await spec.addNode('n1');
  await spec.serve();
  let step = async () => {};
  let die = () => {};
  let hasEnded = false;
  const end = () => {
    die();
    hasEnded = true;
  };
  let old = '';
  const name = full('app:v1');
  aroundImports(
    node,
    () => step(),
    () => hasContent(node, name, old) && end(),
  );
  await spec.importArchive(archiveOf([name]));
  for (let last = 1, steps = 1; steps >= last - 1; last += 1) {
    old = (await keptContents(spec)).get(name)!;
    await node.runtime.removeImage(name);
    [steps, hasEnded] = [0, false];
    let importing: Promise<{ err: string }> | undefined;
    step = async () => {
      if (importing) return;
      steps += 1;
      if (steps !== last) return;
      importing = spec.importArchive(archiveOf([name]));
      // The import may wait for the delivery.
      await Promise.race([importing, systemClock().sleep(500)]);
      void systemClock()
        .sleep(300)
        .then(() => steps === last && end());
    };
    die = spec.deliver(() => step());
    await holds('the delivery has ended', () => hasEnded);
    step = async () => {};
    expect((await importing)?.err ?? '').toBe('');
    const stop = spec.deliver();
    await converges(spec, [node]);
    stop();
  }
  expect(node.received.length).toBeGreaterThan(8);
});

test('an import that fails on every node after it has moved the name is undone', async () => {
  await using spec = await mortalCluster();
  const node = await spec.addNode('n1');
  await spec.serve();
  await spec.importArchive(archiveOf(['app:v1']));
  const before = await keptContents(spec);
  let reads = 0;
  spec.deliver((subject) => subject.includes('.MSG.GET.') && ++reads);
  await holds('the host has read the image and its receipt', () => reads >= 2);
  let failures = 1;
  aroundImports(
    node,
    () => {},
    () => failures-- > 0 && Promise.reject(new Error('sync failed')),
  );
  expect((await spec.importArchive(archiveOf(['app:v1']))).err).toContain('sync failed');
  expect(await keptContents(spec)).toEqual(before);
  await converges(spec, [node]);
});

test('an image that a dead host has replaced takes no room from the next import', async () => {
  injectLimits(IMAGE_STORE_LIMITS, { bytes: 1_000_000 });
  await using spec = await mortalCluster();
  const node = await spec.addNode('n1');
  const die = await spec.serve();
  await spec.importArchive(archiveOf(['app:v1'], [400_000]));
  aroundImports(node, die, () => {});
  await spec.importArchive(archiveOf(['app:v1'], [400_000]));
  injectLimits(IMAGE_STORE_TIMES, { claimMs: 3_000 });
  await holds('the claim has expired', async () => (await spec.store.catalog()).claims.length === 0);
  expect(await spec.kept()).toEqual(['app:v1', 'app:v1'].map(full));
  await spec.serve();
  expect(await spec.importArchive(archiveOf(['web:v1'], [400_000]))).toMatchObject({ code: 0, err: '' });
  expect(await spec.kept()).toEqual(['app:v1', 'web:v1'].map(full));
});

test('a node whose labels change back gets the earlier content again', async () => {
  await using spec = await mortalCluster();
  const node = await spec.addNode('n1', { site: 'a' });
  await spec.serve();
  spec.deliver();
  await spec.importArchive(archiveOf(['app:v1']));
  const [[name, forAll]] = [...(await keptContents(spec))] as [[string, string]];
  await spec.importArchive(archiveOf(['app:v1']), '-l', 'site=a');
  expect(hasContent(node, name, forAll)).toBe(false);
  await spec.cluster.patch('nodes', 'n1', { metadata: { labels: { site: 'b' } } });
  await holds('it has the import for all nodes', () => hasContent(node, name, forAll));
});
