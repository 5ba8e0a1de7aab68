// The image `traefik:v3` for a lab's registry, with the program from conda-forge.
import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type LabPlan, registryUrl } from '../../lab/machines/plan.ts';
import { buildImage, pushImage } from '../../lab/registry/image.ts';
import { condaProgram } from './conda-programs.ts';

const TRAEFIK = condaProgram('traefik');

/** Fills a root directory with a program and Node.js' libraries, which include the loader that Traefik needs. */
export function addProgram(root: string, name: string, program: string): void {
  for (const library of String(execFileSync('ldd', [process.execPath])).match(/\/\S+/g) ?? [])
    cpSync(realpathSync(library), join(root, library));
  cpSync(realpathSync(program), join(root, 'usr/bin', name));
}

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
