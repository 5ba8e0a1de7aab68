// What a joining member inherits, how long it may take, and what it is told after a failure.
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { auditChecks } from '../../../cli/doctor/audit-check.ts';
import { listenerFlags, settingsForMember } from '../../../daemon/join/inherited-settings.ts';
import { parseListenFlag } from '../../../daemon/listen.ts';
import { removedError, routeAdvice, withRemoved, writeMembership } from '../../../daemon/members/list.ts';
import { startDeadline } from '../../../daemon/ready.ts';
import { type ClusterPlan, statePaths } from '../../../daemon/state/state-directory.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';

const paths = statePaths(mkdtempSync(join(tmpdir(), 'troupe-settings-')));
mkdirSync(paths.nats);
afterAll(() => rmSync(paths.directory, { recursive: true }));

const self = { name: 'm2', server: 's2', address: '10.0.0.2', port: 4222, routePort: 6222 };
const list = { members: [self], removed: [], flags: {}, encrypted: false };
const membership = { self: 's2', replicated: true, list, revision: 1 };

test('a listener on loopback stays there, and no inherited flag has an address or a file of another machine', () => {
  const plan = {
    listen: { address: '10.0.0.1' },
    apiListen: { address: '10.0.0.1' },
    websocketListen: { address: '127.0.0.1', port: 8443 },
    flags: { apiListen: '10.0.0.1', auditPolicyFile: '/policy', auditNats: true },
  };
  const { flags, listeners } = settingsForMember(plan as unknown as ClusterPlan);
  expect(flags).toEqual({ auditNats: true });
  expect(listeners).toEqual({ apiListen: { port: 6443 }, websocketListen: plan.websocketListen });
});

test('a listener whose port is taken is reported, unless the member has its own', async () => {
  await using server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const settings = { flags: {}, listeners: { apiListen: { port }, websocketListen: { port } } };
  const onTaken = jest.fn();
  expect(await listenerFlags(settings, '127.0.0.1', { apiListen: 'own' }, onTaken)).toEqual({});
  expect(onTaken.mock.calls).toEqual([['websocketListen', `127.0.0.1:${port}`]]);
});

test.each([
  [[false, false], undefined],
  [[true, true], 'ok'],
  [[true, undefined], 'warning'],
  [[true, false, undefined], 'missing'],
])('doctor, for hosts that audit: %j', (states, verdict) => {
  const hosts = states.map((isAuditing, index) => ({ name: `h${index}`, isAuditing }));
  expect(auditChecks(hosts)[0]?.verdict).toBe(verdict);
});

test.each([
  [undefined, 600_000, 60_000],
  [90_000, 90_000, 90_000],
])('with a limit of %s ms, the wait begins again after the copy', async (withinMs, forCopy, afterwards) => {
  const clock = new ManualClock();
  const members = [{ ...self, joining: true as const }];
  await writeMembership(paths.nats, { ...membership, list: { ...list, members } });
  const { leftMs } = startDeadline({ paths, clock, withinMs });
  await clock.advance(59_000);
  expect(leftMs()).toBe(forCopy - 59_000);
  await writeMembership(paths.nats, membership);
  expect(leftMs()).toBe(afterwards);
  await clock.advance(afterwards);
  expect(leftMs()).toBe(0);
});

test('a node whose promotion has failed gets the route ports, and no advice to erase itself', () => {
  const removed = { ...membership, list: withRemoved(list, ['s2'], routeAdvice([self])) };
  expect(removedError(removed, paths.nats).message).toContain('troupe down');
  writeFileSync(
    paths.plan,
    JSON.stringify({ cluster: 'dev', bridge: 'b', node: 'm2', joined: { role: 'node', name: 'm2' } }),
  );
  expect(removedError(removed, paths.nats).message).toMatch(
    /^this machine stays a node \(.*TCP 10\.0\.0\.2:6222 \(m2\)\): the command can be repeated$/,
  );
});

test.each([
  ['8443', 'as in ADDRESS:8443'],
  ['10.0.1:8443', '10.0.1 is not an IP address'],
  ['10.0.0.256', '10.0.0.256 is not an IP address'],
])('an address flag refuses %s', (text, message) => {
  expect(() => parseListenFlag(text)).toThrow(message);
});
