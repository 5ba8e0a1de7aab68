// A colleague with the Role and the one file of the guide, on a real cluster with kubectl, the CLI and the dashboard.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '../../index.ts';
import { buildBusybox } from '../../lab/registry/images.ts';
import { launchBrowser, openPage } from '../support/browser.ts';
import { ociArchive } from '../support/image-archives.ts';
import { kubectlFor } from '../support/kubectl-run.ts';
import { MAIN, type RealCluster, startRealCluster, troupe, until } from '../support/real-cluster.ts';

jest.setTimeout(120_000);

let cluster: RealCluster;
let home: string;
let file: string;
let warning: string;
const { run, output } = kubectlFor(() => cluster);
const kubectl = (line: string) => run(`--kubeconfig ${file} ${line}`);
/** As on a computer that has only the file. */
const asAlice = (line: string) =>
  troupe(line.split(' '), undefined, { KUBECONFIG: file, HOME: home, XDG_STATE_HOME: home });

async function succeeds(command: ReturnType<typeof asAlice>): Promise<string> {
  const { code, stdout, stderr } = await command;
  expect({ code, stderr: code === 0 ? '' : stderr }).toEqual({ code: 0, stderr: '' });
  return stdout;
}

function save(name: string, content: string | Uint8Array): string {
  writeFileSync(join(home, name), content);
  return join(home, name);
}

const manifestsOf = (guide: string) =>
  [...readFileSync(`docs/guides/${guide}.md`, 'utf8').matchAll(/```yaml\n(.*?)```/gs)].map(
    ([, text]) => text!,
  );
const GUIDES = [...manifestsOf('nats-service'), ...manifestsOf('stream-workers')].filter((text) =>
  text.startsWith('apiVersion'),
);
const BUCKET = 'apiVersion: jetstream.troupe.dev/v1\nkind: NatsBucket\nmetadata: { name: carts }\nspec: {}\n';
const ALL = [...GUIDES, BUCKET].join('---\n');

beforeAll(async () => {
  home = mkdtempSync('/tmp/troupe-team-');
  cluster = await startRealCluster({ runtime: 'containerd' });
  const role = save('deployer.yaml', manifestsOf('access-control')[0]!);
  for (const line of [
    'create namespace shop',
    'label namespace shop pod-security.kubernetes.io/enforce=baseline',
    `apply -n shop -f ${role}`,
  ])
    await succeeds(cluster.troupe(...line.split(' ')));
  const issued = await cluster.troupe(...'kubeconfig create alice --role deployer -n shop'.split(' '));
  [file, warning] = [save('alice.yaml', issued.stdout), issued.stderr];
}, 120_000);

afterAll(async () => {
  rmSync(home, { recursive: true, force: true });
  expect(await cluster?.remove()).toEqual([]);
}, 90_000);

test('the file has no path and one secret, and its creation says that it names loopback', async () => {
  expect(warning).toMatch(/loopback address .*127\.0\.0\.1.* --listen ADDRESS --api-listen ADDRESS/);
  const text = readFileSync(file, 'utf8');
  expect(text).not.toContain(cluster.directory);
  const shown = await succeeds(kubectl('config view'));
  expect(shown).toContain('troupe.dev/nats');
  expect(shown).not.toMatch(new RegExp(`${/token: (\S+)/.exec(text)![1]}|\\bSU[A-Z2-7]{56}`));
});

test('the role imports its own image, and no other', async () => {
  const image = await buildBusybox(mkdtempSync(join(home, 'image-')));
  await succeeds(asAlice(`image import ${save('own.tar', await ociArchive(image, 'localhost/prices:v1'))}`));
  const other = save('other.tar', await ociArchive(image, 'localhost/payments:v1'));
  expect((await asAlice(`image import ${other}`)).stderr).toMatch(/images.*localhost\/payments.*import/s);
});

test("the role applies the guides' manifests, and again without a change", async () => {
  const path = save('all.yaml', ALL);
  const created = (await succeeds(asAlice(`apply -f ${path}`))).trim().split('\n');
  expect(created.filter((line) => line.endsWith(' created')).length).toBeGreaterThanOrEqual(12);
  const unchanged = created.map((line) => line.replace(/ \w+$/, ' unchanged'));
  for (const apply of [asAlice, kubectl])
    expect((await succeeds(apply(`apply -f ${path}`))).trim().split('\n')).toEqual(unchanged);
  await succeeds(kubectl(`apply --server-side --force-conflicts -f ${path}`));
  await succeeds(kubectl('wait --for condition=Ready natsstreams,natsconsumers,natsbuckets --all'));
  expect(await succeeds(asAlice('get jetstream'))).toContain('orders');
});

test('the role operates what it has deployed', async () => {
  const patch =
    '{"spec":{"template":{"spec":{"containers":[{"name":"bot","command":["sleep","999"],"image":"busybox"}]}}}}';
  await succeeds(asAlice(`patch deployment bot -p ${patch}`));
  await succeeds(asAlice('rollout status deployment/bot'));
  expect(await succeeds(asAlice('exec deploy/bot -- ls /var/run/troupe.dev/nats'))).toContain('actors.creds');
  for (const line of [
    'scale deployment/prices --replicas=2',
    'logs deploy/bot',
    'describe hpa worker',
    'describe deployment prices',
    'history natsstream/orders',
    'top deployment/bot',
    'why deployment/bot',
    'why subject/prices.get',
    'events',
    'rollout undo deployment/bot',
  ])
    expect([line, (await asAlice(line)).stderr]).toEqual([
      line,
      expect.not.stringMatching(/forbidden|permission/i),
    ]);
});

test.each([
  ['name: ORDERS', 'name: PAYMENTS', '["streams"], ResourceNames:["PAYMENTS"], Verbs:["consume"]'],
  ['[orders.>]', '[payments.>]', '["subjects"], ResourceNames:["payments.>"], Verbs:["subscribe"]'],
  ['shipped.*,', 'payments.new,', '["subjects"], ResourceNames:["payments.new"], Verbs:["publish"]'],
  ['stream: ORDERS', 'stream: PAYMENTS', '["streams"], ResourceNames:["PAYMENTS/worker"], Verbs:["consume"]'],
  ['$SRV.*.prices,', '$SRV.*.payments,', 'ResourceNames:["$SRV.*.payments"], Verbs:["subscribe"]'],
  ['retention: workqueue', 'adopt: true', 'the verb "escalate" on natsstreams'],
])('with %s changed to %s, both clients name the missing rule', async (own, other, rule) => {
  const changed = GUIDES.join('---\n').replace(own, other).replace('{ name: orders }', '{ name: second }');
  const path = save('other.yaml', changed.split('---\n').find((text) => text.includes(other))!);
  for (const apply of [asAlice, kubectl]) expect((await apply(`apply -f ${path}`)).stderr).toContain(rule);
});

test('get all shows what the role may list, and other commands name the administrator', async () => {
  expect(await asAlice('get all')).toMatchObject({
    code: 1,
    stdout: expect.stringContaining('deployment.apps/prices'),
    stderr: expect.stringContaining('(Forbidden): daemonsets.apps'),
  });
  for (const line of ['nats context --account application', 'member list', 'credential list'])
    expect((await asAlice(line)).stderr).toContain("needs the administrator on the cluster's machine");
});

test('the dashboard and a program use the file', async () => {
  await using client = await connect({ contextFile: file });
  expect((await client.get('natsstreams', 'shop/orders')).spec).toMatchObject({ name: 'ORDERS' });
  await expect(client.list('secrets', { namespace: 'default' })).rejects.toThrow('User "alice"');

  const child = spawn(process.execPath, [MAIN, 'dashboard', '--kubeconfig', file]);
  const browser = await launchBrowser();
  try {
    const { page } = await openPage(browser, String((await once(child.stdout, 'data'))[0]).trim());
    await page.locator('.chip', { hasText: 'bot-' }).first().waitFor();
  } finally {
    child.kill('SIGINT');
    await browser.close();
  }
});

test('the file keeps working when kubectl changes its namespace, and the role ends at its own', async () => {
  await succeeds(kubectl('config set-context --current --namespace default'));
  expect((await asAlice('get pods')).stderr).toMatch(/"alice" cannot list .* namespace "default"/);
  await succeeds(kubectl('config set-context --current --namespace shop'));
  await succeeds(asAlice(`delete -f ${join(home, 'all.yaml')} --wait=false`));
  await until(
    'the streams are deleted',
    async () => (await output('get natsstreams -n shop')) === '' || undefined,
  );
  const unlabel = await asAlice('label namespace shop pod-security.kubernetes.io/enforce-');
  expect(unlabel.stderr).toContain('cannot patch');
});

test("a host adds the JetStream objects to a cluster's earlier view and edit", async () => {
  await output('create rolebinding bob -n shop --clusterrole edit --user bob');
  const mayList = async () => (await run('auth can-i list natsstreams -n shop --as bob')).stdout.trim();
  await output('delete clusterrole system:troupe:aggregate-to-view');
  await until('edit is as in 0.11', async () => (await mayList()) === 'no' || undefined);
  await cluster.restarted('host', await cluster.kill('host'));
  expect(await until('the API answers', async () => (await mayList()) || undefined)).toBe('yes');
});

test('one revocation ends both logins', async () => {
  await succeeds(cluster.troupe('kubeconfig', 'revoke', 'alice'));
  expect((await kubectl('get pods')).stderr).toContain('You must be logged in');
  expect((await asAlice('get pods')).stderr).toMatch(/alice@troupe-spec.* is revoked/);
});
