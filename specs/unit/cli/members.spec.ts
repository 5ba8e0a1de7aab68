// The parts of membership that need no server: the rules of the list, health, tokens, and crashes during a store change.

import { once } from 'node:events';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { tokenRecord, withMemberUse } from '../../../actors/cluster/joining/token.ts';
import { reset } from '../../../cli/members/remove.ts';
import { failuresTolerated, healthOf } from '../../../daemon/members/health.ts';
import {
  checkCanJoin,
  type MemberList,
  serverUrls,
  withRemoved,
  writeMembership,
} from '../../../daemon/members/list.ts';
import { takeRequest } from '../../../daemon/members/requests.ts';
import { needsTurn } from '../../../daemon/members/restart-turn.ts';
import { withUnreservedPorts } from '../../../daemon/members/server-options.ts';
import { changeStore, recoverStoreChange } from '../../../daemon/members/store-change.ts';
import { readKeyFiles, saveKeyFiles } from '../../../daemon/nats-server/index.ts';
import { checkMemberPlan } from '../../../daemon/start.ts';
import { statePaths } from '../../../daemon/state/state-directory.ts';
import type { ServerState } from '../../../messaging/nats/admin.ts';
import type { StreamConfig } from '../../../messaging/nats/stream-api.ts';
import { systemClock } from '../../../messaging/system/index.ts';

const member = (n: number) => ({
  name: `m${n}`,
  server: `s${n}`,
  address: `10.0.0.${n}`,
  port: 4222,
  routePort: 6222,
});
const listOf = (count: number): MemberList => ({
  members: Array.from({ length: count }, (_, index) => member(index + 1)),
  removed: [],
  flags: {},
  encrypted: false,
});
const membershipOf = (list: MemberList) => ({ self: 's1', replicated: true, list, revision: 1 });

describe('the list', () => {
  test('refuses a taken name, an eighth member, and a mix of loopback and other addresses', () => {
    expect(() => checkCanJoin(listOf(2), member(3))).not.toThrow();
    expect(() => checkCanJoin(listOf(2), member(2))).toThrow('member "m2" already exists');
    expect(() => checkCanJoin(listOf(7), member(8))).toThrow('at most 7 members');
    expect(() => checkCanJoin(listOf(1), { name: 'x', address: '127.0.0.2' })).toThrow('loopback');
  });

  test('gives a joining member other ports than those of a member at its address', async () => {
    const [first, self] = [1, 2].map((n) => ({ ...member(n), address: '127.0.0.1' }));
    const { port, routePort } = await withUnreservedPorts(self!, [first!], undefined);
    expect(new Set([4222, 6222, port, routePort]).size).toBe(4);
    expect(await withUnreservedPorts(self!, [member(1)], 4222)).toEqual(self);
    await expect(withUnreservedPorts(self!, [first!], 4222)).rejects.toThrow('in use by member "m1"');
  });

  test('keeps clients away from a joining member', () => {
    const list = { ...listOf(2), members: [member(1), member(2), { ...member(3), joining: true as const }] };
    expect(serverUrls(membershipOf(list))).toEqual(['tls://10.0.0.1:4222', 'tls://10.0.0.2:4222']);
  });

  test('remembers a bounded number of removed members', () => {
    const list = listOf(30);
    const { members, removed } = withRemoved(
      list,
      list.members.slice(1).map(({ server }) => server),
      'gone',
    );
    expect([members.length, removed.length, removed.at(-1)!.name]).toEqual([1, 20, 'm30']);
  });
});

describe('health', () => {
  /** s1 leads the objects, and s2 and s3 have the other replicas. */
  const serversOf = (up: number[], current: number[]): ServerState[] => {
    const replicas = [2, 3].map((n) => ({ name: `s${n}`, current: current.includes(n) }));
    const streams = [
      {
        accountKey: 'A',
        config: { name: 'KV_troupe_dev' } as StreamConfig,
        cluster: { leader: 's1', replicas },
      },
    ];
    return up.map((n) => ({
      name: `s${n}`,
      version: '2.15.1',
      meta: { leader: 's1', cluster_size: 3 },
      streams,
    }));
  };

  test.each([
    [3, [1, 2, 3], [2, 3], ['leader', 'current', 'current'], 1],
    [3, [1, 2, 3], [2], ['leader', 'current', 'behind'], 0],
    [3, [1, 2], [2, 3], ['leader', 'current', 'unreachable'], 0],
    // A leader that was cut off still calls itself the leader.
    [3, [1], [2, 3], ['unknown', 'unreachable', 'unreachable'], 0],
    [5, [1, 2, 3, 4, 5], [2, 3], ['leader', 'current', 'current', 'none', 'none'], 1],
  ])('%d members, %j up and %j current', (count, up, current, states, tolerated) => {
    const health = healthOf('dev', membershipOf(listOf(count)), serversOf(up, current));
    expect([health.members.map(({ store }) => store), failuresTolerated(health)]).toEqual([
      states,
      tolerated,
    ]);
  });

  test.each([
    ['lacks only the writes in flight', 'current', { lag: 2, active: 3e6 }],
    ['is catching up', 'behind', { lag: 5_000, active: 3e6 }],
    ['has stopped responding', 'behind', { lag: 2, active: 3e9 }],
    ['has never responded', 'behind', { lag: 2, active: 0 }],
    ['is offline', 'behind', { lag: 2, active: 3e6, offline: true }],
  ])('a follower that %s is %s', (_, store, report) => {
    const servers = serversOf([1, 2, 3], [2]);
    Object.assign(servers[0]!.streams[0]!.cluster!.replicas![1]!, report);
    expect(healthOf('dev', membershipOf(listOf(3)), servers).members[2]!.store).toBe(store);
  });

  const restarting = { server: 's3', until: 30_000 };
  const joining = { members: [member(1), member(2), { ...member(3), joining: true as const }] };

  test.each([
    ['all are healthy', 3, [1, 2, 3], [2, 3], {}, true],
    ['only it is behind', 3, [1, 2, 3], [3], {}, true],
    ['it does not respond', 3, [1, 3], [3], { restarting }, false],
    ['the quorum is lost', 3, [2], [], { restarting }, false],
    ['the other of two is down', 2, [2], [], {}, false],
    ['a turn has expired', 3, [1, 2, 3], [2, 3], { restarting: { ...restarting, until: 1_000 } }, true],
    [
      'its own turn has not ended',
      3,
      [1, 2, 3],
      [2, 3],
      { restarting: { ...restarting, server: 's2' } },
      true,
    ],
    ['another has its turn', 3, [1, 2, 3], [2, 3], { restarting }, /^SETUP member "m3" is restarting.* 29 s/],
    ['another is down', 3, [1, 2], [2, 3], {}, /^SETUP member "m3" is unreachable/],
    ['one of five is down', 5, [1, 2, 3, 4], [2, 3], {}, /^SETUP member "m5" is unreachable/],
    ['another is behind', 3, [1, 2, 3], [2], {}, /^UNAVAILABLE member "m3" is behind/],
    ['another is joining', 3, [1, 2, 3], [2, 3], joining, /^UNAVAILABLE member "m3" is still joining/],
    ['there are two', 2, [1, 2], [2], {}, /^SETUP two members .* Add a third/],
  ])('a restart of the second member when %s', (_, count, up, current, fields, expected) => {
    const membership = { ...membershipOf({ ...listOf(count), ...fields }), self: 's2' };
    const outcome = () => {
      try {
        return needsTurn(membership, healthOf('dev', membership, serversOf(up, current)), 1_000);
      } catch (error) {
        return `${(error as { code: string }).code} ${(error as Error).message}`;
      }
    };
    expect(outcome()).toEqual(expected instanceof RegExp ? expect.stringMatching(expected) : expected);
  });
});

test('a member token counts each machine once, and no other token yields the keys', () => {
  const spec = { role: 'member', expiresAt: 10, uses: 1, credentialMs: 1 } as const;
  const used = withMemberUse(tokenRecord('id', spec, 0), 'A', 1);
  expect(withMemberUse(used, 'A', 2)).toEqual(used);
  expect(() => withMemberUse(used, 'B', 2)).toThrow('the token was used');
  expect(() => withMemberUse(used, 'A', 10)).toThrow('expired');
  for (const role of ['node', 'host'] as const)
    expect(() => withMemberUse(tokenRecord('id', { ...spec, role }, 0), 'A', 1)).toThrow(`is for a ${role}`);
});

describe('the server directory', () => {
  let root: string;
  let directory: string;
  const storeAt = (path: string) => ({ directory: path, cluster: 'dev', clock: systemClock() });
  const fill = (text: string) => {
    mkdirSync(join(directory, 'jetstream'), { recursive: true });
    for (const name of ['jetstream/data', 'members.json', 'route.key'])
      writeFileSync(join(directory, name), text);
  };
  const contents = (path: string) =>
    readdirSync(path, { recursive: true, encoding: 'utf8' })
      .filter((name) => name !== 'jetstream')
      .sort()
      .map((name) => `${name}: ${readFileSync(join(path, name), 'utf8')}`);

  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'troupe-members-'));
    directory = join(root, 'nats');
    fill('old');
    writeFileSync(join(directory, 'checkpoint.json'), 'old');
  });
  afterEach(() => rmSync(root, { recursive: true }));

  test('a store change that fails or crashes is rolled back', async () => {
    const before = contents(directory);
    const crashed = join(root, 'crashed');
    const change = changeStore(storeAt(directory), async () => {
      fill('new');
      cpSync(directory, crashed, { recursive: true });
      throw new Error('no leader');
    });
    await expect(change).rejects.toThrow('no leader');
    await recoverStoreChange(storeAt(crashed));
    expect([contents(directory), contents(crashed)]).toEqual([before, before]);
  });

  test('a finished store change leaves nothing of the old store', async () => {
    await changeStore(storeAt(directory), async () => fill('new'));
    expect(contents(directory)).toEqual(['jetstream/data: new', 'members.json: new', 'route.key: new']);
  });

  test('a reset that a killed command left behind is not carried out later', () => {
    writeFileSync(
      join(directory, 'request.json'),
      JSON.stringify({ request: { action: 'reset' }, takeBy: 5, state: 'sent' }),
    );
    expect([6, 5, 5].map((now) => takeRequest(directory, now))).toEqual([
      undefined,
      { action: 'reset' },
      undefined,
    ]);
  });

  test('a reset that was killed starts again from the replicated store', async () => {
    await using other = createServer((socket) => socket.end('INFO {"version":"2.15.1"}\r\n')).listen(
      0,
      '127.0.0.1',
    );
    await once(other, 'listening');
    const { address, port } = other.address() as AddressInfo;
    await writeMembership(
      directory,
      membershipOf({ ...listOf(0), members: [member(1), { ...member(2), address, port }] }),
    );
    const alone = { ...membershipOf(listOf(1)), replicated: false };
    const paths = statePaths(join(root, 'crashed'));
    await changeStore(storeAt(directory), async () => {
      await writeMembership(directory, alone);
      cpSync(directory, paths.nats, { recursive: true });
    });
    const again = reset({} as any, { paths, store: storeAt(paths.nats) } as any, alone, true);
    await expect(again).rejects.toThrow('member "m2" is still running');
    expect(contents(paths.nats)).toContain('jetstream/data: old');
  });

  test('only a member on the default address starts without --listen', async () => {
    const check = async (address: string) => {
      await writeMembership(directory, membershipOf({ ...listOf(0), members: [{ ...member(1), address }] }));
      checkMemberPlan(statePaths(root), { node: 'm1', privateServer: true } as any);
    };
    await check('127.0.0.1');
    await expect(check('127.0.0.2')).rejects.toThrow('--listen cannot be changed');
  });

  test('only key files are sent and saved', async () => {
    expect(readKeyFiles(directory)).toEqual({ 'route.key': 'old' });
    await expect(saveKeyFiles(directory, { 'ca.key': 'x', '../up.json': 'x' })).rejects.toThrow(
      'unknown key file',
    );
    expect(existsSync(join(directory, 'ca.key'))).toBe(false);
  });
});
