// Adds image archives to a lab that is up.
import type { Clock } from '../../messaging/ports.ts';
import { openArchives, pushArchive } from '../registry/archives.ts';
import { archivesIn, type LabImage } from './images.ts';
import { type LabPlan, labPaths, registryUrl } from './plan.ts';
import { connectRuntime } from './scenario/node-observer.ts';

/** A node that has an image of the same name pulls it again. Otherwise `IfNotPresent` would run the earlier build. */
export async function updateImages(plan: LabPlan, images: readonly LabImage[], clock: Clock): Promise<void> {
  for (const archive of await openArchives(archivesIn(images))) {
    await pushArchive(registryUrl(plan), archive);
    for (const { name } of plan.machines.filter(({ roles }) => roles.includes('node'))) {
      const runtime = connectRuntime(labPaths(plan.directory).machine(name), clock);
      try {
        for (const image of archive.images.keys())
          if (await runtime.imageStatus(image)) await runtime.pullImage(image);
      } finally {
        runtime.close();
      }
    }
  }
}
