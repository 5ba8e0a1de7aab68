// A replica with HTTP routes. Arguments: the built checkout of any release, the NATS URL, a port, and `web` for a web
// tier. It prints a line when it listens.
import { createServer } from 'node:http';
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

const [checkout, nats, port, mode] = process.argv.slice(2);
const entry = resolve(checkout, 'dist/lib/actors.js');
const { connectApp, defineKind, progressOf, serve, toNodeListener } = await import(entry);
const { createMachine, fromPromise } = createRequire(entry)('xstate');

const src = fromPromise(async ({ self, signal }) => {
  const text = progressOf?.(self, 'count');
  text?.append(`${port}:`);
  for (let count = 1; !signal.aborted; await sleep(50)) text?.append(` ${count++}`);
});
const states = {
  free: { on: { hold: 'held', count: 'counting' } },
  held: { on: { take: 'taken' } },
  counting: { invoke: { src }, on: { take: 'taken' } },
  taken: {},
};
const Seat = defineKind({
  kind: 'Seat',
  machine: createMachine({ initial: 'free', states }),
  ...(progressOf && { publicProgress: true }),
});

const app = await (mode === 'web' ? connectApp : serve)({ nats, kinds: [Seat] });
const actors = toNodeListener(app.handler({ authorize: () => true }));
createServer((request, response) => {
  if (request.url === '/')
    response.writeHead(200, { 'content-type': 'text/html' }).end('<link rel="icon" href="data:,">');
  else actors(request, response);
}).listen(Number(port), '127.0.0.1', () => console.log('listening'));
