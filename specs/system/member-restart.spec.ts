// Commands that run at the same time on several members, or while one is down, must not cost the cluster its quorum.
// The machines share one address, and their containers are simulated.
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { readMembership } from '../../daemon/members/list.ts';
import { takeRestartTurn } from '../../daemon/members/restart-turn.ts';
import { supervisorPid } from '../../daemon/start.ts';
import { beginTrial, endTrial } from '../../daemon/state/plan-trial.ts';
import { readPlan, statePaths } from '../../daemon/state/state-directory.ts';
import { serverProcesses } from '../../daemon/supervision/roles.ts';
import { freePort } from '../../messaging/nats-server/process.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { Machine, WAIT } from '../support/members/machine.ts';
import { leftovers } from '../support/real-cluster.ts';

jest.setTimeout(600_000);

const address = `127.${1 + (process.pid % 250)}.${(process.pid >> 8) % 250}.31`;
const root = mkdtempSync('/tmp/troupe-restart-');
const machine = (name: string) => new Machine(name, address, join(root, name));
const [m1, m2, m3] = [machine('m1'), machine('m2'), machine('m3')];
const SIMULATED = ['--runtime', 'simulated'];

function stateOf({ directory }: Machine) {
  const paths = statePaths(directory);
  return { plan: readPlan(paths)!, servers: serverProcesses(paths.nats) };
}

/** Gives a flag that restarts nats-server a new value. */
async function change(one: Machine, flags = WAIT) {
  return one.run(['up', '--detach', '--websocket-listen', `${address}:${await freePort(address)}`, ...flags]);
}

beforeAll(async () => {
  await m1.must(['up', '--detach', '--node', 'm1', ...SIMULATED, '--listen', address, ...WAIT]);
  const TROUPE_TOKEN = (await m1.must(['token', 'create', '--uses', '2'])).trim();
  const joinAsNode = (one: Machine) =>
    one.must(['node', 'join', '--name', one.name, ...SIMULATED, ...WAIT], { TROUPE_TOKEN });
  await Promise.all([m2, m3].map(joinAsNode));
});

afterAll(async () => {
  await Promise.all([m3, m2, m1].map((one) => one.run(['down', '--yes'])));
  const left = await Promise.all([m3, m2, m1].map(({ directory }) => leftovers(directory)));
  rmSync(root, { recursive: true });
  expect(left.flat()).toEqual([]);
});

test('two nodes that are promoted at the same time both become members', async () => {
  const [TROUPE_TOKEN] = /troupe1\.\S+/.exec(await m1.must(['member', 'invite']))!;
  const promote = (one: Machine) =>
    one.must(['up', '--detach', '--join', '--listen', address, ...WAIT], { TROUPE_TOKEN });
  await Promise.all([m2, m3].map(promote));
  expect(await m1.untilHealthy(3)).toMatchObject({ failuresTolerated: 1 });
});

test('of two changes at the same time, one is refused until the other has finished', async () => {
  // Both servers stay healthy while their supervisors are paused.
  const supervisors = [m1, m2].map(({ directory }) => supervisorPid(directory)!);
  for (const pid of supervisors) process.kill(pid, 'SIGSTOP');
  const changes = [m1, m2].map(async (one) => ({ one, before: stateOf(one), ...(await change(one)) }));
  const first = await Promise.race([...changes, sleep(30_000, undefined, { ref: false })]);
  for (const pid of supervisors) process.kill(pid, 'SIGCONT');
  const other = (await Promise.all(changes)).find((result) => result !== first)!;
  expect(first?.stderr).toContain(`member "${other.one.name}" is restarting`);
  expect([first!.code, other.code]).toEqual([1, 0]);
  expect(stateOf(first!.one)).toEqual(first!.before);
  expect(await change(first!.one)).toMatchObject({ code: 0 });
});

test('a change can be repeated after an interruption, and then ends the turn', async () => {
  const store = { directory: statePaths(m1.directory).nats, cluster: 'dev', clock: systemClock() };
  const command = new AbortController();
  const turn = await takeRestartTurn(
    { ...store, signal: command.signal },
    readMembership(store.directory)!,
    600_000,
  );
  command.abort();
  await turn![Symbol.asyncDispose]();
  expect((await change(m2)).stderr).toContain('member "m1" is restarting');

  // A repeat that is refused, because the supervisor is still at work, must leave the turn.
  const paths = statePaths(m1.directory);
  const { signal } = new AbortController();
  const repeat = await takeRestartTurn({ ...store, signal }, readMembership(store.directory)!, 600_000);
  beginTrial(paths, readPlan(paths)!);
  await repeat![Symbol.asyncDispose]();
  await endTrial(paths);
  expect((await change(m2)).stderr).toContain('member "m1" is restarting');

  expect(await change(m1)).toMatchObject({ code: 0 });
  expect(await change(m2)).toMatchObject({ code: 0 });
});

test('while a member is down, only a change that restarts nats-server is refused', async () => {
  await m3.must(['stop']);
  const before = stateOf(m1);
  const { code, stderr } = await change(m1, ['--yes', ...WAIT]);
  expect(stderr).toContain('member "m3" is unreachable');
  expect([code, stateOf(m1)]).toEqual([1, before]);
  await m1.must(['up', '--detach', '--backup-interval', '6h', ...WAIT]);

  const [, advice] = /run "troupe (stop --keep-containers)/.exec(stderr)!;
  await m1.must(advice!.split(' '));
  expect(await change(m1)).toMatchObject({ code: 0 });
});

test('a cluster that has lost its quorum takes the change', async () => {
  await m2.crash();
  const before = stateOf(m1);
  await change(m1, ['--yes', '--wait', '10s']);
  expect(stateOf(m1).plan.websocketListen).not.toEqual(before.plan.websocketListen);
  expect(stateOf(m1).servers).not.toEqual(before.servers);
});
