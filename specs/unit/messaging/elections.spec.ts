import { chargeElection } from '../../../messaging/nats/elections.ts';
import { mayRequestVotes, parseRaftMembers } from '../../../messaging/nats/raft-group.ts';

test('election requests are limited to a burst of five, and then one every 20 s', () => {
  const calls: number[] = [];
  let until: number | undefined;
  for (let now = 0; now < 200_000; now += 1_000) {
    const next = chargeElection(until, now);
    if (next === undefined) continue;
    calls.push(now / 1_000);
    until = next;
  }
  expect(calls).toEqual([0, 1, 2, 3, 4, 20, 40, 60, 80, 100, 120, 140, 160, 180]);
  expect(
    [0, 1, 2, 3, 4].reduce((spent: number | undefined) => chargeElection(spent, 600_000), until),
  ).toBeDefined();
});

test.each([
  ['2.15.1', ['zone:a', 'troupe-managed'], true],
  ['2.15.1', ['zone:a'], false],
  ['2.15.1', undefined, false],
  ['2.12.0', ['troupe-managed'], false],
  ['2.15.2-RC.1', ['troupe-managed'], false],
  ['2.16.0', ['troupe-managed'], false],
])('a group with a %s server tagged %j may get vote requests: %s', (ver, tags, expected) => {
  const servers = [
    { ver: '2.15.1', tags: ['troupe-managed'] },
    { ver, tags },
  ];
  const members = servers.flatMap((server) =>
    parseRaftMembers({ server, data: { account: { group: { id: 'a' } } } }),
  );
  expect(mayRequestVotes(members)).toBe(expected);
});
