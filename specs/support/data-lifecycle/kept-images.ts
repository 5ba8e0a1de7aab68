// An imported image stays whole, and every machine that joins gets it.
import { createHash, randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { ImageStore } from '../../../daemon/images/store.ts';
import { statePaths } from '../../../daemon/state/state-directory.ts';
import { digestOf, imageOf } from '../../../lab/registry/image.ts';
import { ociArchive } from '../image-archives.ts';
import type { Data, Round } from './data.ts';
import { eventually, type Site } from './site.ts';

const storeOf = ({ troupe }: Round) => new ImageStore(troupe.raw.requester, 'dev');

async function digestsIn(store: ImageStore): Promise<string[]> {
  const digests: string[] = [];
  for (const { copies } of (await store.catalog()).images) {
    const hash = createHash('sha256');
    for (const copy of Object.values(copies)) for await (const chunk of store.read(copy)) hash.update(chunk);
    digests.push(hash.digest('hex'));
  }
  return digests;
}

export function keptImages(site: Site): Data {
  let digests: string[] | undefined;
  return {
    needsCluster: true,
    async write(round) {
      if (digests) return;
      const layer = randomBytes(600_000);
      const config = JSON.stringify({ architecture: 'amd64', rootfs: { diff_ids: [digestOf(layer)] } });
      const file = join(site.root, 'app.tar');
      writeFileSync(file, await ociArchive(imageOf(gzipSync(layer), Buffer.from(config)), 'app:v1'));
      // A node that is gone fails the command, and the image is kept anyway.
      const machine = site.machines[0]!;
      const context = ['--context-file', statePaths(machine.directory).context];
      const { stdout, stderr } = await machine.run(['image', 'import', file, ...context], {}, '');
      digests = await digestsIn(storeOf(round));
      if (digests.length !== 1) throw new Error(`${digests.length} images are kept\n${stdout}${stderr}`);
    },
    async compare(round) {
      if (!digests) return;
      const store = storeOf(round);
      await eventually(async () => expect(await digestsIn(store)).toEqual(digests));
      const [image] = (await store.catalog()).images;
      for (const { name } of site.machines)
        await eventually(async () =>
          expect([
            name,
            await store.hasReceipt('node', image!, await round.troupe.get('nodes', name)),
          ]).toEqual([name, true]),
        );
    },
  };
}
