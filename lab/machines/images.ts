// The lab's image registry: docker-registry on the switch, reachable from every machine. Its images are built locally
// from Debian packages, or come from users' archives. Machines have no external network access, so it mirrors all
// registries.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { openArchives, pushArchive } from '../registry/archives.ts';
import { pushImage } from '../registry/image.ts';
import { buildBusybox, buildNginx, buildPause } from '../registry/images.ts';
import { packageCache } from '../registry/mirror.ts';
import { registryConfiguration, registryProgram } from '../registry/registry.ts';
import { gatewayOf, type LabPlan, labPaths, REGISTRY_PORT, registryUrl, SWITCH } from './plan.ts';

/** The images that the registry can serve in addition to the pause image. */
export const LAB_IMAGES = ['busybox', 'nginx'] as const;
/** One of `LAB_IMAGES`, or the path of an OCI or Docker image archive. */
export type LabImage = string;

export const archivesIn = (images: readonly LabImage[]): string[] =>
  images.filter((image) => !LAB_IMAGES.some((name) => name === image));

/** Checks the archives before a lab starts, and resolves to the full names of their images. Errors: `BAD_REQUEST`. */
export async function checkImages(images: readonly LabImage[]): Promise<string[]> {
  return (await openArchives(archivesIn(images))).flatMap((archive) => [...archive.images.keys()]);
}

/** The command line of the switch's unit. */
export function registryUnit(plan: LabPlan): string[] {
  const directory = join(labPaths(plan.directory).machine(SWITCH), 'registry');
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  const host = gatewayOf(plan.segments[0]!);
  const configuration = join(directory, 'registry.yml');
  writeFileSync(configuration, registryConfiguration({ directory, host, port: REGISTRY_PORT }), {
    mode: 0o600,
  });
  return registryProgram(configuration);
}

/** Pushes the images to the running registry. Errors: `BAD_REQUEST`, `SETUP`, `UNAVAILABLE`. */
export async function serveImages(
  plan: LabPlan,
  images: readonly LabImage[],
  progress: (line: string) => void,
): Promise<void> {
  const url = registryUrl(plan);
  const work = join(labPaths(plan.directory).machine(SWITCH), 'work');
  await pushImage(url, 'pause', '3.6', await buildPause(work));
  if (images.includes('busybox')) await pushImage(url, 'library/busybox', 'latest', await buildBusybox(work));
  if (images.includes('nginx')) {
    const nginx = await buildNginx(work, { cache: packageCache(), progress });
    await pushImage(url, 'library/nginx', 'latest', nginx);
  }
  for (const archive of await openArchives(archivesIn(images))) {
    progress(`importing ${[...archive.images.keys()].join(', ')}`);
    await pushArchive(url, archive);
  }
}
