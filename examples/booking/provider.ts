// Stands in for a payment provider. A charge takes five seconds, which leaves time to kill a replica. The card 0000 is
// declined.
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

const receipts = new Map<string, string>();

createServer(async (request, response) => {
  const key = String(request.headers['idempotency-key']);
  const body = await text(request).catch(() => '');
  if (body.includes('"card":"0000"')) return void response.writeHead(402).end();
  console.log(receipts.has(key) ? 'repeated' : 'charged', key);
  if (!receipts.has(key)) receipts.set(key, `receipt ${receipts.size + 1}`);
  await sleep(5_000);
  response.end(receipts.get(key));
}).listen(4242, 'localhost');
