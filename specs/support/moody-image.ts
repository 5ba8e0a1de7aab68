// The image of `nats-programs/moody.mjs`, with this process's Node.js and this project's NATS client.
import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { digestOf } from '../../lab/registry/image.ts';
import { tarOfDirectory, tarOfFiles } from '../../lab/registry/tar.ts';
import { addProgram } from './image-programs.ts';
import type { RealCluster } from './real-cluster.ts';

export const MOODY_IMAGE = 'localhost/moody:v1';

/** Builds the image in `directory`. */
export async function importMoody(cluster: RealCluster, directory: string): Promise<void> {
  const root = join(directory, 'root');
  addProgram(root, 'node', process.execPath);
  for (const name of ['@nats-io', 'tweetnacl'])
    cpSync(join('node_modules', name), join(root, 'node_modules', name), { recursive: true });
  cpSync('specs/support/nats-programs/moody.mjs', join(root, 'moody.mjs'));
  const layer = await tarOfDirectory(root);
  const config = {
    architecture: 'amd64',
    os: 'linux',
    rootfs: { type: 'layers', diff_ids: [digestOf(layer)] },
  };
  const manifest = [{ Config: 'config.json', RepoTags: [MOODY_IMAGE], Layers: ['layer.tar'] }];
  const archive = await tarOfFiles([
    { name: 'layer.tar', body: layer },
    { name: 'config.json', body: Buffer.from(JSON.stringify(config)) },
    { name: 'manifest.json', body: Buffer.from(JSON.stringify(manifest)) },
  ]);
  writeFileSync(join(directory, 'image.tar'), archive);
  expect(await cluster.troupe('image', 'import', join(directory, 'image.tar'))).toMatchObject({ code: 0 });
}
