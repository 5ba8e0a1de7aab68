// Errors and notices that must name the user's next step.
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { answerAsStandalone } from '../../../actors/user-kinds/adoption.ts';
import { readInputs } from '../../../cli/sim/inputs.ts';
import { Revisions } from '../../../cli/sim/revisions.ts';
import { connect } from '../../../cli/world.ts';
import { refuseRunningHosts } from '../../../daemon/store/snapshot.ts';
import { runSeed } from '../../../lab/sim/run.ts';
import { Rig } from './rig.ts';

const root = mkdtempSync('/tmp/troupe-hints-');
let rig: Rig;
beforeAll(async () => {
  rig = await Rig.start();
});
afterAll(async () => {
  rmSync(root, { recursive: true });
  await rig.stop();
});

test('a restore advises "troupe stop" for hosts, but not for replicas of serve', async () => {
  const world: any = { bus: rig.network.bus('restore'), cluster: 'dev' };
  await expect(refuseRunningHosts(world)).rejects.toThrow('run "troupe stop" on every machine');
  const replica = answerAsStandalone({ world, cluster: 'dev' });
  await expect(refuseRunningHosts(world)).rejects.toMatchObject({
    code: 'CONFLICT',
    message: 'a replica of serve() is running for cluster "dev": stop all replicas of your application first',
  });
  replica.unsubscribe();
});

test.each([
  ['', {}, /none were given\. Use --creds/],
  ['', { user: 'a', pass: 'b' }, /does not accept these credentials$/],
  ['token@', {}, /does not accept these credentials$/],
])('a refused login "%s" with %j is explained as %s', async (login, settings, message) => {
  await using mock = createServer((socket) => {
    socket.on('error', () => {}).write('INFO {"version":"2.11.0","headers":true,"max_payload":1024}\r\n');
    socket.once('data', () => socket.end("-ERR 'Authorization Violation'\r\n"));
  });
  await once(mock.listen(0, '127.0.0.1'), 'listening');
  const server = `nats://${login}127.0.0.1:${(mock.address() as AddressInfo).port}`;
  await expect(
    connect({ cluster: 'dev', server, ...settings }, {} as never, rig.clock),
  ).rejects.toMatchObject({
    code: 'UNAUTHORIZED',
    message: expect.stringMatching(message),
  });
});

test('a run with an unknown kind names --module', async () => {
  const text = 'apiVersion: example.dev/v1\nkind: Payment\nmetadata: {name: first}';
  const session: any = { globals: {}, io: { sources: async (name: string) => [{ name, text }] } };
  const { objects, scenario, explain } = await readInputs(session, { filename: ['payment.yaml'] });
  expect(await runSeed({ objects, scenario, seed: 1 }).catch(explain)).toMatchObject({
    message: expect.stringMatching(/^payment.yaml:\d: no matches for kind "Payment".* --module/s),
  });
});

test.each([
  ['type: deploy, release: v2', /the releases are.* --module/s],
  ['type: host-crash, target: {kind: Cart}', /has no kind "Cart".* --module/s],
])('the step {%s} names --module', async (step, message) => {
  const files: Record<string, string> = {
    app: 'apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}',
    deploy: `apiVersion: lab.troupe.dev/v1\nkind: Scenario\nmetadata: {name: a}\nspec: {faults: [{${step}}]}`,
  };
  const session: any = {
    globals: {},
    io: { sources: async (name: string) => [{ name, text: files[name] }] },
  };
  const { objects, scenario, explain } = await readInputs(session, { filename: ['app'], scenario: 'deploy' });
  expect(String(await runSeed({ objects, scenario, seed: 1 }).catch(explain))).toMatch(message);
});

test('a revision that a shallow clone lacks is explained', async () => {
  const git = (line: string) => execFileSync('git', line.split(' '), { cwd: root, stdio: 'pipe' });
  git('init full');
  for (const message of ['a', 'b'])
    git(`-C full -c user.name=spec -c user.email=spec@example.com commit --allow-empty -m ${message}`);
  git(`clone --depth 1 file://${root}/full partial`);
  await using revisions = new Revisions({ env: process.env, sources: async () => [] });
  const errorIn = (name: string) =>
    revisions.sidesOf([join(root, name)], { from: ['HEAD~2'] }).catch(({ message }) => message);
  expect(await errorIn('full')).not.toContain('shallow');
  expect(await errorIn('partial')).toMatch(/neither a path nor a git revision.*shallow clone.*git fetch/s);
});
