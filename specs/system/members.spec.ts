// The life of a cluster of members, on loopback addresses: growth from one machine with a running container, the loss
// and replacement of a member, and a reset. `npm run test:members` does this in a lab, under the history checker.
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { loadContext } from '../../daemon/context.ts';
import { readMembership } from '../../daemon/members/list.ts';
import { credentialsFor } from '../../daemon/members/list-store.ts';
import { readPlan, statePaths } from '../../daemon/state/state-directory.ts';
import { withConnection } from '../../daemon/store/maintenance.ts';
import { roleProcesses, serverProcesses } from '../../daemon/supervision/roles.ts';
import { decode, encode } from '../../messaging/envelope.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { kubectl } from '../support/kubectl.ts';
import { Machine, WAIT } from '../support/members/machine.ts';
import { newerServer } from '../support/newer-server.ts';
import {
  busybox,
  containerPids,
  leftovers,
  type RealCluster,
  startRealCluster,
  troupe,
  until,
} from '../support/real-cluster.ts';

const TEST_MS = 600_000;
const addressOf = (last: number) => `127.${1 + (process.pid % 250)}.${(process.pid >> 8) % 250}.${last}`;
const root = mkdtempSync('/tmp/troupe-members-');
const keyFile = join(root, 'store.key');
const encrypted = ['--encryption-key-file', keyFile];
const backups = ['--backup-interval', '6h', '--backup-directory', join(root, 'backups')];
const [m2, m3, m4, worker] = [2, 3, 4, 5].map(
  (n) => new Machine(`m${n}`, addressOf(n), join(root, `m${n}`)),
) as [Machine, Machine, Machine, Machine];

let cluster: RealCluster;
let m1: Machine;
let invitation: string;

async function objectOn(
  { directory }: Machine,
  ...what: string[]
): Promise<KubeObject & { items?: KubeObject[] }> {
  const { stdout, stderr } = await troupe([
    '--context-file',
    statePaths(directory).context,
    'get',
    ...what,
    '-o',
    'json',
  ]);
  if (stdout === '') throw new Error(stderr);
  return JSON.parse(stdout);
}

const write = ({ directory }: Machine, name: string) =>
  troupe([
    '--context-file',
    statePaths(directory).context,
    'create',
    'configmap',
    name,
    '--from-literal',
    'a=b',
  ]);

/** The hosts and agents that are connected to the member's nats-server. */
async function processesOn({ directory }: Machine): Promise<string[]> {
  const { nats, context } = statePaths(directory);
  const { server: url, cluster: name } = (await loadContext(context))!;
  const credentials = credentialsFor(nats, [url], 'system');
  const filter = encode({ server_name: readMembership(nats)!.self });
  const { data } = await withConnection(
    { cluster: name, clock: systemClock() },
    { url, credentials },
    ({ bus }) => bus.request('$SYS.REQ.SERVER.PING.CONNZ', filter, { timeoutMs: 2_000 }),
  );
  const { connections } = (decode(data) as { data: { connections: { name?: string }[] } }).data;
  return connections
    .flatMap(({ name = '' }) => (/^(host|node) m\d(-host)?$/.test(name) ? [name] : []))
    .sort();
}

const failure = (text: string | RegExp) => ({ code: 1, stderr: expect.stringMatching(text) });

beforeAll(async () => {
  writeFileSync(keyFile, 'k'.repeat(32), { mode: 0o600 });
  const flags = ['--node', 'm1', '--max-replicas', '77', ...backups, ...encrypted, ...WAIT];
  cluster = await startRealCluster({ runtime: 'containerd', flags, env: { ...newerServer } });
  m1 = new Machine('m1', addressOf(1), cluster.directory);
}, TEST_MS);

afterAll(async () => {
  const others = [m2, m3, m4, worker];
  await Promise.all(others.map((machine) => machine.run(['down', '--yes'])));
  const left = (await cluster?.remove()) ?? [];
  for (const { directory } of others) left.push(...(await leftovers(directory)));
  rmSync(root, { recursive: true });
  expect(left).toEqual([]);
}, TEST_MS);

test(
  'one machine grows to three, and keeps its objects, revisions, keys and containers',
  async () => {
    const { client, directory } = cluster;
    const { uid } = (await client.create(busybox('sleeper', ['sleep', '3600']))).metadata;
    const pids = await until(
      'the container runs',
      async () => {
        const { status } = await client.get('pods', 'sleeper');
        return status?.phase === 'Running' ? containerPids(directory, uid!) : undefined;
      },
      TEST_MS,
    );
    await write(m1, 'before');
    const before = await objectOn(m1, 'configmap', 'before');
    const keys = readFileSync(join(directory, 'nats/trust.json'), 'utf8');
    const kubeconfig = join(root, 'kubeconfig');
    copyFileSync(statePaths(directory).kubeconfig, kubeconfig);

    invitation = await m1.must(['member', 'invite', '--listen', m1.address]);
    const token = await m1.must(['token', 'create']);
    await worker.must(['node', 'join', '--name', 'worker', '--runtime', 'simulated', ...WAIT], {
      TROUPE_TOKEN: token.trim(),
    });
    // A refusal leaves the token usable for that machine.
    expect(await m2.join(invitation)).toMatchObject(failure('encrypts its store'));
    const joins = await Promise.all([m2, m3].map((machine) => machine.join(invitation, encrypted)));

    expect(joins).toMatchObject([{ code: 0 }, { code: 0 }]);
    expect(await m3.untilHealthy(3)).toMatchObject({ quorum: true, failuresTolerated: 1 });
    expect(await objectOn(m3, 'configmap', 'before')).toEqual(before);
    const get = [
      '--kubeconfig',
      kubeconfig,
      '--cache-dir',
      join(root, 'cache'),
      'get',
      'configmap',
      'before',
    ];
    expect(await runProgram(kubectl, get, undefined, TEST_MS)).toMatchObject({ exitCode: 0 });
    expect(pids).not.toEqual([]);
    expect(await containerPids(directory, uid!)).toEqual(pids);
    for (const machine of [m1, m3])
      expect(readFileSync(join(machine.directory, 'nats/trust.json'), 'utf8')).toBe(keys);
    expect(readPlan(statePaths(m3.directory))).toMatchObject({
      clusterLimits: { maxReplicas: 77 },
      backups: { intervalMs: 6 * 3_600_000 },
    });
    expect(readFileSync(statePaths(directory).log('host'), 'utf8')).not.toMatch(/was lost|server lost/);
    for (const machine of [m1, m2, m3])
      expect(readFileSync(statePaths(machine.directory).log('up'), 'utf8')).not.toMatch(/damaged|be checked/);
    expect(joins[1]!.stdout).toMatch(/durability: .*synced immediately/);
    await until(
      'the worker knows all servers',
      async () => {
        const { server } = (await loadContext(statePaths(worker.directory).context))!;
        return server.split(',').length === 3 || undefined;
      },
      TEST_MS,
    );
  },
  TEST_MS,
);

test(
  "each member's host and agent use its own nats-server, and return to it after a crash",
  async () => {
    const untilAtHome = (machine: Machine) =>
      until(`the processes of ${machine.name} use its server`, async () => {
        const names = await processesOn(machine).catch(() => []);
        return names.join() === `host ${machine.name}-host,node ${machine.name}` || undefined;
      });
    for (const machine of [m1, m2, m3]) await untilAtHome(machine);
    const processes = roleProcesses(m3.directory);

    for (const pid of serverProcesses(statePaths(m3.directory).nats)) process.kill(pid, 'SIGKILL');

    await m1.untilHealthy(3);
    await untilAtHome(m3);
    expect(roleProcesses(m3.directory)).toEqual(processes);
  },
  TEST_MS,
);

test(
  'one command restores a verified backup on all members, and the printed one undoes that',
  async () => {
    const file = join(root, 'members.backup');
    await m2.must(['backup', file]);
    expect(await m3.must(['backup', 'verify', file])).toMatch(/is valid: \d+ records/);
    await write(m1, 'later');
    expect(await m3.run(['restore', file])).toMatchObject(failure('pass --yes'));

    const { code, stderr } = await m3.run(['restore', file, '--yes']);
    expect([code, stderr]).toEqual([0, expect.not.stringContaining('WARNING')]);

    await m1.untilHealthy(3);
    const names = (await objectOn(m1, 'configmaps')).items!.map(({ metadata }) => metadata.name);
    expect([names.includes('before'), names.includes('later')]).toEqual([true, false]);

    await m3.must([.../^ {2}troupe (restore .*)/m.exec(stderr)![1]!.split(' '), '--yes']);
    await m1.untilHealthy(3);
    expect((await objectOn(m1, 'configmaps')).items!.map(({ metadata }) => metadata.name)).toContain('later');
  },
  TEST_MS,
);

test(
  'a used token, an old nats-server and changes to a replica are refused',
  async () => {
    const old = join(root, 'nats-server');
    writeFileSync(old, '#!/bin/sh\necho nats-server: v2.10.27\n');
    chmodSync(old, 0o755);
    expect(await m4.join(invitation, encrypted, { NATS_SERVER: old })).toMatchObject(
      failure(/2\.10\.27.*2\.11 or later.*releases/),
    );
    expect(existsSync(m4.directory)).toBe(false);
    expect(await m4.join(invitation, encrypted)).toMatchObject(failure('the token was used 2 times'));
    expect(await m2.run(['member', 'reset', '--yes'])).toMatchObject(failure('member "m1" is still running'));
    expect(await m2.run(['member', 'remove', 'm2'])).toMatchObject(failure('it is this machine'));
  },
  TEST_MS,
);

test(
  'the first member is lost, removed and replaced, and cannot come back',
  async () => {
    await m1.crash();
    await until(
      'a write succeeds',
      async () => /created|already exists/.test(Object.values(await write(m2, 'during')).join()) || undefined,
      TEST_MS,
    );
    expect(await m2.members()).toMatchObject({
      failuresTolerated: 0,
      members: [{ name: 'm1', status: 'Unreachable' }, {}, {}],
    });
    expect(await m2.run(['member', 'remove', 'm3'])).toMatchObject(
      failure('would lose quorum, because "m1" is unreachable'),
    );

    await m2.must(['member', 'remove', 'm1']);
    expect(await m4.join(await m3.must(['member', 'invite']), encrypted)).toMatchObject({ code: 0 });

    expect(await m4.untilHealthy(3)).toMatchObject({ failuresTolerated: 1 });
    expect(await m1.run(['up', '--detach', ...WAIT])).toMatchObject(
      failure(/not a member \(it was removed\)/),
    );
    expect(roleProcesses(m1.directory)).toEqual([]);
  },
  TEST_MS,
);

test(
  'doctor reports the lost quorum, and the last member is reset',
  async () => {
    const before = await objectOn(m4, 'configmap', 'during');
    await Promise.all([m2.crash(), m3.must(['systemd-unit', '--stop'])]);
    expect(readFileSync(join(m3.directory, 'nats/nats-server.log'), 'utf8')).toContain('lame duck mode');
    const { checks } = JSON.parse((await m4.run(['doctor', '-o', 'json'])).stdout);
    expect(checks).toContainEqual({
      name: 'quorum',
      verdict: 'missing',
      found: expect.stringContaining('1 of 3 NATS servers'),
      cure: expect.stringContaining('troupe member reset'),
    });
    expect(await m4.run(['member', 'reset'])).toMatchObject(failure(/every record that it knows of.*--yes/s));

    await m4.must(['member', 'reset', '--yes']);

    const after = await objectOn(m4, 'configmap', 'during');
    expect(after).toMatchObject({ metadata: { uid: before.metadata.uid }, data: { a: 'b' } });
    expect(Number(after.metadata.resourceVersion)).toBeGreaterThan(Number(before.metadata.resourceVersion));
    expect(await write(m4, 'after')).toMatchObject({ code: 0 });
    await m4.untilHealthy(1);
    expect((await objectOn(m4, 'nodes')).items!.map(({ metadata }) => metadata.name)).toEqual([
      'm4',
      'worker',
    ]);
    expect(await m2.run(['up', '--detach', ...WAIT])).toMatchObject(failure('the cluster was reset'));
  },
  TEST_MS,
);
