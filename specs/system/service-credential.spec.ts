// `troupe credential create`, on a real nats-server: what a service can do with the credential, and what it cannot.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { credsAuthenticator, connect as dial, type NatsConnection } from '@nats-io/transport-node';
import { assign, createMachine, sendTo } from 'xstate';
import { consumerOf } from '../../actors/machines/index.ts';
import { listPlainRecords } from '../../actors/runtime/index.ts';
import { headId } from '../../actors/runtime/store/pages/log-pages.ts';
import { pageId } from '../../actors/runtime/store/pages/request-pages.ts';
import { ATTEMPT_MS, ClusterLink } from '../../actors/user-kinds/hosting/cluster-link.ts';
import { encodeParts, type Operation } from '../../actors/user-kinds/hosting/protocol.ts';
import { relayedConsumers } from '../../actors/user-kinds/hosting/stream-relay.ts';
import { saveContext } from '../../daemon/context.ts';
import {
  actorOf,
  type Client,
  connectNats,
  defineKind,
  hostKinds,
  publish,
  silentTrace,
  startCluster,
  systemClock,
  systemRandom,
} from '../../index.ts';
import { decode, encode } from '../../messaging/envelope.ts';
import { keyOf } from '../../messaging/identity.ts';
import type { NatsWorld } from '../../messaging/nats/index.ts';
import { add, Journal, STREAMS } from '../support/journal.ts';
import { linesOf, Room } from '../support/log-kinds.ts';
import { bindingOf, roleOf, rule } from '../support/rbac.ts';
import { type RealCluster, startRealCluster, troupe, until } from '../support/real-cluster.ts';
import { denyPolicy, SECRET, shopKind } from '../support/shop-kinds.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

jest.setTimeout(60_000);

const Shop = shopKind();
const GRANT = '--kind shops.spec.dev --owns cm --watches serviceaccounts';
const SHOP_KEY = 'shops_spec_dev.default.a';

let cluster: RealCluster;
let directory: string;
let admin: Client;
let credential: { id: string; contextFile: string };
let replicas: Client[];
let nats: NatsWorld;
let link: ClusterLink;
let raw: NatsConnection;

async function issue(name: string, flags: string) {
  const args = ['credential', 'create', name, ...flags.split(' '), '--nats', join(directory, name)];
  const { stdout, stderr } = await cluster.troupe(...args);
  expect(stderr).toMatch(/^credential "\w+" issued/);
  return { id: stderr.split('"')[1]!, contextFile: stdout.trim() };
}

const call = (operation: Operation, head: object, body?: unknown) =>
  link.call(operation, [{ head, data: encode(body) }]);

/** Resolves to the actor's reply. */
async function mail(key: string, event: object, headers: object = {}): Promise<any> {
  const head = { subject: `troupe.spec.mail.0.${key}`, timeoutMs: 2_000 };
  const all = { 'Troupe-From': SHOP_KEY, ...headers };
  return decode((await call('request', { ...head, headers: all }, event))[0]!.data);
}

beforeAll(async () => {
  directory = mkdtempSync('/tmp/troupe-credential-');
  cluster = await startRealCluster({ runtime: 'simulated' });
  admin = cluster.client;
  await admin.create(SECRET);
  credential = await issue('shops', `${GRANT} --publish shop.>`);
  const { contextFile } = credential;
  replicas = await Promise.all(
    ['s1', 's2'].map((name) => hostKinds({ definitions: [Shop], contextFile, name })),
  );
  const { server: servers, creds, ca } = JSON.parse(readFileSync(contextFile, 'utf8'));
  const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace };
  nats = await connectNats({ servers, creds, ca, name: 'spec', ...ports });
  link = new ClusterLink({ ...ports, ...nats }, 'spec', credential.id);
  const inboxPrefix = `_INBOX_troupe-user_${credential.id}`;
  raw = await dial({ servers, inboxPrefix, authenticator: credsAuthenticator(readFileSync(creds)) });
}, 90_000);

afterAll(async () => {
  await Promise.all([...(replicas ?? []), nats, raw].map((one) => one?.close()));
  rmSync(directory, { recursive: true, force: true });
  expect(await cluster?.remove()).toEqual([]);
}, 60_000);

test('two replicas share the actors, apply children, announce facts and hand over', async () => {
  const facts: string[] = [];
  cluster.nats.bus.subscribe('troupe.spec.fact.shops_spec_dev.>', ({ subject }) => facts.push(subject));
  const shops = [...'abcdefghijklmnopqrst'].map((name) => replicas[0]!.actor(Shop, name));
  await Promise.all(shops.map((shop) => shop.apply({})));
  await admin.create({ apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'clerk' } });
  for (const shop of shops)
    await shop.until(({ status }) => status.phase === 'open' && status.seen.length > 0);
  expect(await admin.get('cm', 'a')).toMatchObject({ data: { of: 'a' } });
  expect(facts).toContain(`troupe.spec.fact.${SHOP_KEY}.created`);
  expect((await admin.list('events')).items).toContainEqual(expect.objectContaining({ reason: 'Opening' }));
  const leases = await cluster.nats.store.bucket('troupe_spec_leases');
  await until('both replicas hold shards', async () => {
    const held = await Promise.all(
      [...Array(64).keys()].map((shard) => leases.get(`shops_spec_dev.${shard}`)),
    );
    return (
      String([...new Set(held.map((one) => one && (decode(one.value) as any).host))].sort()) === 's1,s2' ||
      undefined
    );
  });
  // The host's own watch, and one for all that it relays.
  await until('the leases have two consumers', async () => {
    const info = await cluster.nats.bus.request('$JS.API.STREAM.INFO.KV_troupe_spec_leases', encode({}), {
      timeoutMs: 10_000,
    });
    return (decode(info.data) as any).state.consumer_count === 2 || undefined;
  });
  const metrics = await cluster.nats.bus.request(`troupe.spec.metrics.host.${credential.id}.s2`, encode({}), {
    timeoutMs: 5_000,
  });
  expect(metrics.data.length).toBeGreaterThan(0);

  const host = await cluster.pidOf('host');
  const visits = shops.flatMap((shop) => Array.from({ length: 10 }, () => shop.send({ type: 'visit' })));
  await Promise.race(visits);
  process.kill(host, 'SIGSTOP');
  // Longer than one attempt, so that relayed commits have an unknown outcome.
  await systemClock().sleep(ATTEMPT_MS + 200);
  process.kill(host, 'SIGCONT');
  await Promise.all([...visits, replicas.pop()!.close()]);
  for (const shop of shops) expect((await shop.get()).status.visits).toBe(10);
  await shops[1]!.delete();
  await until('the child is deleted', () =>
    admin.get('cm', 'b').then(
      () => undefined,
      () => true,
    ),
  );
});

test('NATS denies it JetStream, the API of administrators and the subjects of others', async () => {
  const publishes = [
    '$JS.API.STREAM.MSG.GET.KV_troupe_spec',
    '$JS.API.DIRECT.GET.KV_troupe_spec.$KV.troupe_spec.secrets.default.key',
    `$JS.API.CONSUMER.CREATE.KV_troupe_spec.x.$KV.troupe_spec.${SHOP_KEY}`,
    `$KV.troupe_spec.${SHOP_KEY}`,
    'troupe.spec.api.get.secrets.default.key',
    'troupe.spec.mail.0.secrets.default.key',
    `troupe.spec.mail.k0.${SHOP_KEY}`,
    'troupe.spec.hosting._.objects',
    'troupe.spec.hosting.000000000000.objects',
    'troupe.spec.trust.user',
    'troupe.spec.beat.host.h1',
    'troupe.spec.beat.kind.tills_spec_dev.s1',
    '_INBOX_troupe-user_000000000000.x',
    'shop.opened',
  ];
  for (const subject of publishes)
    await expect(raw.request(subject)).rejects.toThrow(/Permissions Violation/);
  const subscriptions = [
    '>',
    '_INBOX.>',
    '$KV.>',
    'troupe.spec.mail.>',
    'troupe.spec.mail.k0.tills_spec_dev.>',
  ];
  subscriptions.push('troupe.spec.hosting.*.*', 'troupe.spec.fact.>', 'troupe.spec.metrics.host.n1-host');
  for (const subject of subscriptions)
    expect(String(await raw.subscribe(subject).closed)).toMatch(/Permissions Violation/);
});

test('hosts deny it the records of other kinds and namespaces', async () => {
  const store = (bucket: string, method: string, key: string, body?: object) =>
    call('store', { bucket, method, key, revision: 0 }, body);
  await expect(replicas[0]!.get('secrets', 'key')).rejects.toThrow('cannot get resource "secrets"');
  for (const plural of ['secrets', 'usercredentials', '>'])
    await expect(call('objects', { plurals: [plural], after: 0 })).rejects.toThrow(`--watches ${plural}`);
  await expect(call('changes', { plurals: ['secrets'], after: 1 })).rejects.toThrow('--watches secrets');
  const visible = await call('objects', { plurals: ['serviceaccounts'], after: 0 });
  expect(visible.slice(1).map(({ head }: any) => head.key.split('.')[1])).toEqual(['default', 'default']);
  for (const method of ['get', 'revisions', 'put', 'delete'])
    await expect(store('objects', method, 'secrets.default.key')).rejects.toThrow('may not host secrets');
  await expect(store('objects', 'put', 'configmaps.default.a')).rejects.toThrow('may not host configmaps');
  await expect(store('objects', 'get', 'shops_spec_dev.*.*')).rejects.toThrow('not a valid key');
  await expect(store('objects', 'get', 'shops_spec_dev.other.a')).rejects.toThrow('--all-namespaces');
  const page = (plural: string, namespace: string) => keyOf(pageId({ plural, namespace, name: 'a' }, 0));
  await expect(store('objects', 'get', page('secrets', 'default'))).rejects.toThrow('may not host secrets');
  await expect(store('objects', 'get', page('shops_spec_dev', 'other'))).rejects.toThrow('--all-namespaces');
  await expect(store('leases', 'put', 'shards.0', {})).rejects.toThrow('may not host shards');
  const revision = Number((await admin.get('secrets', 'key')).metadata.resourceVersion);
  expect(await call('store', { bucket: 'objects', method: 'getRevision', key: SHOP_KEY, revision })).toEqual(
    [],
  );
  const metadata = { name: 'a', namespace: 'default' };
  const disguised = { object: { ...SECRET, metadata }, actor: {} };
  await expect(store('objects', 'put', SHOP_KEY, disguised)).rejects.toThrow('not a record of a Shop');
  const involvedObject = { apiVersion: 'v1', kind: 'Pod', name: 'web' };
  const event = { object: { apiVersion: 'v1', kind: 'Event', metadata, involvedObject }, actor: {} };
  await expect(store('events', 'put', 'events.default.a', event)).rejects.toThrow('may not host pods');
});

test('hosts relay only its own messages, as its own user, through RBAC and admission', async () => {
  const body = (name: string) => ({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } });
  const create = (name: string, headers?: object) =>
    mail(`configmaps.default.${name}`, { type: 'object.create', body: body(name) }, headers);
  await expect(mail('secrets.default.key', { type: 'object.patch', body: {} })).rejects.toThrow(
    '--owns secrets',
  );
  await expect(mail('serviceaccounts.default.clerk', { type: 'object.delete' })).rejects.toThrow('--owns');
  await expect(mail('tills_spec_dev.default.a', { type: 'pay' })).rejects.toThrow('--sends tills.spec.dev');
  await expect(mail('configmaps.kube-system.x', { type: 'object.delete' })).rejects.toThrow(
    '--all-namespaces',
  );
  await expect(create('x', { 'Troupe-From': 'host' })).rejects.toThrow('not a valid object key');
  for (const subject of ['troupe.spec.api.get.secrets.default.key', 'troupe.spec.fact.pods.default.a.ready'])
    await expect(call('request', { subject })).rejects.toMatchObject({ code: 'FORBIDDEN' });
  for (const subject of [
    '$JS.API.STREAM.PURGE.KV_troupe_spec',
    '$KV.troupe_spec.secrets.default.key',
    'till.x',
  ])
    await expect(call('publish', { subject })).rejects.toMatchObject({ code: 'FORBIDDEN' });
  const published = new Promise((resolve) => cluster.nats.bus.subscribe('shop.>', resolve));
  await cluster.nats.bus.flush();
  await call('publish', { subject: 'shop.opened' });
  expect(await published).toMatchObject({ subject: 'shop.opened', reply: undefined });

  for (const object of denyPolicy('', 'configmaps')) await admin.create(object);
  const forged = { 'Troupe-User': JSON.stringify({ username: 'root', groups: ['system:masters'] }) };
  await until('the policy applies', async () => {
    const options = { 'Troupe-Options': '{"dryRun":["All"]}' };
    const { message } = await create('denied-configmaps', { ...forged, ...options });
    return /not for service\/shops/.test(message) || undefined;
  });

  const conversion = { strategy: 'Webhook', webhook: { clientConfig: { url: 'https://spec.invalid' } } };
  const definition = { type: 'object.apply', body: { ...Shop.crd, spec: { ...Shop.crd!.spec, conversion } } };
  const asHost = { 'Troupe-From': 'host' };
  await expect(mail('customresourcedefinitions._.tills_spec_dev', definition, asHost)).rejects.toThrow(
    '--kind',
  );
  const stored = await mail('customresourcedefinitions._.shops_spec_dev', definition, asHost);
  expect([stored.kind, stored.spec.conversion?.webhook]).toEqual(['CustomResourceDefinition', undefined]);
});

test('a host does not reply outside the inbox of the credential', async () => {
  const received: string[] = [];
  cluster.nats.bus.subscribe('elsewhere', ({ subject }) => received.push(subject));
  await cluster.nats.bus.flush();
  const head = { bucket: 'objects', method: 'get', key: SHOP_KEY };
  raw.publish(`troupe.spec.hosting.${credential.id}.store`, encodeParts([{ head }]), { reply: 'elsewhere' });
  await raw.request(`troupe.spec.hosting.${credential.id}.store`, encodeParts([{ head }]));
  await cluster.nats.bus.flush();
  expect(received).toEqual([]);
});

test.each([
  [{ kind: 'Till' }, '--kind tills.spec.dev'],
  [{ owns: ['Secret'] }, '--owns secrets'],
  [{ watches: [{ kind: 'Pod', references: () => [] }] }, '--watches pods'],
  [{ namespaced: false }, '--all-namespaces'],
])('a definition with %j does not start, and the error names %s', async (more, flag) => {
  const starting = hostKinds({ definitions: [shopKind(more)], contextFile: credential.contextFile });
  await expect(starting).rejects.toMatchObject({ code: 'FORBIDDEN', message: expect.stringContaining(flag) });
});

test.each([
  ['--kind secrets', 'invalid --kind'],
  ['--kind roles.rbac.authorization.k8s.io', 'invalid --kind'],
  [`${GRANT} --publish $JS.API.>`, 'invalid --publish'],
  [`${GRANT} --publish *.spec.>`, 'invalid --publish'],
  [`${GRANT} --stream KV_troupe_spec`, 'invalid --stream'],
])('credential create %s is refused', async (flags, message) => {
  const result = await cluster.troupe(
    'credential',
    'create',
    'x',
    '--print-permissions',
    ...flags.split(' '),
  );
  expect(result).toMatchObject({ stdout: '', stderr: expect.stringContaining(message) });
});

test("a user's credential does not host kinds", async () => {
  const { stdout } = await cluster.troupe('kubeconfig', 'create', 'bob', '--nats', join(directory, 'bob'));
  const starting = hostKinds({ definitions: [Shop], contextFile: stdout.trim() });
  await expect(starting).rejects.toThrow('"troupe credential create" and --kind');
});

test("the printed permissions are enough on a user's own server", async () => {
  const configuration = (users: object[]) =>
    `${JETSTREAM}\npid_file: pid\nauthorization ${JSON.stringify({ users: [{ user: 'a', password: 'a' }, ...users] })}`;
  await using server = await userNats(configuration([]));
  await using _own = await startCluster({ nats: { servers: server.url, user: 'a', pass: 'a' }, nodes: 0 });
  const file = (name: string) => join(server.directory, name);
  await saveContext(file('context.json'), { cluster: 'dev', server: server.url, user: 'a', pass: 'a' });
  const create = `credential create shops ${GRANT} -A --print-permissions`.split(' ');
  const { stdout, stderr } = await troupe(['--context-file', file('context.json'), ...create]);
  const permissions = JSON.parse(stdout);
  const lacking = {
    ...permissions,
    subscribe: permissions.subscribe.filter((one: string) => !/inspect/.test(one)),
  };
  const users = [
    { user: 's', password: 's', permissions },
    { user: 't', password: 's', permissions: lacking },
  ];
  writeFileSync(file('nats.conf'), `host: "127.0.0.1"\nport: -1\n${configuration(users)}`);
  process.kill(Number(readFileSync(file('pid'), 'utf8')), 'SIGHUP');
  await server.logged(/Reloaded server configuration/);
  const target = {
    servers: server.url,
    pass: 's',
    inboxPrefix: /_INBOX\S+/.exec(stderr)![0],
    definitions: [Shop],
  };
  await using service = await hostKinds({ ...target, user: 's' });
  const shop = service.actor(Shop, { namespace: 'kube-public', id: 'a' });
  await shop.apply({});
  expect((await shop.until(({ status }) => status.phase !== 'opening')).status.phase).toBe('open');
  await expect(hostKinds({ ...target, user: 't' })).rejects.toThrow(/inspect.*no permission to subscribe/);
});

test('actors send and publish with --sends and --publish, and a refusal names the flag', async () => {
  const count: any = assign({ count: ({ context }: any) => context.count + 1 });
  const Till = defineKind({
    kind: 'Till',
    machine: createMachine({ context: { count: 0 }, on: { ring: { actions: count } } }),
  });
  const report = assign({ errors: ({ context, event }: any) => [...context.errors, event.message] });
  const sell = [
    sendTo(() => actorOf(Till, 'ada@spec.dev'), { type: 'ring' }),
    sendTo(() => actorOf('shops.spec.dev', 'a'), { type: 'visit' }),
    ...['sales.core', 'other.core', 'sales.large'].map((subject) => publish({ subject, data: 'sold' })),
    publish({ subject: 'sales.stored', data: 'sold', stream: 'SALES' }),
    publish({ subject: 'sales.lost', data: 'sold', stream: 'MISSING' }),
    publish({ subject: 'sales.elsewhere', data: 'sold', stream: 'ELSEWHERE' }),
  ];
  const on: any = { sell: { actions: sell }, 'outbox.failed': { actions: report } };
  const Clerk = defineKind({ kind: 'Clerk', machine: createMachine({ context: { errors: [] }, on }) });
  const jetStream = async (verb: string, body?: object): Promise<any> =>
    decode((await cluster.nats.bus.request(`$JS.API.${verb}`, encode(body), { timeoutMs: 5_000 })).data);
  await jetStream('STREAM.CREATE.SALES', { name: 'SALES', subjects: ['sales.stored'] });
  await jetStream('STREAM.CREATE.ELSEWHERE', { name: 'ELSEWHERE', subjects: ['private'] });
  await jetStream('STREAM.CREATE.TINY', { name: 'TINY', subjects: ['sales.large'], max_msg_size: 1 });
  cluster.nats.bus.subscribe('sales.large', (message) => message.respond(encode({ isSeen: true })));
  const seen: string[] = [];
  for (const subject of ['*.core', 'troupe.spec.dead.>'])
    cluster.nats.bus.subscribe(subject, (message) => seen.push(message.subject));
  const tills = await issue('tills', '--kind tills.actors.troupe.dev');
  const grant = '--kind clerks.actors.troupe.dev --sends tills.actors.troupe.dev --publish sales.*';
  const clerks = await issue('clerks', grant);
  await using _tills = await hostKinds({ definitions: [Till], contextFile: tills.contextFile });
  await using service = await hostKinds({ definitions: [Clerk], contextFile: clerks.contextFile });
  await service.actor(Clerk, 'bo').send({ type: 'sell' });
  const { status }: any = await service
    .actor(Clerk, 'bo')
    .until(({ status }: any) => status.context.errors.length === 5);
  expect(status.context.errors.sort()).toEqual([
    'stream "ELSEWHERE" does not capture the subject "sales.elsewhere"',
    'stream "MISSING" not found',
    expect.stringContaining('stream "TINY"'),
    expect.stringContaining('--publish other.core'),
    expect.stringContaining('--sends shops.spec.dev'),
  ]);
  const letters = await admin.resource('deadletters').list();
  expect(letters.items.map(({ spec }) => `${spec!.type} ${spec!.code}`).sort()).toEqual([
    'other.core FORBIDDEN',
    'sales.elsewhere NOT_FOUND',
    'sales.large BAD_REQUEST',
    'sales.lost NOT_FOUND',
    'visit FORBIDDEN',
  ]);
  await admin.actor(Till, 'ada@spec.dev').until(({ status }: any) => status.context.count === 1);
  const stored = async () => (await jetStream('STREAM.INFO.SALES')).state.messages || undefined;
  await until('the stream has it', stored);
  await until('all have arrived', () => seen.length >= 4 || undefined);
  expect([...new Set(seen)].sort()).toEqual([
    'sales.core',
    'troupe.spec.dead.clerks_actors_troupe_dev.default.bo',
    `troupe.spec.dead.${SHOP_KEY}`,
  ]);
});

test('a service writes and removes the logs of its own kinds only', async () => {
  const { contextFile } = await issue('chat', '--kind rooms.actors.troupe.dev');
  await using service = await hostKinds({ definitions: [Room], contextFile });
  const room = service.actor(Room, 'r');
  await room.send({ type: 'post', lines: linesOf(40) });
  await room.ask({ type: 'quote', last: 30 }, { until: 'open' });
  const { uid, entries } = await room.readLog();
  expect(entries.map(({ value }) => value)).toEqual([...linesOf(40), linesOf(30, 0, 11).join()]);
  const follower = room.followLog({ after: 41 });
  await follower.next();
  const [{ value }] = await Promise.all([follower.next(), room.send({ type: 'post', lines: ['new'] })]);
  expect(value.entries).toEqual([{ position: 42, value: 'new' }]);
  const key = keyOf(headId({ id: { ...Room.kind, namespace: 'default' }, uid } as any));
  await expect(call('store', { bucket: 'objects', method: 'get', key })).rejects.toThrow(
    'may not host rooms',
  );
  await expect(replicas[0]!.actor(Room, 'r').readLog()).rejects.toThrow('cannot get resource "rooms/log"');
  await room.delete();
  const bucket = await cluster.nats.store.bucket('troupe_spec');
  await until('the log is removed', async () => (await bucket.get(key))?.operation === 'delete' || undefined);
});

test('a new credential takes over from one that is revoked', async () => {
  const { contextFile } = await issue('next', GRANT);
  await using next = await hostKinds({ definitions: [Shop], contextFile });
  expect((await cluster.troupe('credential', 'revoke', 'service/shops')).stdout).toContain('revoked');
  expect((await cluster.troupe('credential', 'list')).stdout).toMatch(
    /service\/next +good.*\nservice\/shops +revoked/,
  );
  for (const shop of [...'acdef'].map((name) => next.actor(Shop, name))) {
    await shop.send({ type: 'visit' });
    expect((await shop.get()).status.visits).toBe(11);
  }
  await expect(admin.get('clusterroles', `troupe:credential:${credential.id}`)).rejects.toThrow('not found');
});

test('a limited service keeps request IDs in pages, and each operation needs its own permission', async () => {
  const Kiosk = defineKind({
    kind: 'Kiosk',
    machine: createMachine({
      context: { sales: 0 },
      initial: 'open',
      on: { sell: { actions: assign({ sales: ({ context }) => context.sales + 1 }) } },
      states: { open: { on: { close: 'closing' } }, closing: { after: { 50: 'closed' } }, closed: {} },
    }),
    requestIds: { retention: '24h' },
  });
  const { contextFile } = await issue('keeper', '--kind kiosks.actors.troupe.dev');
  await using service = await hostKinds({ definitions: [Kiosk], contextFile });
  const kiosk = service.actor(Kiosk, 't');
  const sell = async (at: number) => (await kiosk.ask({ type: 'sell' }, { requestId: `sale-${at}` })).status;
  for (let at = 0; at < 30; at += 1) await sell(at);
  expect(await sell(0)).toEqual({ phase: 'open', context: { sales: 1 } });
  expect((await kiosk.ask({ type: 'close' }, { until: 'closed' })).status.phase).toBe('closed');
  const page = keyOf(pageId({ ...Kiosk.kind, namespace: 'default', name: 't' }, 0));
  expect(await (await cluster.nats.store.bucket('troupe_spec')).get(page)).toMatchObject({
    operation: 'put',
  });

  await admin.apply([
    roleOf('pauser', [rule('create', 'kiosks/pause', 'actors.troupe.dev')]),
    { ...bindingOf('service/keeper', 'ClusterRole/pauser'), metadata: { name: 'pauser' } },
  ]);
  await kiosk.pause();
  for (const verb of ['resume', 'retry', 'cancel', 'forceDelete'] as const)
    await expect(kiosk[verb]()).rejects.toThrow(`cannot create resource "kiosks/${verb.toLowerCase()}"`);
  await expect(kiosk.edit({ state: 'open' })).rejects.toThrow('cannot create resource "kiosks/edit"');
  const { changes } = await admin.history('kiosks', 't');
  expect(changes.at(-1)!.cause).toMatchObject({ name: 'actor.pause', user: 'service/keeper' });
  await cluster.troupe('actor', 'edit', 'kiosk/t', '--state', 'closing', '--patch', '{"sales":7}');
  await cluster.troupe('actor', 'resume', 'kiosk/t');
  await kiosk.until(({ status }) => status.phase === 'closed' && status.context.sales === 7);
  await cluster.troupe('actor', 'delete', 'kiosk/t', '--force');
  await expect(kiosk.get()).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

test('a kind consumes the stream that --stream names, and no other stream or consumer', async () => {
  const { bus, store } = cluster.nats;
  await store.jetStream!.createStream('ITEMS', STREAMS.ITEMS);
  const serve = ({ contextFile }: typeof credential) => hostKinds({ definitions: [Journal], contextFile });
  const kind = '--kind journals.actors.troupe.dev';
  await expect(serve(await issue('denied', kind))).rejects.toThrow('--stream ITEMS');
  const granted = await issue('journals', `${kind} --stream ITEMS`);
  await using service = await serve(granted);
  const dead = new Promise((resolve) =>
    bus.subscribe('troupe.spec.dead.*.*.j', ({ data }) => resolve(decode(data))),
  );
  const tooLarge = new Uint8Array(bus.maxPayloadBytes);
  for (const data of [encode(add(1)), tooLarge, encode({ type: 'veto' }), encode(add(2))])
    await bus.request('items.j', data, { timeoutMs: 10_000 });
  expect(await dead).toMatchObject({ stream: 'ITEMS', sequence: 3, reason: { message: 'vetoed' } });
  const { status } = await service.actor(Journal, 'j').until((now) => now.status.context.items.length > 1);
  expect(status.context.items).toEqual([1, 2]);
  const ref = await store.jetStream!.open(consumerOf('spec', Journal.kind, Journal.subscribes![0]!));
  await until(
    'all are acknowledged',
    async () => (await store.jetStream!.position(ref)).pending === 0 || undefined,
  );
  const [position] = await listPlainRecords(await store.bucket('troupe_spec'), 'streampositions');
  expect(position!.object.spec).toMatchObject({ sequence: 4 });
  const { server: servers, creds, ca } = JSON.parse(readFileSync(granted.contextFile, 'utf8'));
  const { clock, random, trace } = link.world;
  const own = await connectNats({ clock, random, trace, servers, creds, ca, name: 'spec' });
  const relayed = relayedConsumers(new ClusterLink({ ...link.world, ...own }, 'spec', granted.id));
  try {
    await expect(relayed.read('KV_troupe_spec', '>', 1)).rejects.toMatchObject({ code: 'FORBIDDEN' });
    await expect(relayed.position({ ...ref, consumer: 'other' })).rejects.toMatchObject({
      code: 'FORBIDDEN',
    });
    await expect(relayed.ack(ref, ['items.j'])).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  } finally {
    await own.close();
  }
}, 60_000);
