// Image archives in the forms that `docker save` and OCI tools write.
import { buffer } from 'node:stream/consumers';
import { gunzipSync, gzipSync } from 'node:zlib';
import { entriesOf } from '../../client/images/tar.ts';
import { computerArchitecture, digestOf, type Image } from '../../lab/registry/image.ts';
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

export interface LayeredOptions {
  /** `docker` is `docker save` before version 25, and `docker-oci` since then. Only `oci` compresses the layers. */
  readonly format?: 'docker' | 'docker-oci' | 'oci';
  /** Added to the configuration. */
  readonly config?: object;
}

/** An archive of images, each given by its name and its uncompressed layers. */
export function layeredArchive(
  images: Readonly<Record<string, readonly Buffer[]>>,
  { format = 'docker', config }: LayeredOptions = {},
): Promise<Buffer> {
  const files = new Map<string, Buffer>();
  const add = (mediaType: string, value: Buffer | object) => {
    const body = Buffer.isBuffer(value) ? value : Buffer.from(JSON.stringify(value));
    files.set(pathOf({ digest: digestOf(body) }), body);
    return { mediaType: `application/vnd.oci.image.${mediaType}`, digest: digestOf(body), size: body.length };
  };
  const pathOf = ({ digest }: { digest: string }) =>
    format === 'docker' ? `${digest.slice(7)}.part` : `blobs/${digest.replace(':', '/')}`;
  const items: object[] = [];
  const manifests: object[] = [];
  for (const [name, tars] of Object.entries(images)) {
    const rootfs = { type: 'layers', diff_ids: tars.map(digestOf) };
    const own = add('config.v1+json', {
      architecture: computerArchitecture(),
      os: 'linux',
      rootfs,
      ...config,
    });
    const layers = tars.map((tar) =>
      format === 'oci' ? add('layer.v1.tar+gzip', gzipSync(tar)) : add('layer.v1.tar', tar),
    );
    items.push({ Config: pathOf(own), RepoTags: [name], Layers: layers.map(pathOf) });
    const manifest =
      format !== 'docker' && add('manifest.v1+json', { schemaVersion: 2, config: own, layers });
    manifests.push({ ...manifest, annotations: { 'io.containerd.image.name': name } });
  }
  const layout = [
    json('index.json', { schemaVersion: 2, manifests }),
    json('oci-layout', { imageLayoutVersion: '1.0.0' }),
  ];
  return tarOfFiles([
    ...[...files].map(([name, body]) => ({ name, body })),
    ...(format === 'oci' ? [] : [json('manifest.json', items)]),
    ...(format === 'docker' ? [] : layout),
  ]);
}

/** The files of a tar archive, by name. */
export async function filesIn(archive: AsyncIterable<Uint8Array>): Promise<Record<string, Buffer>> {
  const files: Record<string, Buffer> = {};
  for await (const entry of entriesOf(archive)) files[entry.header.name] = await buffer(entry);
  return files;
}
