// The built NATS proxy on a loopback address: when it is adopted or replaced, and where there can be none.
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { type AddressInfo, createConnection, createServer } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { createAccount, createUser, encodeUser, fmtCreds } from '@nats-io/jwt';
import { connect, deferred, type Msg } from '@nats-io/transport-node';
import {
  NatsProxyProcess,
  natsProxyProcesses,
  removeNatsProxyProcess,
} from '../../drivers/computer/nats-proxy-process.ts';
import { PROXY_PORT } from '../../drivers/network/nats-proxy-protocol.ts';
import { RealNatsRelay } from '../../drivers/network/nats-relay.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { applicationNats } from '../support/application-nats.ts';
import { newerServer } from '../support/newer-server.ts';

jest.setTimeout(60_000);

const network = `127.55.${process.pid & 255}`;
const node = {
  bridge: `spec-${process.pid}`,
  directory: mkdtempSync('/tmp/troupe-proxy-'),
  clock: systemClock(),
};
const proxies = () => natsProxyProcesses(node.bridge);
let agent = new AbortController();
let ended = new AbortController();

/** Stops the previous agent. */
function newAgent(hasBridge = true): RealNatsRelay {
  agent.abort();
  agent = new AbortController();
  const { signal } = agent;
  const relay = new RealNatsRelay({
    hasBridge,
    proxyFor: (target) => new NatsProxyProcess({ ...target, ...node, signal }),
    pidsOf: async () => [],
    signal,
  });
  relay.setPodCidr(`${network}.0/24`);
  return relay;
}

/** A listener that only greets. Resolves to its URL. */
async function listen(info: object, host = '127.0.0.1', port = 0): Promise<string> {
  const server = createServer((socket) =>
    socket.on('error', () => {}).write(`INFO ${JSON.stringify(info)}\r\n`),
  );
  await once(server.listen({ host, port, signal: ended.signal }), 'listening');
  return `nats://${host}:${(server.address() as AddressInfo).port}`;
}

async function credentialFor(info: object) {
  const user = createUser();
  const creds = Buffer.from(fmtCreds(await encodeUser('pod', user, createAccount()), user)).toString();
  return { creds, servers: [await listen(info)], inboxPrefix: '_INBOX.pod', lifetimeMs: 60_000 };
}

async function greeting(): Promise<string> {
  const socket = createConnection(PROXY_PORT, `${network}.1`);
  return String(await once(socket, 'data').finally(() => socket.destroy()));
}

afterEach(async () => {
  agent.abort();
  ended.abort();
  ended = new AbortController();
  await removeNatsProxyProcess(node);
  expect(proxies()).toEqual([]);
});
afterAll(() => rmSync(node.directory, { recursive: true }));

test('a new agent adopts the process, unless it has another version', async () => {
  const credential = await credentialFor({ server_name: 'first' });
  await newAgent().isolate('a', credential);
  const before = proxies();
  await newAgent().isolate('a', credential);
  expect([before.length, proxies()]).toEqual([1, before]);
  const { version } = process;
  Object.defineProperty(process, 'version', { value: 'v99.0.0' });
  const relay = newAgent();
  await relay
    .isolate('a', credential)
    .finally(() => Object.defineProperty(process, 'version', { value: version }));
  expect(proxies().map((pid) => before.includes(pid))).toEqual([false]);
  expect([await greeting(), [...(await relay.traffic()).keys()]]).toEqual([
    expect.stringContaining('first'),
    ['a'],
  ]);
});

test('a pod finishes its requests before it stops, and before a new proxy replaces the old one', async () => {
  const nats = await applicationNats(newerServer, '');
  const { version } = process;
  try {
    const creds = await nats.credsOf({ subscribe: ['work'] });
    const credential = { creds, servers: [nats.server.url], inboxPrefix: '_INBOX.pod', lifetimeMs: 60_000 };
    const relay = newAgent();
    const substitute = await relay.isolate('a', credential);
    const pod = await nats.dial(substitute.servers[0]!, substitute.creds, credential.inboxPrefix);
    const caller = await nats.owner();
    /** Has the pod reply once `step` has taken it out of its queue group. */
    const during = async (step: () => Promise<unknown>) => {
      const received = deferred<Msg>();
      pod.subscribe('work', {
        queue: 'q',
        callback: (_, one) => void (one.data.length > 0 ? one.respond() : received.resolve(one)),
      });
      await pod.flush();
      const reply = caller.request('work', '', { timeout: 30_000 });
      const request = await received;
      const stepped = step();
      while (await caller.request('work', 'probe', { timeout: 30_000 }).catch(() => undefined))
        await nextTurn();
      request.respond('done');
      expect((await reply).string()).toBe('done');
      await stepped;
    };
    await during(() => relay.drain('a', { withinMs: 30_000 }));
    Object.defineProperty(process, 'version', { value: 'v99.0.0' });
    await during(() => newAgent().isolate('a', credential));
    await pod.closed();
    expect(await greeting()).toContain('server_id');
  } finally {
    Object.defineProperty(process, 'version', { value: version });
    await nats.stop();
  }
});

test("a pod's 257th connection fails at once, and the agent learns why", async () => {
  const relay = newAgent();
  const refusal = new Promise((resolve) => relay.onRefusal(resolve));
  const { servers } = await relay.isolate('a', await credentialFor({}));
  const sockets = Array.from({ length: 256 }, () => createConnection(PROXY_PORT, `${network}.1`));
  try {
    await Promise.all(sockets.map((socket) => once(socket, 'data')));
    await expect(connect({ servers: [...servers] })).rejects.toThrow('unexpected response');
    expect(await refusal).toEqual({
      source: sockets[0]!.localAddress,
      reason: 'maximum connections exceeded: a pod may have 256 connections to NATS',
    });
  } finally {
    for (const socket of sockets) socket.destroy();
  }
});

test("a saved credential does not set the proxy back to the cluster's former servers", async () => {
  const relay = newAgent();
  await relay.isolate('a', await credentialFor({ server_name: 'current' }));
  await relay.isolate('b', await credentialFor({ server_name: 'former' }), true);
  expect(await greeting()).toContain('current');
});

test('a pod is refused without a bridge, while the port is in use, and if the servers want a certificate', async () => {
  const credential = await credentialFor({});
  await expect(newAgent(false).isolate('a', credential)).rejects.toThrow('--cri-socket');
  await listen({}, `${network}.1`, PROXY_PORT);
  await expect(newAgent().isolate('a', credential)).rejects.toThrow(/EADDRINUSE.*:10422/);
  ended.abort();
  ended = new AbortController();
  const verifying = await credentialFor({ tls_verify: true });
  await expect(newAgent().isolate('a', verifying)).rejects.toThrow('require a client certificate');
});

test('an agent that has stopped during a start creates no file that a removal could miss', async () => {
  const credential = await credentialFor({});
  const files = () => readdirSync(node.directory, { recursive: true });
  const before = files();
  // Each round stops the agent one turn of the event loop later, until the process has started by then.
  for (let turns = 0; ; turns += 1) {
    const settled = Promise.allSettled([newAgent().isolate('a', credential)]);
    for (let turn = 0; turn < turns && proxies().length === 0; turn += 1) await nextTurn();
    agent.abort();
    const hasStarted = proxies().length > 0;
    await settled;
    if (hasStarted) break;
    expect([turns, files()]).toEqual([turns, before]);
  }
});
