// The image `traefik:v3` for a lab's registry, with the program from conda-forge.
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type LabPlan, registryUrl } from '../../lab/machines/plan.ts';
import { buildImage, pushImage } from '../../lab/registry/image.ts';
import { condaProgram } from './conda-programs.ts';
import { addProgram } from './image-programs.ts';

const TRAEFIK = condaProgram('traefik');

export async function pushTraefik(plan: LabPlan): Promise<void> {
  const folder = mkdtempSync('/tmp/troupe-traefik-');
  try {
    const root = join(folder, 'root');
    addProgram(root, 'traefik', TRAEFIK);
    const image = await buildImage(root, { Env: ['PATH=/usr/bin'], Entrypoint: ['traefik'] });
    await pushImage(registryUrl(plan), 'library/traefik', 'v3', image);
  } finally {
    rmSync(folder, { recursive: true });
  }
}
