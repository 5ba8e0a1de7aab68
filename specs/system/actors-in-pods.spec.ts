// Runs the manual's actors in pods, the README's program and the assistant example in real containers, on a real
// nats-server with TLS. The containers mount this process's Node.js and the bundled programs.
import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import { connect, credsAuthenticator, type NatsConnection } from '@nats-io/transport-node';
import { build } from 'esbuild';
import { parseAllDocuments } from 'yaml';
import { identityProblem } from '../../actors/access/service-account/pod-identity.ts';
import { expireMarks } from '../../actors/runtime/store/compaction/expired-marks.ts';
import { decodeTombstone } from '../../actors/runtime/store/record/record.ts';
import { encodeParts } from '../../actors/user-kinds/hosting/protocol.ts';
import { readComputerInfo } from '../../drivers/computer/real-computer.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { natsObject, stateOf } from '../support/jetstream-objects.ts';
import { busybox, type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';

jest.setTimeout(120_000);

const namespace = 'shop';
const DENIED = /Permissions Violation/;
const GUIDE = 'docs/guides/actors-in-a-cluster.md';
const REQUIRE =
  "import { createRequire as requireAt } from 'node:module'; const require = requireAt(import.meta.url);";
const blocks = (file: string, language: string) =>
  [...readFileSync(file, 'utf8').matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\`$`, 'gms'))].map(
    ([, text]) => text!,
  );
const manifest = (page: string, at: number) =>
  parseAllDocuments(blocks(page, 'yaml')[at]!).map((one) => one.toJS());
const kinds = (...plurals: string[]) => plurals.map((plural) => `${plural}.actors.troupe.dev`).join();

const AGENCY = `
import { actorOf, defineKind } from 'troupe/actors';
import { createMachine, sendTo } from 'xstate';
import { hostKinds } from './library/connect.ts';
const pay = sendTo(actorOf('bookings.actors.troupe.dev', 'trip'), { type: 'pay' });
const Agency = defineKind({ kind: 'Agency', plural: 'agencies', machine: createMachine({ on: { book: { actions: pay } } }) });
await using client = await hostKinds({ definitions: [Agency] });
const watch = client.watch('bookings', { namespace: 'shop' });
setTimeout(() => client.actor(Agency, { namespace: 'shop', id: 'a' }).send({ type: 'book' }), 10_000);
for await (const { object } of watch) if (object.metadata.name === 'trip' && object.status.phase === 'paid') break;
console.log('booked');`;

const WEB_TIER = `
import { connectApp, defineKind } from 'troupe/actors';
import { createMachine } from 'xstate';
const Booking = defineKind({ kind: 'Booking', machine: createMachine({}) });
const app = await connectApp({ nats: process.env.NATS_URL, kinds: [Booking] });
const pay = (id) => app.actor(Booking, id).ask({ type: 'pay' }).then(({ status }) => status.phase, String);
require('node:http').createServer(async ({ url }, response) => response.end(await pay(url.slice(1)))).listen(3000);`;

const FACTS = `
import { connectApp, defineKind } from 'troupe/actors';
import { createMachine } from 'xstate';
const Booking = defineKind({ kind: 'Booking', machine: createMachine({}) });
await using app = await connectApp({ nats: process.env.NATS_URL, kinds: [Booking] });
await using facts = app.facts(Booking, { since: new Date(Date.now() - 1_800_000) });
console.log((await facts.next()).value.subject);`;

let cluster: RealCluster;
let admin: { server: string; creds: string; ca: string };
let directory: string;
let mounted: string[];
let replicas: { name: string; url: string }[];
const connections: NatsConnection[] = [];

function bundle(name: string, contents: string) {
  return build({
    stdin: { contents, loader: 'ts', resolveDir: resolve('.') },
    alias: { 'troupe/actors': './library/actors/index.ts', troupe: './library/actors/index.ts' },
    outfile: join(directory, `${name}.mjs`),
    banner: { js: REQUIRE },
    bundle: true,
    platform: 'node',
    format: 'esm',
    target: 'node20',
    ignoreAnnotations: true,
  });
}

const apply = (object: any) =>
  cluster.client.apply({ ...object, metadata: { ...object.metadata, namespace } });

function account(name: string, values: Record<string, string>) {
  const entries = Object.entries(values).map(([key, value]) => [`nats.troupe.dev/${key}`, value]);
  return {
    apiVersion: 'v1',
    kind: 'ServiceAccount',
    metadata: { name, annotations: Object.fromEntries(entries) },
  };
}

/** Gives the account more access every 5 s, until the result is disposed. Its pods move to new connections each time. */
function keepAddingAccess(declared: ReturnType<typeof account>): AsyncDisposable {
  const { annotations } = declared.metadata;
  const subjects: string[] = [annotations['nats.troupe.dev/publish'] ?? []].flat();
  let applied: Promise<unknown> | undefined;
  const timer = setInterval(() => {
    subjects.push(`added.${subjects.length}`);
    annotations['nats.troupe.dev/publish'] = subjects.join();
    applied = apply(declared);
  }, 5_000);
  return {
    async [Symbol.asyncDispose]() {
      clearInterval(timer);
      await applied;
    },
  };
}

/** The guide's Deployment, with the account of this name. Without a program, its pods only wait. */
async function deploy(name: string, count: number, program?: string) {
  const deployment = JSON.parse(JSON.stringify(manifest(GUIDE, 0)[1]).replaceAll('bookings', name));
  const { spec } = deployment.spec.template;
  deployment.spec.replicas = count;
  spec.terminationGracePeriodSeconds = program ? 10 : 1;
  spec.volumes = mounted.map((path, at) => ({ name: `v${at}`, hostPath: { path } }));
  Object.assign(spec.containers[0], {
    image: 'busybox',
    command: program ? [process.execPath, join(directory, `${program}.mjs`)] : ['sleep', '3600'],
    env: [{ name: 'HOST', value: '0.0.0.0' }],
    volumeMounts: mounted.map((mountPath, at) => ({ name: `v${at}`, mountPath, readOnly: true })),
    readinessProbe: program && { tcpSocket: { port: 3000 }, periodSeconds: 1 },
  });
  await apply(deployment);
  return until(
    `${name} is ready`,
    async () => {
      const { items } = await cluster.client
        .resource('pods')
        .list({ namespace, labelSelector: `app=${name}` });
      const failed = items.find(({ status }) => status?.containerStatuses?.[0]?.lastState?.terminated);
      if (failed) throw new Error(await logs(failed.metadata.name, '--previous'));
      const ready = items.filter(({ status }) => status?.containerStatuses?.[0]?.ready);
      if (ready.length < count) return undefined;
      return ready.map(({ metadata, status }) => ({
        name: metadata.name,
        url: `http://${status!.podIP}:3000`,
      }));
    },
    60_000,
  );
}

const exec = (pod: string, ...command: string[]) =>
  cluster.troupe('exec', '-n', namespace, pod, '--', ...command);
const run = (pod: string, program: string) => exec(pod, process.execPath, join(directory, `${program}.mjs`));
const logs = async (pod: string, ...flags: string[]) =>
  (await cluster.troupe('logs', '-n', namespace, pod, ...flags)).stdout;

/** Connects a plain client with one of the pod's two credentials. */
async function asPod(pod: string, files = 'actors.json actors.creds') {
  const { stdout } = await exec(pod, 'sh', '-c', `cd /var/run/troupe.dev/nats; cat ${files}`);
  const [, json, creds] = /^(.*?\n})\n(.*)$/s.exec(stdout)!;
  const { url: servers, inbox_prefix: inboxPrefix, subject } = JSON.parse(json!);
  const authenticator = credsAuthenticator(Buffer.from(creds!));
  const dial = () => connect({ servers, inboxPrefix, authenticator, reconnect: false });
  const connection = await dial();
  connections.push(connection);
  const request = async (to: string, body: string | Uint8Array = '') =>
    (await connection.request(to, body, { timeout: 20_000 })).json<any>();
  return { connection, request, dial, subject: subject as string };
}

async function post(url: string, path: string, event: object, headers = {}): Promise<any> {
  const response = await fetch(`${url}/actors/${path}`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: JSON.stringify(event),
  });
  if (!response.ok) throw new Error(`${response.status}: ${await response.text()}`);
  return response.json();
}

async function createStream(stream: { metadata: { name: string } }) {
  await apply(stream);
  const name = `${namespace}/${stream.metadata.name}`;
  await until(
    name,
    async () => stateOf(await cluster.client.get('natsstream', name)) === 'Ready' || undefined,
  );
}

beforeAll(async () => {
  directory = mkdtempSync('/tmp/troupe-pods-');
  mounted = [
    directory,
    process.execPath,
    ...new Set(String(execFileSync('ldd', [process.execPath])).match(/\/\S+/g)),
  ].map((path) => resolve(path));
  cluster = await startRealCluster({
    runtime: 'containerd',
    flags: ['--listen', (await readComputerInfo()).address, '--fact-retention', '1h'],
  });
  admin = JSON.parse(readFileSync(join(cluster.directory, 'context.json'), 'utf8'));
  const readme = blocks('README.md', 'ts')[1]!.replace("directory: 'data'", 'nats: process.env.NATS_URL');
  await bundle('readme', readme);
  const replica = `${readme}await new Promise(() => require('node:net').createServer().listen(3000));`;
  await bundle('bookings', replica);
  await bundle('seats', replica.replace('seat-12A', 'seat-1A'));
  await bundle('agency', AGENCY);
  await bundle('web', WEB_TIER);
  await bundle('caller', blocks(GUIDE, 'js')[0]!);
  await bundle('bot', blocks('docs/reference/facts.md', 'js')[0]!.replace('/state/', '/tmp/'));
  await bundle('facts', FACTS);
  await bundle('service', "import './specs/support/pod-service.ts'");
  await bundle('assistant', "import './examples/assistant/server.ts'");
  for (const name of ['index.html', 'page.css']) cpSync(`examples/assistant/${name}`, join(directory, name));
  writeFileSync(join(directory, 'page.js'), '');
  await cluster.client.create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace } });
});

afterAll(async () => {
  for (const connection of connections) await connection.close();
  const left = await cluster?.remove();
  rmSync(directory, { recursive: true, force: true });
  expect(left).toEqual([]);
});

describe("the README's program", () => {
  let host: string;
  let caller: string;

  test("runs in a Deployment, with its actors in the pod's namespace", async () => {
    await apply(manifest(GUIDE, 0)[0]);
    host = (await deploy('bookings', 1, 'bookings'))[0]!.name;
    expect(await logs(host)).toBe('paid\n');
    const { items } = await cluster.client.list('bookings');
    expect(items).toMatchObject([{ metadata: { namespace }, status: { phase: 'paid' } }]);
  });

  test('a plain NATS client in another pod calls the kind, and can do nothing else', async () => {
    await apply(account('caller', { calls: kinds('bookings') }));
    caller = (await deploy('caller', 1))[0]!.name;
    expect(await run(caller, 'caller')).toMatchObject({ stdout: 'paid\n', stderr: '' });
    const { connection, request, subject } = await asPod(caller);
    for (const path of ['ask.bookings.default.b', 'delete.bookings.shop.seat-14C'])
      expect(await request(`${subject}.${path}`, '{"type":"pay"}')).toMatchObject({ code: 403 });
    for (const denied of ['troupe.spec.mail.*.bookings_actors_troupe_dev.>', 'troupe.spec.metrics.hosts'])
      expect(String(await connection.subscribe(denied).closed)).toMatch(DENIED);
    await expect(request('_INBOX.host')).rejects.toThrow(DENIED);
  });

  test('fails with the name of the annotation in a pod that may not host its kind', async () => {
    const { stderr } = await run(caller, 'readme');
    expect(stderr).toContain('add it to the annotation nats.troupe.dev/kinds of ServiceAccount "caller"');
  });

  test("its pod reaches neither the store, other kinds nor the cluster account's subjects", async () => {
    const { connection, request, subject } = await asPod(host);
    for (const denied of [
      '$JS.API.STREAM.INFO.KV_troupe_spec',
      '$KV.troupe_spec.a',
      'troupe.spec.api.list.secrets._._',
    ])
      await expect(request(denied)).rejects.toThrow(DENIED);
    for (const denied of ['_INBOX.>', 'troupe.spec.mail.*.secrets.>', 'troupe.spec.fact.>'])
      expect(String(await connection.subscribe(denied).closed)).toMatch(DENIED);
    expect(await request(subject.replace(/actor$/, 'api.list.secrets.shop._'))).toMatchObject({ code: 403 });
    for (const [operation, head] of [
      ['store', { bucket: 'objects', method: 'get', key: 'secrets.shop.key' }],
      ['store', { bucket: 'objects', method: 'get', key: 'bookings_actors_troupe_dev.default.b' }],
      ['objects', { plurals: ['secrets'], after: 0 }],
      ['stream', { method: 'read', stream: 'KV_troupe_spec', subject: '>', sequence: 1 }],
    ] as const) {
      const hosting = `troupe.spec.hosting.${subject.split('.')[3]}.${operation}`;
      expect(await request(hosting, encodeParts([{ head }]))).toMatchObject({ code: 403 });
    }
  });

  test("another pod's actor calls the kind, and its watch continues on a new connection", async () => {
    const grant = { kinds: kinds('agencies'), calls: kinds('bookings'), watches: kinds('bookings') };
    const agency = account('agency', { ...grant, lifetime: '10s' });
    await apply(agency);
    const [pod] = await deploy('agency', 1);
    await using _ = keepAddingAccess(agency);
    expect(await run(pod!.name, 'agency')).toMatchObject({ stdout: 'booked\n', stderr: '' });
  });

  test("the reference's bot reports the crashes of its namespace, also those during its restart", async () => {
    await apply(account('bot', { watches: `pods,${kinds('bookings')}`, lifetime: '10s' }));
    const bot = (await deploy('bot', 1))[0]!.name;
    expect((await run(bot, 'facts')).stdout).toBe('bookings_actors_troupe_dev.shop.seat-12A\n');
    const shell = async (script: string) => (await exec(bot, 'sh', '-c', script)).stdout;
    const start = () => shell(`${process.execPath} ${directory}/bot.mjs >>/tmp/out 2>&1 & echo $! >/tmp/pid`);
    const crash = async (name: string, code: number, inNamespace = namespace) => {
      const pod = busybox(name, ['sh', '-c', `echo secret; exit ${code}`], { restartPolicy: 'Never' });
      await cluster.client.create({ ...pod, metadata: { name, namespace: inNamespace } });
      await cluster.client.pod(`${inNamespace}/${name}`).until(({ status }) => status?.phase === 'Failed');
    };
    const reports = (count: number) =>
      until(
        `the bot reports ${count} crashes`,
        async () => {
          const lines = (await shell('sleep 1; grep exited /tmp/out')).split('\n').slice(0, -1);
          return lines.length >= count ? lines : undefined;
        },
        60_000,
      );
    await start();
    await shell('for i in $(seq 30); do test -s /tmp/cursor || sleep 1; done');
    await crash('first', 3);
    await reports(1);
    await shell('kill $(cat /tmp/pid)');
    await crash('foreign', 4, 'default');
    await crash('second', 5);
    await start();
    expect(await reports(2)).toEqual([
      expect.stringMatching(/^pods.shop.first: \w+ exited with 3 \(Error\)$/),
      expect.stringMatching(/^pods.shop.second: \w+ exited with 5 \(Error\)$/),
    ]);
    await shell('kill $(cat /tmp/pid)');
  });

  test('the credential for the most kinds that an account may name is accepted by the server', async () => {
    const plurals = Array.from({ length: 99 }, (_, at) => `things${at}`);
    const largest = () => account('caller', { kinds: kinds(...plurals) });
    while (identityProblem(largest(), 'spec')) plurals.pop();
    expect(plurals.length).toBeGreaterThanOrEqual(30);
    const read = async () => (await exec(caller, 'cat', '/var/run/troupe.dev/nats/actors.creds')).stdout;
    const before = await read();
    await apply(largest());
    await until('the credential is replaced', async () => (await read()) !== before || undefined);
    expect((await asPod(caller)).connection.isClosed()).toBe(false);
  });

  test('the credential ends with the pod', async () => {
    const { connection, dial } = await asPod(host);
    await cluster.client.delete('deployments', 'shop/bookings');
    await connection.closed();
    await expect(dial()).rejects.toThrow(/Authorization Violation/);
  });
});

describe('two replicas whose credentials last 10 seconds', () => {
  let sensor: NatsConnection;
  let declared: ReturnType<typeof account>;
  const stored = async (stream: string) =>
    (await (await jetstreamManager(sensor)).streams.info(stream)).state.messages;

  beforeAll(async () => {
    const [devices, ...streams] = manifest(GUIDE, 1);
    for (const stream of streams) await createStream(stream);
    const more = {
      kinds: kinds('counters', 'devices', 'notices'),
      publish: 'alerts.>,late.>',
      lifetime: '10s',
    };
    Object.assign(devices.metadata.annotations, account('', more).metadata.annotations);
    declared = devices;
    await apply(declared);
    await apply(account('sensor', { publish: 'devices.>', streams: 'ALERTS,LATE' }));
    replicas = await deploy('devices', 2, 'service');
    sensor = (await asPod((await deploy('sensor', 1))[0]!.name, 'context.json user.creds')).connection;
  });

  test('renewals and new connections lose no request or stream message, move no actor and abort no work', async () => {
    const add = async (at: number, id: string) =>
      (await post(replicas[at % 2]!.url, `counters/${id}/ask`, { type: 'add' })).reply.output;
    let probes = 0;
    const owners = new Set();
    await until(
      'both replicas have actors',
      async () => owners.add((await add(0, `p${probes++}`)).pod).size === 2 || undefined,
    );
    await using _ = keepAddingAccess(declared);
    let isWorking = true;
    const work = post(replicas[0]!.url, 'counters/slow/ask', { type: 'work', input: 22_000 }).finally(() => {
      isWorking = false;
    });
    const call = async (id: string) => {
      const pods = new Set();
      for (let expected = 1; isWorking; expected += 1) {
        const { count, pod } = await add(expected, id);
        expect(count).toBe(expected);
        pods.add(pod);
        await setTimeout(50);
      }
      return pods.size;
    };
    let readings = 0;
    const measure = async () => {
      for (; isWorking; readings += 1) {
        await jetstream(sensor).publish('devices.oven.temperature', `{"celsius":${readings % 2 ? 95 : 20}}`);
        await setTimeout(100);
      }
    };
    const [{ reply }, , ...pods] = await Promise.all([work, measure(), ...['a', 'b', 'c', 'd'].map(call)]);
    expect([reply.output, pods]).toEqual(['done', [1, 1, 1, 1]]);
    await until('each reading is applied once, and each alert stored once', async () => {
      const { status }: any = await cluster.client.get('devices', 'shop/oven');
      return (
        (status.context.readings === readings && (await stored('ALERTS')) === readings >> 1) || undefined
      );
    });
    const output = (await Promise.all(replicas.map(({ name }) => logs(name)))).join('');
    expect(output.match(/working|.*(NATS|credential|connection was lost).*/g)).toEqual(['working']);
  });

  test('a request that is repeated through another pod is applied once', async () => {
    for (const { url } of replicas) {
      const { reply } = await post(url, 'counters/once/ask', { type: 'add' }, { 'idempotency-key': 'k' });
      expect(reply.output.count).toBe(1);
    }
  });

  test('a message that cannot be published becomes a dead letter, which a pod redelivers', async () => {
    const letterOf = async (id: string, message: object): Promise<any> => {
      await post(replicas[0]!.url, `notices/${id}/send`, { type: 'post', message });
      return until(
        'the dead letter',
        async () => {
          const { items } = await cluster.client.list('deadletters', { namespace });
          return items.find(({ spec }: any) => spec.publication?.includes(id));
        },
        60_000,
      );
    };
    const denied = await letterOf('payroll', { subject: 'payroll.new', data: 1 });
    expect(denied.spec.message).toContain('add it to the annotation nats.troupe.dev/publish');
    const late = await letterOf('late', { subject: 'late.new', stream: 'LATE', data: 1 });
    expect(late.spec.message).toContain('stream "LATE" not found');
    await createStream(natsObject('Stream', 'late', { name: 'LATE', subjects: ['late.>'] }));
    await cluster.client.redeliver(`shop/${late.metadata.name}`);
    expect(await stored('LATE')).toBe(1);
  });

  test("a deleted actor keeps its stream mark until the pods' consumer has acknowledged the message", async () => {
    await (await jetstreamManager(sensor)).consumers.add('LATE', {
      durable_name: 'c',
      ack_policy: 'explicit',
    });
    const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace, name: 'spec' };
    const { store, close } = await connectNats({
      ...ports,
      servers: admin.server,
      creds: admin.creds,
      ca: admin.ca,
    });
    await using _ = { [Symbol.asyncDispose]: close };
    const marks = { a: { stream: 'LATE', consumer: 'c', sequence: 1, revision: 1 } };
    const kept: unknown[] = [];
    const bucket: any = { delete: (...args: any[]) => kept.push(decodeTombstone(args[3]).outcomes?.marks) };
    const expire = () => expireMarks(bucket, store.jetStream!, { key: 'k', revision: 1 }, { marks } as any);
    await expire();
    await (await (await jetstream(sensor).consumers.get('LATE', 'c')).next())!.ackAck();
    await expire();
    expect(kept).toEqual([marks, undefined]);
  });

  afterAll(() => cluster.client.delete('deployments', 'shop/devices'));
});

test('the assistant example answers through one isolated pod, and a page follows its log on another across new connections', async () => {
  await createStream(natsObject('Stream', 'notices', { name: 'NOTICES', subjects: ['notices.*'] }));
  const assistant = account('assistant', { kinds: kinds('chats'), streams: 'NOTICES', lifetime: '10s' });
  await apply(assistant);
  const [first, second] = (await deploy('assistant', 2, 'assistant')).map(({ url }) => url);
  const headers = { cookie: 'user=ada' };
  const say = (text: string) => post(first!, 'chats/ada:a/ask?until=idle', { type: 'say', text }, headers);
  await say('Hello');
  const log = await fetch(`${second}/actors/chats/ada:a/log/watch`, { headers });
  await using _ = keepAddingAccess(assistant);
  await setTimeout(10_000);
  await say('Count to 5');
  let text = '';
  for await (const chunk of log.body as any) {
    text += Buffer.from(chunk);
    if (text.includes('1 2 3 4 5')) break;
  }
  expect(text).toContain('1 2 3 4 5');
  const chats = await (await fetch(`${second}/chats`, { headers })).json();
  expect(chats).toEqual({ user: 'ada', chats: [{ id: 'ada:a', title: 'Hello' }] });
  expect((await fetch(`${second}/readyz`)).status).toBe(200);
});

// Last, because it ends the credential of the spec's own client.
test('a replica and a web tier keep running when the NATS keys are rotated and retired', async () => {
  await apply(account('seats', { kinds: kinds('bookings') }));
  await apply(account('web', { calls: kinds('bookings') }));
  const [, [web]] = await Promise.all([deploy('seats', 1, 'seats'), deploy('web', 1, 'web')]);
  const pay = async (id: string) => (await fetch(`${web!.url}/${id}`)).text();
  expect(await pay('before')).toBe('paid');
  for (const step of ['rotate', 'retire']) {
    expect(await cluster.troupe('keys', step, 'nats-ca', 'nats')).toMatchObject({ code: 0 });
    expect(await pay(step)).toBe('paid');
  }
  const { stdout } = await cluster.troupe('get', 'pods', '-A', '-l', 'app in (seats,web)', '-o', 'json');
  const unchanged = { status: { containerStatuses: [{ restartCount: 0 }] } };
  expect(JSON.parse(stdout).items).toMatchObject([unchanged, unchanged]);
});
