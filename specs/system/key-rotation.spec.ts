// Rotates and revokes every key of a running cluster: a first machine with TLS and an encrypted store, a second host
// that holds the keys, and a joined node. Two clients write throughout. Containers are simulated.
import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { loadContext } from '../../daemon/context.ts';
import { readSeeds } from '../../daemon/nats-server/index.ts';
import { splitCertificates } from '../../daemon/nats-server/pem.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { roleProcesses } from '../../daemon/supervision/roles.ts';
import { readComputerInfo } from '../../drivers/computer/real-computer.ts';
import {
  adminLogin,
  createDurableConsumer,
  credentialsSignedWith,
  durableConsumer,
  expectPodRuns,
  https,
  natsLogin,
  run,
  startWriters,
  statusOf,
  type Writers,
} from '../support/key-rotation.ts';
import { newerServer } from '../support/newer-server.ts';
import { type RealCluster, startRealCluster, troupe, until } from '../support/real-cluster.ts';

jest.setTimeout(600_000);

const WAIT = ['--wait', '240s'];

let cluster: RealCluster;
let writers: Writers;
let scratch: string;
let first: string;
const read = (path: string) => readFileSync(path, 'utf8');
const login = (creds: string, ca?: string) => natsLogin(first, creds, scratch, ca);
const pids = () =>
  [first, `${scratch}/h2`, `${scratch}/n2`].flatMap((one) => roleProcesses(one).map(({ pid }) => pid));
let startedPids: number[];

function keyFile(name: string): string {
  writeFileSync(`${scratch}/${name}`, randomBytes(32).toString('base64'), { mode: 0o600 });
  return `${scratch}/${name}`;
}

async function join(role: string, name: string, flags: string, joinFlags: string[] = []): Promise<void> {
  const { token } = JSON.parse(await run(first, `token create -o json ${flags}`));
  const words = [role, 'join', '--name', name, '--directory', `${scratch}/${name}`, ...joinFlags, ...WAIT];
  expect(await troupe(words, () => {}, { TROUPE_TOKEN: token })).toMatchObject({ code: 0 });
}

beforeAll(async () => {
  scratch = mkdtempSync('/tmp/troupe-keys-');
  const flags = ['--listen', (await readComputerInfo()).address, '--encryption-key-file', keyFile('old.key')];
  cluster = await startRealCluster({
    runtime: 'simulated',
    flags: [...flags, ...WAIT],
    env: { ...newerServer },
  });
  first = cluster.directory;
  await Promise.all([
    join('node', 'n2', '--role node', ['--runtime', 'simulated']),
    join('host', 'h2', '--role host --signs'),
  ]);
  writers = await startWriters(first);
  startedPids = pids();
});

afterAll(async () => {
  await writers?.stop();
  await Promise.all(
    ['n2', 'h2'].map((name) => troupe(['down', '--yes', '--directory', `${scratch}/${name}`])),
  );
  const left = (await cluster?.remove()) ?? [];
  rmSync(scratch, { recursive: true });
  expect(left).toEqual([]);
});

test('old and new keys both work after rotate, and only the new ones after retire', async () => {
  const admin = adminLogin(first);
  const newToken = async () => {
    const path = '/api/v1/namespaces/default/serviceaccounts/default/token';
    const { ended } = await https(adminLogin(first), path, { spec: {} });
    return { server: admin.server, ca: admin.ca, token: JSON.parse(await ended).status.token };
  };
  const token = await newToken();
  const oldCa = read(`${first}/nats/ca.crt`);
  await run(first, `kubeconfig create alice --nats ${scratch}/alice`);
  const copies = [`${first}/nats/admin.creds`, `${scratch}/n2/node.creds`, `${scratch}/alice/user.creds`].map(
    read,
  );
  copies.push(...(await credentialsSignedWith(readSeeds(`${first}/nats`)!)));
  const logins = async () => {
    const results = [];
    for (const creds of copies) results.push(await login(creds));
    return results;
  };

  expect(await run(first, 'keys rotate all')).toMatch(/^(key "[a-z-]+" rotated\n){4}$/);
  await writers.expectNoLoss();
  expect([await statusOf(admin), await statusOf(token)]).toEqual([200, 200]);
  expect(await logins()).toEqual(copies.map(() => 'ok'));
  const published = async () =>
    ((await writers.client.get('configmaps', 'kube-root-ca.crt')) as any).data['ca.crt'];
  await until('pods trust both authorities', async () => splitCertificates(await published())[1]);

  const refused = await troupe(['keys', 'retire', 'all', '--directory', first]);
  expect([refused.code, refused.stderr]).toEqual([1, expect.stringContaining('of "alice": issue a new one')]);
  expect(refused.stderr).not.toMatch(/"(n1|n2|h2)"/);
  const watch = await https(admin, '/api/v1/namespaces?watch=1');
  expect(await run(first, 'keys retire all --force')).toMatch(/^(previous key "[a-z-]+" retired\n){4}$/);
  await watch.ended;
  await writers.expectNoLoss();
  expect([await statusOf(admin), await statusOf(token), await statusOf(await newToken())]).toEqual([
    401, 401, 200,
  ]);
  expect(await logins()).toEqual(copies.map(() => 'UNAUTHORIZED'));
  // One kubeconfig works for both hosts, and a client that knows only the old authority still verifies the server.
  expect(await statusOf({ ...adminLogin(first), server: adminLogin(`${scratch}/h2`).server })).toBe(200);
  expect(await login(read(`${first}/nats/admin.creds`), oldCa)).toBe('ok');
  const newCa = read(`${first}/nats/ca.crt`);
  expect([splitCertificates(newCa).length, newCa === oldCa]).toEqual([1, false]);
  for (const directory of [first, `${scratch}/n2`, `${scratch}/h2`])
    expect((await loadContext(statePaths(directory).context))!.ca).toBe(newCa);
  await expectPodRuns(writers.client, 'n2', 'after-rotation');
  const listed = JSON.parse(await run(first, 'keys list -o json'));
  expect(listed).toMatchObject({ holders: ['h2', 'n1-host'], warnings: [] });
  expect(listed.keys.map(({ state }: any) => state)).toEqual(['current', 'current', 'current', 'current']);
});

test("revoking the administrator's and the first machine's credentials replaces them and refuses the copies", async () => {
  const admin = adminLogin(first);
  const files = ['admin', 'host-n1-host', 'node-n1', 'system'].map((name) => `${first}/nats/${name}.creds`);
  const copies = files.map(read);
  const watch = await https(admin, '/api/v1/namespaces?watch=1');
  const output = await run(first, 'credential revoke admin node/n1 host/n1-host');
  expect(output.match(/host "n1-host" holds the keys, and has issued a replacement/g)).toHaveLength(3);
  await watch.ended;
  expect([await statusOf(admin), await statusOf(adminLogin(first))]).toEqual([401, 200]);
  expect(await statusOf({ ...admin, server: adminLogin(`${scratch}/h2`).server })).toBe(401);
  for (const copy of copies) expect(await login(copy)).toBe('UNAUTHORIZED');
  for (const file of files) expect(await login(read(file))).toBe('ok');
  await writers.expectNoLoss();
  await expectPodRuns(writers.client, 'n1', 'after-revocation');
});

test('an unknown key file in the store prevents a change of the encryption key', async () => {
  const folder = `${first}/nats/jetstream/jetstream/unknown`;
  const before = read(`${first}/nats/encryption.json`);
  mkdirSync(folder);
  writeFileSync(`${folder}/meta.key`, randomBytes(72));
  const rotation = run(first, `keys rotate encryption --encryption-key-file ${keyFile('unused.key')}`);
  await expect(rotation).rejects.toThrow(`${folder}/meta.key is damaged`);
  rmSync(folder, { recursive: true });
  expect(read(`${first}/nats/encryption.json`)).toBe(before);
});

test('a new encryption key keeps objects and durable consumers, and no host or agent has restarted', async () => {
  await createDurableConsumer(first, 1);
  await run(first, `keys rotate encryption --encryption-key-file ${keyFile('new.key')}`);
  await writers.expectNoLoss();
  await expectPodRuns(writers.client, 'n2', 'after-encryption');
  expect(await durableConsumer(first)).toMatchObject({ num_pending: 1 });
  expect(pids()).toEqual(startedPids);
});

test('a key holder that is down blocks a rotation until it is revoked, and the new keys survive a restart', async () => {
  await run(`${scratch}/h2`, 'stop');
  const blocked = await troupe(['keys', 'rotate', 'api-ca', '--directory', first]);
  expect([blocked.code, blocked.stderr]).toEqual([
    1,
    expect.stringContaining('troupe credential revoke host/h2'),
  ]);
  await run(first, 'credential revoke host/h2');
  expect(await run(first, 'keys rotate api-ca')).toBe('key "api-ca" rotated\n');
  const admin = adminLogin(first);
  await writers.stop();
  await run(first, 'stop');
  const withOldKey = await cluster.up();
  expect([withOldKey.code, withOldKey.stderr]).toEqual([1, expect.stringContaining('holds a different key')]);
  await run(first, `up --detach --cluster spec ${WAIT.join(' ')}`);
  expect((await https(admin, '/api/v1/namespaces/default/configmaps/nats-0')).status).toBe(200);
});
