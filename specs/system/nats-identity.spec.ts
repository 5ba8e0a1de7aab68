// The NATS identities of pods and programs, with real containers, a real nats-server and plain clients.
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import {
  createAccount,
  createOperator,
  createUser,
  encodeAccount,
  encodeOperator,
  encodeUser,
  fmtCreds,
} from '@nats-io/jwt';
import { Kvm } from '@nats-io/kv';
import { Svcm } from '@nats-io/services';
import { connect, credsAuthenticator, headers, type NatsConnection } from '@nats-io/transport-node';
import { APPLICATION_API, grantSizeProblem } from '../../messaging/application-account.ts';
import { userInbox } from '../../messaging/user-subjects.ts';
import { grantFrom } from '../../schemas/access/nats-grant.ts';
import { buildGo } from '../support/go-programs.ts';
import { natsObject, stateOf } from '../support/jetstream-objects.ts';
import { ONE_AT_A_TIME, startResponders } from '../support/nats-programs/responders.ts';
import { grantOf, rule } from '../support/rbac.ts';
import { busybox, type RealCluster, startRealCluster, troupe, until } from '../support/real-cluster.ts';
import { JETSTREAM, type UserNats, userNats } from '../support/user-nats.ts';

jest.setTimeout(90_000);

const DENIED = /Permissions Violation/;
const STORE = 'KV_troupe_spec';
const LIMITS = { conn: -1, subs: -1, data: -1, payload: -1, imports: -1, exports: -1, wildcards: true };
const STORAGE = { mem_storage: -1, disk_storage: -1, streams: -1, consumer: -1 };

let cluster: RealCluster;
let directory: string;
const connections: NatsConnection[] = [];

beforeAll(() => {
  directory = mkdtempSync('/tmp/troupe-identity-');
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

async function removeCluster(): Promise<void> {
  for (const connection of connections.splice(0)) await connection.close();
  expect(await cluster?.remove()).toEqual([]);
}

async function dial(servers: string, creds: string, inboxPrefix?: string): Promise<NatsConnection> {
  const authenticator = credsAuthenticator(Buffer.from(creds));
  const connection = await connect({ servers, authenticator, inboxPrefix, reconnect: false });
  connections.push(connection);
  return connection;
}

async function program(line: string): Promise<NatsConnection> {
  const [name, ...flags] = line.split(' ');
  const made = await cluster.troupe(
    'credential',
    'create',
    name!,
    ...flags,
    '--nats',
    join(directory, name!),
  );
  expect(made.stderr).toMatch(/^credential "\w+" issued/);
  const { url, creds, inbox_prefix } = JSON.parse(readFileSync(made.stdout.trim(), 'utf8'));
  return dial(url, readFileSync(creds, 'utf8'), inbox_prefix);
}

async function shell(pod: string, script: string): Promise<string> {
  const { stdout, stderr } = await cluster.troupe('exec', pod, '--', 'sh', '-c', script);
  expect(stderr).toBe('');
  return stdout;
}

/** Connects with the values that the pod has now. */
async function asPod(pod: string): Promise<NatsConnection> {
  const [url, inbox, ...creds] = (
    await shell(pod, 'echo $NATS_URL; echo $NATS_INBOX_PREFIX; cat $NATS_CREDS')
  ).split('\n');
  return dial(url!, creds.join('\n'), inbox);
}

function declare(name: string, values: Record<string, string>) {
  const annotations = Object.fromEntries(
    Object.entries(values).map(([key, value]) => [`nats.troupe.dev/${key}`, value]),
  );
  return cluster.client.apply({ apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name, annotations } });
}

async function startPod(name: string, serviceAccountName: string): Promise<void> {
  const script = 'mkdir /www; echo hello >/www/index.html; httpd -p 80 -h /www; exec sleep 3600';
  const pod = busybox(name, ['sh', '-c', script], { serviceAccountName });
  await cluster.client.create({ ...pod, metadata: { name, labels: { app: name } } });
  await cluster.client.pod(name).until(({ status }) => status?.phase === 'Running');
}

/** Returns the lines that objects.go prints. */
async function useObjectStores(): Promise<string[]> {
  const objects = join(directory, 'objects');
  await buildGo(['specs/support/nats-programs/objects.go'], objects);
  const contexts = ['archivist', 'photographer'].map((name) => join(directory, name, 'context.json'));
  return (await promisify(execFile)(objects, contexts)).stdout.trim().split('\n');
}

async function subscribeError(connection: NatsConnection, subject: string): Promise<string> {
  return String(await connection.subscribe(subject).closed);
}

describe("on Troupe's own server", () => {
  let admin: NatsConnection;
  let worker: NatsConnection;

  beforeAll(async () => {
    cluster = await startRealCluster({ runtime: 'containerd' });
    const { server, creds } = JSON.parse(readFileSync(join(cluster.directory, 'context.json'), 'utf8'));
    admin = await dial(server, readFileSync(creds, 'utf8'));
    const { streams, consumers } = await jetstreamManager(admin, { apiPrefix: APPLICATION_API });
    for (const name of ['ORDERS', 'PAYROLL']) {
      await streams.add({ name, subjects: [`${name.toLowerCase()}.>`] });
      for (const durable_name of ['worker', 'other'])
        await consumers.add(name, { durable_name, ack_policy: 'explicit' });
    }
    for (const name of ['cache', 'config']) {
      await cluster.client.apply(natsObject('Bucket', name, {}));
      await until(
        `the bucket ${name} is ready`,
        async () => stateOf(await cluster.client.get('natsbucket', name)) === 'Ready' || undefined,
      );
    }
    await cluster.client.create({
      apiVersion: 'v1',
      kind: 'Secret',
      metadata: { name: 'key' },
      stringData: { a: 'b' },
    });
    await declare('worker', {
      streams: 'ORDERS/worker',
      subscribe: 'quotes.*',
      buckets: 'cache',
      'read-only-buckets': 'config',
      // What the servers themselves refuse is tested with this pod.
      isolated: 'false',
    });
    await startPod('worker', 'worker');
    worker = await asPod('worker');
  });
  afterAll(removeCluster);

  test('a pod reaches the loopback server, and uses what its account declares', async () => {
    const script = 'cat $NATS_CONTEXT; sleep 1 | nc $(echo $NATS_URL | cut -d/ -f3 | tr : " ") | head -c 4';
    const [, context, greeting] = /^(.*})\n(.*)$/s.exec(await shell('worker', script))!;
    expect([JSON.parse(context!).creds, greeting]).toEqual(['/var/run/troupe.dev/nats/user.creds', 'INFO']);

    const producer = await program('producer --publish orders.>,quotes.* --bucket config');
    await jetstream(producer).publish('orders.new', 'one');
    const message = await (await jetstream(worker).consumers.get('ORDERS', 'worker')).next();
    expect([message!.string(), await message!.ackAck()]).toEqual(['one', true]);

    worker.subscribe('quotes.*', { callback: (_, request) => void request.respond('9') });
    await worker.flush();
    expect((await producer.request('quotes.tea')).string()).toBe('9');

    const config = await new Kvm(worker).open('config');
    const watch = (await config.watch())[Symbol.asyncIterator]();
    await (await new Kvm(producer).open('config')).put('mode', 'fast');
    expect((await watch.next()).value.string()).toBe('fast');
    await expect(config.put('mode', 'slow')).rejects.toThrow(DENIED);
    const cache = await new Kvm(worker).open('cache');
    await cache.put('a', '1');
    expect((await cache.get('a'))!.string()).toBe('1');
  });

  test('everything else is denied', async () => {
    const copy = JSON.stringify({
      name: 'ORDERS',
      sources: [{ name: STORE }],
      republish: { src: '>', dest: 'quotes.x' },
    });
    for (const subject of [
      'orders.new',
      'troupe.spec.api.get.secrets.default.key',
      '$KV.troupe_spec.secrets.default.key',
      '$SYS.REQ.SERVER.PING',
      ...[
        'CREATE.COPY',
        'CREATE.ORDERS',
        'UPDATE.ORDERS',
        'UPDATE.KV_cache',
        'DELETE.ORDERS',
        'SNAPSHOT.ORDERS',
        `MSG.GET.${STORE}`,
      ].map((verb) => `$JS.API.STREAM.${verb}`),
      ...[
        'MSG.NEXT.ORDERS.other',
        'MSG.NEXT.PAYROLL.worker',
        'CREATE.ORDERS.mine',
        `CREATE.${STORE}`,
        'LIST.ORDERS',
      ].map((verb) => `$JS.API.CONSUMER.${verb}`),
      '$JS.ACK.ORDERS.other.1.1.1.1.0',
      '$JS.API.DIRECT.GET.KV_cache.$KV.cache.a',
    ])
      await expect(worker.request(subject, copy)).rejects.toThrow(DENIED);
    for (const subject of ['>', '*.>', '_INBOX.>', '_INBOX.*.>', 'troupe.>', 'orders.>', '$KV.>', '_R_.>'])
      expect(await subscribeError(worker, subject)).toMatch(DENIED);
  });

  test("reply and deliver subjects reach neither the store, Troupe's subjects nor other inboxes", async () => {
    const seen: string[] = [];
    const forged = ['$KV.troupe_spec.forged', 'troupe.spec.api.delete.secrets.default.key'];
    const spies = forged.map((subject) =>
      admin.subscribe(subject, { callback: () => void seen.push(subject) }),
    );
    await admin.flush();
    const rollup = headers();
    rollup.set('Nats-Rollup', 'all');
    const tap = { name: 'TAP', subjects: ['_INBOX.*.*.*'], republish: { src: '>', dest: 'quotes.tap' } };
    await worker.request('$KV.cache.record', JSON.stringify(tap), { headers: rollup, timeout: 5_000 });
    const stored = [
      `$JS.API.STREAM.DELETE.${STORE}`,
      '$JS.API.STREAM.CREATE.TAP',
      '$JS.API.STREAM.DELETE.PAYROLL',
    ];
    for (const reply of [...forged, ...stored]) {
      // The status of a pull that finds nothing has no body, and so is a valid request to delete a stream.
      worker.publish('$JS.API.CONSUMER.MSG.NEXT.ORDERS.worker', '{"no_wait":true}', { reply });
      worker.publish('$JS.API.STREAM.MSG.GET.KV_cache', '{"last_by_subj":"$KV.cache.record"}', { reply });
      worker.publish('$KV.cache.other', '', { reply });
      const config = { deliver_subject: reply, ack_policy: 'none' };
      await worker.request(
        '$JS.API.CONSUMER.CREATE.KV_cache',
        JSON.stringify({ stream_name: 'KV_cache', config }),
      );
    }
    // This reply follows the statuses of the earlier pulls.
    await worker.request('$JS.API.CONSUMER.MSG.NEXT.ORDERS.worker', '{"expires":200000000}', {
      timeout: 5_000,
    });
    expect((await cluster.client.get('secrets', 'key')).metadata.name).toBe('key');
    const names = await (await jetstreamManager(admin, { apiPrefix: APPLICATION_API })).streams
      .names()
      .next();
    expect([seen, names]).toEqual([[], ['KV_cache', 'KV_config', 'ORDERS', 'PAYROLL']]);
    for (const spy of spies) spy.unsubscribe();
  });

  test('a stream of the application account cannot source or mirror the store', async () => {
    const { streams } = await jetstreamManager(admin, { apiPrefix: APPLICATION_API });
    await streams.add({ name: 'MIRROR', mirror: { name: STORE } });
    await streams.add({ name: 'SOURCE', sources: [{ name: STORE }] });
    for (const name of ['MIRROR', 'SOURCE']) {
      const { state } = await until(`${name} has failed`, async () => {
        const info = await streams.info(name);
        return (info.mirror ?? info.sources![0])!.error ? info : undefined;
      });
      expect(state.messages).toBe(0);
      await streams.delete(name);
    }
  });

  test('a context for the application account lists its services, and can be revoked', async () => {
    const env = { XDG_CONFIG_HOME: directory };
    const run = (...args: string[]) => troupe(args, undefined, env);
    const { stdout } = await run(
      'nats',
      'context',
      '--account',
      'application',
      '--directory',
      cluster.directory,
    );
    expect(stdout).toContain('nats --context troupe-spec-apps micro ls');
    const { url, creds } = JSON.parse(
      readFileSync(join(directory, 'nats/context/troupe-spec-apps.json'), 'utf8'),
    );
    expect(statSync(creds).mode & 0o777).toBe(0o600);
    const viewer = await dial(url, readFileSync(creds, 'utf8'));
    const service = await program('prices --subscribe $SRV.>');
    await new Svcm(service as never).add({ name: 'prices', version: '1.0.0' });
    await service.flush();
    expect((await viewer.request('$SRV.PING')).json()).toMatchObject({ name: 'prices' });
    await expect(viewer.request('troupe.spec.api.get.secrets.default.key')).rejects.toThrow(/no responders/);
    expect((await run('get', 'pods', '--context', 'troupe-spec-apps')).stderr).toContain(
      'is for the application account',
    );
    expect((await run('nats', 'context', '--account', 'system')).stderr).toContain(
      'use cluster or application',
    );
    await cluster.troupe('credential', 'revoke', 'service/nats-context');
    await viewer.closed();
  });

  test("the Go client uses all of an object store's grant, and no other store", async () => {
    const guide = readFileSync('docs/guides/jetstream-objects.md', 'utf8');
    const manifest = /## Object stores.*?```yaml\n(.*?)```/s.exec(guide)![1]!;
    for (const name of ['files', 'photos', 'vault']) {
      await cluster.client.apply(manifest.replaceAll('files', name));
      await until(
        name,
        async () => stateOf(await cluster.client.get('natsstream', name)) === 'Ready' || undefined,
      );
    }
    await program('photographer --object-store photos');
    await program('archivist --object-store files --read-only-object-store photos');
    expect(await useObjectStores()).toEqual([
      'watch: a',
      'get: 3000000 bytes',
      'replaced: 3 bytes in 2 messages',
      'link: 3 bytes',
      'link to photos: 5 bytes',
      'list: a cat link',
      'deleted: 3 messages',
      'put to photos: denied',
      'delete from photos: denied',
      'open vault: denied',
      'seal: denied',
      'delete files: denied',
    ]);
  });

  test("a credential with a Service's subject can send requests to that Service only", async () => {
    const metadata = { name: 'web', annotations: { 'troupe.dev/nats': 'http' } };
    await cluster.client.create({
      apiVersion: 'v1',
      kind: 'Service',
      metadata,
      spec: { selector: { app: 'worker' }, ports: [{ port: 80 }] },
    });
    const caller = await program('caller --service web');
    const reply = await until('the Service replies', () =>
      caller.request('troupe.spec.svc.default.web').catch(() => undefined),
    );
    expect(reply.string()).toBe('hello\n');
    await expect(caller.request('troupe.spec.svc.default.other')).rejects.toThrow(DENIED);
    expect((await cluster.troupe('credential', 'revoke', 'service/caller')).code).toBe(0);
    await caller.closed();
  });

  test('a limited user calls a Service through a host, with the permission services/proxy', async () => {
    const { stderr } = await cluster.troupe('kubeconfig', 'create', 'ci', '--nats', join(directory, 'ci'));
    const id = stderr.split('"')[1]!;
    const creds = readFileSync(join(directory, 'ci', 'user.creds'), 'utf8');
    const user = await dial(admin.getServer(), creds, userInbox(id));
    const call = async (name: string) =>
      (await user.request(`troupe.spec.user.${id}.svc.default.${name}`, '', { timeout: 10_000 })).string();
    await cluster.client.apply(grantOf('ci', [rule('create', 'services/proxy', '', 'web')], 'default'));
    expect(await call('web')).toBe('hello\n');
    expect(JSON.parse(await call('other'))).toMatchObject({ code: 403 });
  });

  test('the largest grant fits in the line with which a client connects', async () => {
    const subjects = Array.from({ length: 400 }, (_, at) => `s${at}`);
    const grant = () => grantFrom((part) => (part === 'publish' ? subjects : []), 'default');
    while (grantSizeProblem(grant(), 'spec')) subjects.pop();
    expect((await program(`large --publish ${subjects}`)).isClosed()).toBe(false);
  });

  test('a changed declaration replaces the credential', async () => {
    await declare('worker', { publish: 'orders.>', isolated: 'false' });
    await worker.closed();
    worker = await asPod('worker');
    expect((await jetstream(worker).publish('orders.new')).seq).toBe(2);
    await expect(worker.request('$KV.cache.a')).rejects.toThrow(DENIED);
  });

  test('an isolated pod connects only through its node, which refuses a foreign reply subject', async () => {
    await declare('isolated', { buckets: 'cache' });
    await startPod('isolated', 'isolated');
    const script = 'sleep 1 | nc $(echo $NATS_URL | cut -d/ -f3 | tr : " ") | head -c 4';
    expect(await shell('isolated', script)).toBe('INFO');
    await expect(dial(admin.getServer(), await shell('isolated', 'cat $NATS_CREDS'))).rejects.toThrow(
      /Authorization Violation/,
    );
    const pod = await asPod('isolated');
    pod.publish('$KV.cache.b', '2', { reply: 'payroll.forged' });
    await (await new Kvm(pod).open('cache')).put('a', '3');
    const { streams } = await jetstreamManager(admin, { apiPrefix: APPLICATION_API });
    expect((await streams.info('PAYROLL')).state.messages).toBe(0);
  });

  test('pods follow a rotation of the keys', async () => {
    for (const step of ['rotate nats', 'retire nats --force'])
      expect(
        await cluster.troupe('keys', ...step.split(' '), '--directory', cluster.directory),
      ).toMatchObject({ code: 0 });
    worker = await until('the pod connects', () => asPod('worker').catch(() => undefined));
    expect((await jetstream(worker).publish('orders.new')).seq).toBe(3);
    const isolated = await until('the isolated pod connects', () => asPod('isolated').catch(() => undefined));
    expect((await (await new Kvm(isolated).open('cache')).get('a'))!.string()).toBe('3');
    const writer = await program('writer --object-store files');
    const purge = () => writer.request('$JS.API.STREAM.PURGE.OBJ_files', '{"filter":"$O.files.C.none"}');
    const reply = await until('a host serves purges', () => purge().catch(() => undefined));
    expect(reply.json()).toMatchObject({ success: true });
  });

  test('the credential ends with the pod', async () => {
    const creds = await shell('worker', 'cat $NATS_CREDS');
    await cluster.client.delete('pods', 'worker');
    await worker.closed();
    await expect(dial(admin.getServer(), creds)).rejects.toThrow(/Authorization Violation/);
  });
});

describe("on the user's own operator-mode server", () => {
  const [operator, own, apps, signingKey, user] = [
    createOperator(),
    createAccount(),
    createAccount(),
    createAccount(),
    createUser(),
  ];
  let server: UserNats;
  let flags: string[];

  beforeAll(async () => {
    const system = createAccount();
    const limits = { ...LIMITS, ...STORAGE };
    const signer = { signer: operator };
    const accounts = [
      [system, await encodeAccount('SYS', system, { limits: LIMITS }, signer)],
      [own, await encodeAccount('TROUPE', own, { limits }, signer)],
      [
        apps,
        await encodeAccount('APPS', apps, { limits, signing_keys: [signingKey.getPublicKey()] }, signer),
      ],
    ] as const;
    // Pods reach this server without the relay.
    server = await userNats(`${JETSTREAM}
host: "0.0.0.0"
operator: "${await encodeOperator('own', operator)}"
system_account: ${system.getPublicKey()}
resolver: MEMORY
resolver_preload { ${accounts.map(([key, jwt]) => `${key.getPublicKey()}: "${jwt}"`).join(', ')} }`);
    writeFileSync(join(directory, 'troupe.creds'), fmtCreds(await encodeUser('troupe', user, own), user));
    writeFileSync(join(directory, 'apps.nk'), signingKey.getSeed());
    flags = [
      '--server',
      server.url.replace('0.0.0.0', '127.0.0.1'),
      '--creds',
      join(directory, 'troupe.creds'),
      '--nats-signing-key',
      join(directory, 'apps.nk'),
    ];
    cluster = await startRealCluster({
      runtime: 'containerd',
      flags: [...flags, '--nats-account', apps.getPublicKey()],
    });
  });
  afterAll(async () => {
    await removeCluster();
    await server[Symbol.asyncDispose]();
  });

  test('the signing key issues short-lived credentials, which are renewed in place', async () => {
    await declare('echo', { subscribe: 'echo', lifetime: '10s' });
    await startPod('echo', 'echo');
    const caller = await program('outside --publish echo');
    const first = await until('the pod connects', () => asPod('echo').catch(() => undefined));
    // The proxy closes it before the server reports that the credential has expired.
    expect(await first.closed()).toBeUndefined();
    await until('the renewed credential replies', async () => {
      const renewed = await asPod('echo');
      renewed.subscribe('echo', { callback: (_, request) => void request.respond(request.data) });
      await renewed.flush();
      return (await caller.request('echo', 'hi')).string() === 'hi' || undefined;
    });
    expect((await cluster.troupe('credential', 'revoke', 'service/outside')).stderr).toMatch(
      /revoke the user U\w+ with your operator's key/,
    );
  });

  test('the C client serves through renewals, also those of a new agent, one replica at a time', async () => {
    const values = { lifetime: '40s', isolated: 'false' };
    const { reconnected, remove } = await startResponders(cluster, directory, 'direct', values);
    expect(await reconnected(1)).toEqual(ONE_AT_A_TIME);
    await cluster.restarted('node', await cluster.kill('node'));
    expect(await reconnected(2)).toEqual(ONE_AT_A_TIME);
    await remove();
  }, 180_000);

  test('without the import, a stream is not created in the account of the cluster', async () => {
    await cluster.client.apply(natsObject('Stream', 'orders', {}));
    const { status }: any = await until('the stream has a status', async () => {
      const object = await cluster.client.get('natsstream', 'orders');
      return stateOf(object) && object;
    });
    const message = expect.stringContaining(`import its service $JS.API.> as ${APPLICATION_API}.>`);
    expect([status.account, ...status.conditions]).toMatchObject([undefined, { status: 'False', message }]);
  });

  test("the cluster's own account is refused", async () => {
    const other = ['--directory', join(directory, 'other'), '--runtime', 'simulated', '-d'];
    const { stderr } = await troupe(['up', ...other, ...flags, '--nats-account', own.getPublicKey()]);
    expect(stderr).toContain('--nats-account must not be the account of --creds');
  });
});
