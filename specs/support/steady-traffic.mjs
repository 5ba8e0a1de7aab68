// Sends steady NATS requests and HTTP requests, as a pod's program would. The argument is JSON: `nats` has the server
// and the credential, and `urls` the addresses by name. Each line on standard input prints the counts, and resets them.
import http from 'node:http';
import https from 'node:https';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, credsAuthenticator } from '@nats-io/transport-node';

const { nats, urls } = JSON.parse(process.argv[2]);
const fresh = () => ({ answered: {}, failures: [], outagesMs: [] });
let counts = fresh();

async function repeat(name, request) {
  for (;;) {
    await request().then(
      () => (counts.answered[name] = (counts.answered[name] ?? 0) + 1),
      (error) => counts.failures.push(`${name}: ${error.message}`),
    );
    await sleep(25);
  }
}

const get = (url) =>
  new Promise((resolve, reject) => {
    const options = { agent: false, rejectUnauthorized: false, signal: AbortSignal.timeout(10_000) };
    (url.startsWith('https') ? https : http)
      .get(url, options, (response) => {
        response.resume().on('error', reject);
        if (response.statusCode === 200) response.on('end', resolve);
        else reject(new Error(`status ${response.statusCode}`));
      })
      .on('error', reject);
  });

const { servers, creds, inboxPrefix } = nats;
const connection = await connect({
  servers,
  inboxPrefix,
  authenticator: credsAuthenticator(Buffer.from(creds)),
});
connection.subscribe('echo', { callback: (_, message) => message.respond() });
void repeat('nats', () => connection.request('echo', '', { timeout: 10_000 }));
for (const [name, url] of Object.entries(urls)) void repeat(name, () => get(url));
createInterface({ input: process.stdin })
  .on('line', () => {
    console.log(JSON.stringify(counts));
    counts = fresh();
  })
  .on('close', () => process.exit());
let lostAt;
for await (const { type } of connection.status()) {
  if (type === 'disconnect') lostAt = performance.now();
  if (type === 'reconnect') counts.outagesMs.push(Math.round(performance.now() - lostAt));
}
