// Pulls the demo's images before its first pod. A pod would retry a failed pull for minutes.

import { statePaths } from '../../daemon/state/state-directory.ts';
import { realNodePaths } from '../../drivers/computer/real-paths.ts';
import { containerdPaths } from '../../drivers/runtime/containerd/containerd-config.ts';
import { connectCri } from '../../drivers/runtime/cri/cri.ts';
import { printableLine } from '../print/printable.ts';
import type { DemoOptions } from './context.ts';

/** nginx is listed again because its pod always asks the registry, and these pulls may have used up a rate limit. */
const IMAGES = ['nginx', 'busybox', 'nginx'];
const STALL_MS = 8_000;

/** Returns why the node in `directory` cannot pull one of the images, or undefined once it has them all. */
export async function pullProblem(
  directory: string,
  { clock, progress, signal }: DemoOptions,
): Promise<string | undefined> {
  const { socket } = containerdPaths(realNodePaths(statePaths(directory).node).containerd);
  const runtime = connectCri({ socket, clock, pullStallMs: STALL_MS });
  const step = progress.step('pulling images');
  try {
    for (const image of IMAGES) {
      step.update(`pulling ${image}`);
      try {
        await runtime.pullImage(image, undefined, undefined, signal);
      } catch (error) {
        return `${image} cannot be pulled (${printableLine((error as Error).message)})`;
      }
    }
    return undefined;
  } finally {
    step.done();
    runtime.close();
  }
}
