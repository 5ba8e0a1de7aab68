// `startLab` on one lab of two nodes: image archives, forwarded ports under faults, steps, writes and the report.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { ObjectIndex } from '../../lab/engine/objects.ts';
import {
  type InjectedFault,
  NoAnswerError,
  type StartedLab,
  startLab,
  WritesError,
} from '../../lab/index.ts';
import { readLab } from '../../lab/machines/lab.ts';
import { Forwarder } from '../../lab/machines/testing/forwarder.ts';
import { buildBusybox } from '../../lab/registry/images.ts';
import type { Report } from '../../lab/reports/report.ts';
import type { StepSpec } from '../../lab/scenarios/spec.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { dockerArchive, ociArchive } from '../support/image-archives.ts';
import { labLeftovers } from '../support/lab.ts';
import { askStore, numberStore, openStore, StoreConnection } from '../support/number-store.ts';

const PASSWORD = 'correct-horse-battery';
const SECRET = {
  apiVersion: 'v1',
  kind: 'Secret',
  metadata: { name: 'db' },
  stringData: { password: PASSWORD },
};
/** The names of the steps that a test expects to fail. */
const FAILING_STEPS = ['step:fails'];
const work = mkdtempSync(join(tmpdir(), 'troupe-lab-api-'));
const pod = (name: string) => ({ kind: 'Pod', name });
/** A test that fails must not leave its faults to the next. */
const injected: InjectedFault[] = [];
const others: StartedLab[] = [];
let lab: StartedLab;

jest.setTimeout(300_000);
afterEach(async () => {
  await Promise.allSettled(others.splice(0).map((other) => other.stop()));
  await Promise.allSettled(injected.splice(0).map((fault) => fault.heal()));
});
beforeAll(async () => {
  const image = await buildBusybox(work);
  const images = [join(work, 'docker.tar.gz'), join(work, 'oci.tar')];
  writeFileSync(images[0]!, gzipSync(await dockerArchive(image, ['first:1', 'store:latest'])));
  writeFileSync(images[1]!, await ociArchive(image, 'registry.example/team/store:2'));
  writeFileSync(join(work, 'secret.yaml'), JSON.stringify(SECRET));
  const stores = [
    ...numberStore('a', 'n1', 'store'),
    ...numberStore('b', 'n2', 'registry.example/team/store:2'),
  ];
  const report = join(work, 'out');
  lab = await startLab({ nodes: 2, images, manifests: [work, ...stores], report, accept: FAILING_STEPS });
  const inject = lab.inject.bind(lab);
  lab.inject = async (step) => {
    const fault = await inject(step);
    injected.push(fault);
    return fault;
  };
});
afterAll(async () => {
  await lab?.stop().catch(() => {});
  rmSync(work, { recursive: true });
});

/** Gives a packet that should not arrive the time to do so. */
const listen = () => lab.run({ type: 'wait', duration: '1s' });

test.each(['service/a', 'service/default/a-pods', 'pod/a'])(
  '%s is reached from each side',
  async (target) => {
    for (const from of [undefined, 'node/n1', 'node/n2', 'pod/a', 'pod/default/b']) {
      const forward = await lab.forward(target, { from, port: from && 'store' });
      expect([from, await askStore(forward, 'add reached 1')]).toEqual([from, 'ok']);
      await forward.close();
    }
  },
);

test('the server sees the address of the pod in which a connection starts', async () => {
  const { status } = await lab.client.resource('pods').get('b');
  expect(await askStore(await lab.forward('pod/a', { from: 'pod/b' }), 'peers')).toContain(
    `${status!.podIP}:`,
  );
});

test('a half-closed connection delivers all bytes, and a closed port resets', async () => {
  const { host, port } = await lab.forward('pod/a');
  const payload = '0123456789'.repeat(1_000_000);
  expect((await text(connect(port, host).end(`echo\n${payload}`))) === `hello\n${payload}`).toBe(true);
  expect(await new StoreConnection(await lab.forward('pod/a', { port: 1 })).next()).toBe('ECONNRESET');
});

test.each([
  ['node/n1', 'node/n2', { target: 'n1' }],
  ['node/n2', 'pod/b', { target: pod('a'), peers: pod('b') }],
])('in a partition, %s is served and %s hears nothing until it heals', async (near, far, sides) => {
  const nearPort = await lab.forward('service/a', { from: near });
  const served = await openStore(nearPort);
  const cutOff = await openStore(await lab.forward('service/a', { from: far }));
  const fault = await lab.inject({ type: 'partition', ...sides });
  cutOff.socket.write('add cut 1\n');
  expect([await served.ask('add cut 2'), await askStore(nearPort, 'add cut 3')]).toEqual(['ok', 'ok']);
  await listen();
  expect(cutOff.heard).toEqual([]);
  await fault.heal();
  expect(await cutOff.next()).toBe('ok');
});

test.each(['node/n1', 'node/n2', 'pod/b'])(
  'a test awaits the lost reply to a request from %s',
  async (from) => {
    const forward = await lab.forward('service/a', { from });
    const key = from.replace('/', '-');
    const connection = await openStore(forward);
    const fault = await lab.inject({ type: 'network-loss', target: 'a', port: 7000, direction: 'out' });
    let hasHit = false;
    const hit = fault.hit().then(() => (hasHit = true));
    // The server acknowledges half a line, and does not reply to it.
    connection.socket.write(`add ${key}`);
    await listen();
    expect(hasHit).toBe(false);
    connection.socket.write(' 7\n');
    await hit;
    await lab.run({ type: 'exec', target: 'a', command: ['grep', '-rq', '7', `/data/${key}`] });
    expect(connection.heard).toEqual([]);
    await fault.heal();
    await fault.hit();
    expect(await connection.next()).toBe('ok');
    await lab.run({ type: 'connection-reset', target: 'a', port: 7000 });
    expect(await connection.next()).toBe('ECONNRESET');
    const refusal = await lab.inject({ type: 'connection-refusal', target: 'a' });
    expect(await new StoreConnection(forward).next()).toBe('ECONNRESET');
    await refusal.hit();
    await refusal.heal();
    await forward.close();
  },
);

test('a lost acknowledgement is not a hit', async () => {
  const forward = await lab.forward('pod/a', { from: 'pod/b' });
  const connection = await openStore(forward);
  const fault = await lab.inject({ type: 'network-loss', target: 'a', peers: 'b', direction: 'out' });
  connection.socket.write('add');
  await listen();
  await Promise.all([expect(fault.hit()).rejects.toThrow('packets without data'), fault.heal()]);
  await forward.close();
});

test.each(['connection-refusal', 'network-loss'] as const)(
  "the lab's own probes are no hit for a %s",
  async (type) => {
    const fault = await lab.inject({ type, target: 'a', duration: '2s' });
    await expect(fault.hit()).rejects.toThrow('hit nothing');
  },
);

test('a readiness probe is not a hit, but a request from the same node is', async () => {
  const [probed] = numberStore('probed', 'n1', 'store') as [{ spec: { containers: object[] } }];
  Object.assign(probed.spec.containers[0]!, {
    readinessProbe: { tcpSocket: { port: 7000 }, periodSeconds: 1 },
  });
  await lab.run({ type: 'apply', objects: [probed] } as StepSpec);
  try {
    await lab.run({ type: 'settle' });
    const step = { type: 'connection-refusal', target: 'probed', duration: '3s' } as const;
    await expect((await lab.inject(step)).hit()).rejects.toThrow('affected only probes');
    const forward = await lab.forward('pod/probed', { from: 'node/n1' });
    const fault = await lab.inject(step);
    expect(await new StoreConnection(forward).next()).toBe('ECONNRESET');
    await fault.hit();
  } finally {
    await lab.client.delete('pods', 'probed', { gracePeriodSeconds: 0 });
  }
});

test('ports and faults work while the control plane is down', async () => {
  const outage = await lab.inject({ type: 'store-outage' });
  const connection = await openStore(await lab.forward('service/b', { from: 'pod/a', port: '7000' }));
  const pause = await lab.inject({ type: 'pod-pause', target: 'b' });
  expect(pause.targets).toEqual(['default/b']);
  connection.socket.write('add paused 1\n');
  await listen();
  expect(connection.heard).toEqual([]);
  await Promise.all([pause.heal(), pause.heal(), outage.heal()]);
  expect(await connection.next()).toBe('ok');
  await lab.run({ type: 'settle' });
});

test('a node stays cordoned until the last of its drains is healed', async () => {
  const budget = { minAvailable: 2, selector: {} };
  await lab.client.resource('poddisruptionbudgets').create({ metadata: { name: 'all' }, spec: budget });
  const drain = () => lab.inject({ type: 'node-drain', target: 'n2' });
  const cordons = [];
  for (const fault of [await drain(), await drain()]) {
    await fault.heal();
    cordons.push((await lab.client.resource('nodes').get('n2')).spec?.unschedulable);
  }
  expect(cordons).toEqual([true, undefined]);
});

test.each<[string, () => Promise<unknown>]>([
  ['no Service default/c', () => lab.forward('service/c')],
  ['no running node/h1', () => lab.forward('pod/a', { from: 'node/h1' })],
  ['options.from: must be node/NAME', () => lab.forward('pod/a', { from: 'n1' })],
  ['which declares 7000 (store)', () => lab.forward('service/a', { port: 80 })],
  ['select nothing', () => lab.inject({ type: 'pod-pause', target: 'c' })],
  ['select nothing', () => lab.run({ type: 'serial', steps: [{ type: 'pod-kill', target: 'c' }] })],
  ['hit nothing: it found no peer', () => lab.inject({ type: 'partition', target: pod('a'), peers: 'c' })],
  ['hit nothing', () => lab.inject({ type: 'container-kill', target: 'a', container: 'other' })],
  [
    'no packet',
    async () => (await lab.inject({ type: 'network-loss', target: 'a', peers: 'b', percent: 100 })).heal(),
  ],
  ['no open connection on port 1', () => lab.inject({ type: 'connection-reset', target: 'a', port: 1 })],
  [
    'no new connection',
    async () =>
      (await lab.inject({ type: 'connection-refusal', target: 'a', port: 1, duration: '1ms' })).hit(),
  ],
  ['target.name: Unsupported value: "n3"', () => lab.inject({ type: 'node-kill', target: 'n3' })],
  ['only troupe sim run supports watch-break', () => lab.inject({ type: 'watch-break' })],
  ['settle is not a fault', () => lab.inject({ type: 'settle' } as never)],
  [
    'only 2 of its 3 pods',
    () => lab.run({ type: 'exec', name: 'fails', target: {}, count: 3, command: ['true'] }),
  ],
  ['is undefined', () => lab.inject({ type: 'pod-pause', target: undefined })],
  [
    'is undefined',
    () => lab.run({ type: 'serial', steps: [{ type: 'pod-kill', target: { name: undefined } }] }),
  ],
  ['{kind: Pod, name: a}', () => lab.inject({ type: 'partition', target: 'a', peers: 'b' })],
  ['duration: set it', () => lab.run({ type: 'node-kill' })],
  [
    'exited with code 3: <redacted>',
    () =>
      lab.run({
        type: 'exec',
        name: 'fails',
        target: 'a',
        command: ['sh', '-c', `echo ${PASSWORD}; exit 3`],
      }),
  ],
])('rejects with "%s"', async (message, call) => {
  await expect(call()).rejects.toThrow(message);
});

test('data flows between the request for a power cut and the cut', async () => {
  const objects = new ObjectIndex();
  objects.set({ key: 'pods.default.a', object: await lab.client.resource('pods').get('a') });
  const leases = { has: () => true };
  const forwarder = new Forwarder({ plan: readLab(lab.directory)!, leases, objects, clock: systemClock() });
  const reply = askStore(await forwarder.listen('pod/a', {}), 'add last 1');
  expect(await reply.finally(() => forwarder.close())).toBe('ok');
});

test('a power cut is silent on every side, and loses only the writes that were not synced', async () => {
  const forward = await lab.forward('service/a');
  const writesWith = (verb: string) =>
    lab.writes({
      name: verb,
      intervalMs: 100,
      waitMs: 180_000,
      add: (n) =>
        n === 1
          ? Promise.reject(new Error(`denied: ${PASSWORD}`))
          : askStore(forward, `${verb} ${verb} ${n}`),
      read: async () => (await askStore(forward, `read ${verb}`)).split(' ').filter(Boolean),
    });
  const ports = await Promise.all(
    ['pod/a', 'node/n1', 'node/n2'].map((from) => lab.forward('pod/a', { from })),
  );
  const idle = await Promise.all(ports.map(openStore));
  const synced = writesWith('sync');
  await synced.acknowledged(5);
  await synced.stop();
  const unsynced = writesWith('add');
  await unsynced.acknowledged(5);
  const cut = await lab.inject({ type: 'node-kill', target: pod('a') });
  await listen();
  expect([cut.targets, idle.flatMap(({ heard }) => heard)]).toEqual([['n1'], []]);
  await cut.heal();
  expect([await idle[0]!.next(), await idle[1]!.next()]).toEqual(['ECONNRESET', 'ECONNRESET']);
  expect(await synced.check()).toMatchObject({ lost: [] });
  await expect(unsynced.check()).rejects.toThrow(WritesError);
  await lab.run({ type: 'settle' });
  for (const port of ports) expect(await askStore(port, 'add again 1')).toBe('ok');
});

test('stop ends a fault, writes the report without Secrets, and leaves nothing', async () => {
  await lab.inject({ type: 'node-pause', target: 'n2' });
  await expect(lab.stop()).rejects.toThrow(
    /^Found: add: \d+ of \d+ acknowledged writes lost.*select nothing/s,
  );
  const read = (name: string) => readFileSync(join(work, 'out', name), 'utf8');
  const { violation, timeline } = (JSON.parse(read('report.json')) as Report).failures[0]!.example;
  expect(violation!.message).toMatch(/^add: \d+ of \d+ acknowledged writes lost/);
  const hasLoss = timeline.writes!.map(({ name, spans }) => [
    name,
    spans.some(({ outcome }) => outcome === 'lost'),
  ]);
  expect(Object.fromEntries(hasLoss)).toEqual({ sync: false, add: true });
  expect(read('report.html')).toContain(violation!.message);
  expect(JSON.parse(read('history.json')).writes[0].history.slice(0, 2)).toMatchObject([
    { n: 1, outcome: 'unknown', error: 'denied: <redacted>' },
    { n: 2, outcome: 'acknowledged' },
  ]);
  await expect(lab.inject({ type: 'node-kill' })).rejects.toThrow('the lab is stopped');
  const machines = ['n1', 'n2'].map((name) => join(lab.directory, name));
  expect(await labLeftovers(lab.name, lab.directory, machines)).toEqual([]);
});

test('a broken rule fails the report, which has the whole log of a deleted pod', async () => {
  const report = join(work, 'checks');
  const script = `trap 'echo bye $PASSWORD; seq 300; exit 0' TERM; echo hello; sleep 999 & wait`;
  const env = [{ name: 'PASSWORD', valueFrom: { secretKeyRef: { name: 'db', key: 'password' } } }];
  const containers = [{ name: 'main', image: 'busybox', command: ['sh', '-c', script], env }];
  const talker = { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'talker' }, spec: { containers } };
  const manifests = [SECRET, talker, ...numberStore('db', 'n1')];
  const other = await startLab({ nodes: 1, manifests, report, title: 'The <talker> stays' });
  others.push(other);
  const db = await other.forward('service/db');
  const load = other.writes({
    add: (n) => askStore(db, `add load ${n}`),
    intervalMs: 100,
    maxOutageMs: 1_000,
  });
  const exists = async () => (await other.client.resource('pods').list()).items.length === 2;
  const check = other.keepChecking('both pods exist', exists, { intervalMs: 500 });
  await load.acknowledged(5);
  await other.run({ type: 'pod-kill', target: 'talker', graceful: true });
  await other.check(
    'the talker is gone',
    async () => ((await exists()) && Promise.reject(new NoAnswerError('not yet'))) || true,
  );
  await other.run({ type: 'pod-pause', target: 'db', duration: '2s' });
  await expect(load.check()).rejects.toThrow('maxOutageMs is 1000');
  await expect(check.stop()).rejects.toThrow('both pods exist: the check returned false');
  await expect(other.stop()).rejects.toThrow(/^Found: both pods exist.*maxOutageMs is 1000/s);
  const read = (name: string) => readFileSync(join(report, name), 'utf8');
  expect(read('logs/default_talker_main_0.log')).toMatch(
    /^ *-[\d.]+s hello\n *[\d.]+s bye <redacted>\n.*s 300\n$/s,
  );
  expect(read('report.html')).toMatch(/The &lt;talker.*Logs around the violation.*bye &lt;redacted/s);
  expect(read('junit.xml')).toContain('failures="1"');
});

test('a power cut of a node without pods, too few targets and a step without effect are gaps', async () => {
  const other = await startLab({ nodes: 2, manifests: [SECRET, ...numberStore('db', 'n2')] });
  others.push(other);
  await other.run({ type: 'pod-pause', count: 2, duration: '1ms' });
  await other.run({ type: 'apply', objects: [SECRET] });
  for (const target of ['n1', pod('db')]) await other.run({ type: 'node-kill', target, duration: '1ms' });
  await other.check('the test ends', () => true);
  const { report, message } = await other.stop().catch((error) => error);
  expect(message).toContain('"idle-node:steps[2]"');
  expect(report.gaps).toEqual([
    expect.stringContaining('node-kill (steps[2]) hit only n1, which ran no pod'),
    expect.stringContaining('found only 1 of its 2 targets'),
    expect.stringContaining('had no effect'),
  ]);
});
