// Serves images from memory with the pull requests of the OCI distribution specification, so that the demo needs no
// registry server.
import type { RequestListener } from 'node:http';
import { digestOf, MANIFEST_TYPE } from './image.ts';
import type { NamedImage } from './mirror.ts';

export function pullHandler(images: readonly NamedImage[]): RequestListener {
  const files = new Map<string, { body: Buffer; digest: string; type: string }>();
  for (const { repository, tag, image } of images) {
    const manifest = { body: image.manifest, digest: image.digest, type: MANIFEST_TYPE };
    for (const name of [tag, image.digest]) files.set(`/v2/${repository}/manifests/${name}`, manifest);
    for (const body of [image.config, image.layer]) {
      const digest = digestOf(body);
      files.set(`/v2/${repository}/blobs/${digest}`, { body, digest, type: 'application/octet-stream' });
    }
  }
  return ({ method, url = '' }, response) => {
    const file = files.get(url.split('?', 1)[0]!);
    if (method !== 'GET' && method !== 'HEAD') response.writeHead(405).end();
    else if (!file) response.writeHead(404).end();
    else {
      const { body, digest, type } = file;
      const headers = {
        'content-type': type,
        'content-length': body.length,
        'docker-content-digest': digest,
      };
      response.writeHead(200, headers).end(body);
    }
  };
}
