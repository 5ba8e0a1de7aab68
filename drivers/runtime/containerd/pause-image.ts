// Gives the private containerd a generated pause image, so that a node needs no registry to start a pod.
import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { pack } from 'tar-stream';
import type { Runtime } from '../../../actors/node/ports/runtime.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { poll } from '../../../messaging/retry.ts';
import { findProgram } from '../../../messaging/system/processes.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { ContainerdPaths } from './containerd-config.ts';
import { importUnlessPresent } from './containerd-import.ts';
import { type Architecture, pauseProgram } from './pause-program.ts';

export const GENERATED_SANDBOX_IMAGE = 'localhost/troupe/pause:1';
const ARCHITECTURES: Readonly<Record<string, Architecture>> = { x64: 'amd64', arm64: 'arm64' };
const IMPORT_MS = 120_000;
const POLL_MS = 20;

/** Returns undefined if this computer cannot generate it. */
export async function generatedSandboxImage(): Promise<string | undefined> {
  const canGenerate = process.arch in ARCHITECTURES && (await findProgram('ctr')) !== undefined;
  return canGenerate ? GENERATED_SANDBOX_IMAGE : undefined;
}

async function configuredImage({ config }: ContainerdPaths): Promise<string | undefined> {
  return /^\s*sandbox_image = "(.*)"$/m.exec(await readFile(config, 'utf8').catch(() => ''))?.[1];
}

/** If containerd is configured with the generated image, imports it whenever a sandbox needs it and it is missing. */
export async function withPauseImage(
  runtime: Runtime,
  paths: ContainerdPaths,
  clock: Clock,
): Promise<Runtime> {
  const image = await configuredImage(paths);
  if (image !== GENERATED_SANDBOX_IMAGE) return { ...runtime, sandboxImage: async () => image };
  const isListed = async () => (await runtime.imageStatus(GENERATED_SANDBOX_IMAGE)) !== undefined;
  // A listed image can lack its content, for example after a power cut.
  let isChecked = false;
  let importing: Promise<void> | undefined;
  async function importImage(): Promise<void> {
    const signal = AbortSignal.timeout(IMPORT_MS);
    await importUnlessPresent(paths.socket, runtime, { ...(await pauseArchive()), signal });
    // containerd's CRI service learns of the image from an event.
    isChecked = await poll({ clock, delayMs: POLL_MS, withinMs: IMPORT_MS }, signal, isListed).then(Boolean);
    if (!isChecked) throw new TroupeError('RUNTIME', `containerd does not list ${GENERATED_SANDBOX_IMAGE}`);
  }
  return {
    ...runtime,
    async runPodSandbox(config) {
      if (!isChecked || !(await isListed())) {
        importing ??= importImage().finally(() => (importing = undefined));
        await importing;
      }
      return runtime.runPodSandbox(config).catch((error: unknown) => {
        isChecked = false;
        throw error;
      });
    },
    // containerd 2 pins only a pause image that it has pulled.
    listImages: async () =>
      (await runtime.listImages()).map((image) =>
        image.tags.includes(GENERATED_SANDBOX_IMAGE) ? { ...image, isPinned: true } : image,
      ),
  };
}

async function pauseArchive() {
  const architecture = ARCHITECTURES[process.arch]!;
  const layer = await tarOf({ pause: pauseProgram(architecture) });
  const config = JSON.stringify({
    architecture,
    os: 'linux',
    config: { Entrypoint: ['/pause'], User: '65535:65535', WorkingDir: '/' },
    rootfs: { type: 'layers', diff_ids: [digestOf(layer)] },
  });
  const images = [GENERATED_SANDBOX_IMAGE];
  const manifest = JSON.stringify([{ Config: 'config.json', RepoTags: images, Layers: ['layer.tar'] }]);
  async function* archive(): AsyncGenerator<Uint8Array> {
    yield await tarOf({ 'layer.tar': layer, 'config.json': config, 'manifest.json': manifest });
  }
  return { archive: archive(), images, digests: { [GENERATED_SANDBOX_IMAGE]: digestOf(config) } };
}

const digestOf = (content: Buffer | string): string =>
  `sha256:${createHash('sha256').update(content).digest('hex')}`;

async function tarOf(files: Readonly<Record<string, Buffer | string>>): Promise<Buffer> {
  const tar = pack();
  for (const [name, body] of Object.entries(files))
    tar.entry({ name, mode: 0o755, mtime: new Date(0) }, body);
  tar.finalize();
  const parts: Buffer[] = [];
  for await (const part of tar) parts.push(part);
  return Buffer.concat(parts);
}
