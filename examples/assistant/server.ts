// One replica of the assistant: its actors, their HTTP routes, the list of chats and the page.
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { idOf, serve, toNodeListener } from 'troupe/actors';
import { Chat, ownerOf } from './chat.ts';

export interface OpenChats {
  readonly user: string;
  readonly chats: readonly { readonly id: string; readonly title: string }[];
}

const PAGE_EVENTS = ['say', 'stop', 'approve', 'decline', 'close'];

/** Stands in for a login: each browser gets a random secret as its user. */
function userOf(request: Request): string | undefined {
  return /(?:^|; )user=([\w-]{1,40})(?:;|$)/.exec(request.headers.get('cookie') ?? '')?.[1];
}

const app = await serve({ nats: process.env.NATS_URL, kinds: [Chat], streams: { NOTICES: ['notices.*'] } });

const actors = app.handler({
  authorize(request, access) {
    const user = userOf(request);
    if (!user || access.id === undefined || ownerOf(access.id) !== user) return false;
    return (access.action !== 'send' || PAGE_EVENTS.includes(access.event.type)) && { caller: user };
  },
});

async function openChats(request: Request): Promise<Response> {
  const user = userOf(request) ?? crypto.randomUUID();
  const { items } = await app.resource(Chat).list({ fieldSelector: `status.owner=${user},state!=closed` });
  const chats = items.map((chat) => ({ id: idOf(chat), title: chat.status.title }));
  const headers = {
    'cache-control': 'no-store',
    'set-cookie': `user=${user}; Path=/; Max-Age=31536000; HttpOnly; SameSite=Lax`,
  };
  return Response.json({ user, chats } satisfies OpenChats, { headers });
}

function file(name: string, type: string): () => Response {
  const body = readFileSync(new URL(name, import.meta.url));
  return () => new Response(body, { headers: { 'content-type': `${type}; charset=utf-8` } });
}

const routes = new Map<string, (request: Request) => Response | Promise<Response>>([
  ['/', file('index.html', 'text/html')],
  ['/page.js', file('page.js', 'text/javascript')],
  ['/page.css', file('page.css', 'text/css')],
  ['/chats', openChats],
  ['/readyz', async () => new Response(null, { status: (await app.health()).ready ? 200 : 503 })],
]);

const server = createServer(
  // Longer than the 90 s for which Traefik reuses an idle connection. A request on a closing one gets 502.
  { keepAliveTimeout: 120_000 },
  toNodeListener(async (request) => (routes.get(new URL(request.url).pathname) ?? actors)(request)),
);
const { HOST = '127.0.0.1', PORT = '3000' } = process.env;
server.listen(Number(PORT), HOST, () => console.log(`http://${HOST}:${PORT}/`));
process.once('SIGTERM', () => {
  // close() waits for busy connections, and then for their idle time.
  server.keepAliveTimeout = 1_000;
  server.close(() => app.close());
});
