// Nodes that connect with `--server`: to a user's own nats-server, and to a leaf node of Troupe's. Both are configured
// as the guide describes. Containers are simulated.
import { existsSync, readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { readComputerInfo } from '../../drivers/computer/real-computer.ts';
import { type Client, startCluster } from '../../index.ts';
import { decodeReply } from '../../messaging/envelope.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import { freePort } from '../../messaging/nats-server/process.ts';
import { permissionsOf } from '../../messaging/permissions.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { codeOf } from '../conformance/worlds.ts';
import { waitLimit } from '../support/load.ts';
import { newerServer } from '../support/newer-server.ts';
import { startRealCluster, troupe, until } from '../support/real-cluster.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

const guide = (name: string) =>
  readFileSync(join(import.meta.dirname, `../../docs/guides/${name}.md`), 'utf8');
const NODE_USER = /^\{ user: edge1.*?^\} \}/ms.exec(guide('edge-nodes'))![0];
const LEAF = /^max_payload: .*?^\}/ms.exec(guide('edge-nodes'))![0];
const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace, name: 'spec' };
const EMPTY = new Uint8Array();

let directory: string;
let node: string[];

beforeEach(async () => {
  directory = `${await mkdtemp('/tmp/troupe-edge-')}/state`;
  node = ['node', '--name', 'edge1', '--directory', directory];
});

afterEach(async () => {
  await troupe(['down', '--yes', '--directory', directory]);
  const isLeft = existsSync(directory);
  await rm(dirname(directory), { recursive: true });
  expect(isLeft).toBe(false);
}, 60_000);

/** The pod needs the node's label, a toleration and a Secret, and its log is a stream from the node. */
async function expectPodRunsOnEdge(client: Client, name: string): Promise<void> {
  await client.apply(`
apiVersion: v1
kind: Secret
metadata: { name: ${name} }
stringData: { key: value }
---
apiVersion: v1
kind: Pod
metadata: { name: ${name} }
spec:
  nodeSelector: { site: shop1 }
  tolerations: [{ key: edge, operator: Exists }]
  containers: [{ name: main, image: nginx, envFrom: [{ secretRef: { name: ${name} } }] }]`);
  const pod = await client.pod(name).until(({ status }) => status?.phase === 'Running', waitLimit(45_000));
  expect(pod.spec?.nodeName).toBe('edge1');
  for await (const _chunk of client.logs(name));
}

test('the guide lists the permissions that Troupe issues to a node', () => {
  const { publish, subscribe } = permissionsOf({ role: 'node', name: 'edge1' }, 'dev')!;
  const subjects = (list: readonly string[]) => list.filter((one) => !/^_(INBOX|TROUPE)/.test(one)).sort();
  const listed = (key: string) =>
    new RegExp(`${key}: \\[(.*?)\\]`, 's').exec(NODE_USER)![1]!.match(/(?<=")[^"\s,][^"]*(?=")/g)!;
  expect(subjects(listed('publish'))).toEqual(subjects(publish));
  expect(subjects(listed('subscribe'))).toEqual(subjects(subscribe));
});

test("a node runs pods on a user's server with the least permissions, and reads nothing else", async () => {
  const users = /^authorization \{.*?^\}/ms.exec(guide('shared-nats'))![0];
  await using server = await userNats(
    `${JETSTREAM}\n${users.replace('users: [', () => `users: [${NODE_USER}\n`)}`,
  );
  const as = (user: string) => ({
    servers: server.url,
    user,
    pass: 'CHANGE-ME',
    inboxPrefix: `_TROUPE.${user}`,
  });
  await using cluster = await startCluster({ nodes: 0, nats: as('cluster') });
  const connection = ['--server', server.url, '--user', 'edge1', '--inbox-prefix', '_TROUPE.edge1'];
  const flags = [...connection, '--runtime', 'simulated', '--node-taint', 'edge=true:NoSchedule'];
  const run = (words: string[], pass = 'CHANGE-ME', onStart?: Parameters<typeof troupe>[1]) =>
    troupe([...node, ...words], onStart, { TROUPE_PASSWORD: pass });

  const refused = await run(['join', ...flags], 'wrong');
  expect([refused.code, refused.stderr]).toEqual([1, expect.stringMatching(/credentials|Authorization/i)]);

  let kill = (_signal: NodeJS.Signals) => {};
  const foreground = run(
    [...flags, '--node-label', 'site=shop1,old=yes'],
    undefined,
    (given) => (kill = given),
  );
  try {
    await expectPodRunsOnEdge(cluster, 'first');
  } finally {
    kill('SIGTERM');
  }
  const { code, stderr } = await foreground;
  expect([code, stderr.match(/.*(Permissions Violation|FORBIDDEN|CHANGE-ME).*/g)]).toEqual([0, null]);

  const joined = await run([
    'join',
    ...flags,
    '--node-label',
    'site=shop1',
    '--node-taint',
    'late:NoSchedule',
  ]);
  expect([joined.code, joined.stderr]).toEqual([0, '']);
  await troupe(['stop', '--directory', directory]);
  expect((await troupe([...node, 'join'])).stdout).toContain('node "edge1" has rejoined cluster "dev"');
  await expectPodRunsOnEdge(cluster, 'second');
  const { metadata, spec } = await cluster.get('nodes', 'edge1');
  expect([metadata.labels?.old, spec?.taints]).toEqual([
    undefined,
    [{ key: 'edge', value: 'true', effect: 'NoSchedule' }],
  ]);

  expect(readFileSync(join(directory, 'node.log'), 'utf8')).toContain(
    'taints are not added to an existing Node',
  );

  await cluster.create({ apiVersion: 'v1', kind: 'Secret', metadata: { name: 'other' } });
  const { bus, close } = await connectNats({ ...ports, ...as('edge1') });
  const read = (subject: string) =>
    codeOf(bus.request(subject, EMPTY, { timeoutMs: 20_000 }).then(decodeReply));
  const codes = [
    await read('troupe.dev.from.edge1.api.get.secrets.default.second'),
    await read('troupe.dev.from.edge1.api.get.secrets.default.other'),
    await read('troupe.dev.api.get.secrets.default.other'),
    await read('$JS.API.STREAM.MSG.GET.KV_troupe_dev'),
  ];
  await close();
  expect(codes).toEqual(['none', 'FORBIDDEN', 'FORBIDDEN', 'FORBIDDEN']);
}, 180_000);

test("a node behind a leaf node of Troupe's server runs pods and renews its credential, until it is revoked", async () => {
  const { address } = await readComputerInfo();
  const port = await freePort(address);
  const flags = ['--listen', address, '--leafnode-port', String(port), '--node-label', 'site=hub'];
  const cluster = await startRealCluster({ runtime: 'simulated', flags, env: newerServer });
  try {
    expect((await cluster.client.get('nodes', 'n1')).metadata.labels?.site).toBe('hub');
    const token = await cluster.troupe('token', 'create', '--credential-ttl', '40s');
    const own = ['--runtime', 'simulated', '--node-label', 'site=shop1'];
    const joined = await troupe([...node, 'join', ...own], undefined, { TROUPE_TOKEN: token.stdout.trim() });
    expect([joined.code, joined.stderr]).toEqual([0, '']);
    await troupe(['stop', '--directory', directory]);
    const remote = LEAF.replace('10.0.0.1:7422', `${address}:${port}`).replaceAll(
      '/var/lib/troupe/dev',
      directory,
    );
    await using leaf = await userNats(remote, {}, { ...process.env, ...newerServer });
    const creds = () => readFileSync(join(directory, 'node.creds'), 'utf8');
    const issued = creds();
    await expect(connectNats({ ...ports, servers: leaf.url })).rejects.toThrow(/authorization/i);
    const password = { TROUPE_PASSWORD: 'CHANGE-ME' };
    const moved = await troupe(
      [...node, 'join', '--server', leaf.url, '--user', 'edge1'],
      undefined,
      password,
    );
    expect([moved.code, moved.stderr]).toEqual([0, expect.stringContaining('using remembered flags')]);
    await expectPodRunsOnEdge(cluster.client, 'web');
    await until('the credential is renewed', () => creds() !== issued || undefined);

    // The leaf node's user has the node's permissions, and no others.
    const { bus, close } = await connectNats({
      ...ports,
      servers: leaf.url,
      user: 'edge1',
      pass: 'CHANGE-ME',
      inboxPrefix: '_INBOX_node_edge1',
    });
    const read = (subject: string) =>
      codeOf(bus.request(`troupe.spec.${subject}`, EMPTY, { timeoutMs: 5_000 }));
    try {
      await until(
        'the link is up',
        async () => (await read('from.edge1.cluster.shape')) === 'none' || undefined,
      );
      expect(await read('api.get.secrets.default.web')).toBe('UNAVAILABLE');
      expect(await read('from.n1.cluster.shape')).toBe('UNAVAILABLE');
      await troupe(['stop', '--directory', directory]);
      expect((await troupe([...node, 'join', '--forget', 'server'])).code).toBe(0);
      expect(existsSync(join(directory, 'connection.json'))).toBe(false);
      expect((await cluster.troupe('credential', 'revoke', 'node/edge1')).code).toBe(0);
      await until(
        'the link is closed',
        async () => (await read('from.edge1.cluster.shape')) === 'UNAVAILABLE' || undefined,
      );
    } finally {
      await close();
    }
  } finally {
    expect(await cluster.remove()).toEqual([]);
  }
}, 180_000);

test.each([
  [['--user', 'edge1'], '--user requires --server or --context'],
  [['--creds', 'node.creds'], '--creds requires --server or --context'],
  [['--cluster', 'absent'], 'pass --server or a join token'],
])('troupe node %j names what is missing', async (flags, message) => {
  const { code, stderr } = await troupe([...node, ...flags]);
  expect([code, stderr]).toEqual([1, expect.stringContaining(message)]);
  await rm(directory, { recursive: true, force: true });
});
