import {
  callTo,
  isHeard,
  isLeaderless,
  isLed,
  isStuck,
  type Member,
  membersIn,
} from '../../../messaging/nats/raft-group.ts';

const member = (state: string, more: Partial<Member> = {}): Member => {
  return { id: 'S1aaaaaa', state, size: 3, quorum_needed: 2, term: 7, pterm: 7, pindex: 5, ...more };
};

test.each([
  ['nobody answers', [], [false, false]],
  ['one alone cannot elect anybody', ['FOLLOWER'], [false, false]],
  ['a leader that only its own side hears of', ['LEADER'], [false, false]],
  ['a leader is there', ['FOLLOWER', 'LEADER'], [true, false]],
  ['most are there, and none leads', ['FOLLOWER', 'FOLLOWER'], [false, true]],
  ['an election that nobody has won yet', ['FOLLOWER', 'CANDIDATE'], [false, true]],
] as const)("detects a leader or the need for an election: %s", (_, states, expected) => {
  const members = states.map((state) => member(state));
  expect([isLed(members), isLeaderless(members)]).toEqual(expected);
});

test("a group with empty logs is left to elect its first leader", () => {
  const empty = member('FOLLOWER', { pindex: 0, pterm: 0 });
  expect(isLeaderless([empty, empty, empty])).toBe(false);
  expect(isLeaderless([empty, member('FOLLOWER')])).toBe(true);
});

test("a leader of an earlier term does not count as the leader", () => {
  const members = [member('LEADER', { term: 6 }), member('FOLLOWER')];
  expect([isLed(members), isLeaderless(members)]).toEqual([false, true]);
});

test("an election in progress is not restarted, unless its candidate cannot win", () => {
  const waiting = member('FOLLOWER', { leader: 'S3cccccc' });
  const asked = member('FOLLOWER');
  expect(isStuck([waiting, waiting])).toBe(true);
  expect(isStuck([waiting, asked])).toBe(true);
  expect(isStuck([asked, asked])).toBe(false);
  expect(isStuck([asked, member('CANDIDATE')])).toBe(false);
  const behind = member('CANDIDATE', { pindex: 4 });
  expect(isStuck([asked, behind])).toBe(true);
  expect(isStuck([asked, behind, member('FOLLOWER', { pindex: 4 })])).toBe(false);
  expect(isStuck([waiting, member('CANDIDATE', { term: 8 })])).toBe(false);
});

test.each([
  ['12.5ms', true],
  ['800µs', true],
  ['400.1ms', false],
  ['1.01s', false],
  ['1m2s', false],
  [undefined, false],
])("a leader whose last contact was %s ago is active: %s", (ago, expected) => {
  const peers = { S3cccccc: { last_seen: ago }, S2bbbbbb: { last_seen: '1ms' } };
  expect(isHeard([member('FOLLOWER', { leader: 'S3cccccc', peers })])).toBe(expected);
  expect(isHeard([member('FOLLOWER', { peers })])).toBe(false);
});

test("parses a server's state in the queried group from its RAFTZ reply", () => {
  const answer = { server: { name: 's1' }, data: { ACCOUNT: { 'S-R3F-x': member('FOLLOWER') } } };
  expect(membersIn(answer)).toEqual([{ ...member('FOLLOWER'), server: answer.server }]);
  expect(membersIn({ data: {} })).toEqual([]);
  expect(membersIn(undefined)).toEqual([]);
});

test("the vote request names the most up-to-date member and the next term, and omits the last entry", () => {
  const ahead = member('FOLLOWER', { id: 'S2bbbbbb', pterm: 6, pindex: 9 });
  const newest = member('FOLLOWER', { id: 'S3cccccc', pterm: 7, pindex: 8 });
  const inTerm = member('CANDIDATE', { term: 2 ** 40, pterm: 7, pindex: 7 });
  const bytes = Buffer.from(callTo([ahead, newest, inTerm]));
  expect(bytes.length).toBe(32);
  expect([0, 8, 16].map((at) => Number(bytes.readBigUInt64LE(at)))).toEqual([2 ** 40 + 1, 7, 7]);
  expect(bytes.toString('latin1', 24)).toBe('S3cccccc');
});
