// A node becomes a member: after each way in which that fails, after an interruption, and while it is stopped. The
// machines share one address, and their containers are simulated. The steps depend on their order.
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { credsFile } from '../../daemon/join/saved-credential.ts';
import { encodeJoinToken, parseJoinToken } from '../../daemon/join/token-text.ts';
import { ownEntry, readMembership } from '../../daemon/members/list.ts';
import { supervisorPid } from '../../daemon/start.ts';
import { readPlan, statePaths } from '../../daemon/state/state-directory.ts';
import { roleProcesses, serverProcesses } from '../../daemon/supervision/roles.ts';
import { credsText, newSeeds, newUser, userJwt } from '../../messaging/nats/trust.ts';
import { freePort } from '../../messaging/nats-server/process.ts';
import { Machine, WAIT } from '../support/members/machine.ts';
import { leftovers, until } from '../support/real-cluster.ts';
import { step } from '../support/steps.ts';

jest.setTimeout(600_000);

const address = `127.${1 + (process.pid % 250)}.${(process.pid >> 8) % 250}.11`;
const root = mkdtempSync('/tmp/troupe-promotion-');
const first = new Machine('m1', address, join(root, 'm1'));
const second = new Machine('m2', address, join(root, 'm2'));
const third = new Machine('m3', address, join(root, 'm3'));
const late = new Machine('m2', address, join(root, 'late'));
const SIMULATED = ['--runtime', 'simulated'];

let nodeToken: string;
let invitation: string;
let before: unknown;

const paths = statePaths(second.directory);
const promote = (machine: Machine, flags: string[] = [], env: object = {}) =>
  machine.run(['up', '--detach', '--join', '--listen', address, ...WAIT, ...flags], {
    TROUPE_TOKEN: invitation,
    ...env,
  });
const joinAsNode = (machine: Machine, ...flags: string[]) =>
  machine.run(['node', 'join', '--name', machine.name, ...SIMULATED, ...WAIT, ...flags], {
    TROUPE_TOKEN: nodeToken,
  });
const nodeState = () => ({ plan: readPlan(paths), processes: roleProcesses(second.directory) });

async function nodeOf({ name }: Machine) {
  const context = ['--context-file', statePaths(first.directory).context];
  return JSON.parse(await first.must([...context, 'get', 'node', name, '-o', 'json'], {}, ''));
}

async function whileListening<T>(port: number, work: () => Promise<T>): Promise<T> {
  const other = createServer((socket) => socket.destroy()).listen(port, address);
  await once(other, 'listening');
  return work().finally(() => other.close());
}

/** The node has the same plan and processes, and none of the cluster's keys. */
async function expectRefused(result: ReturnType<typeof promote>, message: RegExp): Promise<void> {
  const { code, stderr } = await result;
  expect(stderr).toMatch(message);
  expect(stderr).not.toContain('troupe down');
  expect(code).not.toBe(0);
  expect(nodeState()).toEqual(before);
  expect([serverProcesses(paths.nats), existsSync(paths.nats)]).toEqual([[], false]);
}

beforeAll(async () => {
  await first.must(['up', '--detach', '--node', 'm1', ...SIMULATED, ...WAIT]);
  const { stdout, stderr } = await first.run(['member', 'invite', '--uses', '1', '--listen', address]);
  expect(stderr).toContain('NATS has moved from 127.0.0.1');
  invitation = /troupe1\.\S+/.exec(stdout)![0];
  nodeToken = (await first.must(['token', 'create', '--uses', '3'])).trim();
  expect(await joinAsNode(second, '--max-pods', '42')).toMatchObject({ code: 0 });
  before = nodeState();
});

afterAll(async () => {
  const left = [];
  for (const machine of [late, third, second, first]) {
    await machine.run(['down', '--yes']);
    left.push(...(await leftovers(machine.directory)));
  }
  rmSync(root, { recursive: true });
  expect(left).toEqual([]);
});

step('a token that does not fit leaves the node as it was', async () => {
  const { publicKey, seed } = newUser();
  const jwt = await userJwt(newSeeds(), { name: 'token', publicKey, permissions: undefined });
  const foreign = encodeJoinToken({ ...parseJoinToken(invitation), creds: credsText(jwt, seed) });
  const withToken = (TROUPE_TOKEN: string) => promote(second, [], { TROUPE_TOKEN });
  await expectRefused(withToken(invitation.slice(0, 200)), /this is not a token/);
  await expectRefused(withToken(foreign), /from another cluster than that of node "m2"/);
  await expectRefused(withToken(nodeToken), /is for a node and not for a member/);
});

step('so do another name, an old nats-server and a port in use', async () => {
  await expectRefused(promote(second, ['--node', 'other']), /node "m2" keeps its name/);
  const NATS_SERVER = join(root, 'nats-server');
  writeFileSync(NATS_SERVER, '#!/bin/sh\necho nats-server: v2.10.29\n', { mode: 0o755 });
  await expectRefused(promote(second, [], { NATS_SERVER }), /replicas need 2\.11 or later/);
  const port = await freePort(address);
  await whileListening(port, async () => {
    for (const flag of ['--listen', '--api-listen'])
      await expectRefused(promote(second, [flag, `${address}:${port}`]), new RegExp(`${port}: it is in use`));
  });
});

step('so does a join that the first member cancels, whose own server keeps running', async () => {
  const { nats } = statePaths(first.directory);
  const servers = serverProcesses(nats);
  await whileListening(ownEntry(readMembership(nats)!)!.routePort, () =>
    expectRefused(promote(second), /joining failed: .*address already in use/),
  );
  expect(serverProcesses(nats)).toEqual(servers);
  expect((await first.untilHealthy(1)).members).toMatchObject([{ name: 'm1' }]);
});

step('the agent runs while the join waits, and the next start finishes it after a crash', async () => {
  const { metadata, spec } = await nodeOf(second);
  const supervisor = supervisorPid(first.directory)!;
  process.kill(supervisor, 'SIGSTOP');
  try {
    const { stderr } = await promote(second, ['--wait', '4s']);
    expect(stderr).toMatch(/goes on in the background[\s\S]*still waiting for member "m2" to finish joining/);
    expect(nodeState()).toEqual(before);
    await until('nats-server runs', () => serverProcesses(paths.nats)[0]);
    await second.crash();
  } finally {
    process.kill(supervisor, 'SIGCONT');
  }
  expect(await promote(second)).toMatchObject({ code: 0 });
  expect(await second.untilHealthy(2)).toMatchObject({ quorum: true });
  expect(await nodeOf(second)).toMatchObject({
    metadata: { uid: metadata.uid },
    spec: { podCIDR: spec.podCIDR },
    status: { capacity: { pods: '42' } },
  });
});

step('its former credential is revoked, and no other machine can take its name', async () => {
  await until('the file is removed', () => !existsSync(credsFile(paths, 'node')) || undefined);
  const rows = JSON.parse(await first.must(['credential', 'list', '-o', 'json']));
  expect(rows.filter(({ name }: { name: string }) => name === 'm2')).toEqual([
    expect.objectContaining({ role: 'former-node', state: 'revoked' }),
    { role: 'node', name: 'm2', signs: false, state: 'good' },
  ]);
  expect((await joinAsNode(late)).stderr).toContain('node "m2" already exists');
});

step('a stopped node refuses a used token, and becomes a member with a new one', async () => {
  expect(await joinAsNode(third)).toMatchObject({ code: 0 });
  await third.must(['stop']);
  expect((await promote(third)).stderr).toContain('the token was used');
  expect(readPlan(statePaths(third.directory))).toMatchObject({ joined: { role: 'node', name: 'm3' } });
  invitation = /troupe1\.\S+/.exec(await second.must(['member', 'invite']))![0];
  expect(await promote(third)).toMatchObject({ code: 0, stdout: expect.stringContaining('is up') });
  expect(await third.untilHealthy(3)).toMatchObject({ failuresTolerated: 1 });
});
