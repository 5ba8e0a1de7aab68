// What a restart of nats-server costs is named first, on one machine and on three members. The tests share a cluster.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { loadContext } from '../../daemon/context.ts';
import { readPlan, statePaths } from '../../daemon/state/state-directory.ts';
import { isUserStream, StoreAccounts } from '../../daemon/store/inventory.ts';
import { roleProcesses, serverProcesses } from '../../daemon/supervision/roles.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { eventually } from '../support/members/bare-members.ts';
import { Machine, WAIT } from '../support/members/machine.ts';
import { leftovers } from '../support/real-cluster.ts';
import { connectUser } from '../support/user-streams.ts';

jest.setTimeout(240_000);

const root = mkdtempSync('/tmp/troupe-losses-');
const machines = [1, 2, 3].map((n) => new Machine(`m${n}`, `127.0.1.${n}`, `${root}/m${n}`));
const [first] = machines as [Machine];
const paths = statePaths(first.directory);
const urls = async () => (await loadContext(paths.context))!.server.split(',');
const up = (machine: Machine, ...flags: string[]) => machine.run(['up', '--detach', ...WAIT, ...flags]);
const client = (...words: string[]) => first.must(['--context-file', paths.context, ...words], {}, '');
const processesOf = ({ directory }: Machine) => [
  roleProcesses(directory).map(({ pid }) => pid),
  serverProcesses(statePaths(directory).nats),
];

async function createInMemory(name: string, replicas = 1): Promise<void> {
  await using user = await connectUser(paths.nats, (await urls())[0]!, 'Application');
  const config = { name, subjects: [name], storage: 'memory', num_replicas: replicas };
  await eventually(`${name} exists`, () => user.api(`STREAM.CREATE.${name}`, config));
  await user.request(name, 'kept');
}

async function streamOf(name: string) {
  const store = { directory: paths.nats, cluster: 'dev', clock: systemClock() };
  await using accounts = new StoreAccounts(store, await urls());
  return (await accounts.inventory()).filter(isUserStream).find((one) => one.name === name);
}

beforeAll(() => first.must(['up', '--detach', '--runtime', 'simulated', '--node', first.name, ...WAIT]));

afterAll(async () => {
  await Promise.all(machines.map((machine) => machine.run(['down', '--yes'])));
  for (const { directory } of machines) expect(await leftovers(directory)).toEqual([]);
  rmSync(root, { recursive: true });
});

test('without --yes, no command loses the messages of a stream in memory', async () => {
  await createInMemory('CACHE');
  const before = [processesOf(first), readPlan(paths)];
  for (const line of [
    'up --detach --no-sync-always',
    'up --detach --websocket-listen 127.0.0.1',
    `up --detach --listen ${first.address}`,
    `member invite --listen ${first.address}`,
    'member invite --listen 127.0.0.1',
  ]) {
    const { code, stderr } = await first.run(line.split(' '));
    expect([line, code, stderr]).toEqual([
      line,
      1,
      expect.stringMatching(/in memory: "CACHE"\n.*pass --yes/),
    ]);
    expect([processesOf(first), readPlan(paths)]).toEqual(before);
  }
  expect(await up(first, '--audit-nats')).toMatchObject({ code: 0 });
  expect((await streamOf('CACHE'))!.state.messages).toBe(1);
});

test('--listen names the streams and the exempt pods before it restarts anything', async () => {
  const manifest = (name: string, isolated: boolean) => `
{ apiVersion: v1, kind: ServiceAccount, metadata: { name: ${name},
  annotations: { nats.troupe.dev/publish: echo, nats.troupe.dev/isolated: "${isolated}" } } }
---
{ apiVersion: v1, kind: Pod, metadata: { name: ${name} },
  spec: { serviceAccountName: ${name}, containers: [{ name: app, image: busybox }] } }`;
  writeFileSync(`${root}/pods.yaml`, `${manifest('exempt', false)}\n---${manifest('isolated', true)}`);
  await client('apply', '-f', `${root}/pods.yaml`);
  await eventually('the pod runs', async () => /Running/.test(await client('get', 'pod', 'exempt')));
  const { code, stderr } = await up(first, '--listen', first.address, '--yes');
  expect([code, stderr]).toEqual([
    0,
    expect.stringMatching(/its new address: "default\/exempt"\n.*"CACHE"\n.*restarting nats-server/s),
  ]);
  expect(readPlan(paths)!.flags).not.toHaveProperty('yes');
});

test('each of three members gets a flag, and only the one with the only copy of a stream asks', async () => {
  const invitation = await first.must(['member', 'invite']);
  for (const machine of machines.slice(1)) expect(await machine.join(invitation)).toMatchObject({ code: 0 });
  await first.untilHealthy(3);
  await createInMemory('SHARED', 3);
  await createInMemory('SINGLE');
  const [holder] = (await streamOf('SINGLE'))!.holders;
  const isHolder = ({ name }: Machine) => holder!.startsWith(`${name}-`);
  // A restart must not find the stream emptied by an earlier one.
  for (const machine of machines.toSorted((a, b) => Number(isHolder(a)) - Number(isHolder(b)))) {
    const flags = ['--websocket-listen', machine.address, '--max-replicas', '9'];
    const others = () => machines.filter((one) => one !== machine).map(processesOf);
    const before = others();
    if (isHolder(machine))
      expect(await up(machine, ...flags)).toMatchObject({
        code: 1,
        stderr: expect.stringContaining('in memory: "SINGLE"\n'),
      });
    expect(await up(machine, ...flags, ...(isHolder(machine) ? ['--yes'] : []))).toMatchObject({
      code: 0,
      stderr: expect.stringMatching(/restarting the host.*restarting nats-server/s),
    });
    await first.untilHealthy(3);
    expect(others()).toEqual(before);
    await eventually('every replica has the message', async () => {
      const { sequences } = (await streamOf('SHARED'))!;
      return Object.values(sequences).join() === '1,1,1';
    });
  }
});
