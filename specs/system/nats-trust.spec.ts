// The permissions that nats-server itself enforces on a node's credential. A node cannot impersonate another member,
// subscribe to another member's subjects, or access the store.

import { X509Certificate } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type RunningHost, startHost } from '../../actors/host.ts';
import { AgentClient } from '../../actors/node/agent/api/agent-client.ts';
import { batchedEventSink } from '../../actors/node/agent/api/event-batches.ts';
import { AGENT_LIMITS } from '../../actors/node/agent/limits.ts';
import { EventRecorder } from '../../actors/resources/index.ts';
import { natsChecks } from '../../cli/doctor/nats-checks.ts';
import { clientOf } from '../../client/index.ts';
import { realProbe } from '../../daemon/checks/probe.ts';
import { saveContext } from '../../daemon/context.ts';
import { newAuthority } from '../../daemon/nats-server/certificate.ts';
import { readSeeds, startNatsServer } from '../../daemon/nats-server/index.ts';
import { readComputerInfo } from '../../drivers/computer/real-computer.ts';
import { encode } from '../../messaging/envelope.ts';
import { connectNats, type NatsWorld } from '../../messaging/nats/index.ts';
import { credsText, readCreds, userJwt } from '../../messaging/nats/trust.ts';
import { inboxPrefixOf, permissionsOf } from '../../messaging/permissions.ts';
import { acceptStream } from '../../messaging/stream/handshake.ts';
import { openStream } from '../../messaging/stream/index.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { silentTrace, systemRandom } from '../../messaging/system/index.ts';
import { RELEASE } from '../../schemas/version.ts';
import { Arrivals, clock, codeOf, text, untilStatus } from '../conformance/worlds.ts';
import { servesCertificate } from '../support/served-certificate.ts';
import { CLUSTER, startTrustedServer, type TrustedServer } from '../support/trusted-server.ts';

const subjects = subjectsOf(CLUSTER);
const n1 = subjects.fromNode('n1');
const nodeN1 = { plural: 'nodes', namespace: '', name: 'n1' };
const web = { plural: 'pods', namespace: 'default', name: 'web' };

let trusted: TrustedServer;
let admin: NatsWorld;
let host: RunningHost;
let node: NatsWorld;
let nodeCreds: string;
let other: NatsWorld;

const worldOf = (nats: NatsWorld) => ({ ...nats, clock, random: systemRandom(), trace: silentTrace });

beforeAll(async () => {
  trusted = await startTrustedServer();
  admin = await trusted.connect(trusted.server.creds('admin'));
  const hosts = await trusted.as({ role: 'host', name: 'h1' });
  host = await startHost({ world: worldOf(hosts), cluster: CLUSTER, name: 'h1' });
  nodeCreds = await trusted.credsOf({ role: 'node', name: 'n1' });
  node = await trusted.connect(nodeCreds);
  other = await trusted.as({ role: 'node', name: 'n2' });
}, 60_000);

afterAll(async () => {
  await host?.stop();
  await trusted?.remove();
}, 60_000);

const OBJECTS = `troupe_${CLUSTER}`;

test.each([
  ['another node’s heartbeat', subjects.beat('n2')],
  ['a host’s heartbeat', subjects.hostBeat('h1')],
  ['the API, without a node identity', subjects.api('get', nodeN1)],
  ['the API, as another node', subjects.fromNode('n2').api('get', nodeN1)],
  ['an actor, as a host', subjects.mail(0, web)],
  ['an actor, as another node', subjects.fromNode('n2').mail(0, web)],
  ['another node', subjects.node('n2', 'stop')],
  ['a fact', subjects.fact(web, 'deleted')],
  ['a request to join', subjects.join('x')],
  ['a write to the store', `$KV.${OBJECTS}.secrets.default.x`],
  ['a read of the store', `$JS.API.STREAM.MSG.GET.KV_${OBJECTS}`],
  ['a direct read of the store', `$JS.API.DIRECT.GET.KV_${OBJECTS}.$KV.${OBJECTS}.secrets.default.x`],
  ['a consumer of the store', `$JS.API.CONSUMER.CREATE.KV_${OBJECTS}`],
  ['the system subjects of the servers', '$SYS.REQ.SERVER.PING'],
])('a node may not publish to: %s', async (_title, subject) => {
  expect(await codeOf(node.bus.request(subject, text('{}'), { timeoutMs: 5_000 }))).toBe('FORBIDDEN');
});

test.each([
  'troupe.>',
  `${subjects.root}.mail.>`,
  `${subjects.root}.api.>`,
  `${subjects.root}.from.n2.>`,
  subjects.nodeAll('n2'),
  subjects.facts(),
  '_INBOX.>',
  '_INBOX_node_n2.>',
  `$KV.${OBJECTS}.>`,
  subjects.services,
  '>',
])('a node may not subscribe to %s', async (subject) => {
  const received: string[] = [];
  const subscription = node.bus.subscribe(subject, (message) => received.push(message.subject));
  await node.bus.flush();
  const published = [
    subjects.mail(0, web),
    subjects.api('get', web),
    subjects.node('n2', 'run'),
    subjects.fact(web, 'ready'),
    subjects.service('default', 'web'),
  ];
  for (const one of [
    ...published,
    '_INBOX.x',
    '_INBOX_node_n2.x',
    `${subjects.root}.from.n2.api.get.pods.default.web`,
  ]) {
    admin.bus.publish(one, text('{}'));
  }
  const last = new Arrivals<string>();
  const own = node.bus.subscribe(subjects.nodeAll('n1'), (message) => last.add(message.subject));
  await node.bus.flush();
  await admin.bus.flush();
  admin.bus.publish(subjects.node('n1', 'really'), text('{}'));
  await last.until((all) => all.some((one) => one.endsWith('.really')));
  for (const one of [subscription, own]) one.unsubscribe();
  expect(received).toEqual([]);
});

test('troupe doctor on a node reaches the server, although the node may not query durability', async () => {
  const { directory, server } = trusted;
  const contextFile = join(directory, 'node.json');
  await saveContext(contextFile, { cluster: CLUSTER, server: server.url, creds: nodeCreds });
  const { signal } = new AbortController();
  const own = { cluster: CLUSTER, directory: join(directory, 'n1'), contextFile, env: process.env };
  const checks = await natsChecks(realProbe(), { ...own, clock, signal });
  const reason =
    "this credential lacks permission: run troupe doctor with an administrator's or a host's context";
  expect(checks.slice(-2)).toEqual([
    { name: 'server', verdict: 'ok', found: `reached at ${server.url}` },
    { name: 'durability', verdict: 'ok', found: reason },
  ]);
});

test('a node gains no publish permission by sending itself a request with a forbidden reply subject', async () => {
  const subject = subjects.api('get', { plural: 'secrets', namespace: 'default', name: 'x' });
  const replySubjects = new Arrivals<string>();
  const own = node.bus.subscribe(`${subjects.root}.node.n1.>`, ({ reply }) => replySubjects.add(reply ?? ''));
  await node.bus.flush();
  admin.bus.publish(subjects.node('n1', 'usage'), text(''), undefined, subject);
  const inbox = `${inboxPrefixOf({ role: 'node', name: 'n1' })}.x`;
  const answers = node.bus.subscribe(inbox, () => replySubjects.add('own'));
  await node.bus.flush();
  node.bus.publish(inbox, text(''), undefined, subject);
  await replySubjects.until((all) => all.length === 2);
  expect(await codeOf(node.bus.request(subject, text('{}'), { timeoutMs: 5_000 }))).toBe('FORBIDDEN');
  for (const one of [own, answers]) one.unsubscribe();
});

test('the reply subjects that a node sees are random and do not reveal other reply subjects', async () => {
  const replySubjects = new Arrivals<string>();
  const own = node.bus.subscribe(subjects.nodeAll('n1'), (message) => {
    replySubjects.add(message.reply!);
    message.respond(text(''));
  });
  await node.bus.flush();
  for (let count = 0; count < 2; count += 1)
    await admin.bus.request(subjects.node('n1', 'usage'), text(''), { timeoutMs: 5_000 });
  const [first, second] = (await replySubjects.until((all) => all.length === 2)).map(
    (one) => one.split('.').at(-1)!,
  );
  expect([first, second]).toEqual([
    expect.stringMatching(/^[-\w]{20}$/),
    expect.stringMatching(/^[-\w]{20}$/),
  ]);
  expect(second!.slice(0, 4)).not.toBe(first!.slice(0, 4));
  own.unsubscribe();
});

test('a node may join the queue group of a subject-based Service and reply to its requests', async () => {
  const subject = subjects.service('default', 'web');
  const member = node.bus.subscribe(subject, (message) => message.respond(text('here')), { queue: 'q' });
  await node.bus.flush();
  const answer = await admin.bus.request(subject, text(''), { timeoutMs: 5_000 });
  expect(Buffer.from(answer.data).toString()).toBe('here');
  member.unsubscribe();
});

test('a node uses the API under its own name, replies to requests, and records Events through the API', async () => {
  const agentClient = new AgentClient({
    world: worldOf(node),
    cluster: CLUSTER,
    node: 'n1',
    shards: 64,
    limits: AGENT_LIMITS,
  });
  const object = { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n1' }, spec: {} };
  expect(await agentClient.callApi('apply', nodeN1, object)).toMatchObject({ kind: 'Node' });
  await expect(
    agentClient.callApi('get', { plural: 'secrets', namespace: 'default', name: 'x' }),
  ).rejects.toMatchObject({
    code: 'FORBIDDEN',
    message: expect.stringContaining("no relationship found between node 'n1' and this object"),
  });
  await expect(
    agentClient.sendEvent({ ...nodeN1, name: 'n2' }, { type: 'node.described', status: {} }),
  ).rejects.toMatchObject({
    code: 'FORBIDDEN',
  });
  const subscription = node.bus.subscribe(subjects.nodeAll('n1'), (message) => message.respond(text('yes')));
  await node.bus.flush();
  const answer = await admin.bus.request(subjects.node('n1', 'usage'), text(''), { timeoutMs: 5_000 });
  expect(Buffer.from(answer.data).toString()).toBe('yes');
  subscription.unsubscribe();
  const recorder = new EventRecorder({
    sink: batchedEventSink(agentClient, clock),
    clock,
    trace: silentTrace,
    component: 'kubelet',
    instance: 'n1',
    inFlight: 10,
  });
  const involved = { kind: 'Node', apiVersion: 'v1', namespace: '', name: 'n1', uid: '' };
  const client = clientOf({ bus: admin.bus, clock, random: systemRandom(), cluster: CLUSTER });
  const watch = client.watch('events', {});
  for (let count = 1; count <= 2; count += 1)
    recorder.record(involved, { type: 'Normal', reason: 'Starting', message: 'x' });
  for await (const { type, object: event } of watch) {
    const { count, source } = event as { count?: number; source?: { host?: string } };
    if (type === 'BOOKMARK' || count !== 2) continue;
    expect(source?.host).toBe('n1');
    break;
  }
  await client.close();
});

test('a node can keep a long bidirectional stream, which other nodes do not receive', async () => {
  const subscription = node.bus.subscribe(subjects.nodeAll('n1'), (message) => {
    const remote = acceptStream(message, {
      bus: node.bus,
      clock,
      peer: 'the client',
      incoming: ['in'],
      outgoing: ['out'],
      rendezvous: { node: 'n1', token: 'abcdefghijkl' },
    })!;
    remote.accept();
    void (async () => {
      for await (const piece of remote.read('in')) await remote.write('out', piece);
      await remote.closeChannel('out');
      await remote.end('done');
    })();
  });
  await node.bus.flush();
  const leaked: string[] = [];
  const spy = other.bus.subscribe('_INBOX_node_n2.>', ({ subject }) => leaked.push(subject));
  const localStream = await openStream({
    bus: admin.bus,
    clock,
    subject: subjects.node('n1', 'exec'),
    data: encode({}),
    incoming: ['out'],
    outgoing: ['in'],
    peer: 'the node',
  });
  let receivedBytes = 0;
  const reading = (async () => {
    for await (const piece of localStream.read('out')) receivedBytes += piece.length;
  })();
  const piece = Buffer.alloc(16, 'x');
  for (let sent = 0; sent < 5_000; sent += 1) await localStream.write('in', piece);
  await localStream.closeChannel('in');
  await reading;
  expect(await localStream.done).toBe('done');
  expect(receivedBytes).toBe(5_000 * piece.length);
  for (const one of [subscription, spy]) one.unsubscribe();
  expect(leaked).toEqual([]);
}, 30_000);

test('a token permits only its own join request', async () => {
  const joiner = await trusted.as({ role: 'token', name: 't1' });
  const requestErrorCode = (subject: string) =>
    codeOf(joiner.bus.request(subject, text('{}'), { timeoutMs: 5_000 }));
  admin.bus.subscribe(subjects.join('t1'), (message) => message.respond(text('{}')));
  await admin.bus.flush();
  expect(await requestErrorCode(subjects.join('t1'))).toBe('none');
  for (const subject of [subjects.join('t2'), subjects.api('get', web), n1.api('get', web), '$JS.API.INFO']) {
    expect([subject, await requestErrorCode(subject)]).toEqual([subject, 'FORBIDDEN']);
  }
});

test('rejects an expired credential and a credential of another cluster', async () => {
  // nats-server compares expiry in whole seconds.
  const expired = await trusted.credsOf({ role: 'node', name: 'n3' }, clock.now() - 10_000);
  await expect(trusted.connect(expired)).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
  const otherCluster = await startTrustedServer();
  try {
    const foreign = await otherCluster.credsOf({ role: 'admin', name: 'a' });
    await expect(trusted.connect(foreign)).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
  } finally {
    await otherCluster.remove();
  }
});

test('a connection whose credential expires reconnects with the renewed credential', async () => {
  const member = { role: 'node', name: 'n7' } as const;
  const expiresAt = clock.now() + 8_000;
  const creds = await trusted.credsOf(member, expiresAt);
  const { bus } = await trusted.connect(creds);
  const { seed, publicKey } = readCreds(readFileSync(creds, 'utf8'), creds);
  const claims = { name: 'node-n7', publicKey, permissions: permissionsOf(member, CLUSTER) };
  const renewed = await userJwt(readSeeds(trusted.directory)!, {
    ...claims,
    expiresAt: expiresAt + 3_600_000,
  });
  writeFileSync(creds, credsText(renewed, seed), { mode: 0o600 });
  await untilStatus(bus, 'disconnected');
  expect(clock.now()).toBeGreaterThanOrEqual(expiresAt - 1_000);
  await untilStatus(bus, 'connected');
  const subject = subjects.fromNode('n7').cluster('shape');
  const { data } = await bus.request(subject, text(''), { timeoutMs: 5_000 });
  expect(JSON.parse(Buffer.from(data).toString())).toEqual({
    cluster: CLUSTER,
    shards: 64,
    networks: { podNetwork: '10.244.0.0/16', serviceNetwork: '10.96.0.0/16' },
    troupe: RELEASE,
  });
}, 60_000);

test('the system user can read server information, and cannot use Raft subjects or reload a server', async () => {
  const system = await trusted.connect(trusted.server.creds('system'));
  const { data } = await system.bus.request('$SYS.REQ.SERVER.PING.VARZ', text(''), { timeoutMs: 5_000 });
  expect(JSON.parse(Buffer.from(data).toString())).toMatchObject({ data: { jetstream: { config: {} } } });
  for (const subject of ['$NRG.AE.S-R3F-x', '$NRG.V.S-R3F-x', '$SYS.REQ.SERVER.x.RELOAD']) {
    const pending = system.bus.request(subject, text(''), { timeoutMs: 5_000 });
    await expect(pending).rejects.toMatchObject({ code: 'FORBIDDEN' });
  }
});

test('a server upgrades from password to JWT authentication without losing data', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-upgrade-'));
  const options = { name: 'spec', clock, random: systemRandom(), trace: silentTrace };
  const before = await startNatsServer({ directory });
  let server = before;
  try {
    const old = await connectNats({ servers: before.url, ...before.credentials, ...options });
    const bucket = await old.store.bucket('kept');
    await bucket.put('a', text('1'));
    await old.close();
    // The old server is still running when the new one starts.
    server = await startNatsServer({ directory, trust: { cluster: CLUSTER, members: [] } });
    expect([server.port, server.adopted]).toEqual([before.port, false]);
    const now = await connectNats({ servers: server.url, ...server.credentials, ...options });
    expect(Buffer.from((await (await now.store.bucket('kept')).get('a'))!.value).toString()).toBe('1');
    await now.close();
    await expect(
      connectNats({ servers: server.url, ...before.credentials, ...options }),
    ).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
    for (const file of ['trust.json', 'admin.creds', 'system.creds', 'nats-server.conf']) {
      expect([file, statSync(join(directory, file)).mode & 0o777]).toEqual([file, 0o600]);
    }
    const configuration = readFileSync(join(directory, 'nats-server.conf'), 'utf8');
    for (const seed of Object.values(JSON.parse(readFileSync(join(directory, 'trust.json'), 'utf8')))) {
      expect(configuration).not.toContain(seed);
    }
  } finally {
    await server.stop();
    rmSync(directory, { recursive: true });
  }
}, 30_000);

test("a non-loopback address requires TLS with the cluster's CA, and the certificate is renewed", async () => {
  const { address } = await readComputerInfo();
  let aheadMs = -70 * 86_400_000;
  const remote = await startTrustedServer(address, { ...clock, now: () => clock.now() + aheadMs });
  try {
    const creds = remote.server.creds('admin');
    expect(remote.server.url).toMatch(/^tls:\/\//);
    const { bus } = await remote.connect(creds);
    expect(bus.status).toBe('connected');
    const wrong = (await newAuthority('another', clock.now(), 1_000_000)).certificate;
    await expect(remote.connect(creds, { ca: wrong })).rejects.toMatchObject({
      code: 'UNAUTHORIZED',
      message: expect.stringContaining('could not be verified as this cluster'),
    });
    await expect(startNatsServer({ directory: remote.directory, host: address })).rejects.toMatchObject({
      code: 'SETUP',
    });
    const certificate = new X509Certificate(readFileSync(join(remote.directory, 'server.crt')));
    expect(certificate.checkIP(address)).toBe(address);
    // The certificate expires soon, and is renewed without restarting the server.
    aheadMs = 0;
    expect(await remote.server.renew()).toBe(true);
    const renewed = new X509Certificate(readFileSync(join(remote.directory, 'server.crt')));
    expect(Date.parse(renewed.validTo)).toBeGreaterThan(Date.parse(certificate.validTo));
    expect(await servesCertificate(remote.server.url, renewed.fingerprint256)).toBe(true);
    expect((await remote.connect(creds)).bus.status).toBe('connected');
    expect(await remote.server.renew()).toBe(false);
  } finally {
    await remote.remove();
  }
}, 30_000);
