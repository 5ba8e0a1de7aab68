// Image archives in the forms that `docker save` and OCI tools write.
import { gunzipSync } from 'node:zlib';
import { digestOf, type Image } from '../../lab/registry/image.ts';
import { type TarFile, tarOfFiles } from '../../lab/registry/tar.ts';

const json = (name: string, value: unknown): TarFile => ({ name, body: Buffer.from(JSON.stringify(value)) });

export function dockerArchive({ layer, config }: Image, tags: readonly string[] | null): Promise<Buffer> {
  return tarOfFiles([
    { name: 'a/layer.tar', body: gunzipSync(layer) },
    { name: 'config.json', body: config },
    json('manifest.json', [{ Config: 'config.json', RepoTags: tags, Layers: ['a/layer.tar'] }]),
  ]);
}

/** Its index has the image once for each reference. */
export function ociArchive({ layer, config, manifest }: Image, ...references: string[]): Promise<Buffer> {
  const manifests = references.map((reference) => ({
    mediaType: 'application/vnd.oci.image.manifest.v1+json',
    digest: digestOf(manifest),
    size: manifest.length,
    annotations: { 'org.opencontainers.image.ref.name': reference },
  }));
  return tarOfFiles([
    ...[layer, config, manifest].map((body) => ({
      name: `./blobs/${digestOf(body).replace(':', '/')}`,
      body,
    })),
    json('./index.json', { schemaVersion: 2, manifests }),
    json('./oci-layout', { imageLayoutVersion: '1.0.0' }),
  ]);
}
