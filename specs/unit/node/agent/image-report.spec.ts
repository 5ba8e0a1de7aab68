// The images in a Node's status: the largest ones with their names, reported only when they change.
import { imagesToReport } from '../../../../actors/node/agent/images/report.ts';
import type { Image } from '../../../../actors/node/ports/runtime.ts';
import { podInfoOf } from '../../../../actors/pod/scheduling/parse-pod.ts';
import { agentFixture, aPod } from '../../../support/fake-host.ts';
import { nodeObject, podObject, SchedulingFixture } from '../../../support/scheduling-fixture.ts';

const MB = 1_000_000;

const image = (name: string, sizeBytes: number, more: Partial<Image> = {}): Image => ({
  id: `sha256:${name}`,
  tags: [`docker.io/library/${name}:latest`],
  digests: [`docker.io/library/${name}@sha256:1`],
  sizeBytes,
  uid: undefined,
  userName: '',
  isPinned: false,
  ...more,
});

test('lists images by descending size with digests and tags, and omits unnamed images', () => {
  const nameless = image('c', 9, { tags: [], digests: [] });
  const many = image('d', 1, { tags: Array.from({ length: 9 }, (_, n) => `docker.io/library/d:${n}`) });
  expect(imagesToReport([image('a', 2), nameless, image('b', 3), many])).toEqual([
    { names: ['docker.io/library/b@sha256:1', 'docker.io/library/b:latest'], sizeBytes: 3 },
    { names: ['docker.io/library/a@sha256:1', 'docker.io/library/a:latest'], sizeBytes: 2 },
    { names: [...many.digests, ...many.tags.slice(0, 4)], sizeBytes: 1 },
  ]);
});

test('lists at most 50 images', () => {
  const all = Array.from({ length: 80 }, (_, n) => image(`i${n}`, n));
  const sizes = imagesToReport(all).map(({ sizeBytes }) => sizeBytes);
  expect(sizes).toEqual(Array.from({ length: 50 }, (_, n) => 79 - n));
});

/** Starts an agent and exposes the image lists that it reported, in order. */
async function node() {
  const all = agentFixture({
    runtime: { images: { web: { sizeBytes: 300 * MB }, db: { sizeBytes: 500 * MB } } },
  });
  const agent = await all.start();
  await all.clock.until(agent.ready);
  const reportedImages = () =>
    all.host.nodeReports.map(({ status }) =>
      (status.images ?? []).map(({ names, sizeBytes }: { names: string[]; sizeBytes: number }) => [
        names.at(-1)!.replace(/^docker\.io\/library\//, ''),
        sizeBytes / MB,
      ]),
    );
  return { ...all, agent, reportedImages };
}

const PAUSE = ['registry.k8s.io/pause:3.6', expect.any(Number)];

test('reports newly pulled images promptly, in one batch and only once', async () => {
  const { clock, host, agent, reportedImages } = await node();
  await clock.until(host.run(aPod('a', { image: 'web' })));
  await clock.until(host.run(aPod('b', { image: 'db' })));
  await clock.advance(5_000);
  const now = reportedImages();
  expect(now.at(-1)).toEqual([['db:latest', 500], ['web:latest', 300], PAUSE]);
  expect(now.filter((images) => images.length > 0)).toHaveLength(1);
  await clock.until(host.run(aPod('c', { image: 'web' })));
  await clock.advance(300_000);
  expect(reportedImages()).toHaveLength(now.length);
  await clock.until(agent.stop({ leavePods: true }));
});

test('eventually reports an image that another program removed', async () => {
  const { clock, host, runtime, agent, reportedImages } = await node();
  await clock.until(host.run(aPod('a', { image: 'web' })));
  await clock.advance(5_000);
  await runtime.removeImage('docker.io/library/web:latest');
  await clock.advance(65_000);
  expect(reportedImages().at(-1)).toEqual([PAUSE]);
  await clock.until(agent.stop({ leavePods: true }));
});

test('the scheduler prefers the node that reported the image, by short name, tag or digest', async () => {
  const { clock, host, agent } = await node();
  await clock.until(host.run(aPod('a', { image: 'db' })));
  await clock.advance(5_000);
  const { images } = host.nodeReports.at(-1).status;
  const nodes = ['n1', 'n3'].map((name) => nodeObject(name));
  const scheduler = new SchedulingFixture(nodes[0]!, nodeObject('n2', { status: { images } }), nodes[1]!);
  const digest = images[0].names[0];
  for (const name of ['db', 'docker.io/library/db:latest', digest]) {
    const pod = podObject('p', { spec: { containers: [{ name: 'main', image: name }] } });
    expect({ name, images: podInfoOf(pod).images, first: scheduler.ranked(pod)[0] }).toMatchObject({
      name,
      first: 'n2',
    });
  }
  await clock.until(agent.stop({ leavePods: true }));
});
