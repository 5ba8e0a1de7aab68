// Faults of a registry: downloads that stall, and one that is only slow.
import { randomBytes } from 'node:crypto';
import { copyFile, mkdir, writeFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectCri } from '../../../drivers/runtime/cri/cri.ts';
import { PULL_LIMITS } from '../../../drivers/runtime/cri/cri-images.ts';
import { buildImage, digestOf, pushImage } from '../../../lab/registry/image.ts';
import { systemClock } from '../../../messaging/system/index.ts';
import { injectLimits } from '../limits.ts';
import { until } from '../real-cluster.ts';
import { expectNewPodRuns } from './bystander.ts';
import { type BadDayNode, isReady, shellPod, WITHIN } from './node.ts';

const MIB = 1024 * 1024;

export function pullFaults(node: BadDayNode): void {
  const podOf = (name: string, image: string) =>
    shellPod(name, '', { image, command: ['/busybox', 'sleep', '600'] });

  /** Pushes `name:1`, and returns its layer, which no other image has. */
  async function publish(name: string, bytes = 16): Promise<Buffer> {
    const root = `${node.scratch}/image-${name}`;
    await mkdir(root);
    await copyFile('/bin/busybox', `${root}/busybox`);
    await writeFile(`${root}/data`, randomBytes(bytes));
    const image = await buildImage(root, {});
    await pushImage(node.registry.upstream, `library/${name}`, '1', image);
    return image.layer;
  }

  /** Never answers the first request whose URL has this text. */
  function stallOnce(text: string): { hasBegun?: true; hasEnded?: true } {
    const stall: ReturnType<typeof stallOnce> = {};
    node.registry.intercept = ({ url }, response) => {
      if (stall.hasBegun || !url!.includes(text)) return false;
      stall.hasBegun = true;
      response.on('close', () => {
        stall.hasEnded = true;
      });
      return true;
    };
    return stall;
  }

  /** Pulls on the node's containerd from this process, where the limit can be short. */
  async function pullWithLimit(image: string, stallMs: number): Promise<number[]> {
    injectLimits(PULL_LIMITS, { stallMs });
    const socket = `${node.cluster.directory}/node/containerd/containerd.sock`;
    const runtime = connectCri({ socket, clock: systemClock() });
    const progress: number[] = [];
    await runtime
      .pullImage(image, undefined, ({ bytes }) => progress.push(bytes))
      .finally(() => runtime.close());
    return progress;
  }

  test('a stalled pull ends with its last pod', async () => {
    const stall = stallOnce(digestOf(await publish('left')));
    for (const name of ['first', 'second']) await node.cluster.client.create(podOf(name, 'left:1'));
    await until('the download begins', () => stall.hasBegun);
    await node.untilEvent('second', /^Pulling/);
    await node.deletePods('first');
    await expectNewPodRuns(node);
    expect(stall.hasEnded).toBeUndefined();
    await node.deletePods('second');
    await until('the download ends', () => stall.hasEnded);
    await node.startPod(podOf('third', 'left:1'));
    await node.deletePods('third');
  });

  test('a pull without progress ends with an Event, and is repeated after a back-off', async () => {
    const { client } = node.cluster;
    stallOnce(digestOf(await publish('stalled')));
    await client.create(podOf('stalled', 'stalled:1'));
    await expectNewPodRuns(node);
    await node.untilEvent('stalled', /Failed to pull image .* no progress for 120s/, 180_000);
    await node.untilEvent('stalled', /^BackOff/);
    await client.pod('stalled').until(isReady, WITHIN);
    await node.deletePods('stalled');
  });

  test('a request for a manifest can stall too, beside another tag of the image', async () => {
    stallOnce('/busybox/manifests/2');
    await expect(pullWithLimit('busybox:2', 1_000)).rejects.toThrow('no progress for 1s');
  });

  test('a slow download is not stalled, also from a registry with a port', async () => {
    const layer = await publish('slow', 12 * MIB);
    node.registry.intercept = ({ url }, response) => {
      if (!url!.includes(digestOf(layer))) return false;
      response.writeHead(200, { 'content-length': layer.length });
      void (async () => {
        for (let at = 0; at < layer.length; at += MIB) {
          response.write(layer.subarray(at, at + MIB));
          await sleep(600);
        }
        response.end();
      })();
      return true;
    };
    const progress = await pullWithLimit(`${new URL(node.registry.url).host}/library/slow:1`, 4_000);
    expect(Math.max(...progress)).toBeGreaterThan(MIB);
  });

  test('a long unpack is not stalled', async () => {
    await publish('dense');
    await writeFile(`${node.scratch}/slow-unpack`, '');
    const since = performance.now();
    await pullWithLimit('dense:1', 3_000);
    expect(performance.now() - since).toBeGreaterThan(8_000);
  });
}
