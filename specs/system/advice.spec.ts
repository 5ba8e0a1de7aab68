// Runs the advice of the CLI as it is printed, in the life of one cluster: a machine, joined machines, members, their
// removal and a reset. `specs/unit/cli/advice.spec.ts` lists the advice. Each machine has its own state directory, so a
// command that omits it reaches the wrong one.
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { keyHolderKey } from '../../actors/cluster/joining/key-holder.ts';
import { existingObjects } from '../../actors/cluster/same-store.ts';
import { updatePlainRecord } from '../../actors/runtime/index.ts';
import { connectWithContext } from '../../daemon/connect.ts';
import { readMembership, serverUrls } from '../../daemon/members/list.ts';
import { credentialsFor } from '../../daemon/members/list-store.ts';
import { removeMember } from '../../daemon/members/removal.ts';
import { selfIssuedCredentials } from '../../daemon/rotation/local-files.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { roleProcesses } from '../../daemon/supervision/roles.ts';
import { keyOf } from '../../messaging/identity.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { hasCode } from '../../schemas/errors.ts';
import { PrintedAdvice, wordsOf } from '../support/advice/sites.ts';
import { OPERANDS, RUN_ON_MACHINES } from '../support/advice/table.ts';
import { isApiValidFor } from '../support/api-certificate.ts';
import { Machine, WAIT } from '../support/members/machine.ts';
import { leftovers, until } from '../support/real-cluster.ts';

const TEST_MS = 600_000;
const API_NAME = 'api.example.com';
const root = mkdtempSync('/tmp/troupe-advice-');
const env = { XDG_STATE_HOME: root };
const machine = (name: string, last: number, folder = name) =>
  new Machine(name, `127.${1 + (process.pid % 250)}.${(process.pid >> 8) % 250}.${last}`, join(root, folder));
const m1 = machine('m1', 11);
/** The only one in the default directory. */
const m2 = machine('m2', 12, 'troupe/dev');
const m3 = machine('m3', 13);
const joined = machine('joined', 14, 'a b');
const ports = {
  clock: systemClock(),
  random: systemRandom(),
  trace: silentTrace,
  signal: new AbortController().signal,
};
const advice = new PrintedAdvice();
const start = `--runtime simulated ${WAIT.join(' ')}`;
const on = ({ directory }: Machine) => `--directory '${directory}'`;
const client = `--context-file ${statePaths(m1.directory).context}`;

async function printed(line: string, more: object = {}): Promise<string> {
  const { stdout, stderr } = await m1.run(wordsOf(line), { ...env, ...more }, '');
  return stdout + stderr;
}

async function succeeds(line: string, more: object = {}): Promise<string> {
  const { code, stdout, stderr } = await m1.run(wordsOf(line), { ...env, ...more }, '');
  if (code !== 0) throw new Error(`troupe ${line} ended with ${code}:\n${stdout}${stderr}`);
  return stdout + stderr;
}

/** `added` is what the reader adds: flags of this spec's machines, or the directory of "that machine". */
const follow = (id: string, output: string, added = '') => succeeds(`${advice.take(id, output)} ${added}`);

const isRunning = ({ directory }: Machine) => roleProcesses(directory).length > 0;

async function stops(one: Machine, id: string, output: string, added = ''): Promise<string> {
  expect(isRunning(one)).toBe(true);
  const stopped = await follow(id, output, added);
  expect(isRunning(one)).toBe(false);
  return stopped;
}

/** Copies a member's credentials. The result reports which of them the servers accept. */
function credentialsOf({ directory }: Machine): () => Promise<string[]> {
  const folder = mkdtempSync(join(root, 'copy-'));
  const roles = selfIssuedCredentials(statePaths(directory)).map(({ role, path }) => {
    copyFileSync(path, join(folder, role));
    return role;
  });
  const accepts = async (role: string) => {
    const { nats } = statePaths(m1.directory);
    const servers = serverUrls(readMembership(nats)!).slice(0, 1);
    const options = { ...ports, ...credentialsFor(nats, servers, 'admin'), creds: join(folder, role) };
    return connectNats({ ...options, servers, name: 'spec' }).then(
      (connection) => connection.close().then(() => [role]),
      (error) => (hasCode(error, 'UNAUTHORIZED') ? [] : Promise.reject(error)),
    );
  };
  return async () => (await Promise.all(roles.map(accepts))).flat().sort();
}

/** Waits for the API, which starts after the host. */
const servesName = ({ directory }: Machine) =>
  until('the API', () => isApiValidFor(statePaths(directory).kubeconfig, API_NAME).catch(() => undefined));

const ALL = ['admin', 'host', 'node', 'system'];

async function joins(one: Machine, invitation: string): Promise<string> {
  const { code, stdout, stderr } = await one.join(/^TROUPE_TOKEN.*/m.exec(invitation)![0], [], env);
  expect([code, stderr]).toEqual([0, expect.any(String)]);
  return stdout;
}

afterAll(async () => {
  const all = [m1, m2, m3, joined];
  await Promise.all(all.map((one) => one.run(['down', '--yes'])));
  const left = (await Promise.all(all.map(({ directory }) => leftovers(directory)))).flat();
  rmSync(root, { recursive: true });
  expect(left).toEqual([]);
}, TEST_MS);

test(
  'the first steps',
  async () => {
    const flags = `${start} --node m1 --replicas 1 --tls-san ${API_NAME}`;
    const summary = await follow(
      'cli/commands/member.ts: up --detach',
      await printed(`member list ${on(m1)}`),
      flags,
    );
    await follow('cli/up/summary.ts: create deployment web --image=nginx', summary);
    expect(await follow('cli/up/summary.ts: get pods -o wide', summary)).toContain('web-');
    let facts: string | undefined;
    const streaming = follow('cli/up/summary.ts: facts', summary, '--count 1').then((text) => (facts = text));
    await until('a fact', () => printed(`${client} delete pods --all`).then(() => facts));
    expect(await streaming).toMatch(/pod|replicaset|deployment/i);
    await succeeds(`${client} delete deployment web`);
    await follow('cli/commands/token.ts: token list', await printed(`token delete ${on(m1)}`));
    const list = await follow(
      'cli/commands/credential.ts: credential list',
      await printed(`credential revoke ${on(m1)}`),
    );
    expect(list).toContain('node/m1');
    const stopped = await stops(m1, 'cli/up/summary.ts: stop', summary);
    await follow('cli/commands/stop.ts: ‹start› --directory ‹directory›', stopped, WAIT.join(' '));
  },
  TEST_MS,
);

test(
  'the settings that a running cluster gets',
  async () => {
    const wait = WAIT.join(' ');
    // The client does not know the state directory.
    const noFacts = await printed(`${client} facts --since 1m`);
    await follow('messaging/fact-reader.ts: up --detach --fact-retention 24h', noFacts, `${on(m1)} ${wait}`);
    expect(await succeeds(`${client} facts --since 1h --count 1`)).not.toBe('');

    const loopback = await printed(`token create ${on(m1)}`);
    const listen = advice.take('cli/commands/token.ts: up --detach --listen ADDRESS', loopback);
    const moved = await succeeds(`${listen.replace('ADDRESS', m1.address)} ${wait}`);
    await succeeds(`${advice.take('cli/up/old-address.ts: nats context', moved)}`, { XDG_CONFIG_HOME: root });

    const changed = await printed(`up --detach --node-taint a=b:NoSchedule ${on(m1)}`);
    expect(
      await follow(
        'cli/up/node-flags.ts: taint',
        changed,
        `${OPERANDS.taint!.replace('n1', 'm1')} ${client}`,
      ),
    ).toContain('tainted');
    await stops(m1, 'daemon/change-flags.ts: stop', await printed(`up --detach --node other ${on(m1)}`));
    await follow('cli/members/invite.ts: up --detach', await printed(`member invite ${on(m1)}`), wait);

    const replicas = await printed(`member invite ${on(m1)}`);
    await follow('cli/members/invite.ts: up --detach --forget replicas', replicas, wait);

    await succeeds(`backup ${root}/backup ${on(m1)}`);
    await stops(m1, 'cli/commands/restore.ts: stop', await printed(`restore ${root}/backup ${on(m1)}`));
    await follow(
      'cli/commands/restore.ts: up',
      await succeeds(`restore ${root}/backup --yes ${on(m1)}`),
      `--detach ${wait}`,
    );
    expect(await servesName(m1)).toBe(true);
  },
  TEST_MS,
);

test(
  'a signing host joins, is lost and is revoked',
  async () => {
    const TROUPE_TOKEN = (await m1.must(['token', 'create', '--role', 'host', '--signs'])).trim();
    const join = `host join --name extra ${on(joined)} ${WAIT.join(' ')}`;
    const output = await succeeds(join, { TROUPE_TOKEN });
    await succeeds(`stop ${on(joined)}`);
    await follow(
      'daemon/start.ts: ‹role› join',
      await printed(`up --detach ${start} ${on(joined)}`),
      WAIT.join(' '),
    );
    await stops(joined, 'cli/join/command.ts: stop --directory ‹directory›', output);

    const rotate = `keys rotate api-ca ${on(m1)}`;
    const revoked = await follow(
      'daemon/rotation/keyring-rotation.ts: credential revoke host/‹absent›',
      await printed(rotate),
    );
    expect(revoked).toMatch(/Host "extra" still has the cluster's keys.*troupe keys rotate all/s);
    expect(await follow('cli/commands/keys.ts: keys retire ‹keys›', await succeeds(rotate))).toContain(
      'retired',
    );
  },
  TEST_MS,
);

test(
  'a machine with a cluster of its own becomes a member, and serves the names of the first',
  async () => {
    await follow('daemon/context.ts: up', await printed('get pods'), `--detach ${start}`);
    writeFileSync(`${root}/key`, 'k'.repeat(32), { mode: 0o600 });
    await stops(
      m2,
      'daemon/store-settings.ts: stop',
      await printed(`up --detach --encryption-key-file ${root}/key`),
    );
    const invitation = await follow(
      'cli/commands/member.ts: member invite',
      await printed(`member list ${on(m1)}`),
    );
    const { stderr } = await m2.join(/^TROUPE_TOKEN.*/m.exec(invitation)![0], [], env);
    await follow('daemon/members/join.ts: down', stderr, '--yes');
    await joins(m2, invitation);

    const doctor = await printed(`doctor ${on(m1)}`);
    const summary = await joins(
      m3,
      await follow('cli/doctor/quorum-check.ts: member invite', doctor, on(m1)),
    );
    await m1.untilHealthy(3);
    expect(await follow('cli/up/summary.ts: member list', summary)).toContain('m3');
    expect(await servesName(m3)).toBe(true);
  },
  TEST_MS,
);

test(
  'a removal revokes the credentials of that member alone, and a rotation ends its keys',
  async () => {
    const [ofSecond, ofThird] = [credentialsOf(m2), credentialsOf(m3)];
    expect(await ofThird()).toEqual(ALL);
    await m3.must(['stop']);
    const absent = await printed(`keys rotate api-ca ${on(m1)}`);

    const removed = await follow(
      'daemon/rotation/keyring-rotation.ts: member remove ‹member›',
      absent,
      on(m1),
    );

    expect([await ofSecond(), await ofThird()]).toEqual([ALL, []]);
    await succeeds(`credential revoke host/m3-host node/m3 ${on(m1)}`);
    expect(await succeeds(`credential list ${on(m1)}`)).not.toMatch(/m3\S* +good/);
    const refusal = await printed(`up --detach ${WAIT.join(' ')} ${on(m3)}`);
    expect([refusal, await ofThird()]).toEqual([expect.stringContaining('it was removed'), []]);
    await follow('daemon/members/list.ts: down', refusal, '--yes');
    expect([existsSync(m3.directory), isRunning(m2)]).toEqual([false, true]);

    await follow('cli/access/rotation-advice.ts: keys rotate all', removed);
    // No pod of this cluster has had a token, so there is nothing to wait for.
    await follow('cli/access/rotation-advice.ts: keys retire all', removed);
    expect(await servesName(m2)).toBe(true);
  },
  TEST_MS,
);

test(
  'a member joins under the same name, and is removed while it runs',
  async () => {
    await joins(m3, await succeeds(`member invite ${on(m1)}`));
    await m1.untilHealthy(3);
    const ofThird = credentialsOf(m3);
    expect(await ofThird()).toEqual(ALL);

    const running = await printed(`member reset --yes ${on(m1)}`);
    const remove = advice.take('daemon/members/reset.ts: member remove ‹name›', running);
    // The advice names the first member that runs, which the later tests need.
    const removed = await succeeds(`${remove.replace('m2', 'm3')} ${on(m1)}`);

    expect(await ofThird()).toEqual([]);
    await until('it has exited', () => !isRunning(m3) || undefined);
    await follow('cli/members/credentials.ts: down', removed, `--yes ${on(m3)}`);
  },
  TEST_MS,
);

test(
  'the hosts revoke a member that an earlier release removed, and report what is not on record',
  async () => {
    const m4 = new Machine('m4', m3.address, m3.directory);
    await joins(m4, await succeeds(`member invite ${on(m1)}`));
    await m1.untilHealthy(3);
    const ofFourth = credentialsOf(m4);
    await m4.must(['stop']);
    const paths = statePaths(m1.directory);
    const { world, nats } = await connectWithContext({
      ...ports,
      contextFile: paths.context,
      name: 'spec',
      withinMs: 30_000,
    });
    const bucket = await existingObjects(world, 'dev');
    const id = keyHolderKey('m4-host');
    await updatePlainRecord(bucket, id, (record: any) => {
      record.object.spec.credentials = record.object.spec.credentials.filter(
        ({ role }: any) => role !== 'node',
      );
      return record;
    });
    await bucket.trim(keyOf(id), (await bucket.get(keyOf(id)))!.revision - 1).finally(() => nats.close());

    await removeMember(
      { ...ports, directory: paths.nats, cluster: 'dev' },
      readMembership(paths.nats)!,
      'm4',
    );

    await until('the revocation', async () => (await ofFourth()).join() === 'node' || undefined, 60_000);
    const list = await printed(`member list ${on(m1)}`);
    await follow('daemon/members/removed-credentials.ts: keys rotate nats', list);
    await follow('daemon/members/removed-credentials.ts: keys retire nats', list);
    expect(await ofFourth()).toEqual([]);
    expect(await printed(`member list ${on(m1)}`)).not.toContain('m4');
  },
  TEST_MS,
);

test(
  'a reset revokes the credentials of the other member',
  async () => {
    await m1.untilHealthy(2);
    const ofSecond = credentialsOf(m2);
    const last = await printed(`member remove m2 ${on(m1)}`);
    await stops(m2, 'daemon/members/reset.ts: stop', await printed(`member reset --yes ${on(m1)}`));
    // Without --yes, a reset only reports what it would do.
    for (const [id, line] of [
      ['cli/members/list.ts: member reset', 'member list'],
      ['daemon/members/health.ts: member reset', 'member invite'],
      ['cli/doctor/quorum-check.ts: member reset', 'doctor'],
    ] as const) {
      const reset = advice.take(id, await printed(`${line} ${on(m1)}`));
      expect(await printed(`${reset} ${on(m1)}`)).toMatch(/this removes "m2" permanently.*--yes/);
    }

    const output = await follow('daemon/members/removal.ts: member reset', last, '--yes');

    expect(await ofSecond()).toEqual([]);
    expect(await follow('cli/members/remove.ts: member invite', output)).toContain('--join');
    expect(await servesName(m1)).toBe(true);
  },
  TEST_MS,
);

test(
  'the names are forgotten, and the cluster and its volumes are erased',
  async () => {
    await m1.must(['stop']);
    await m1.must(['up', '--detach', '--forget', 'tls-san', ...WAIT]);
    await until('a new certificate', async () => !(await servesName(m1)) || undefined);
    await m1.must(['stop']);
    mkdirSync(join(m1.directory, 'node/persistent/local-path/pvc-1'), { recursive: true });
    const refusal = await printed(`up --detach --api-only --forget runtime --forget listen ${on(m1)}`);
    await follow(
      'cli/commands/down.ts: down --volumes',
      await follow('daemon/start.ts: down', refusal, '--yes'),
      '--yes',
    );
    expect([existsSync(m1.directory), existsSync(m2.directory)]).toEqual([false, true]);
  },
  TEST_MS,
);

test('these are the commands that the table lists', () => {
  expect(advice.followed).toEqual(RUN_ON_MACHINES.toSorted());
});
