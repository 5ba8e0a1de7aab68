// Builds a single-layer OCI image from a root directory, writes it as an OCI archive and pushes it to a registry over
// HTTP. It runs no external tool and reads only the root directory, so the same directory gives the same digest.
import { createHash } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { gunzip, gzip } from 'node:zlib';
import type { Architecture } from '../../drivers/runtime/containerd/pause-program.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { tarOfDirectory, tarOfFiles } from './tar.ts';
import { pushBlob, pushManifest } from './uploads.ts';

export const MANIFEST_TYPE = 'application/vnd.oci.image.manifest.v1+json';
const CONFIG_TYPE = 'application/vnd.oci.image.config.v1+json';
const LAYER_TYPE = 'application/vnd.oci.image.layer.v1.tar+gzip';
const EPOCH = '1970-01-01T00:00:00Z';

/** The defaults for the image's containers, with the field names of the OCI image specification. */
export interface ImageConfig {
  readonly Cmd?: readonly string[];
  readonly Entrypoint?: readonly string[];
  readonly Env?: readonly string[];
  readonly WorkingDir?: string;
  readonly StopSignal?: string;
  readonly ExposedPorts?: Readonly<Record<string, Record<string, never>>>;
  readonly Labels?: Readonly<Record<string, string>>;
}

/** An image in memory. `digest` is the manifest's digest, as in `name@sha256:…`. */
export interface Image {
  readonly layer: Buffer;
  readonly config: Buffer;
  readonly manifest: Buffer;
  readonly digest: string;
}

export type { Architecture };

/** This computer's architecture by its OCI name. Throws `SETUP` if it is not supported. */
export function computerArchitecture(): Architecture {
  if (process.arch === 'x64') return 'amd64';
  if (process.arch === 'arm64') return 'arm64';
  throw new TroupeError(
    'SETUP',
    `images are built for amd64 and arm64 only; this machine is ${process.arch}`,
  );
}

/** `sha256:` and the hexadecimal digest. */
export function digestOf(bytes: Uint8Array): string {
  return `sha256:${createHash('sha256').update(bytes).digest('hex')}`;
}

/** Builds the image of everything under `root`. */
export async function buildImage(
  root: string,
  config: ImageConfig,
  architecture = computerArchitecture(),
): Promise<Image> {
  const tar = await tarOfDirectory(root);
  const layer = await promisify(gzip)(tar, { level: 6 });
  const description = {
    created: EPOCH,
    architecture,
    os: 'linux',
    config,
    rootfs: { type: 'layers', diff_ids: [digestOf(tar)] },
    history: [{ created: EPOCH, created_by: 'troupe' }],
  };
  return imageOf(layer, Buffer.from(JSON.stringify(description)));
}

/** Reassembles an image from its stored layer and configuration. */
export function imageOf(layer: Buffer, config: Buffer): Image {
  const manifest = Buffer.from(
    JSON.stringify({
      schemaVersion: 2,
      mediaType: MANIFEST_TYPE,
      config: { mediaType: CONFIG_TYPE, digest: digestOf(config), size: config.length },
      layers: [{ mediaType: LAYER_TYPE, digest: digestOf(layer), size: layer.length }],
    }),
  );
  return { layer, config, manifest, digest: digestOf(manifest) };
}

/** Whether the uncompressed layer has the digest that the configuration lists. */
export async function hasValidLayer(image: Image): Promise<boolean> {
  try {
    const { rootfs } = JSON.parse(image.config.toString('utf8')) as { rootfs: { diff_ids: string[] } };
    return digestOf(await promisify(gunzip)(image.layer)) === rootfs.diff_ids[0];
  } catch {
    return false;
  }
}

/**
 * Writes the image as an OCI archive for `ctr images import`.
 * @param reference full name, for example `docker.io/library/busybox:latest`
 */
export async function writeOciArchive(image: Image, reference: string, file: string): Promise<void> {
  const index = {
    schemaVersion: 2,
    mediaType: 'application/vnd.oci.image.index.v1+json',
    manifests: [
      {
        mediaType: MANIFEST_TYPE,
        digest: image.digest,
        size: image.manifest.length,
        annotations: {
          'io.containerd.image.name': reference,
          'org.opencontainers.image.ref.name': reference.slice(reference.lastIndexOf(':') + 1),
        },
      },
    ],
  };
  const blobs = [image.layer, image.config, image.manifest];
  const archive = await tarOfFiles([
    { name: 'oci-layout', body: Buffer.from('{"imageLayoutVersion":"1.0.0"}') },
    { name: 'index.json', body: Buffer.from(JSON.stringify(index)) },
    ...blobs.map((body) => ({ name: `blobs/sha256/${digestOf(body).slice('sha256:'.length)}`, body })),
  ]);
  await writeFile(file, archive, { mode: 0o600 });
}

/**
 * Pushes the image as `repository:tag` and returns its digest. Blobs that the registry already has are skipped. Throws
 * `UNAVAILABLE` if the registry does not respond, and `SETUP` if it rejects a request.
 */
export async function pushImage(
  registry: string,
  repository: string,
  tag: string,
  image: Image,
): Promise<string> {
  for (const blob of [image.layer, image.config])
    await pushBlob(registry, repository, digestOf(blob), [blob]);
  const digest = await pushManifest(registry, repository, tag, MANIFEST_TYPE, image.manifest);
  if (digest !== image.digest) {
    throw new TroupeError(
      'SETUP',
      `registry stored ${repository}:${tag} as ${digest}, expected ${image.digest}`,
    );
  }
  return image.digest;
}
