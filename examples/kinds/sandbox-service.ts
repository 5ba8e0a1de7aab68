// Runs scripts and keeps files in each tenant's sandbox, over HTTP.
import { readFile } from 'node:fs/promises';
import { createServer, type IncomingMessage } from 'node:http';
import { hostKinds, startCluster, TroupeError } from 'troupe';
import { Sandbox, useSandbox } from './sandbox.ts';

const { DIRECTORY = '/var/lib/sandboxes', PORT = '8080', MIRROR, CONTEXT } = process.env;
const MAX_BYTES = 16 * 1024 * 1024;
const STATUS: Record<string, number> = {
  BAD_REQUEST: 400,
  URIError: 400,
  TOO_LARGE: 413,
  NOT_FOUND: 503,
  RUNTIME: 503,
  UNAVAILABLE: 503,
  TIMEOUT: 504,
  TimeoutError: 504,
};

const embedded = CONTEXT
  ? undefined
  : await startCluster({
      definitions: [Sandbox],
      runtime: 'containerd',
      directory: DIRECTORY,
      nodeSettings: { podMaxPids: 128 },
      registryMirrors: MIRROR ? { _default: MIRROR } : undefined,
    });
await embedded?.apply(await readFile('sandbox.yaml', 'utf8'));
await embedded?.importImage('sandbox.tar', { tag: 'sandbox:1' });
const cluster = embedded ?? (await hostKinds({ definitions: [Sandbox], contextFile: CONTEXT }));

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

async function handle(request: IncomingMessage, closed: AbortSignal): Promise<Buffer | string> {
  const [, tenant, ...names] = request.url!.replace(/\?.*/, '').split('/').map(decodeURIComponent);
  const path = `/work/${names.join('/')}`;
  const { method } = request;
  const isCopy = (method === 'PUT' || method === 'GET') && names.length > 0;
  if (!tenant || !(method === 'POST' || isCopy))
    throw new TroupeError('BAD_REQUEST', 'use POST /TENANT, or PUT or GET /TENANT/FILE');
  const body = await bodyOf(request);
  const pod = await useSandbox(cluster, tenant);
  if (method === 'POST')
    return JSON.stringify(await pod.run(['sh', '-c', `${body}`], { timeoutMs: 60_000, signal: closed }));
  // A copy can wait for ever, for example if the path is a named pipe.
  const signal = AbortSignal.timeout(30_000);
  if (method === 'GET') return pod.readFile(path, { maxBytes: MAX_BYTES, signal });
  await pod.writeFile(path, body, { atomic: true, signal });
  return '';
}

let requests = 0;
const server = createServer(async (request, response) => {
  requests += 1;
  const closed = new AbortController();
  response.on('close', () => {
    closed.abort();
    requests -= 1;
    if (requests === 0 && !server.listening) server.closeAllConnections();
  });
  const body = await handle(request, closed.signal).catch((error) => {
    const isMissingFile = error.code === 'NOT_FOUND' && error.details.exitCode;
    response.statusCode = isMissingFile ? 404 : (STATUS[error.code] ?? STATUS[error.name] ?? 500);
    return [error.message, error.stdout, error.stderr].filter(Boolean).join('\n');
  });
  if (!server.listening) response.setHeader('connection', 'close');
  response.setHeader('content-type', 'application/octet-stream').write(body, () => response.end());
}).listen(Number(PORT), '127.0.0.1', () => console.log(`listening on port ${PORT}`));

function stop() {
  server.close(() => (embedded ? embedded.close({ keepContainers: true }) : cluster.close()));
  setTimeout(() => server.closeAllConnections(), requests === 0 ? 0 : 10_000).unref();
}
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, stop);
