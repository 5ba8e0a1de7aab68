// The image `traefik:v3` for a spec's registry, with the program from conda-forge.
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type LabPlan, registryUrl } from '../../lab/machines/plan.ts';
import { buildImage, pushImage } from '../../lab/registry/image.ts';
import { condaProgram } from './conda-programs.ts';
import { addProgram } from './image-programs.ts';

const TRAEFIK = condaProgram('traefik');

export const pushTraefik = (plan: LabPlan): Promise<void> => pushTraefikTo(registryUrl(plan));

/** The image trusts no certificate authority but the one in the file `trusted`. */
export async function pushTraefikTo(registry: string, trusted?: string): Promise<void> {
  const folder = mkdtempSync('/tmp/troupe-traefik-');
  try {
    const root = join(folder, 'root');
    addProgram(root, 'traefik', TRAEFIK);
    if (trusted) cpSync(trusted, join(root, 'etc/ssl/certs/ca-certificates.crt'));
    const image = await buildImage(root, { Env: ['PATH=/usr/bin'], Entrypoint: ['traefik'] });
    await pushImage(registry, 'library/traefik', 'v3', image);
  } finally {
    rmSync(folder, { recursive: true });
  }
}
