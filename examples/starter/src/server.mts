// Runs the actors, and serves them and the page over HTTP.
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { serve, toNodeListener } from 'troupe/actors';
import { Counter } from './counter.mjs';

const { NATS_URL, NODE_ENV, HOST = '127.0.0.1', PORT = '3000' } = process.env;
// In production, a missing URL stops the start, so that no replica keeps actors on its own disk.
const store = NATS_URL || NODE_ENV === 'production' ? { nats: NATS_URL } : { directory: 'data' };
const app = await serve({ ...store, kinds: [Counter] });

const actors = app.handler({
  // Anyone may use the counter "clicks". Check your user's session here.
  authorize: (_request, { id }) => id === 'clicks',
});

function file(specifier: string, type: string): () => Response {
  const body = readFileSync(new URL(import.meta.resolve(specifier)), 'utf8');
  return () => new Response(body, { headers: { 'content-type': `${type}; charset=utf-8` } });
}

const routes = new Map<string, () => Response | Promise<Response>>([
  ['/', file('../src/index.html', 'text/html')],
  ['/troupe.js', file('troupe/browser', 'text/javascript')],
  ['/readyz', async () => new Response(null, { status: (await app.health()).ready ? 200 : 503 })],
]);

const server = createServer(
  toNodeListener(async (request) => (routes.get(new URL(request.url).pathname) ?? actors)(request)),
);
server.listen(Number(PORT), HOST, () => console.log(`The counter is at http://${HOST}:${PORT}/`));
process.once('SIGTERM', () => server.close(() => app.close()));
