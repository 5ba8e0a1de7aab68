// Limited credentials on a real cluster. Covers kubectl on the Kubernetes API, and the library, the CLI and a plain
// NATS client on a real nats-server.
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import {
  createInbox,
  credsAuthenticator,
  connect as dial,
  headers,
  type NatsConnection,
} from '@nats-io/transport-node';
import * as t from 'io-ts';
import { createMachine } from 'xstate';
import { type Client, connect, defineKind, hostKinds } from '../../index.ts';
import { buildImage } from '../../lab/registry/image.ts';
import { DocumentedStream } from '../support/documented-stream.ts';
import { ociArchive } from '../support/image-archives.ts';
import { kubectlFor, rowsOf } from '../support/kubectl-run.ts';
import { grantOf, roleOf, rule } from '../support/rbac.ts';
import { busybox, type RealCluster, startRealCluster, troupe, until } from '../support/real-cluster.ts';

jest.setTimeout(60_000);

/** Longer than a stream lasts without the client's keep-alives. */
const SILENCE_MS = 22_000;
const FORBIDDEN = { code: 'FORBIDDEN' };
const configMap = (name: string) => ({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } });

let cluster: RealCluster;
let tempDirectory: string;
const { run, output } = kubectlFor(() => cluster);
const kubeconfig = (line: string) => cluster.troupe('kubeconfig', ...line.split(' '));

async function issue(line: string): Promise<{ id: string; text: string }> {
  const { stdout, stderr } = await kubeconfig(`create ${line}`);
  expect(stderr).toMatch(/^credential "\w+" issued/);
  return { id: stderr.split('"')[1]!, text: stdout.trim() };
}

/** The kubectl flag for a new credential. */
async function kubeconfigFlag(line: string): Promise<string> {
  const { id, text } = await issue(line);
  writeFileSync(join(tempDirectory, id), text);
  return `--kubeconfig ${join(tempDirectory, id)}`;
}

async function textOf(stream: AsyncIterable<Uint8Array>): Promise<string> {
  let text = '';
  for await (const bytes of stream) text += Buffer.from(bytes);
  return text;
}

beforeAll(async () => {
  tempDirectory = mkdtempSync('/tmp/troupe-access-');
  cluster = await startRealCluster({ runtime: 'containerd', flags: ['--fact-retention', '1h'] });
  await cluster.client.create(busybox('web', ['sh', '-c', 'httpd -p 80; echo hello; exec sleep 3600']));
  await cluster.client.pod('web').until(({ status }) => status?.phase === 'Running');
}, 90_000);

afterAll(async () => {
  rmSync(tempDirectory, { recursive: true, force: true });
  expect(await cluster?.remove()).toEqual([]);
}, 60_000);

test('a kubeconfig has the permissions of its role, and revoking it closes its watch', async () => {
  const alice = await kubeconfigFlag('alice --clusterrole view --group dev');
  const watch = run(`${alice} get pods -w`);
  expect(await output(`${alice} auth whoami`)).toMatch(/alice\nGroups +\[dev troupe:credential:/);
  expect(await output(`${alice} auth can-i list pods`)).toBe('yes\n');
  expect((await run(`${alice} auth can-i list pods -A`)).stdout).toBe('no\n');
  expect(await output(`${alice} auth can-i --list`)).toMatch(/deployments.apps .*\[get list watch\]/);
  expect(await output(`${alice} logs web`)).toBe('hello\n');
  expect((await run(`${alice} exec web -- true`)).stderr).toContain('cannot create resource "pods/exec"');

  const role = roleOf('cert-manager:exec', [rule('create', 'pods/exec configmaps')], 'default');
  expect(await output('auth reconcile -f -', JSON.stringify(role))).toContain('cert-manager:exec reconciled');
  await output('create rolebinding system:controller:x --role cert-manager:exec --group dev');
  expect(await output(`${alice} exec web -- echo in`)).toBe('in\n');
  await output(`${alice} create configmap hers`);
  await output('delete configmap hers --as Zoë --as-group system:masters');
  expect((await cluster.troupe('history', 'cm/hers')).stdout).toMatch(/create by alice.*\n.*delete by Zoë/);

  expect((await kubeconfig('revoke alice')).code).toBe(0);
  expect((await run(`${alice} get pods`)).stderr).toContain('You must be logged in');
  expect(rowsOf((await kubeconfig('list')).stdout)[1]!.slice(1, 6)).toEqual([
    'alice',
    'dev',
    'view in default',
    'kubeconfig',
    'revoked',
  ]);
  expect(await output('get rolebindings -o name')).not.toContain('troupe:credential');
  expect(await watch).toMatchObject({ code: 0, stdout: expect.stringContaining('web') });
});

test.each([
  ['--clusterrole view', '--clusterrole does not apply'],
  ['create x --clusterrole veiw', '"veiw" not found'],
  ['create x --ttl soon', 'invalid --ttl'],
  ['revoke x', 'no credential'],
])('kubeconfig %s prints no credential', async (line, message) => {
  expect(await kubeconfig(line)).toMatchObject({ stdout: '', stderr: expect.stringContaining(message) });
});

describe('a NATS credential', () => {
  let id: string;
  let contextFile: string;
  let bob: Client;
  let raw: NatsConnection;
  beforeAll(async () => {
    ({ id, text: contextFile } = await issue(`bob --clusterrole admin --nats ${tempDirectory}/bob`));
    bob = await connect({ contextFile });
    const { server, creds } = JSON.parse(readFileSync(contextFile, 'utf8'));
    const authenticator = credsAuthenticator(readFileSync(creds));
    raw = await dial({
      servers: server,
      authenticator,
      inboxPrefix: `_INBOX_troupe-user_${id}`,
      reconnect: false,
    });
  });
  afterAll(() => Promise.all([bob.close(), raw.close()]));

  test('writes, watches and reads history in its namespace only', async () => {
    const seen = bob
      .resource('configmaps')
      .ref('his')
      .until(({ data }) => data?.a === 'b');
    await bob.apply(configMap('his'));
    await cluster.client.patch('cm', 'his', { data: { a: 'b' } });
    await seen;
    expect((await bob.history('cm', 'his')).changes.map(({ cause }) => cause.user)).toEqual(['bob', 'admin']);
    const denied = [
      () => bob.list('nodes'),
      () => bob.history('cm', 'kube-system/x'),
      () => bob.list('cm', { namespace: 'kube-system', asOf: 1 }),
      () => bob.watch('secrets', { namespace: 'kube-system' })[Symbol.asyncIterator]().next(),
      () => bob.exec('kube-system/x', ['true'], { container: 'a' }),
      () => textOf(bob.logs('kube-system/x', { container: 'a' })),
      () => bob.apply(roleOf('all', [rule('*', '*')], 'default')),
      () => bob.facts().next(),
      () => bob.facts('configmaps').next(),
      () => bob.facts('configmaps.kube-system.*', { since: 1 }).next(),
      () => bob.facts('>', { since: 1 }).next(),
    ];
    for (const request of denied) await expect(request()).rejects.toMatchObject(FORBIDDEN);
  });

  test('streams logs, exec and port-forward', async () => {
    expect(await textOf(bob.logs('web'))).toBe('hello\n');
    const cat = await bob.exec('web', ['sh', '-c', 'cat; exit 3'], { stdin: true });
    const echoed = textOf(cat.stdout);
    await cat.stdin.write('x'.repeat(3_000_000));
    await cat.stdin.end();
    expect([(await echoed).length, await cat.exit]).toEqual([3_000_000, 3]);
    const connection = await bob.portForward('web', 80);
    await connection.write('GET / HTTP/1.0\r\n\r\n');
    expect(await textOf(connection)).toMatch(/^HTTP/);
  });

  test('gets stored and live facts, and continues from a cursor', async () => {
    const since = new Date();
    await cluster.client.create(configMap('first'));
    await cluster.client.create({ ...configMap('x'), metadata: { name: 'x', namespace: 'kube-system' } });
    await using stored = bob.facts('configmaps.default.*', { since });
    await using live = bob.facts('configmaps.default.second');
    expect((await stored.next()).value).toMatchObject({ subject: 'configmaps.default.first' });
    await cluster.client.create(configMap('second'));
    for (const facts of [stored, live])
      expect((await facts.next()).value).toMatchObject({ subject: 'configmaps.default.second' });

    const firstTwo = async (options: object) => {
      const reply = createInbox(`_INBOX_troupe-user_${id}`);
      const messages = raw.subscribe(reply, { max: 2 });
      const body = JSON.stringify({ facts: true, ...options });
      raw.publish(`troupe.spec.user.${id}.api.watch.configmaps.default._`, body, { reply });
      const all: any[] = [];
      for await (const one of messages) all.push(JSON.parse(one.headers!.get('Troupe-End') || one.string()));
      return all;
    };
    const [bookmark, first] = await firstTwo({ since });
    expect((await firstTwo({ cursor: bookmark.cursor }))[1]).toEqual(first);
    expect((await firstTwo({ cursor: first.cursor }))[1].subject).toBe('configmaps.default.second');
    expect((await firstTwo({ cursor: '999999' }))[1]).toMatchObject({ code: 410 });

    const flags = `create bot --watches cm --nats ${tempDirectory}/bot`.split(' ');
    const bot = ['--context-file', (await cluster.troupe('credential', ...flags)).stdout.trim(), 'facts'];
    const replay = ['--since', since.toISOString(), '--count', '2'];
    const { stdout } = await troupe([...bot, 'configmaps.default.*', ...replay]);
    expect(stdout).toMatch(/default\/first +created.*\n.*default\/second +created/);
    expect((await troupe([...bot, 'pods.default.*', ...replay])).stderr).toContain(
      'cannot watch resource "pods"',
    );
  });

  test('gets no stored facts of a former namespace of the same name', async () => {
    const { client } = cluster;
    const namespace = { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'preview' } };
    const create = (name: string) =>
      client.create({ ...configMap(name), metadata: { name, namespace: 'preview' } });
    const since = new Date();
    await client.create(namespace);
    await create('former');
    await client.delete('namespaces', 'preview');
    await until('the name is free', () => client.create(namespace).catch(() => undefined));
    await create('own');
    await client.apply(grantOf('bob', [rule('watch', 'configmaps')], 'preview'));
    const subjects = async () => {
      const seen: string[] = [];
      await using facts = bob.facts('configmaps.preview.*', { since });
      for await (const { subject } of facts) if (seen.push(subject) && subject.endsWith('.own')) break;
      return seen.filter((subject) => !subject.includes('kube-root-ca'));
    };
    expect(await subjects()).toEqual(['configmaps.preview.own']);
    // The creation of the namespace leaves its history.
    for (let change = 0; change < 70; change += 1)
      await client.patch('namespaces', 'preview', { metadata: { labels: { change: `n${change}` } } });
    expect(await subjects()).toEqual(['configmaps.preview.own']);
  });

  test('a client written from the reference gets past 15 s and 1 MiB on every stream', async () => {
    const size = 3_000_000;
    const data = Buffer.from(`${'x'.repeat(999)}\n`.repeat(size / 1000));
    const echo = busybox('echo', ['sh', '-c', 'nc -ll -p 90 -e cat & exec cat']) as any;
    echo.spec.containers[0].stdin = true;
    const { server: servers, creds } = JSON.parse(
      readFileSync(join(cluster.directory, 'context.json'), 'utf8'),
    );
    const admin = await dial({ servers, authenticator: credsAuthenticator(readFileSync(creds)) });
    const useStreams = async (name: string, open: (path: string, body: object) => DocumentedStream) => {
      await cluster.client.create({ ...echo, metadata: { name } });
      await cluster.client.pod(name).until(({ status }) => status?.phase === 'Running');
      const pod = `pods.default.${name}`;
      const exec = open(`exec.${pod}`, { command: ['sh', '-c', 'cat; exit 3'], stdin: true });
      const terminal = open(`exec.${pod}`, {
        command: ['sh', '-c', 'read a; stty size'],
        stdin: true,
        tty: true,
      });
      const log = open(`logs.${pod}`, { follow: true });
      const attach = open(`attach.${pod}`, { stdin: true });
      const port = open(`portforward.${pod}`, { port: 90 });
      await expect(open('logs.pods.default.missing', {}).result).rejects.toMatchObject({ code: 404 });
      await terminal.write('resize', Buffer.from('{"columns":99,"rows":33}'));
      await setTimeout(SILENCE_MS);
      await terminal.write('stdin', Buffer.from('\n'));
      await Promise.all([
        exec.write('stdin', data, true),
        attach.write('stdin', data),
        port.write('data', data),
      ]);
      expect([await exec.result, await terminal.result]).toEqual([{ exitCode: 3 }, { exitCode: 0 }]);
      expect(String(terminal.bytes('stdout'))).toContain('33 99');
      const channels = [
        [exec, 'stdout'],
        [log, 'log'],
        [attach, 'stdout'],
        [port, 'data'],
      ] as const;
      for (const [stream, channel] of channels)
        await until(
          `${name} gets all of ${channel}`,
          async () => stream.bytes(channel).equals(data) || undefined,
        );
      for (const stream of [log, attach, port]) stream.disconnect();
      await Promise.all([log.result, attach.result, port.result]);
    };
    const importImage = async () => {
      const images = ['docker.io/library/plain:1'];
      const root = mkdtempSync(join(tempDirectory, 'image-'));
      writeFileSync(join(root, 'data'), randomBytes(size));
      const archive = await ociArchive(await buildImage(root, {}), ...images);
      const stream = new DocumentedStream(admin, 'troupe.spec.api.import.nodes._.n1', { images });
      await stream.write('archive', archive.subarray(0, 100));
      await setTimeout(SILENCE_MS);
      await stream.write('archive', archive.subarray(100), true);
      await stream.result;
      const removal = new DocumentedStream(admin, 'troupe.spec.api.import.nodes._.n1', {
        images: [],
        remove: images,
      });
      expect(await removal.result).toEqual({ removed: images });
    };
    const inbox = `_INBOX_troupe-user_${id}`;
    await Promise.all([
      useStreams('admins', (path, body) => new DocumentedStream(admin, `troupe.spec.api.${path}`, body)),
      useStreams(
        'bobs',
        (path, body) => new DocumentedStream(raw, `troupe.spec.user.${id}.api.${path}`, body, inbox),
      ),
      importImage(),
    ]).finally(() => admin.close());
  }, 150_000);

  test('works with the CLI', async () => {
    const troupeAsBob = (line: string) => troupe(['--context-file', contextFile, ...line.split(' ')]);
    expect((await troupeAsBob('describe pod web')).stdout).toContain('Running');
    expect((await troupeAsBob('version')).stdout).toContain('Server Version');
    expect((await troupeAsBob('get nodes')).stderr).toContain('User "bob" cannot list resource "nodes"');
    expect((await troupeAsBob(`kubeconfig create x --nats ${tempDirectory}/x`)).stderr).toContain(
      'no permission',
    );
  });

  test("needs permissions to create a user's kind and to send it events", async () => {
    const Lamp = defineKind({
      group: 'example.dev',
      version: 'v1',
      kind: 'Lamp',
      spec: t.type({}),
      events: t.type({ type: t.literal('toggle') }),
      machine: createMachine({
        initial: 'off',
        states: { off: { on: { toggle: 'on' } }, on: { on: { toggle: 'off' } } },
      }),
    });
    await using host = await hostKinds({
      definitions: [Lamp],
      contextFile: join(cluster.directory, 'context.json'),
    });
    const allow = (verbs: string, resources: string) =>
      host.apply(grantOf('bob', [rule(verbs, resources, 'example.dev')], 'default'));
    const lamp = bob.actor(Lamp, 'a');
    await allow('get patch', 'lamps');
    await expect(lamp.apply({})).rejects.toThrow('cannot create resource "lamps"');
    await allow('*', 'lamps');
    await lamp.apply({});
    await expect(lamp.ask({ type: 'toggle' })).rejects.toThrow('cannot create resource "lamps/send"');
    const receiver = { kind: 'lamps.example.dev', namespace: 'default', name: 'a' };
    const letter = (name: string, content: object): any => ({
      apiVersion: 'messaging.troupe.dev/v1',
      kind: 'DeadLetter',
      metadata: { name },
      spec: { kind: receiver.kind, origin: 'actor', code: 'CONFLICT', ...content },
    });
    await host.apply([
      letter('event', { receiver, event: '{"type":"toggle"}' }),
      letter('news', { publication: '{"subject":"news"}' }),
    ]);
    await expect(bob.list('deadletters', { namespace: 'default' })).rejects.toThrow(
      'cannot list resource "deadletters"',
    );
    await expect(bob.redeliver('event')).rejects.toThrow('cannot create resource "deadletters/redeliver"');
    const redelivers = rule('create', 'deadletters/redeliver', 'messaging.troupe.dev');
    await host.apply(grantOf('bob', [redelivers], 'default'));
    await expect(bob.redeliver('event')).rejects.toThrow('cannot create resource "lamps/send"');
    await expect(bob.redeliver('news')).rejects.toThrow('only an administrator');
    await host.apply(grantOf('bob', [redelivers, rule('create', 'lamps/send', 'example.dev')], 'default'));
    await bob.redeliver('event');
    expect(await host.actor(Lamp, 'a').get()).toMatchObject({ status: { phase: 'on' } });
    await allow('create', 'lamps/send');
    expect((await lamp.ask({ type: 'toggle' })).status).toMatchObject({ phase: 'off' });
  });

  test("cannot access the bucket, internal subjects or other users' subjects", async () => {
    const other = '0'.repeat(12);
    const internal = [
      'api.list.secrets._._',
      `user.${other}.api.list.pods._._`,
      'svc.default.web',
      'node.n1.exec',
      'trust.user',
    ];
    for (const subject of [
      '$JS.API.STREAM.MSG.GET.KV_troupe_spec',
      '$KV.troupe_spec.a',
      ...internal.map((tail) => `troupe.spec.${tail}`),
    ])
      await expect(raw.request(subject)).rejects.toThrow(/Permissions Violation/i);
    for (const subject of [
      '>',
      '_INBOX.>',
      `_INBOX_troupe-user_${other}.>`,
      '$KV.>',
      'troupe.spec.fact.>',
      'troupe.spec.from.*.stream.*',
    ])
      expect(String(await raw.subscribe(subject).closed)).toMatch(/Permissions Violation/i);
  });

  test("cannot impersonate a user or use another user's inbox", async () => {
    const api = `troupe.spec.user.${id}.api`;
    const forged = headers();
    forged.set('Troupe-User', '{"username":"admin","groups":["system:masters"]}');
    const send = async (tail: string, body = {}) =>
      (
        await raw.request(`${api}.${tail}`, JSON.stringify(body), { headers: forged, timeout: 10_000 })
      ).json<any>();
    raw.publish(`${api}.create.configmaps.default.stray`, JSON.stringify(configMap('stray')), {
      reply: '_INBOX.a',
    });
    expect((await send('list.secrets._._')).code).toBe(403);
    expect(
      (await send('create.roles.default.all', roleOf('all', [rule('*', '*')], 'default'))).message,
    ).toContain('user "bob"');
    expect((await send('get.configmaps.default.stray')).code).toBe(404);
  });

  test('is disconnected when it is revoked', async () => {
    expect((await kubeconfig(`revoke ${id}`)).stdout).toContain('revoked');
    await until('the server closes the connection', async () => raw.isClosed() || undefined);
    await expect(connect({ contextFile })).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
  });
});
