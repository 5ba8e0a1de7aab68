// One replica of a booking service: its actors, their HTTP routes and the page. See docs/guides/http.md.
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type Access, serve, toNodeListener } from 'troupe/actors';
import { Booking } from '../kinds/booking.ts';

const PRICE_CENTS = 1_200;

/** A booking's ID is a random secret, so whoever knows it may use it. A real service checks its session here too. */
function authorize(_request: Request, { action, event }: Access): boolean {
  if (action !== 'send') return action === 'read';
  // The kind has no `events` schema, so the fields of an event are checked here.
  const { type, cents, holdMs = 1, card } = event;
  if (type === 'hold')
    return cents === PRICE_CENTS && typeof holdMs === 'number' && holdMs > 0 && holdMs <= 600_000;
  return type === 'pay' ? typeof card === 'string' : type === 'cancel';
}

const read = (name: string) => readFileSync(new URL(name, import.meta.url));
const files = new Map([
  ['/', { type: 'text/html; charset=utf-8', body: read('index.html') }],
  ['/page.js', { type: 'text/javascript', body: read('page.js') }],
]);

const app = await serve({ nats: process.env.NATS_URL ?? 'nats://localhost:4222', kinds: [Booking] });
const actors = toNodeListener(app.handler({ authorize }));

const server = createServer((request, response) => {
  const file = files.get(request.url ?? '');
  if (file) response.writeHead(200, { 'content-type': file.type }).end(file.body);
  else actors(request, response);
});
server.listen(Number(process.env.PORT ?? 3000), '127.0.0.1', () =>
  console.log(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`),
);
