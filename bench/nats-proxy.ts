// One nats.js client that sends to itself: directly, through a plain relay, and through a node's proxy.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect as connectTcp, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { connect, credsAuthenticator, type NatsConnection } from '@nats-io/transport-node';
import { findServer } from '../daemon/nats-server/index.ts';
import { PROXY_NODE_OPTIONS } from '../drivers/computer/nats-proxy-process.ts';
import type { ProxyReply, ProxyRequest } from '../drivers/network/nats-proxy-protocol.ts';
import { applicationInbox, applicationPermissions } from '../messaging/application-account.ts';
import {
  applicationJwt,
  applicationSigner,
  buildTrustConfig,
  credsText,
  newSeeds,
  newUser,
} from '../messaging/nats/trust.ts';
import { retry } from '../messaging/retry.ts';
import { systemClock } from '../messaging/system/index.ts';
import { packageFile } from '../messaging/system/package-files.ts';
import { grantFrom } from '../schemas/access/nats-grant.ts';
import { type Figure, quantile, scaled } from './figures.ts';
import { cpuSeconds, residentMebibytes } from './process-usage.ts';
import { terminateChild, withNewerServer } from './testbed.ts';

const ROUNDS = 5;
const inboxPrefix = applicationInbox('pod');
const RELAY = `
const net = require('node:net');
const [port, target] = process.argv.slice(1).map(Number);
net.createServer({ noDelay: true }, (pod) => {
  pod.pipe(net.connect({ host: '127.0.0.1', port: target, noDelay: true })).pipe(pod);
}).listen(port, '127.0.0.1');`;

/** Keeps `window` messages in flight, and resolves to their rate. */
async function echo(nats: NatsConnection, bytes: number, count: number, window: number): Promise<number> {
  const payload = Buffer.alloc(bytes);
  const start = performance.now();
  await new Promise((resolve) => {
    let sent = 0;
    const send = () => sent++ < count && nats.publish('echo', payload);
    nats.subscribe('echo', { max: count, callback: () => void send() }).closed.then(resolve);
    for (let first = 0; first < window; first += 1) send();
  });
  return count / ((performance.now() - start) / 1_000);
}

/** Resolves to the rate of the requests, and their median time in milliseconds. */
async function ask(
  nats: NatsConnection,
  count: number,
  callers: number,
): Promise<{ rate: number; ms: number }> {
  const times: number[] = [];
  const start = performance.now();
  const call = async () => {
    while (times.length < count) {
      const sent = performance.now();
      await nats.request('ask', Buffer.alloc(128), { timeout: 10_000 });
      times.push(performance.now() - sent);
    }
  };
  await Promise.all(Array.from({ length: callers }, call));
  return { rate: times.length / ((performance.now() - start) / 1_000), ms: quantile(times, 0.5) };
}

const LOADS = [
  {
    name: '128b',
    unit: 'messages/s',
    run: (nats: NatsConnection) => echo(nats, 128, scaled(150_000), 1_000),
  },
  { name: '16kib', unit: 'messages/s', run: (nats: NatsConnection) => echo(nats, 16_384, scaled(8_000), 64) },
  {
    name: 'requests',
    unit: 'requests/s',
    run: async (nats: NatsConnection) => (await ask(nats, scaled(10_000), 64)).rate,
  },
  {
    name: 'request',
    unit: 'ms',
    run: async (nats: NatsConnection) => (await ask(nats, scaled(1_000), 1)).ms,
  },
];

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  await once(server.close(), 'close');
  return port;
}

/** Writes the server's configuration, and resolves to the credential of a pod. */
async function configure(path: string, port: number): Promise<string> {
  const seeds = newSeeds();
  const { operator, systemAccount, accounts } = await buildTrustConfig(seeds, 'bench');
  const preload = Object.entries(accounts).map(([key, jwt]) => `${key}: "${jwt}"`);
  const trust = `operator: "${operator}"\nsystem_account: ${systemAccount}\nresolver: MEMORY`;
  writeFileSync(path, `listen: "127.0.0.1:${port}"\n${trust}\nresolver_preload { ${preload} }\n`);
  const grant = grantFrom(
    (part) => (part === 'publish' || part === 'subscribe' ? ['echo', 'ask'] : []),
    'default',
  );
  const user = newUser();
  const permissions = applicationPermissions(grant, 'bench', 'pod');
  return credsText(
    await applicationJwt(applicationSigner(seeds), { name: 'pod', ...user, permissions }),
    user.seed,
  );
}

const untilStarted = <Result>(attempt: () => Promise<Result>) =>
  retry({ clock: systemClock(), delayMs: 50, withinMs: 20_000 }, undefined, attempt);

/** Does what an agent does, and resolves to the pod's substitute. */
async function admit(socketPath: string, creds: string, server: string): Promise<string> {
  const socket = await untilStarted(async () => {
    const opened = connectTcp(socketPath);
    await once(opened, 'connect');
    return opened;
  });
  const lines = createInterface(socket)[Symbol.asyncIterator]();
  const call = async (request: ProxyRequest) => {
    socket.write(`${JSON.stringify(request)}\n`);
    const { result, error }: ProxyReply<{ creds: string }> = JSON.parse((await lines.next()).value);
    if (error) throw new Error(error);
    return result!;
  };
  const substitute = await call({ name: 'admit', args: ['pod', { creds, inboxPrefix, servers: [server] }] });
  await call({ name: 'listen', args: [] });
  socket.destroy();
  return substitute.creds;
}

export async function natsProxy(): Promise<Figure[]> {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-bench-'));
  const children: ChildProcess[] = [];
  const start = (program: string, args: string[], env = {}) => {
    children.push(spawn(program, args, { env, stdio: 'ignore' }));
    return children.at(-1)!.pid!;
  };
  process.once('exit', () => {
    for (const child of children) child.kill('SIGKILL');
    rmSync(directory, { recursive: true, force: true });
  });
  const ports = { direct: await freePort(), relay: await freePort(), proxy: await freePort() };
  const creds = await configure(join(directory, 'nats.conf'), ports.direct);
  start(findServer(withNewerServer()), ['--config', join(directory, 'nats.conf')]);
  const relay = start(process.execPath, ['-e', RELAY, `${ports.relay}`, `${ports.direct}`]);
  const socketPath = join(directory, 'proxy.sock');
  const proxy = start(
    process.execPath,
    [packageFile('dist/bin/nats-proxy.js'), 'bench', '127.0.0.0/24', `${ports.proxy}`, socketPath, 'bench'],
    { NODE_OPTIONS: PROXY_NODE_OPTIONS },
  );
  const substitute = await admit(socketPath, creds, `127.0.0.1:${ports.direct}`);

  const clients = new Map<string, NatsConnection>();
  for (const [way, port] of Object.entries(ports)) {
    const authenticator = credsAuthenticator(Buffer.from(way === 'proxy' ? substitute : creds));
    clients.set(
      way,
      await untilStarted(() => connect({ servers: `127.0.0.1:${port}`, authenticator, inboxPrefix })),
    );
  }
  const figures: Figure[] = [];
  for (const { name, unit, run } of LOADS) {
    const samples: Record<string, number[]> = { direct: [], relay: [], proxy: [] };
    const before = { proxy: cpuSeconds(proxy), relay: cpuSeconds(relay) };
    // The first round warms up.
    for (let round = 0; round <= ROUNDS; round += 1)
      for (const [way, nats] of clients) {
        const service = nats.subscribe('ask', {
          callback: (_, request) => void request.respond(request.data),
        });
        samples[way]!.push(await run(nats));
        await service.drain();
      }
    const median = (way: string) => quantile(samples[way]!.slice(1), 0.5);
    const cpu = { value: cpuSeconds(proxy) - before.proxy, baseline: cpuSeconds(relay) - before.relay };
    figures.push(
      { name: `nats-proxy-${name}`, value: median('proxy'), unit, baseline: median('relay') },
      { name: `nats-proxy-${name}-direct`, value: median('proxy'), unit, baseline: median('direct') },
      { name: `nats-proxy-${name}-cpu`, unit: 's', ...cpu },
    );
  }
  const peak = (pid: number) => residentMebibytes(pid, 'VmHWM');
  const own = (pid: number) => peak(pid) - residentMebibytes(pid, 'RssFile');
  figures.push(
    { name: 'nats-proxy-memory', value: peak(proxy), unit: 'MiB', baseline: peak(relay) },
    { name: 'nats-proxy-own-memory', value: own(proxy), unit: 'MiB', baseline: own(relay) },
  );
  for (const nats of clients.values()) await nats.close();
  await Promise.all(children.map(terminateChild));
  return figures;
}
