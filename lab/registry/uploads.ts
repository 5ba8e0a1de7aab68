// Uploads blobs and manifests with the OCI distribution API. All functions throw `UNAVAILABLE` if the registry does not
// respond, and `SETUP` if it rejects a request.
import { type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { TroupeError } from '../../schemas/errors.ts';

/** The registry syncs a layer to its disk before it responds. */
const IDLE_TIMEOUT_MS = 120_000;

type Body = Iterable<Uint8Array> | AsyncIterable<Uint8Array>;

/** Does not read `body` if the repository already has the blob. */
export async function pushBlob(
  registry: string,
  repository: string,
  digest: string,
  body: Body,
): Promise<void> {
  const existing = await send('HEAD', new URL(`/v2/${repository}/blobs/${digest}`, registry), undefined);
  if (existing.statusCode === 200) return;
  const started = await send('POST', new URL(`/v2/${repository}/blobs/uploads/`, registry), 202);
  const upload = new URL(started.headers.location ?? '', registry);
  upload.searchParams.set('digest', digest);
  await send('PUT', upload, 201, body, 'application/octet-stream');
}

/** Adds a blob of the repository `from` to another one. */
export async function mountBlob(
  registry: string,
  repository: string,
  digest: string,
  from: string,
): Promise<void> {
  const query = new URLSearchParams({ mount: digest, from });
  await send('POST', new URL(`/v2/${repository}/blobs/uploads/?${query}`, registry), 201);
}

/** `reference` is a tag or a digest. Resolves to the digest under which the registry has stored the manifest. */
export async function pushManifest(
  registry: string,
  repository: string,
  reference: string,
  mediaType: string,
  manifest: Uint8Array,
): Promise<string> {
  const url = new URL(`/v2/${repository}/manifests/${reference}`, registry);
  const { headers } = await send('PUT', url, 201, [manifest], mediaType);
  return String(headers['docker-content-digest']);
}

async function send(
  method: string,
  url: URL,
  expected: number | undefined,
  body: Body = [],
  contentType?: string,
): Promise<IncomingMessage> {
  const headers = contentType === undefined ? {} : { 'content-type': contentType };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const sent = request(url, { method, headers, agent: false, timeout: IDLE_TIMEOUT_MS }, resolve);
    sent.on('timeout', () => sent.destroy()).on('error', reject);
    pipeline(body, sent).catch(reject);
  }).catch((cause: unknown) => {
    throw new TroupeError('UNAVAILABLE', `registry ${url.origin} is not responding`, { cause });
  });
  const reply = await text(response);
  if (expected !== undefined && response.statusCode !== expected)
    throw new TroupeError(
      'SETUP',
      `${method} ${url.pathname}: ${response.statusCode} ${reply.slice(0, 200)}`,
    );
  return response;
}
