// The image calls of the CRI adapter.
import type { Clock } from '../../../../messaging/ports.ts';
import { parseImageName } from '../../../../schemas/pod/image-name.ts';
import type { RegistryAuth, Runtime } from '../../ports/runtime.ts';
import { type ContentCalls, watchPull } from './containerd-progress.ts';
import { type Call, DEADLINE_MS, ignoreRuntimeNotFound } from './cri-call.ts';
import * as shapes from './cri-shapes.ts';

type ImageCalls = 'imageStatus' | 'listImages' | 'pullImage' | 'removeImage' | 'imageFsInfo';

export function imageCalls(call: Call, content: ContentCalls, clock: Clock): Pick<Runtime, ImageCalls> {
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
    async pullImage(image, auth, onProgress) {
      const callOptions = { deadlineMs: DEADLINE_MS.pull, secrets: secretsOf(auth) };
      const finished = new AbortController();
      const name = parseImageName(image);
      if (onProgress && !('problem' in name)) {
        const { registry, repository } = name;
        const path = repository.slice(registry.length + 1);
        void watchPull(content, clock, { registry, path, onProgress, signal: finished.signal });
      }
      try {
        return (await call('PullImage', { image: { image }, auth }, callOptions)).imageRef;
      } finally {
        finished.abort();
      }
    },
    removeImage: (image) => ignoreRuntimeNotFound(call('RemoveImage', { image: { image } })),
    async imageFsInfo() {
      const response = await call('ImageFsInfo', {}, { deadlineMs: DEADLINE_MS.read });
      return response.imageFilesystems.map(shapes.filesystemFromWire);
    },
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
