// Image archives in a real registry. lab-api.spec.ts runs pods from them.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openArchives, pushArchive } from '../../lab/registry/archives.ts';
import {
  buildImage,
  computerArchitecture,
  digestOf,
  type Image,
  MANIFEST_TYPE,
} from '../../lab/registry/image.ts';
import { type Registry, startRegistry } from '../../lab/registry/registry.ts';
import { tarOfFiles } from '../../lab/registry/tar.ts';
import { dockerArchive, ociArchive } from '../support/image-archives.ts';

const work = mkdtempSync(join(tmpdir(), 'troupe-archives-'));
let registry: Registry;
let own: Image;
let other: Image;
let foreign: Image;

jest.setTimeout(60_000);
beforeAll(async () => {
  writeFileSync(join(work, 'file'), 'x'.repeat(3_000_000));
  own = await buildImage(work, {});
  other = await buildImage(work, { Cmd: ['other'] });
  foreign = await buildImage(work, {}, computerArchitecture() === 'amd64' ? 'arm64' : 'amd64');
  registry = await startRegistry({ directory: join(work, 'registry') });
});
afterAll(async () => {
  await registry?.stop();
  rmSync(work, { recursive: true });
});

async function push(...archives: Promise<Buffer>[]): Promise<void> {
  const paths = archives.map((_, index) => join(work, `${index}.tar`));
  for (const [index, path] of paths.entries()) writeFileSync(path, await archives[index]!);
  for (const archive of await openArchives(paths)) await pushArchive(registry.url, archive);
}

async function servedConfig(repository: string, reference: string): Promise<string> {
  const headers = { accept: `${MANIFEST_TYPE}, application/vnd.docker.distribution.manifest.v2+json` };
  const response = await fetch(`${registry.url}/v2/${repository}/manifests/${reference}`, { headers });
  return ((await response.json()) as { config: { digest: string } }).config.digest;
}

test('every name is served, and a later push replaces an image whose layer the registry has', async () => {
  await push(dockerArchive(own, ['app', 'registry.example:5000/team/app:2']));
  await push(dockerArchive(other, ['app']));
  expect(await servedConfig('team/app', '2')).toBe(digestOf(own.config));
  expect(await servedConfig('library/app', 'latest')).toBe(digestOf(other.config));
});

test("this computer's image is taken from an index with missing platforms, and keeps its digest", async () => {
  const json = (value: unknown) => Buffer.from(JSON.stringify(value, undefined, 2));
  const manifest = json(JSON.parse(own.manifest.toString()));
  const index = json({
    manifests: [other.digest, foreign.digest, digestOf(manifest)].map((digest) => ({ digest })),
  });
  const blobs = [index, manifest, own.config, own.layer, foreign.manifest, foreign.config];
  const named = { digest: digestOf(index), annotations: { 'io.containerd.image.name': 'many:1' } };
  await push(
    tarOfFiles([
      ...blobs.map((body) => ({ name: `blobs/${digestOf(body).replace(':', '/')}`, body })),
      { name: 'index.json', body: json({ manifests: [named] }) },
      { name: 'oci-layout', body: json({}) },
    ]),
  );
  for (const reference of ['1', digestOf(manifest)])
    expect(await servedConfig('library/many', reference)).toBe(digestOf(own.config));
});

test.each([
  ['and this computer is', () => [ociArchive(foreign, 'app:1')]],
  ['save it by name', () => [dockerArchive(own, null)]],
  [
    'would replace "a.example/app:1"',
    () => [ociArchive(own, 'a.example/app:1'), ociArchive(other, 'b.example/app:1')],
  ],
])('an archive is refused with "%s"', async (message, archives) => {
  await expect(push(...archives())).rejects.toThrow(message);
});
