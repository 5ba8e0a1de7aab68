import {
  encodeVoteRequest,
  hasRaftLeader,
  isLeaderActive,
  isStuck,
  needsElection,
  parseRaftMembers,
  type RaftMember,
} from '../../../messaging/nats/raft-group.ts';

const member = (state: string, more: Partial<RaftMember> = {}): RaftMember => {
  return { id: 'S1aaaaaa', state, size: 3, quorum_needed: 2, term: 7, pterm: 7, pindex: 5, ...more };
};

test.each([
  ['no member responds', [], [false, false]],
  ['a single follower has no quorum', ['FOLLOWER'], [false, false]],
  ['a leader without a quorum', ['LEADER'], [false, false]],
  ['a leader with a quorum', ['FOLLOWER', 'LEADER'], [true, false]],
  ['a quorum without a leader', ['FOLLOWER', 'FOLLOWER'], [false, true]],
  ['an election in progress', ['FOLLOWER', 'CANDIDATE'], [false, true]],
] as const)('detects a leader or the need for an election: %s', (_, states, expected) => {
  const members = states.map((state) => member(state));
  expect([hasRaftLeader(members), needsElection(members)]).toEqual(expected);
});

test('does not request an election for a group whose logs are all empty', () => {
  const empty = member('FOLLOWER', { pindex: 0, pterm: 0 });
  expect(needsElection([empty, empty, empty])).toBe(false);
  expect(needsElection([empty, member('FOLLOWER')])).toBe(true);
});

test('a leader of an earlier term does not count as the leader', () => {
  const members = [member('LEADER', { term: 6 }), member('FOLLOWER')];
  expect([hasRaftLeader(members), needsElection(members)]).toEqual([false, true]);
});

test('an election in progress is not restarted, unless its candidate cannot win', () => {
  const waiting = member('FOLLOWER', { leader: 'S3cccccc' });
  const follower = member('FOLLOWER');
  expect(isStuck([waiting, waiting])).toBe(true);
  expect(isStuck([waiting, follower])).toBe(true);
  expect(isStuck([follower, follower])).toBe(false);
  expect(isStuck([follower, member('CANDIDATE')])).toBe(false);
  const behind = member('CANDIDATE', { pindex: 4 });
  expect(isStuck([follower, behind])).toBe(true);
  expect(isStuck([follower, behind, member('FOLLOWER', { pindex: 4 })])).toBe(false);
  expect(isStuck([waiting, member('CANDIDATE', { term: 8 })])).toBe(false);
});

test.each([
  ['12.5ms', true],
  ['800µs', true],
  ['400.1ms', false],
  ['1.01s', false],
  ['1m2s', false],
  [undefined, false],
])('a leader whose last contact was %s ago is active: %s', (ago, expected) => {
  const peers = { S3cccccc: { last_seen: ago }, S2bbbbbb: { last_seen: '1ms' } };
  expect(isLeaderActive([member('FOLLOWER', { leader: 'S3cccccc', peers })])).toBe(expected);
  expect(isLeaderActive([member('FOLLOWER', { peers })])).toBe(false);
});

test("parses a server's state in the queried group from its RAFTZ reply", () => {
  const reply = { server: { name: 's1' }, data: { ACCOUNT: { 'S-R3F-x': member('FOLLOWER') } } };
  expect(parseRaftMembers(reply)).toEqual([{ ...member('FOLLOWER'), server: reply.server }]);
  expect(parseRaftMembers({ data: {} })).toEqual([]);
  expect(parseRaftMembers(undefined)).toEqual([]);
});

test('the vote request names the most up-to-date member and the next term, and omits the last entry', () => {
  const ahead = member('FOLLOWER', { id: 'S2bbbbbb', pterm: 6, pindex: 9 });
  const newest = member('FOLLOWER', { id: 'S3cccccc', pterm: 7, pindex: 8 });
  const inTerm = member('CANDIDATE', { term: 2 ** 40, pterm: 7, pindex: 7 });
  const bytes = Buffer.from(encodeVoteRequest([ahead, newest, inTerm]));
  expect(bytes.length).toBe(32);
  expect([0, 8, 16].map((at) => Number(bytes.readBigUInt64LE(at)))).toEqual([2 ** 40 + 1, 7, 7]);
  expect(bytes.toString('latin1', 24)).toBe('S3cccccc');
});
