import type { ImageThresholds } from '../../../../actors/node/agent/images/thresholds.ts';
import { memoryDisk } from '../../../../actors/node/drivers/disk/memory.ts';
import type { SimulatedImage } from '../../../../actors/node/drivers/simulated/runtime-images.ts';
import { aPod, stage } from '../../../support/fake-host.ts';

const MB = 1_000_000;
const COLLECTION_MS = 300_000;

/** A node with a 1,000 MB disk that holds the given images and `otherBytes` of other files. */
async function node(images: Readonly<Record<string, SimulatedImage>>, thresholds?: ImageThresholds) {
  const all = stage({ runtime: { images: { 'registry.k8s.io/pause:3.6': { sizeBytes: MB }, ...images } } });
  const files = { otherBytes: 0 };
  const usedBytes = async () => (await all.runtime.imageFsInfo())[0]!.usedBytes + files.otherBytes;
  const disk = memoryDisk({ capacityBytes: 1_000 * MB, usedBytes });
  const notes: { kind: string; type: string; reason: string; message: string }[] = [];
  const start = async () => {
    const agent = await all.start({
      disk,
      imageThresholds: thresholds,
      note: ({ kind }, occurrence) => notes.push({ kind, ...occurrence }),
    });
    await all.clock.until(agent.ready);
    return agent;
  };
  const here = async () => {
    const tags = (await all.runtime.listImages()).flatMap((image) => image.tags);
    return tags.map((tag) => /([^/:]+):[^:]*$/.exec(tag)![1]).sort();
  };
  const nodeNotes = () => notes.filter(({ kind }) => kind === 'Node');
  /** Runs a pod with the image, then removes the pod. */
  const use = async (image: string) => {
    const pod = aPod(`user-of-${image}`, { image });
    await all.clock.until(all.host.run(pod));
    await all.clock.advance(1_000);
    await all.clock.until(all.host.stop(pod, 0));
    await all.clock.advance(1_000);
  };
  return { ...all, files, start, here, nodeNotes, use };
}

const sized = (...names: string[]) =>
  Object.fromEntries(names.map((name) => [name, { sizeBytes: 100 * MB }]));

test("above the high threshold, removes the least recently used images down to the low threshold", async () => {
  const all = await node(sized('old', 'newer', 'used', 'newest'));
  const agent = await all.start();
  for (const image of ['newer', 'old', 'newest']) {
    await all.use(image);
    await all.clock.advance(COLLECTION_MS);
  }
  await all.clock.until(all.host.run(aPod('web', { image: 'used' })));
  await all.clock.advance(COLLECTION_MS);
  await all.use('newer');
  // The image is in use during a collection pass.
  const pod = aPod('again', { image: 'newer' });
  await all.clock.until(all.host.run(pod));
  await all.clock.advance(COLLECTION_MS);
  await all.clock.until(all.host.stop(pod, 0));
  await all.clock.advance(COLLECTION_MS);
  expect(await all.here()).toEqual(['newer', 'newest', 'old', 'pause', 'used']);
  all.files.otherBytes = 498 * MB;
  await all.clock.advance(COLLECTION_MS);
  expect(await all.here()).toEqual(['newer', 'newest', 'pause', 'used']);
  expect(all.nodeNotes()).toEqual([]);
  await agent.stop({ leavePods: true });
});

test("remembers when images were last used across an agent restart", async () => {
  const all = await node(sized('first', 'second'));
  const agent = await all.start();
  for (const image of ['first', 'second', 'first']) {
    const pod = aPod(`user-of-${image}`, { image });
    await all.clock.until(all.host.run(pod));
    await all.clock.advance(COLLECTION_MS);
    await all.clock.until(all.host.stop(pod, 0));
    await all.clock.advance(1_000);
  }
  await agent.stop({ leavePods: true });
  const next = await all.start();
  all.files.otherBytes = 670 * MB;
  await all.clock.advance(COLLECTION_MS);
  expect(await all.here()).toEqual(['first', 'pause']);
  await next.stop({ leavePods: true });
});

test("keeps images that are in use, recent, being pulled or pinned, and warns if too little was freed", async () => {
  const all = await node(sized('used', 'stopped', 'young', 'slow'));
  const agent = await all.start();
  await all.use('slow');
  await all.clock.until(all.host.run(aPod('web', { image: 'used' })));
  await all.clock.until(
    all.host.run(aPod('job', { image: 'stopped' }, { restartPolicy: 'Never', activeDeadlineSeconds: 10 })),
  );
  await all.clock.advance(COLLECTION_MS - 60_000);
  await all.use('young');
  all.runtime.setImage('slow', { sizeBytes: 100 * MB, pullMs: 60_000 });
  await all.clock.until(all.host.run(aPod('slow', { image: 'slow' })));
  all.files.otherBytes = 590 * MB;
  await all.clock.advance(70_000);
  expect(await all.here()).toEqual(['pause', 'slow', 'stopped', 'used', 'young']);
  const message = (wanted: number, found: number) =>
    `Failed to garbage collect required amount of images. Attempted to free ${wanted} bytes, but only found ${found} bytes eligible to free.`;
  expect(all.nodeNotes()).toEqual([
    { kind: 'Node', type: 'Warning', reason: 'FreeDiskSpaceFailed', message: message(191 * MB, 0) },
  ]);
  await all.clock.advance(COLLECTION_MS);
  expect(await all.here()).toEqual(['pause', 'slow', 'stopped', 'used']);
  expect(all.nodeNotes().map(({ reason }) => reason)).toEqual([
    'FreeDiskSpaceFailed',
    'FreeDiskSpaceFailed',
    'ImageGCFailed',
  ]);
  expect(all.nodeNotes().at(-1)!.message).toBe(message(191 * MB, 100 * MB));
  await agent.stop({ leavePods: true });
});

test("removes unused images and retries once when a pull fails on a full disk", async () => {
  let attempts = 0;
  const pullError = () => {
    attempts += 1;
    return attempts === 1 ? ('diskFull' as const) : undefined;
  };
  const all = await node({ ...sized('unused'), big: { sizeBytes: 100 * MB, pullError } });
  const agent = await all.start();
  await all.use('unused');
  await all.clock.advance(COLLECTION_MS);
  await all.clock.until(all.host.run(aPod('web', { image: 'big' })));
  await all.clock.advance(1_000);
  expect(all.host.lastOf('web').status.phase).toBe('Running');
  expect({ attempts, here: await all.here() }).toEqual({ attempts: 2, here: ['big', 'pause'] });
  await agent.stop({ leavePods: true });
});

test("a high threshold of 100 disables image garbage collection", async () => {
  const all = await node(sized('unused'), { highPercent: 100, lowPercent: 80 });
  const agent = await all.start();
  await all.use('unused');
  all.files.otherBytes = 2_000 * MB;
  await all.clock.advance(3 * COLLECTION_MS);
  expect(await all.here()).toEqual(['pause', 'unused']);
  await agent.stop({ leavePods: true });
});
