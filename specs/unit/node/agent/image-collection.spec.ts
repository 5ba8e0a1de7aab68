import type { ImageThresholds } from '../../../../actors/node/agent/images/thresholds.ts';
import { memoryDisk } from '../../../../drivers/disk/memory.ts';
import type { SimulatedImage } from '../../../../drivers/simulated/runtime-images.ts';
import { agentFixture, aPod } from '../../../support/fake-host.ts';

const MB = 1_000_000;
const COLLECTION_MS = 300_000;

/** A node with a 1,000 MB disk that holds the given images and `otherBytes` of other files. */
async function node(images: Readonly<Record<string, SimulatedImage>>, thresholds?: ImageThresholds) {
  const fixture = agentFixture({
    runtime: { images: { 'registry.k8s.io/pause:3.6': { sizeBytes: MB }, ...images } },
  });
  const files = { otherBytes: 0 };
  const usedBytes = async () => (await fixture.runtime.imageFsInfo())[0]!.usedBytes + files.otherBytes;
  const disk = memoryDisk({ capacityBytes: 1_000 * MB, usedBytes });
  const recordedEvents: { kind: string; type: string; reason: string; message: string }[] = [];
  const start = async () => {
    const agent = await fixture.start({
      disk,
      imageThresholds: thresholds,
      recordEvent: ({ kind }, occurrence) => recordedEvents.push({ kind, ...occurrence }),
    });
    await fixture.clock.until(agent.ready);
    return agent;
  };
  const imageNames = async () => {
    const tags = (await fixture.runtime.listImages()).flatMap((image) => image.tags);
    return tags.map((tag) => /([^/:]+):[^:]*$/.exec(tag)![1]).sort();
  };
  const nodeEvents = () => recordedEvents.filter(({ kind }) => kind === 'Node');
  /** Runs a pod with the image, then removes the pod. */
  const use = async (image: string) => {
    const pod = aPod(`user-of-${image}`, { image });
    await fixture.clock.until(fixture.host.run(pod));
    await fixture.clock.advance(1_000);
    await fixture.clock.until(fixture.host.stop(pod, 0));
    await fixture.clock.advance(1_000);
  };
  const request = (body: object) =>
    fixture.clock.until(
      fixture.host.open('import', { images: [], ...body }).then(async (stream) => {
        await stream.closeChannel('archive').catch(() => {});
        return stream.done;
      }),
    );
  return { ...fixture, request, files, start, imageNames, nodeEvents, use };
}

const sized = (...names: string[]) =>
  Object.fromEntries(names.map((name) => [name, { sizeBytes: 100 * MB }]));

test('above the high threshold, removes the least recently used images down to the low threshold', async () => {
  const fixture = await node(sized('old', 'newer', 'used', 'newest'));
  const agent = await fixture.start();
  for (const image of ['newer', 'old', 'newest']) {
    await fixture.use(image);
    await fixture.clock.advance(COLLECTION_MS);
  }
  await fixture.clock.until(fixture.host.run(aPod('web', { image: 'used' })));
  await fixture.clock.advance(COLLECTION_MS);
  await fixture.use('newer');
  // The image is in use during a collection pass.
  const pod = aPod('again', { image: 'newer' });
  await fixture.clock.until(fixture.host.run(pod));
  await fixture.clock.advance(COLLECTION_MS);
  await fixture.clock.until(fixture.host.stop(pod, 0));
  await fixture.clock.advance(COLLECTION_MS);
  expect(await fixture.imageNames()).toEqual(['newer', 'newest', 'old', 'pause', 'used']);
  fixture.files.otherBytes = 498 * MB;
  await fixture.clock.advance(COLLECTION_MS);
  expect(await fixture.imageNames()).toEqual(['newer', 'newest', 'pause', 'used']);
  expect(fixture.nodeEvents()).toEqual([]);
  await agent.stop({ leavePods: true });
});

test('remembers when images were last used across an agent restart', async () => {
  const fixture = await node(sized('first', 'second'));
  const agent = await fixture.start();
  for (const image of ['first', 'second', 'first']) {
    const pod = aPod(`user-of-${image}`, { image });
    await fixture.clock.until(fixture.host.run(pod));
    await fixture.clock.advance(COLLECTION_MS);
    await fixture.clock.until(fixture.host.stop(pod, 0));
    await fixture.clock.advance(1_000);
  }
  await agent.stop({ leavePods: true });
  const next = await fixture.start();
  fixture.files.otherBytes = 670 * MB;
  await fixture.clock.advance(COLLECTION_MS);
  expect(await fixture.imageNames()).toEqual(['first', 'pause']);
  await next.stop({ leavePods: true });
});

test('keeps images that are in use, recent, being pulled or pinned, and warns if too little was freed', async () => {
  const fixture = await node(sized('used', 'stopped', 'young', 'slow'));
  const agent = await fixture.start();
  await fixture.use('slow');
  await fixture.clock.until(fixture.host.run(aPod('web', { image: 'used' })));
  await fixture.clock.until(
    fixture.host.run(
      aPod('job', { image: 'stopped' }, { restartPolicy: 'Never', activeDeadlineSeconds: 10 }),
    ),
  );
  await fixture.clock.advance(COLLECTION_MS - 60_000);
  await fixture.use('young');
  fixture.runtime.setImage('slow', { sizeBytes: 100 * MB, pullMs: 60_000 });
  await fixture.clock.until(fixture.host.run(aPod('slow', { image: 'slow' })));
  fixture.files.otherBytes = 590 * MB;
  await fixture.clock.advance(70_000);
  expect(await fixture.imageNames()).toEqual(['pause', 'slow', 'stopped', 'used', 'young']);
  const message = (required: number, found: number) =>
    `Failed to garbage collect required amount of images. Attempted to free ${required} bytes, but only found ${found} bytes eligible to free.`;
  expect(fixture.nodeEvents()).toEqual([
    { kind: 'Node', type: 'Warning', reason: 'FreeDiskSpaceFailed', message: message(191 * MB, 0) },
  ]);
  await fixture.clock.advance(COLLECTION_MS);
  expect(await fixture.imageNames()).toEqual(['pause', 'slow', 'stopped', 'used']);
  expect(fixture.nodeEvents().map(({ reason }) => reason)).toEqual([
    'FreeDiskSpaceFailed',
    'FreeDiskSpaceFailed',
    'ImageGCFailed',
  ]);
  expect(fixture.nodeEvents().at(-1)!.message).toBe(message(191 * MB, 100 * MB));
  await agent.stop({ leavePods: true });
});

test('removes unused images and retries once when a pull fails on a full disk', async () => {
  let attempts = 0;
  const pullError = () => {
    attempts += 1;
    return attempts === 1 ? ('diskFull' as const) : undefined;
  };
  const fixture = await node({ ...sized('unused'), big: { sizeBytes: 100 * MB, pullError } });
  const agent = await fixture.start();
  await fixture.use('unused');
  await fixture.clock.advance(COLLECTION_MS);
  await fixture.clock.until(fixture.host.run(aPod('web', { image: 'big' })));
  await fixture.clock.advance(1_000);
  expect(fixture.host.lastReportOf('web').status.phase).toBe('Running');
  expect({ attempts, imageNames: await fixture.imageNames() }).toEqual({
    attempts: 2,
    imageNames: ['big', 'pause'],
  });
  await agent.stop({ leavePods: true });
});

test('a high threshold of 100 disables image garbage collection', async () => {
  const fixture = await node(sized('unused'), { highPercent: 100, lowPercent: 80 });
  const agent = await fixture.start();
  await fixture.use('unused');
  fixture.files.otherBytes = 2_000 * MB;
  await fixture.clock.advance(3 * COLLECTION_MS);
  expect(await fixture.imageNames()).toEqual(['pause', 'unused']);
  await agent.stop({ leavePods: true });
});

const [APP, TOOL, PULLED] = ['app', 'tool', 'pulled'].map((name) => `docker.io/library/${name}:latest`);

test('keeps imported images on a full disk and across a restart, until they are removed', async () => {
  const fixture = await node(sized('app', 'tool', 'pulled'));
  const first = await fixture.start();
  await Promise.all([APP, TOOL].map((name) => fixture.request({ images: [name] })));
  await fixture.use('pulled');
  expect(await fixture.request({ remove: [PULLED] })).toEqual({ removed: [] });
  await first.stop({ leavePods: true });
  const agent = await fixture.start();
  fixture.files.otherBytes = 690 * MB;
  await fixture.clock.advance(COLLECTION_MS);
  expect(await fixture.imageNames()).toEqual(['app', 'pause', 'tool']);
  expect(fixture.nodeEvents()[0]!.message).toContain('Imported images are kept until "troupe image remove"');

  await fixture.clock.until(fixture.host.run(aPod('web', { image: 'app' })));
  await fixture.clock.advance(1_000);
  await expect(fixture.request({ remove: [TOOL, APP] })).rejects.toThrow(
    `"${APP}" is used by pod default/web`,
  );
  expect(await fixture.request({ remove: [TOOL] })).toEqual({ removed: [TOOL] });
  expect(await fixture.imageNames()).toEqual(['app', 'pause']);
  await agent.stop({ leavePods: true });
});

test('collects an imported image once its name has moved to another', async () => {
  const fixture = await node(sized('app'));
  const agent = await fixture.start();
  await fixture.request({ images: [APP] });
  const [old] = await fixture.runtime.listImages();
  jest.spyOn(fixture.runtime, 'imageStatus').mockResolvedValue({ ...old!, id: 'sha256:new' });
  await fixture.request({ images: [APP] });
  fixture.files.otherBytes = 790 * MB;
  await fixture.clock.advance(2 * COLLECTION_MS);
  expect(await fixture.imageNames()).toEqual([]);
  await agent.stop({ leavePods: true });
});

test('an image that the cluster has dropped can be removed, and is collected when the disk fills', async () => {
  const fixture = await node(sized('app', 'tool', 'pulled'));
  const agent = await fixture.start();
  await fixture.request({ images: [APP, TOOL, PULLED] });
  const find = { names: [APP, TOOL, PULLED], layers: [] };
  expect(await fixture.request({ find, unpin: [APP, TOOL] })).toMatchObject({ found: { names: [PULLED] } });
  expect(await fixture.request({ remove: [TOOL] })).toEqual({ removed: [TOOL] });
  await fixture.clock.advance(2 * COLLECTION_MS);
  expect(await fixture.imageNames()).toEqual(['app', 'pulled']);
  fixture.files.otherBytes = 790 * MB;
  await fixture.clock.advance(COLLECTION_MS);
  expect(await fixture.imageNames()).toEqual(['pulled']);
  await agent.stop({ leavePods: true });
});
