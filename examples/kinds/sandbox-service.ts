// Runs scripts and keeps files in each tenant's sandbox, over HTTP. It needs root, and the image in sandbox.tar.
import { createServer, type IncomingMessage } from 'node:http';
import { TroupeError } from 'troupe';
import { startSandboxes, useSandbox } from './sandbox.ts';

const { DIRECTORY = '/var/lib/sandboxes', PORT = '8080', MIRROR } = process.env;
const MAX_BYTES = 16 * 1024 * 1024;
const STATUS: Record<string, number> = { BAD_REQUEST: 400, NOT_FOUND: 404, TOO_LARGE: 413, TIMEOUT: 504 };

const cluster = await startSandboxes({
  runtime: 'containerd',
  nats: 'embedded',
  directory: DIRECTORY,
  nodeSettings: { podMaxPids: 128 },
  registryMirrors: MIRROR ? { _default: MIRROR } : undefined,
});
await cluster.importImage('sandbox.tar', { tag: 'sandbox:1' });

async function bodyOf(request: IncomingMessage): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of request) {
    bytes += chunk.length;
    if (bytes <= MAX_BYTES) chunks.push(chunk);
  }
  if (bytes > MAX_BYTES) throw new TroupeError('TOO_LARGE', `the limit is ${MAX_BYTES} bytes`);
  return Buffer.concat(chunks);
}

async function handle(request: IncomingMessage): Promise<Buffer | string> {
  const [, tenant, ...names] = request.url!.split('/').map(decodeURIComponent);
  const path = `/work/${names.join('/')}`;
  const body = await bodyOf(request);
  const pod = await useSandbox(cluster, tenant!);
  // A copy can wait for ever, for example if the path is a named pipe.
  const signal = AbortSignal.timeout(30_000);
  switch (request.method) {
    case 'POST':
      return JSON.stringify(await pod.run(['sh', '-c', body.toString()], { timeoutMs: 60_000 }));
    case 'PUT':
      await pod.writeFile(path, body, { signal });
      return '';
    case 'GET':
      return pod.readFile(path, { maxBytes: MAX_BYTES, signal });
    default:
      throw new TroupeError('BAD_REQUEST', 'use POST, PUT or GET');
  }
}

const server = createServer((request, response) => {
  response.setHeader('content-type', 'application/octet-stream');
  handle(request).then(
    (body) => response.end(body),
    (error) => response.writeHead(STATUS[error.code] ?? 500).end(error.message),
  );
}).listen(Number(PORT), '127.0.0.1', () => console.log(`listening on port ${PORT}`));

const stop = () => server.close(() => cluster.close({ keepContainers: true }));
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, stop);
