// The image calls of the CRI adapter.

import type { RegistryAuth, Runtime } from '../../../actors/node/ports/runtime.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { parseImageName } from '../../../schemas/pod/image-name.ts';
import { type ContentCalls, watchPull } from '../containerd/containerd-progress.ts';
import { type Call, DEADLINE_MS, ignoreRuntimeNotFound } from './cri-call.ts';
import { GRPC, runtimeError } from './cri-errors.ts';
import * as shapes from './cri-shapes.ts';

export const PULL_LIMITS = {
  /**
   * A pull is cancelled after this long without progress. containerd shows progress in steps of 1 MiB, so the time
   * doubles with each stall of an image in a row, and a very slow link still gets its image.
   */
  stallMs: 120_000,
  /** The images whose stalls are remembered. */
  stalledImages: 1_000,
};

type ImageCalls = 'imageStatus' | 'listImages' | 'pullImage' | 'removeImage' | 'imageFsInfo';

export function imageCalls(
  call: Call,
  content: ContentCalls,
  clock: Clock,
  firstStallMs?: number,
): Pick<Runtime, ImageCalls> {
  return {
    async imageStatus(image) {
      const response = await call('ImageStatus', { image: { image } }, { deadlineMs: DEADLINE_MS.read });
      return response.image ? shapes.imageFromWire(response.image) : undefined;
    },
    async listImages() {
      const [response, status] = await Promise.all([
        call('ListImages', {}, { deadlineMs: DEADLINE_MS.read }),
        call('Status', { verbose: true }, { deadlineMs: DEADLINE_MS.read }),
      ]);
      const sandboxImage = shapes.sandboxImageFromWire(status.info ?? {});
      return response.images.map((image: shapes.Wire) => shapes.imageFromWire(image, sandboxImage));
    },
    pullImage: pullCall(call, content, clock, firstStallMs),
    removeImage: (image) => ignoreRuntimeNotFound(call('RemoveImage', { image: { image } })),
    async imageFsInfo() {
      const response = await call('ImageFsInfo', {}, { deadlineMs: DEADLINE_MS.read });
      return response.imageFilesystems.map(shapes.filesystemFromWire);
    },
  };
}

function pullCall(
  call: Call,
  content: ContentCalls,
  clock: Clock,
  firstStallMs?: number,
): Runtime['pullImage'] {
  const extendedMs = new Map<string, number>();
  return async (image, auth, onProgress, cancellation) => {
    const stallMs = extendedMs.get(image) ?? firstStallMs ?? PULL_LIMITS.stallMs;
    const ended = new AbortController();
    const signal = cancellation ? AbortSignal.any([ended.signal, cancellation]) : ended.signal;
    const name = parseImageName(image);
    if (!('problem' in name)) {
      const { registry, repository } = name;
      const path = repository.slice(registry.length + 1);
      void watchPull(content, clock, {
        registry,
        path,
        onProgress,
        stallMs,
        onStall: () => ended.abort(),
        signal,
      });
    }
    try {
      const callOptions = { deadlineMs: DEADLINE_MS.pull, secrets: secretsOf(auth), signal };
      const { imageRef } = await call('PullImage', { image: { image }, auth }, callOptions);
      extendedMs.delete(image);
      return imageRef;
    } catch (error) {
      if (!signal.aborted) throw error;
      if (cancellation?.aborted) throw runtimeError('PullImage', { details: 'the pull was cancelled' });
      if (extendedMs.size >= PULL_LIMITS.stalledImages) extendedMs.clear();
      extendedMs.set(image, Math.min(2 * stallMs, 8 * PULL_LIMITS.stallMs));
      const details = `the download made no progress for ${stallMs / 1_000}s`;
      throw runtimeError('PullImage', { code: GRPC.deadlineExceeded, details });
    } finally {
      ended.abort();
    }
  };
}

/** Returns every encoding in which a runtime might include the credentials in an error. */
function secretsOf(auth: RegistryAuth | undefined): string[] {
  const { username = '', password, auth: basic, identityToken, registryToken } = auth ?? {};
  const encoded = password && Buffer.from(`${username}:${password}`).toString('base64');
  const escaped = password && encodeURIComponent(password);
  return [password, encoded, escaped, basic, identityToken, registryToken].filter(
    (each) => each !== undefined,
  );
}
