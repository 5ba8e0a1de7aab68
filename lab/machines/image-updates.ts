// Adds image archives to a lab that is up.

import type { Runtime } from '../../actors/node/ports/runtime.ts';
import type { Clock } from '../../messaging/ports.ts';
import { retry } from '../../messaging/retry.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { openArchives, pushArchive } from '../registry/archives.ts';
import { archivesIn, type LabImage } from './images.ts';
import { type LabPlan, labPaths, registryUrl } from './plan.ts';
import { checkHealthy } from './scenario/machine-run.ts';
import { connectRuntime } from './scenario/node-observer.ts';

/** For a node that has just booted. */
const RUNTIME_WAIT = { delayMs: 200, withinMs: 30_000 };

/**
 * A node that has an image of the same name pulls it again. Otherwise `IfNotPresent` would run the earlier build.
 * So nothing is changed unless all nodes can pull. Errors: `SETUP`.
 */
export async function updateImages(plan: LabPlan, images: readonly LabImage[], clock: Clock): Promise<void> {
  const archives = await openArchives(archivesIn(images));
  if (archives.length === 0) return;
  checkHealthy(plan);
  const onNode = async (name: string, work: (runtime: Runtime) => Promise<unknown>) => {
    const runtime = connectRuntime(labPaths(plan.directory).machine(name), clock);
    try {
      await work(runtime);
    } catch (cause) {
      throw new TroupeError('SETUP', `cannot update the images of ${name}: ${(cause as Error).message}`, {
        cause,
      });
    } finally {
      runtime.close();
    }
  };
  const nodes = plan.machines.filter(({ roles }) => roles.includes('node'));
  for (const { name } of nodes)
    await retry({ clock, ...RUNTIME_WAIT }, undefined, () => onNode(name, (runtime) => runtime.status()));
  for (const archive of archives) {
    await pushArchive(registryUrl(plan), archive);
    for (const { name } of nodes) {
      await onNode(name, async (runtime) => {
        for (const image of archive.images.keys())
          if (await runtime.imageStatus(image)) await runtime.pullImage(image);
      });
    }
  }
}
