// The programs of the shop: ordinary NATS clients, with the client's default delay between reconnections.
import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, credsAuthenticator } from '@nats-io/transport-node';

const PAUSE_MS = 100;
const timeout = 1_000;

async function connectPod() {
  const context = JSON.parse(readFileSync(process.env.NATS_CONTEXT, 'utf8'));
  const nats = await connect({
    servers: context.url.split(','),
    authenticator: credsAuthenticator(() => readFileSync(context.creds)),
    inboxPrefix: context.inbox_prefix,
    tls: context.ca ? { caFile: context.ca } : undefined,
    ignoreAuthErrorAbort: true,
    maxReconnectAttempts: -1,
  });
  process.on('SIGTERM', () => nats.drain().finally(() => process.exit()));
  return nats;
}

const programs = {
  async prices() {
    const release = readFileSync('release', 'utf8');
    const callback = (error, request) => error || request.respond(release);
    (await connectPod()).subscribe('prices.get', { queue: 'prices', callback });
  },

  /** Logs each reply, acknowledgement, failure and disconnection. Its volume has the time of its first start. */
  async caller() {
    const nats = await connectPod();
    const log = (kind, value) =>
      appendFileSync(`/out/${hostname()}.log`, `${JSON.stringify({ at: Date.now(), kind, value })}\n`);
    const repeat = async (kind, send) => {
      for (let count = 0; ; count += 1) {
        await send(count).then(
          (value) => log(kind, value),
          (error) => log(`failed ${kind}`, error.message),
        );
        await sleep(PAUSE_MS);
      }
    };
    if (!existsSync('/data/since')) writeFileSync('/data/since', `${Date.now()}`);
    void repeat('reply', async () => (await nats.request('prices.get', '', { timeout })).string());
    void repeat('ack', async (count) => {
      const order = `${hostname()} ${count}`;
      const { seq, error } = (await nats.request('orders.new', order, { timeout })).json();
      if (error) throw new Error(error.description);
      return [seq, order];
    });
    for await (const { type } of nats.status()) if (type === 'disconnect') log(type);
  },
};

await programs[process.argv[2]]();
